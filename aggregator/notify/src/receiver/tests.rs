//! Golden bodies, compared as values.

mod links;

use super::{DashboardUrl, Links, NO_TEXTS, chat, pagerduty, record, slack, smtp, webhook};
use crate::page::{Kind, Page};
use quorate_alerting::{Ack, Alert};
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use serde_json::{Value, json};
use std::sync::Arc;

/// 2026-12-18T01:30:00Z.
const AT: i64 = 1_797_557_400_000_000_000;

fn alert(severity: Severity, name: &str, message: &str) -> Alert {
    let labels = [("alertname", name), ("cluster", "chat"), ("node", "web-1"), ("component", "store")];
    Alert {
        id: "00112233445566aa".into(),
        rule: "shipped/node/down".into(),
        labels: LabelSet::new(labels),
        annotations: vec![("summary".into(), message.into())],
        severity,
        state: AlertState::Firing,
        value: 2.5,
        since: WallTime(AT),
        fired: Some(WallTime(AT)),
        resolved: None,
        ack: None,
        is_stale: false,
        is_flapping: false,
    }
}

fn page(kind: Kind, alerts: Vec<Alert>) -> Page {
    Page {
        key: "key-1".into(),
        incident: "incident-1".into(),
        kind,
        receiver: "ops".into(),
        instead_of: None,
        at: WallTime(AT),
        group: LabelSet::new([("cluster", "chat")]),
        remaining: u32::try_from(alerts.len()).unwrap(),
        unattended: 0,
        alerts: alerts.into_iter().map(Arc::new).collect(),
        folded: 0,
        step: 0,
        thread: None,
        is_possible_duplicate: false,
        is_durable: true,
    }
}

fn down() -> Alert {
    alert(Severity::Critical, "node_failure", "Node web-1 is down")
}

fn over() -> Page {
    let resolved = Some((WallTime(AT + 252_000_000_000), Ending::Recovered));
    Page {
        remaining: 0,
        ..page(Kind::Resolved, vec![Alert { resolved, state: AlertState::Resolved, ..down() }])
    }
}

fn slack_text(page: &Page) -> String {
    slack::message(page, &NO_TEXTS, "", &Links::default())["text"].as_str().unwrap().to_owned()
}

/// The first event of a page.
fn pagerduty_event(page: &Page, routing_key: &str) -> Value {
    pagerduty::events(page, routing_key, &Links::default()).0.remove(0)
}

#[test]
fn slack_message_matches_golden_text() {
    let check = |severity, emoji: &str, word: &str| {
        let body = slack::message(
            &page(Kind::Firing, vec![Alert { severity, ..down() }]),
            &NO_TEXTS,
            "#chat-alerts",
            &Links::default(),
        );
        let text = format!(
            "{emoji} *Node web-1 is down*\n*Severity:* {word}\n*Type:* node_failure\n*Message:* Node web-1 is down\n\
             *Node:* web-1\n*Time:* 2026-12-18T01:30:00.000Z\n*Labels:* cluster=chat, component=store"
        );
        assert_eq!(body, json!({ "channel": "#chat-alerts", "text": text }));
    };
    check(Severity::Critical, "🚨", "critical");
    check(Severity::Warning, "⚠️", "warning");
    check(Severity::Info, "ℹ️", "info");
}

#[test]
fn slack_abbreviates_resolutions_and_other_alerts() {
    let labels = "*Labels:* alertname=node_failure, cluster=chat, component=store, node=web-1";
    assert_eq!(slack_text(&over()), format!("✅ *Resolved:* Node web-1 is down (after 4m12s)\n{labels}"));
    let ack =
        Ack { by: "ann".into(), message: "on it".into(), is_auto: false, at: WallTime(AT), until: None };
    let acknowledged = page(Kind::Acknowledged, vec![Alert { ack: Some(ack), ..down() }]);
    assert!(slack_text(&acknowledged).starts_with("👀 *Node web-1 is down* (acknowledged by ann: on it)\n"));
    let minor = || alert(Severity::Warning, "disk", "Disk fills");
    let several = Page { folded: 36, ..page(Kind::Reminder, vec![minor(), down(), minor()]) };
    let text = slack_text(&several);
    assert!(text.starts_with("🚨 *Node web-1 is down* (reminder)\n*Severity:* critical\n"), "{text}");
    let entry = "\n• ⚠️ Disk fills\n    Labels: alertname=disk";
    assert!(text.ends_with(&format!("{entry}{entry}\nand 36 more")), "{text}");
    let unsure = Page { is_possible_duplicate: true, is_durable: false, ..page(Kind::Test, vec![]) };
    let text = slack::message(&unsure, &NO_TEXTS, "", &Links::custom("https://grafana/d/x"))["text"]
        .as_str()
        .unwrap()
        .to_owned();
    assert!(text.contains("*Type:* Test\n") && text.contains("_possible duplicate: "), "{text}");
    assert_eq!(super::record::records(&unsure, &Links::default())[0]["durable"], false);
    assert!(text.contains("_not durable: ") && text.ends_with("\n<https://grafana/d/x|More>"), "{text}");
}

