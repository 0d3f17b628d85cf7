//! Conversions of templates.

use super::*;
use quorate_common::model::time::WallTime;
use quorate_notify::page::Page;
use quorate_notify::receiver::template::Templates;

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
        r#"{key: hunter, n: 5, id: '007', all: ['{{ .GroupLabels | toJson }}'], text: 'a "{{ print "}}" }}"',
        '{{ .Kind }}': '{{ printf "alert \"%s\" fired\\" .CommonLabels.alertname }} {'}"#
            .replace("\n       ", "");
    let conversion =
        convert(&file("", &format!("webhook_configs: [{{url: 'https://a.example', payload: {payload}}}]")))
            .unwrap();
    let section = notify(&conversion);
    assert_eq!(section["template_files"], vec!["/s/r.payload"].into());
    assert_eq!(section["receiver"]["r"]["template"], toml(r#"body = '{{ template "r.payload" . }}'"#));
    let stored = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&stored, conversion.secrets[1].1.expose()).unwrap();
    let text =
        section.as_table().unwrap().to_string().replace("/s/r.payload", stored.path().to_str().unwrap());
    let config: NotifyConfig = toml::from_str(&text).unwrap();
    let preview = Templates::from_config(&config, None).preview(&Page::test(&"r".into(), WallTime(0)));
    let body = concat!(
        r#"{ "key": "hunter", "n": 5, "id": "007", "all": [{"alertname":"QuorateTest"}], "text": "a \"}}\"", "#,
        r#""test": "alert \"QuorateTest\" fired\\ {" }"#,
    );
    assert_eq!(preview, [("body", Ok(body.to_owned()))]);
    assert!(!format!("{section}{:?}", conversion.findings).contains("hunter"));
}

#[test]
fn blank_definitions_are_ignored() {
    let stored = tempfile::NamedTempFile::new().unwrap();
    let blank = r#"{{ define "slack.default.text" }}{{ end }}{{ define "slack.default.title" }} {{ end }}
        {{ define "slack.default.pretext" }}{{ if . }}{{ template "__description" . }}{{ end }}{{ end }}"#;
    std::fs::write(&stored, blank).unwrap();
    for keys in ["", r#", title: '{{ template "__description" . }}'"#] {
        let entry = format!("slack_configs: [{{api_url: 'https://a.example'{keys}}}]");
        let conversion = convert(&file(stored.path().to_str().unwrap(), &entry)).unwrap();
        assert_eq!(notify(&conversion)["receiver"]["r"].get("template"), None, "{keys}");
    }
}
