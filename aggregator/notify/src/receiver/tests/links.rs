//! Links to the web dashboard in each receiver's format.

use super::*;
use crate::receiver::alertmanager;

const FIRST: &str = "https://ops.example/q/#/alerts/00112233445566aa";
const SECOND: &str = "https://ops.example/q/#/alerts/bb";
const LIST: &str = "https://ops.example/q/#/alerts?filter=%7Bcluster%3D%22chat%22%7D";

fn links(custom: &str) -> Links {
    Links { dashboard: DashboardUrl::parse("https://ops.example/q/"), ..Links::custom(custom) }
}

fn two() -> Page {
    page(
        Kind::Firing,
        vec![Alert { id: "bb".into(), ..alert(Severity::Warning, "disk", "<Disk> fills") }, down()],
    )
}

#[test]
fn notification_links_to_the_most_useful_page() {
    let check = |page: &Page, expect: &str| assert_eq!(links("").page(page).unwrap(), expect);
    check(&page(Kind::Firing, vec![down()]), FIRST);
    check(&two(), LIST);
    check(&Page { folded: 3, ..page(Kind::Firing, vec![down()]) }, LIST);
    check(&Page { group: LabelSet::default(), ..two() }, "https://ops.example/q/#/alerts");
    check(&Page { folded: 3, ..over() }, FIRST);
    check(&page(Kind::Test, vec![]), "https://ops.example/q/#/");
    let failing = Alert { rule: crate::self_alerts::RULE.into(), ..down() };
    check(&page(Kind::Firing, vec![failing; 2]), "https://ops.example/q/#/admin/receivers");
}

#[test]
fn slack_links_each_alert() {
    let body = slack::message(&two(), &NO_TEXTS, "", &links("https://grafana/d/x"));
    let text = body["text"].as_str().unwrap();
    assert!(text.starts_with(&format!("🚨 <{FIRST}|*Node web-1 is down*>\n")), "{text}");
    assert!(text.contains(&format!("• ⚠️ <{SECOND}|&lt;Disk&gt; fills>\n")), "{text}");
    let footer = format!("\n<{FIRST}|View in Quorate> · <{LIST}|All alerts> · <https://grafana/d/x|More>");
    assert!(text.ends_with(&footer), "{text}");
    assert_eq!(body["unfurl_links"], false);
    let body = slack::message(&over(), &NO_TEXTS, "", &links(""));
    let title = format!("✅ *Resolved:* <{FIRST}|Node web-1 is down> (after");
    assert!(body["text"].as_str().unwrap().starts_with(&title), "{body}");
}

#[test]
fn pagerduty_links_each_alert() {
    let event = pagerduty::events(&two(), "k", &links("")).0.remove(0);
    assert_eq!((&event["client"], &event["client_url"]), (&json!("Quorate"), &json!(LIST)));
    let expect = json!([{ "href": FIRST, "text": "View in Quorate" }, { "href": LIST, "text": "All alerts in Quorate" }]);
    assert_eq!(event["links"], expect);
    let other = event["payload"]["custom_details"]["others"][0].as_str().unwrap();
    assert!(other.ends_with(&format!("\nView: {SECOND}")), "{other}");
}

#[test]
fn alertmanager_formats_keep_configured_and_posted_urls() {
    let mut posted = down();
    posted.annotations.push(("generator_url".into(), "http://prometheus/graph".into()));
    for (alert, custom, external_url, generator_url) in [
        (down(), "", "https://ops.example/q", FIRST),
        (down(), "https://grafana/d/x", "https://grafana/d/x", "https://grafana/d/x"),
        (posted, "", "https://ops.example/q", "http://prometheus/graph"),
    ] {
        let forwarded = alertmanager::one(&alert, &links(custom), WallTime(AT));
        assert_eq!(forwarded["generatorURL"], generator_url);
        assert_eq!(forwarded["annotations"]["quorate_url"], FIRST);
        let body = webhook::body(&page(Kind::Firing, vec![alert]), &links(custom));
        assert_eq!(body["externalURL"], external_url);
        assert_eq!(body["alerts"][0]["generatorURL"], generator_url);
        assert_eq!(body["alerts"][0]["dashboardURL"], FIRST);
    }
    assert_eq!(webhook::body(&two(), &links(""))["dashboardURL"], LIST);
    let test = webhook::body(&page(Kind::Test, vec![]), &links(""));
    assert_eq!(test["alerts"][0]["generatorURL"], "https://ops.example/q/#/");
}

#[test]
fn each_record_links_its_alert() {
    let records = record::records(&two(), &links(""));
    assert_eq!(records.iter().map(|record| &record["dashboard_url"]).collect::<Vec<_>>(), [SECOND, FIRST]);
}