#[test]
fn pagerduty_event_matches_golden_body() {
    let check = |severity, word: &str| {
        let body = pagerduty_event(&page(Kind::Firing, vec![Alert { severity, ..down() }]), "R0UT1NG");
        let expect = json!({
            "routing_key": "R0UT1NG",
            "event_action": "trigger",
            "dedup_key": "incident-1",
            "payload": {
                "summary": "Node web-1 is down",
                "severity": word,
                "source": "web-1",
                "group": "chat",
                "class": "node_failure",
                "timestamp": "2026-12-18T01:30:00.000Z",
                "component": "store",
                "custom_details": {
                    "summary": "Node web-1 is down", "alertname": "node_failure", "cluster": "chat", "node": "web-1",
                    "component": "store", "value": 2.5, "since": "2026-12-18T01:30:00.000Z",
                },
            },
        });
        assert_eq!(body, expect);
    };
    check(Severity::Critical, "critical");
    check(Severity::High, "error");
    check(Severity::Warning, "warning");
    check(Severity::Info, "info");
}

#[test]
fn incident_maps_to_one_pagerduty_incident() {
    let check =
        |page: &Page, expect: &[&str]| assert_eq!(pagerduty::actions(page), expect, "{:?}", page.kind);
    check(&page(Kind::Reminder, vec![down()]), &["trigger"]);
    check(&page(Kind::Acknowledged, vec![down()]), &["acknowledge"]);
    check(&over(), &["resolve"]);
    check(&Page { remaining: 1, ..over() }, &["acknowledge"]);
    for kind in [Kind::Acknowledged, Kind::Resolved] {
        check(&Page { kind, remaining: 2, unattended: 1, ..over() }, &[]);
    }
    let resolve = json!({ "routing_key": "k", "event_action": "resolve", "dedup_key": "incident-1" });
    assert_eq!(pagerduty_event(&over(), "k"), resolve);
    let long = |end: &str| Page { incident: format!("{}{end}", "x".repeat(300)).into(), ..over() };
    let key = |page: &Page| pagerduty_event(page, "k")["dedup_key"].as_str().unwrap().to_owned();
    assert_eq!(key(&long("a")).len(), 64);
    assert_ne!(key(&long("a")), key(&long("b")));
}

#[test]
fn escapes_control_text_and_truncates_long_text() {
    let evil = format!("<!channel> <https://evil|login> & \u{202e}\r\n{}", "🚨".repeat(100_000));
    let page = page(Kind::Firing, vec![alert(Severity::Critical, &evil, &evil); 40]);
    let text = slack_text(&page);
    assert!(!text.contains(['<', '>', '\r', '\u{202e}']), "{}", &text[..200]);
    assert!(
        text.contains("*Message:* &lt;!channel&gt; &lt;https://evil|login&gt; &amp; "),
        "{}",
        &text[..200]
    );
    assert!(text.contains("…(truncated)") && text.ends_with("and 29 more") && text.chars().count() < 40_000);
    let event = pagerduty_event(&page, "k");
    let summary = event["payload"]["summary"].as_str().unwrap();
    assert!(summary.ends_with("…(truncated) (and 39 more)"), "{summary}");
    assert_eq!(summary.chars().count(), 1024);
    assert!(!summary.contains(['\r', '\n', '\u{202e}']));
    assert!(event.to_string().len() < 512 << 10);
}

