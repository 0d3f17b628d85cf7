//! Fuzz targets for notification templates, and for the values that they print.

use super::{Target, ended, texts};
use quorate_alerting::Alert;
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::time::WallTime;
use quorate_notify::page::{Kind, Page};
use quorate_notify::receiver::template::Templates;
use quorate_promql::LabelSet;
use serde_json::{Value, json};
use std::sync::Arc;

pub fn targets() -> Vec<Target> {
    vec![
        Target { name: "notify_template", run: template, seeds: || texts(SOURCES), words: SYNTAX },
        Target {
            name: "notify_value",
            run: value,
            seeds: || texts(&["a \"b\" <c> https://d/e"]),
            words: MARKUP,
        },
    ]
}

const SOURCES: &[&str] = &[
    r#"{{ template "__subject" . }} {{ template "telegram.default.message" . }}"#,
    r#"{{ range .Alerts }}{{ .EndsAt | tz "Asia/Tokyo" | date "Jan _2 -07:00" }} {{ since .StartsAt }}{{ end }}"#,
    r#"{{ printf "*%-5s* %q" .Status (reReplaceAll "(.)" "<${1}>" .CommonLabels.v | title) }} {{ dict "a" . | toJson }}"#,
];
const SYNTAX: &[&[u8]] =
    &[b"{{ ", b" }}", b"{{ end }}", b" | ", b".Remove ", b".Add ", b"(list ", b"%[1]", b"9e18"];
const MARKUP: &[&[u8]] =
    &[b"\"", b"\\", b"\n", b"<!here>", b"`", b"://", "\u{10ff22}".as_bytes(), "\u{10ff3c}".as_bytes()];

fn render(kind: &str, key: &str, source: &str, value: &str) -> Result<String, String> {
    let config =
        serde_json::from_value(json!({"receiver": {"r": {kind: {},"template": {key: source}}}})).unwrap();
    let alert = Alert {
        id: "a".into(),
        rule: "r".into(),
        labels: LabelSet::new([("alertname", "A"), ("v", value)]),
        annotations: Vec::new(),
        severity: Severity::High,
        state: AlertState::Firing,
        value: 1.0,
        since: WallTime(0),
        fired: None,
        resolved: None,
        ack: None,
        is_stale: false,
        is_flapping: false,
    };
    let page =
        Page { kind: Kind::Firing, alerts: vec![Arc::new(alert)], ..Page::test(&"r".into(), WallTime(0)) };
    Templates::from_config(&config, None).preview(&page).pop().map_or(Ok(String::new()), |(_, result)| result)
}

fn template(input: &[u8]) -> u64 {
    ended(&render("discord", "text", &String::from_utf8_lossy(input), "a <b>"), String::len)
}

fn value(input: &[u8]) -> u64 {
    let value = String::from_utf8_lossy(&input[..input.len().min(2000)]);
    let body = render("webhook", "body", r#"["{{ .CommonLabels.v }}"]"#, &value).unwrap();
    assert_eq!(serde_json::from_str::<Value>(&body).unwrap(), json!([value]));
    let text =
        render("slack", "text", r#"{{ printf "*%s*" .CommonLabels.v }} <{{ .CommonLabels.v }}|a>"#, &value);
    assert!(
        text.iter().all(|text| text.matches(['<', '>']).count() == 2 && !text.contains("<!")),
        "{text:?}"
    );
    ended(&text, String::len)
}
