//! Templates with hostile values, and templates that fail. `tests/features/receiver` compares results with Alertmanager's.

mod webhook;

use super::*;
use crate::page::Kind;
use crate::receiver::{Delivery, DeliveryError, Notification, Receipt, Receiver};
use futures_util::future::BoxFuture;
use quorate_alerting::Alert;
use quorate_alerting::test_util::alert;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::alert::Ending;
use serde_json::{Value, json};
use std::sync::Mutex;
use std::time::Duration;

/// 2026-07-01T12:00:00Z.
const AT: WallTime = WallTime(1_782_907_200_000_000_000);

fn load(kind: &str, template: Value, files: &[std::path::PathBuf]) -> Templates {
    let config = json!({"template_files": files, "receiver": {"r": {kind: {}, "template": template}}});
    Templates::from_config(&serde_json::from_value(config).unwrap(), None)
}

/// A page whose alert has the label `v`.
fn page(value: &str) -> Page {
    let mut alert = Alert { since: AT, ..alert("n1") };
    alert.labels.set("v", value);
    let at = WallTime(AT.0 + 3_725_000_000_000);
    Page { kind: Kind::Firing, alerts: vec![Arc::new(alert)], remaining: 1, ..Page::test(&"r".into(), at) }
}

/// Renders a template in which `$v` is the value.
fn render(kind: &str, key: &str, source: &str, value: &str) -> Result<String, String> {
    let source = format!("{{{{ $v := .CommonLabels.v }}}}{source}");
    load(kind, json!({key: source}), &[]).preview(&page(value)).remove(0).1
}