#[test]
fn webhook_body_matches_alertmanager_format() {
    let other = Alert { labels: LabelSet::new([("alertname", "disk"), ("cluster", "chat")]), ..down() };
    let both = Page { folded: 3, ..page(Kind::Firing, vec![down(), other]) };
    let body = webhook::body(&both, &Links::custom("https://grafana/d/x"));
    let one = |labels: Value| {
        json!({
            "status": "firing",
            "labels": labels,
            "annotations": { "summary": "Node web-1 is down" },
            "startsAt": "2026-12-18T01:30:00.000Z",
            "endsAt": "0001-01-01T00:00:00Z",
            "generatorURL": "https://grafana/d/x",
            "fingerprint": "00112233445566aa",
        })
    };
    let expect = json!({
        "version": "4",
        "groupKey": "incident-1",
        "truncatedAlerts": 3,
        "status": "firing",
        "receiver": "ops",
        "groupLabels": { "cluster": "chat" },
        "commonLabels": { "cluster": "chat" },
        "commonAnnotations": { "summary": "Node web-1 is down" },
        "externalURL": "https://grafana/d/x",
        "alerts": [
            one(json!({ "alertname": "node_failure", "cluster": "chat", "node": "web-1", "component": "store" })),
            one(json!({ "alertname": "disk", "cluster": "chat" })),
        ],
        "kind": "firing",
        "possibleDuplicate": false,
        "durable": true,
    });
    assert_eq!(body, expect);
    let body = webhook::body(&over(), &Links::default());
    assert_eq!((&body["status"], &body["alerts"][0]["status"]), (&json!("resolved"), &json!("resolved")));
    assert_eq!(body["alerts"][0]["endsAt"], "2026-12-18T01:34:12.000Z");
    // Alerts remain, so a consumer must not close the group.
    assert_eq!(webhook::body(&Page { remaining: 2, ..over() }, &Links::default())["status"], "firing");
}

#[test]
fn a_webhook_test_has_one_made_up_alert() {
    let body = webhook::body(&page(Kind::Test, vec![]), &Links::default());
    assert_eq!((body["alerts"].as_array().unwrap().len(), &body["kind"]), (1, &json!("test")));
    assert_eq!(body["alerts"][0]["labels"], json!({ "alertname": "QuorateTest", "severity": "info" }));
    assert_eq!(body["commonLabels"], body["alerts"][0]["labels"]);
}

/// Two alerts with the same summary, which differ in a label, their description and how they name their runbook.
fn disks() -> Page {
    let disk = |mount: &str, runbook: &str| {
        let mut alert = alert(Severity::High, "DiskFull", "Disk fills");
        alert.labels.set("mount", &format!("/{mount}"));
        alert.annotations.push(("description".into(), format!("<5% of {mount}\nis free").into()));
        alert.annotations.push((runbook.into(), format!("https://wiki/{mount}?a=1&b=2|3").into()));
        alert
    };
    page(Kind::Firing, vec![disk("var", "runbook_url"), disk("srv", "runbook")])
}

#[test]
fn slack_shows_the_details_of_each_alert() {
    let text = slack_text(&disks());
    let expect = "*Labels:* cluster=chat, component=store, mount=/var\n*Description:* &lt;5% of var is free\n\
                  *Runbook:* <https://wiki/var?a=1&amp;b=2%7C3>\n• ❗ Disk fills\n    Labels: mount=/srv\n    \
                  Description: &lt;5% of srv is free\n    Runbook: <https://wiki/srv?a=1&amp;b=2%7C3>";
    assert!(text.ends_with(expect), "{text}");
    let mut plain = down();
    plain.annotations.push(("runbook".into(), "!channel".into()));
    assert!(slack_text(&page(Kind::Firing, vec![plain])).ends_with("\n*Runbook:* !channel"));
}

#[test]
fn pagerduty_shows_the_details_of_each_alert() {
    let event = pagerduty::events(&disks(), "k", &Links::custom("https://grafana/d/x")).0.remove(0);
    let details = &event["payload"]["custom_details"];
    assert_eq!((&details["mount"], &details["description"]), (&json!("/var"), &json!("<5% of var\nis free")));
    let other = "Disk fills\nLabels: mount=/srv\nDescription: <5% of srv is free\nRunbook: https://wiki/srv?a=1&b=2|3";
    assert_eq!(details["others"], json!([other]));
    let links = json!([
        { "href": "https://wiki/var?a=1&b=2|3", "text": "Runbook: DiskFull" },
        { "href": "https://wiki/srv?a=1&b=2|3", "text": "Runbook: DiskFull" },
        { "href": "https://grafana/d/x", "text": "More" },
    ]);
    assert_eq!(event["links"], links);
}

