//! Conversions of templates.

use super::*;

const URL: &str = "webhook_url: 'https://a.example'";

fn file(templates: &str, entry: &str) -> String {
    format!("templates: [{templates}]\nroute: {{receiver: r}}\nreceivers: [{{name: r, {entry}}}]")
}

#[test]
fn each_integration_keeps_its_title_and_text() {
    let mail = "smarthost: 'a.example:25', from: a@a.example, to: b@a.example";
    let (slack, bot) = ("api_url: 'https://a.example'", "bot_token: '1:a', chat_id: 1");
    for (kind, keys, expect, note) in [
        ("slack", format!("{slack}, pretext: '<!here>', text: b"), "text = \"<!here>\\nb\"", ""),
        ("slack", format!("{slack}, text: '{{{{template \"slack.default.text\" .}}}}'"), "", ""),
        (
            "slack",
            format!("{slack}, title: '{{{{ template \"x\" . }}}}', text: b"),
            "text = 'b'",
            "`title` of the slack entry of `r` is left out",
        ),
        (
            "email",
            format!("{mail}, headers: {{subject: a}}, text: b, html: c"),
            "title = 'a'\ntext = 'b'",
            "`html`",
        ),
        ("email", format!("{mail}, headers: {{Reply-To: a}}"), "", "`Reply-To`"),
        ("pagerduty", "routing_key: k, description: a".to_owned(), "title = 'a'", ""),
        ("telegram", format!("{bot}, parse_mode: HTML, message: b"), "text = 'b'", ""),
        ("telegram", format!("{bot}, parse_mode: MarkdownV2, message: b"), "", "`message`"),
        ("discord", format!("{URL}, title: a, message: b"), "title = 'a'\ntext = 'b'", ""),
        ("msteamsv2", format!("{URL}, title: a, text: b"), "title = 'a'\ntext = 'b'", ""),
    ] {
        let conversion = convert(&file("", &format!("{kind}_configs: [{{{keys}}}]"))).unwrap();
        let template = notify(&conversion)["receiver"]["r"].get("template").cloned();
        assert_eq!(template.unwrap_or_else(|| toml("")), toml(expect), "{keys}");
        let notes: String = conversion.findings.iter().map(ToString::to_string).collect();
        assert!(notes.contains(note) && notes.is_empty() == note.is_empty(), "{keys}: {notes}");
        assert!(conversion.findings.iter().all(|finding| finding.level() == Level::Note), "{notes}");
    }
}

#[test]
fn a_redefined_default_is_used_and_a_bad_file_is_left_out() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    std::fs::write(path("a.tmpl"), r#"{{ define "__subject" }}mine{{ end }}"#).unwrap();
    let text = file(&path("*.tmpl"), &format!("discord_configs: [{{{URL}}}]"));
    let section = notify(&convert(&text).unwrap());
    assert_eq!(section["template_files"], vec![path("*.tmpl")].into());
    assert_eq!(
        section["receiver"]["r"]["template"],
        toml(r#"title = '{{ template "discord.default.title" . }}'"#)
    );
    std::fs::write(path("b.tmpl"), "{{ nonsense }}").unwrap();
    let conversion = convert(&text).unwrap();
    assert_eq!(notify(&conversion)["template_files"], vec![path("a.tmpl")].into());
    assert!(format!("{:?}", conversion.findings).contains("b.tmpl` is invalid at line 1"));
}

#[test]
fn a_payload_becomes_a_secret_template() {
    let payload =
        r#"{key: hunter, n: 5, id: '007', all: ['{{ .Alerts | toJson }}'], text: 'a "{{ print "}}" }}"'}"#;
    let conversion =
        convert(&file("", &format!("webhook_configs: [{{url: 'https://a.example', payload: {payload}}}]")))
            .unwrap();
    let section = notify(&conversion);
    assert_eq!(section["template_files"], vec!["/s/r.payload"].into());
    assert_eq!(section["receiver"]["r"]["template"], toml(r#"body = '{{ template "r.payload" . }}'"#));
    let body = r#"{ "key": "hunter", "n": 5, "id": "007", "all": [{{ .Alerts | toJson }}], "text": "a \"{{ print "}}" }}\"" }"#;
    let stored = String::from_utf8_lossy(conversion.secrets[1].1.expose());
    assert_eq!(stored, format!(r#"{{{{ define "r.payload" }}}}{body}{{{{ end }}}}"#));
    assert!(!format!("{section}{:?}", conversion.findings).contains("hunter"));
}