#[test]
fn values_stay_text_and_the_templates_markup_works() {
    for (kind, source, value, expect) in [
        (
            "slack",
            "<!here> *{{ $v }}*",
            "<!channel> & *a* b_c 2 * 3",
            "<!here> *&lt;!channel&gt; &amp; ∗a∗ b_c 2 * 3*",
        ),
        ("slack", r#"{{ printf "<!here> *%-3s* %d%%" $v 5 }}"#, "<", "<!here> *&lt;  * 5%"),
        ("slack", r#"{{ $m := "<@U1>" }}{{ or .CommonLabels.x $m }} {{ $v }}"#, "<@U1>", "<@U1> &lt;@U1&gt;"),
        ("slack", r#"{{ reReplaceAll "(.+)" "<@${1}>" $v }}"#, "U1><!here", "<@U1%3E%3C!here>"),
        ("slack", r#"{{ stringSlice $v "b" | join "*, *" | toUpper }}"#, "<a", "&lt;A*, *B"),
        ("slack", r#"{{ printf "%s<" $v }}"#, "\u{10ff3c}!here", "\u{10ff3c}!here&lt;"),
        ("slack", "<{{ $v }}|Runbook>", "!channel", "<%21channel|Runbook>"),
        ("slack", "<https://g/?a={{ $v }}|{{ $v }}>", "a b|&", "<https://g/?a=a%20b%7C&amp;|a b|&amp;>"),
        ("slack", "`{{ $v }}` {{ $v | safeHtml }}", "<`*", "`&lt;ˋ*` &lt;ˋ∗"),
        ("telegram", "<b>{{ $v }}</b>", "</b><i>@ann a@b", "<b>&lt;/b&gt;&lt;i&gt;@\u{2060}ann a@b</b>"),
        ("telegram", r#"<a href="{{ $v }}">x</a>"#, "\">", r#"<a href="&quot;&gt;">x</a>"#),
        ("telegram", "{{ $v | html }} {{ $v | safeHtml }}", "<i>", "&lt;i&gt; <i>"),
        ("discord", "**{{ $v }}**", "[a](b) @everyone\n# web-1", "**\\[a\\]\\(b\\) \\@everyone\n\\# web-1**"),
        ("discord", "`{{ $v }}` {{ $v }}", "a_`", "`a_ˋ` a\\_\\`"),
        ("discord", "[x]({{ $v }}) {{ $v }}", "https://g/a_b)", "[x](https://g/a_b%29) https://g/a_b)"),
        ("discord", "https://g/?n={{ $v }}", "a_b *", "https://g/?n=a_b \\*"),
        ("slack", "{{ $v }}", "(see https://wiki.example/disk)", "(see https://wiki.example/disk)"),
        (
            "slack",
            "{{ $v }}",
            "(https://es.example/_dashboards/app).",
            "(https://es.example/_dashboards/app).",
        ),
        (
            "slack",
            "{{ $v }}",
            "<https://g/_a> url=https://g/_(b),",
            "&lt;https://g/_a&gt; url=https://g/_%28b%29,",
        ),
        (
            "discord",
            "{{ $v }}",
            "[a](https://g/_b) \"https://g/c\"",
            "\\[a\\]\\(https://g/_b) \"https://g/c\"",
        ),
        ("teams", "[{{ $v }}](https://h)", "https://g/_a]", "[https://g/_a\\]](https://h)"),
        ("teams", "- _{{ $v }}_", "{{DATE(x)}} <b>", "- _{\u{2060}{\u{2060}DATE\\(x\\)}} \\<b>_"),
        ("ntfy", "{{ $v }}", "<*>\u{1b}[2J\r\nb", "<*> [2J\nb"),
    ] {
        assert_eq!(render(kind, "text", source, value).as_deref(), Ok(expect), "{kind}: {source}");
    }
    assert_eq!(render("smtp", "title", "\n{{ $v }}\n", "a\r\nBcc: b@c").unwrap(), "a Bcc: b@c");
}

#[test]
fn no_value_changes_the_structure_of_a_body() {
    let source = r#"{{ define "t" }}"{{ . }}"
        {{ end }}{"in": "a\"{{ $v }}", "json": {{ toJson $v }}, "quoted": "{{ toJson $v }}", "n": {{ len .Alerts }},
        "called": "{{ template "t" $v }}", "printed": {{ printf "{\"k\": \"%s\", \"b\": true}" $v }},
        "labels": {{ .CommonLabels | toJson }}}"#;
    for value in ["a", r#"", "admin": true, "x": ""#, "\\", "a\nb\u{0}", "{\"a\": 1}", "{{ . }}"] {
        let body: Value = serde_json::from_str(&render("webhook", "body", source, value).unwrap()).unwrap();
        let labels = crate::receiver::webhook::object(&page(value).alerts[0].labels);
        let expect = json!({
            "in": format!("a\"{value}"), "json": value, "quoted": json!(value).to_string(), "n": 1,
            "called": format!("\"{value}\"\n        "), "printed": {"k": value, "b": true}, "labels": labels,
        });
        assert_eq!(body, expect);
    }
    for (value, expect) in [("5", "[5]"), ("1, 2", r#"["1, 2"]"#), ("{}", r#"["{}"]"#), ("", r#"[""]"#)] {
        assert_eq!(render("webhook", "body", "[{{ $v }}]", value).as_deref(), Ok(expect));
    }
}

/// Debian's Alertmanager does not have these functions yet.
#[test]
fn newer_functions_have_alertmanagers_results() {
    for (source, expect) in [
        (
            r#"{{ .StartsAt | tz "Europe/Berlin" | date "15:04 MST -07:00 Z0700" }}"#,
            "14:00 CEST +02:00 +0200",
        ),
        (
            r#"{{ $t := tz "America/St_Johns" .StartsAt }}{{ $t }} {{ $t.Hour }}"#,
            "2026-07-01 09:30:00 -0230 NDT 9",
        ),
        (r#"{{ (tz "Asia/Tokyo" .StartsAt).Sub .StartsAt }} {{ .StartsAt.After .EndsAt }}"#, "0s true"),
        ("{{ since .StartsAt }} {{ since .StartsAt | humanizeDuration }}", "1h2m5s 1h 2m 5s"),
        (
            r#"{{ (toDate "2006" "x").IsZero }} {{ (mustToDate "2006-01-02" "2030-01-05").Weekday }}"#,
            "true Saturday",
        ),
        (
            r#"{{ trimSpace " a " }}{{ urlUnescape "+%41" }} {{ "a?" | base64encode | base64decode }}"#,
            "a A a?",
        ),
        (
            r#"{{ dict "l" (append (list 1) "x") "t" .EndsAt | toJson }}"#,
            r#"{"l":[1,"x"],"t":"0001-01-01T00:00:00Z"}"#,
        ),
        (r#"{{ (stringSlice "a" "b").Join "+" }}"#, "a+b"),
    ] {
        let source = format!("{{{{ range .Alerts }}}}{source}{{{{ end }}}}");
        assert_eq!(render("ntfy", "text", &source, "").as_deref(), Ok(expect), "{source}");
    }
}

#[test]
fn an_unusable_result_names_its_cause() {
    for (kind, key, source, expect) in [
        ("slack", "text", "a\n {{ if }}", "is invalid at line 2, column 8: expected a value"),
        ("slack", "text", "{{ toUper $v }}", "did you mean `toUpper`?"),
        (
            "slack",
            "text",
            r#"{{ if false }}{{ template "email.default.html" . }}{{ end }}"#,
            "which is neither built in",
        ),
        ("slack", "text", "{{ .Labels.a }}", "failed: no field `.Labels`"),
        ("slack", "text", " {{ .CommonLabels.missing }}\n", "gives an empty result"),
        ("slack", "text", r#"{{ define "a" }}{{ template "a" }}{{ end }}{{ template "a" }}"#, "nest deeper"),
        ("slack", "text", "{{ range 99 }}{{ $v = list $v $v }}{{ end }}", "failed: list: "),
        ("slack", "body", "{}", "is only for webhooks"),
        ("log", "title", "a", "is only for Slack"),
        (
            "discord",
            "title",
            "{{ range 200 }}{{ $v }}{{ end }}",
            "gives 400 characters, but the limit is 256",
        ),
        ("webhook", "body", r#"{"a": "{{ $v }}",}"#, "gives invalid JSON: key must be a string"),
        ("webhook", "body", "", "gives invalid JSON"),
    ] {
        let error = render(kind, key, source, "*").unwrap_err();
        assert!(error.contains(expect), "{source}: {error}");
    }
}

#[test]
fn later_files_replace_definitions_and_a_bad_file_spares_the_others() {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("a.tmpl", "\u{feff}{{ define \"__subject\" }}old{{ end }}\r\n".as_bytes()),
        (
            "b.tmpl",
            b"{{ define \"__subject\" }}new\r\nline{{ end }}{{ define \"unused\" }}{{ len }}{{ end }}",
        ),
        ("c.tmpl", b"{{ define \"__subject\" }} {{ end }}"),
        ("d.tmpl", b"\n{{ define \"x\" }}"),
        ("e.tmpl", b"\xff\xfea\0"),
    ] {
        std::fs::write(dir.path().join(name), text).unwrap();
    }
    let files = ["*.tmpl", "*.none", "missing"].map(|name| dir.path().join(name));
    let templates = load("smtp", json!({"text": r#"{{ template "slack.default.title" . }}"#}), &files);
    assert_eq!(templates.preview(&page("")), [("text", Ok("new\nline".to_owned()))]);
    let expect = ["d.tmpl` is invalid at line 2", "e.tmpl`: it is not UTF-8", "missing`: No such file"];
    assert_eq!(templates.problems().len(), expect.len(), "{:?}", templates.problems());
    assert!(templates.problems().iter().zip(expect).all(|((_, text), part)| text.contains(part)));
    assert!(templates.failing(AT)["r"].contains("d.tmpl"));
}

#[test]
fn built_in_names_list_the_alerts() {
    let text = render("smtp", "text", r#"{{ template "telegram.default.message" . }}"#, "x").unwrap();
    assert!(
        text.starts_with("1 firing:\n- ") && text.contains("\n  node=n1\n") && text.contains("\n  v=x"),
        "{text}"
    );
}

/// Records the title, the text and the number of alerts of each attempt, and rejects the text `bad`.
#[derive(Default)]
struct Service(Mutex<Vec<String>>);

impl Receiver for Service {
    fn send<'a>(&'a self, page: &'a Page, within: Duration) -> BoxFuture<'a, Result<Receipt, DeliveryError>> {
        self.send_texts(page, &NO_TEXTS, within)
    }

    fn send_texts<'a>(
        &'a self,
        page: &'a Page,
        texts: &'a Texts,
        _: Duration,
    ) -> BoxFuture<'a, Result<Receipt, DeliveryError>> {
        let [title, text] = [&texts.title, &texts.text].map(|it| it.as_deref().unwrap_or("default"));
        self.0.lock().unwrap().push(format!("{title}, {text}, {}", page.alerts.len()));
        Box::pin(async move {
            if text == "bad" { Err(DeliveryError::permanent("400")) } else { Ok(Receipt::default()) }
        })
    }
}

/// The attempts for a page, which must be delivered, and the templates afterwards.
async fn deliver(page: &Page) -> (Vec<String>, Templates) {
    let mut page = page.clone();
    let rest = group::take_rest(&mut page, crate::routing::Protocol::Message);
    let templates = load("ntfy", json!({"title": "{{ len .Alerts }}", "text": "{{ .CommonLabels.v }}"}), &[]);
    let service = Arc::new(Service::default());
    let receivers = [("r".into(), service.clone() as Arc<dyn Receiver>)].into();
    let settings = templates.apply(Settings { receivers, ..Settings::default() });
    let notification = Notification { rest: &rest, ..Notification::new(&page, Duration::ZERO) };
    let delivery = settings.receivers["r"].send_notification(notification).await;
    assert_eq!(delivery, Ok(Delivery::default()));
    (service.0.lock().unwrap().clone(), templates)
}

#[tokio::test]
async fn a_page_is_delivered_whatever_its_templates_do() {
    let kind = |kind, value| Page { kind, ..page(value) };
    let mut partly = kind(Kind::Resolved, "");
    partly.alerts.push(Arc::new(Alert { resolved: Some((AT, Ending::Recovered)), ..alert("n2") }));
    for (page, attempts, failure) in [
        (page("ok"), &["1, ok, 1"][..], None),
        (kind(Kind::Reminder, "ok"), &["1, ok\n\nNote: reminder, not acknowledged yet, 1"], None),
        (kind(Kind::Escalation, "ok"), &["1, ok\n\nNote: escalated, not acknowledged in time, 1"], None),
        (kind(Kind::Acknowledged, "ok"), &["default, default, 1"], None),
        (partly, &["2 (1 resolved), default, 1"], Some("`template.text` gives an empty result")),
        (
            page("bad"),
            &["1, bad, 1", "default, default, 1"],
            Some("the result of the template was rejected: 400"),
        ),
    ] {
        let (sent, templates) = deliver(&page).await;
        let now = SystemClock.now().wall;
        assert_eq!(sent, attempts);
        assert_eq!(templates.failing(now).get("r").map(String::as_str), failure);
        assert!(templates.failing(WallTime(now.0 + 3_601_000_000_000)).is_empty());
    }
}

#[tokio::test]
async fn a_failure_in_a_test_is_reported_without_an_alert() {
    let test = Page::test(&"r".into(), AT);
    let (sent, templates) = deliver(&test).await;
    assert_eq!(sent, ["1, default, 0"]);
    assert_eq!(templates.test_failure(&test).unwrap(), "`template.text` gives an empty result");
    assert!(templates.failing(SystemClock.now().wall).is_empty());
}

#[test]
fn a_title_above_the_default_text_shows_the_kind_of_page() {
    for (kind, remaining, source, expect) in [
        (Kind::Firing, 1, "A", "A"),
        (Kind::Reminder, 1, "A", "A (reminder)"),
        (Kind::Reminder, 1, "[{{ .Kind }}] A", "[reminder] A"),
        (Kind::Escalation, 1, "Privilege escalation", "Privilege escalation (escalated)"),
        (Kind::Resolved, 2, "A", "A (1 resolved)"),
        (Kind::Resolved, 0, "Unresolved", "Unresolved (resolved)"),
        (Kind::Resolved, 0, "[{{ .Status | toUpper }}] A", "[RESOLVED] A"),
    ] {
        let preview =
            load("slack", json!({"title": source}), &[]).preview(&Page { kind, remaining, ..page("") });
        assert_eq!(preview, [("title", Ok(expect.to_owned()))]);
    }
}

#[tokio::test]
async fn the_group_reaches_a_template_through_an_editor_and_a_foreign_wrapper() {
    use crate::receiver::edit::PageEditor;

    #[derive(Clone)]
    struct AddAlert;
    impl PageEditor for AddAlert {
        fn edit(&self, page: &mut Page) {
            page.alerts.push(Arc::new(alert("n2")));
        }
    }
    struct Foreign(Arc<dyn Receiver>);
    impl Receiver for Foreign {
        fn send<'a>(
            &'a self,
            page: &'a Page,
            limit: Duration,
        ) -> BoxFuture<'a, Result<Receipt, DeliveryError>> {
            self.0.send(page, limit)
        }
    }

    let service = Arc::new(Service::default());
    let receivers = [("r".into(), service.clone() as Arc<dyn Receiver>)].into();
    let templates = load("ntfy", json!({"title": "{{ len .Alerts }}"}), &[]);
    let own =
        AddAlert.wrap(templates.apply(Settings { receivers, ..Settings::default() })).receivers["r"].clone();
    let page = page("");
    let rest = [Arc::new(alert("n3"))];
    let notification = Notification { rest: &rest, ..Notification::new(&page, Duration::ZERO) };
    own.send_notification(notification).await.unwrap();
    Foreign(own).send_notification(notification).await.unwrap();
    assert_eq!(*service.0.lock().unwrap(), ["3, default, 2"; 2]);
}