#[test]
fn the_largest_alerts_stay_within_the_limits_of_slack_and_pagerduty() {
    for unit in ["&", "🚨", "\""] {
        let huge = |number: usize| {
            let long = format!("{number}{}", unit.repeat(3100));
            let names = ["alertname", "node", "cluster", "summary", "description", "runbook", "evidence"];
            let names = names.map(str::to_owned).into_iter().chain((0..40).map(|label| format!("l{label}")));
            let labels = LabelSet::new(names.map(|name| (name, &long)));
            let annotations = labels.iter().map(|(name, text)| (name.into(), text.into())).collect();
            Alert { labels, annotations, ..down() }
        };
        let page = page(Kind::Firing, (0..22).map(huge).collect());
        let dashboard = DashboardUrl::parse(&format!("https://q/{}", "x".repeat(246))).unwrap();
        let links = Links { dashboard: Some(dashboard), ..Links::default() };
        assert!(
            slack::message(&page, &NO_TEXTS, "", &links)["text"].as_str().unwrap().chars().count() < 40_000,
            "{unit}"
        );
        let event = pagerduty::events(&page, "k", &links).0.remove(0);
        assert!(event.to_string().len() < 512_000, "{unit}");
        assert!(event["payload"]["custom_details"]["description"].is_string(), "{unit}");
    }
}

#[test]
fn a_storm_does_not_hide_the_alert_of_another_cluster() {
    let mut other = alert(Severity::Critical, "node_failure", "Node db-1 is down");
    other.labels.set("cluster", "shop");
    let text = slack_text(&page(Kind::Firing, [vec![down(); 50], vec![other]].concat()));
    assert!(text.contains("Node db-1 is down\n    Labels: cluster=shop\n"), "{text}");
}

#[test]
fn emits_one_record_per_alert() {
    let records = record::records(&over(), &Links::default());
    assert_eq!(records.len(), 1);
    for (field, expect) in [
        ("event", "resolved"),
        ("alert_type", "node_failure"),
        ("severity", "critical"),
        ("message", "Node web-1 is down"),
        ("node", "web-1"),
        ("state", "resolved"),
        ("resolved_by", "recovered"),
        ("resolved_at", "2026-12-18T01:34:12.000Z"),
        ("key", "key-1"),
    ] {
        assert_eq!(records[0][field], expect, "{field}");
    }
    let test = record::records(&page(Kind::Test, vec![]), &Links::default());
    assert_eq!((test.len(), &test[0]["event"]), (1, &json!("test")));
}

#[test]
fn no_receiver_states_the_failing_value_of_a_resolved_alert_as_current() {
    let mut page = over();
    let alert = Arc::make_mut(&mut page.alerts[0]);
    alert.labels.set("alertname", "CpuUsageHigh");
    alert.annotations = vec![("summary".into(), "CPU usage on web-1 is 99%".into())];
    let (links, expect) = (Links::default(), "CPU usage on web-1 was 99%");
    let chat = chat::fit(&page, &links, |message| (format!("{message:?}").into(), true)).to_string();
    let from: lettre::message::Mailbox = "a@example.org".parse().unwrap();
    let mail = smtp::message::write(&page, &NO_TEXTS, &from, std::slice::from_ref(&from), &links)
        .unwrap()
        .formatted();
    for text in [chat, slack_text(&page), String::from_utf8(mail).unwrap()] {
        assert!(text.contains(expect) && !text.contains("is 99%"), "{text}");
    }
    let (hook, record) = (&webhook::body(&page, &links)["alerts"][0], &record::records(&page, &links)[0]);
    assert_eq!([&hook["resolvedSummary"], &record["message"]], [expect; 2]);
    for payload in [hook, record] {
        assert_eq!(payload["annotations"]["summary"], "CPU usage on web-1 is 99%");
    }
}
