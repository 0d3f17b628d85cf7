//! What PagerDuty and webhooks get, and what a storm may delay.

use super::rig::Rig;
use crate::receiver::Class;
use crate::receiver::template::Templates;
use crate::test_util::terms;
use quorate_alerting::Change;
use quorate_common::model::alert::Severity::{Critical, High, Warning};
use quorate_common::rng::{Rng, SeededRng};
use std::collections::BTreeSet;

const DUTY: &str = "[receiver.duty]\nfallback = 'b'\n[receiver.duty.pagerduty]\n\
                    [[route]]\nname = 'r'\nreceivers = ['duty']\nreminders = ['40s']\ngroup_wait = '0s'\n";
const ESCALATION: &str = "escalation = 'e'\n[[escalation]]\nname = 'e'\n[[escalation.step]]\nafter = '30s'\nreceivers = ['duty']\n";

/// How often PagerDuty has rung, and how many incidents are open there. Only a trigger for a key that is not open rings.
fn pagerduty(rig: &Rig) -> (usize, usize) {
    let (mut open, mut rings) = (BTreeSet::new(), 0);
    for event in &rig.events {
        let key = event["dedup_key"].as_str().unwrap();
        match event["event_action"].as_str().unwrap() {
            "trigger" => rings += usize::from(open.insert(key)),
            "resolve" => drop(open.remove(key)),
            _ => {}
        }
    }
    (rings, open.len())
}

fn after(rig: &mut Rig, seconds: i64) -> (usize, usize) {
    rig.pages(seconds);
    pagerduty(rig)
}

#[test]
fn pagerduty_rings_after_a_lapsed_acknowledgement_but_not_for_a_reminder() {
    let mut rig = Rig::new(DUTY);
    rig.fire("x", Critical);
    assert_eq!(after(&mut rig, 100), (1, 1));
    for rings in [2, 3] {
        let key =
            rig.events.iter().rfind(|event| event["event_action"] == "trigger").unwrap()["dedup_key"].clone();
        rig.change("x", Change::Acknowledged);
        rig.pages(5);
        let last = rig.events.last().unwrap();
        assert_eq!((last["event_action"].as_str(), &last["dedup_key"]), (Some("acknowledge"), &key));
        rig.change("x", Change::Lapsed);
        assert_eq!(after(&mut rig, 100), (rings, 1));
    }
    rig.change("x", Change::Resolved);
    assert_eq!(after(&mut rig, 1), (3, 0));
}

#[test]
fn pagerduty_rings_for_an_escalation() {
    let mut rig = Rig::new(&format!("{DUTY}{ESCALATION}"));
    rig.fire("x", Critical);
    assert_eq!((after(&mut rig, 30), after(&mut rig, 1)), ((1, 1), (2, 1)));
    rig.change("x", Change::Resolved);
    assert_eq!(after(&mut rig, 1), (2, 0));
}

#[test]
fn pagerduty_rings_when_the_severity_of_an_incident_rises() {
    let mut rig = Rig::new(DUTY);
    rig.fire("x", Warning);
    assert_eq!(after(&mut rig, 1), (1, 1));
    rig.fire("y", Warning);
    assert_eq!(after(&mut rig, 1), (1, 1));
    rig.fire("y", High);
    assert_eq!(after(&mut rig, 1), (2, 1));
    rig.fire("z", Critical);
    assert_eq!(after(&mut rig, 1), (3, 1));
    let payload = &rig.events[rig.events.len() - 2]["payload"];
    assert_eq!((payload["source"].as_str(), payload["severity"].as_str()), (Some("z"), Some("critical")));
    assert_eq!(
        payload["custom_details"]["others"].as_array().unwrap().len(),
        2,
        "it replaces the old incident"
    );
    rig.change("z", Change::Resolved);
    assert_eq!(after(&mut rig, 1), (3, 1));
    rig.fire("x", Critical);
    assert_eq!(after(&mut rig, 1), (4, 1));
    ["x", "y"].into_iter().for_each(|node| rig.change(node, Change::Resolved));
    assert_eq!(after(&mut rig, 1), (4, 0));
}

#[test]
fn pagerduty_gets_a_key_for_each_incident_of_a_storm() {
    let mut rig = Rig::new(&format!("{DUTY}group_by = ['node']").replace("['40s']", "[]"));
    rig.restarts = false;
    let nodes: Vec<String> = (0..30).map(|number| format!("n{number}")).collect();
    nodes.iter().for_each(|node| rig.fire(node, Critical));
    assert_eq!((after(&mut rig, 60), after(&mut rig, 1)), ((20, 20), (30, 30)));
    nodes.iter().for_each(|node| rig.change(node, Change::Resolved));
    assert_eq!(after(&mut rig, 180), (30, 0));
}

/// Responses get lost, and notifications move to the fallback after they have arrived.
#[test]
fn every_pagerduty_key_is_resolved_despite_lost_responses() {
    let mut rings = 0;
    for seed in 0..40 {
        let (mut rig, mut rng) = (Rig::new(&format!("{DUTY}{ESCALATION}")), SeededRng::new(seed));
        let mut severities = [("x", vec![Critical, High]), ("y", vec![Critical, High])];
        severities.iter().for_each(|(node, _)| rig.fire(node, Warning));
        for _ in 0..12 {
            rig.failing.clear();
            let classes = [Class::Retry { after: None }, Class::Permanent];
            let class = classes.get(usize::try_from(rng.below(4)).unwrap());
            rig.failing.extend(class.map(|class| ("duty", (*class, true))));
            rig.pages(1 + i64::try_from(rng.below(8)).unwrap());
            let (node, higher) = &mut severities[usize::try_from(rng.below(2)).unwrap()];
            match rng.below(4) {
                0 => higher.pop().into_iter().for_each(|severity| rig.fire(node, severity)),
                1 => rig.change(node, Change::Lapsed),
                _ => rig.change(node, Change::Acknowledged),
            }
        }
        rig.failing.clear();
        severities.iter().for_each(|(node, _)| rig.change(node, Change::Resolved));
        let (rung, open) = after(&mut rig, 120);
        assert_eq!(open, 0, "seed {seed}");
        rings += rung;
    }
    assert!(rings > 120, "too few keys were replaced to show anything: {rings}");
}

#[test]
fn send_resolved_false_drops_only_the_resolution() {
    let mut rig = Rig::new(
        "[receiver.quiet]\nsend_resolved = false\n[[route]]\nname = 'r'\nreceivers = ['a', 'quiet']",
    );
    for _ in 0..2 {
        rig.fire("n1", Critical);
        assert_eq!(rig.run(2), ["firing a n1:critical", "firing quiet n1:critical"]);
        rig.change("n1", Change::Resolved);
        assert_eq!(rig.run(2), ["resolved a n1:critical-"]);
    }
}

#[test]
fn a_webhook_gets_the_whole_group() {
    let mut rig = Rig::new("[receiver.hook.webhook]\n[[route]]\nname = 'r'\nreceivers = ['a', 'hook']");
    rig.fire("n1", Critical);
    rig.fire_with("other", Critical, &[("cluster", "elsewhere")]);
    rig.run(1);
    rig.fire("n2", Critical);
    assert_eq!(rig.run(1), ["firing a n2:critical", "firing hook n1:critical n2:critical"]);
    rig.change("n2", Change::Acknowledged);
    assert_eq!(rig.run(1), ["acknowledged a n2:critical", "acknowledged hook n1:critical n2:critical"]);
    rig.change("n1", Change::Resolved);
    assert_eq!(rig.run(1), ["resolved a n1:critical-", "resolved hook n1:critical- n2:critical"]);
    rig.change("n2", Change::Resolved);
    assert_eq!(rig.run(1), ["resolved a n2:critical-", "resolved hook n2:critical-"]);
}

#[test]
fn a_template_gets_the_whole_group_without_changing_the_page() {
    let config = toml::from_str("[receiver.a.ntfy]\n[receiver.a.template]\ntitle = 'T'").unwrap();
    let mut terms = terms("[[route]]\nname = 'r'\nreceivers = ['a', 'b']\ngroup_wait = '0s'");
    terms.templates = Templates::from_config(&config, None);
    let mut rig = Rig::with_terms(terms);
    let check = |rig: &mut Rig, node: &str, rest: &[&str]| {
        let mut pages = rig.pages(2);
        pages.sort_by(|one, other| one.receiver.cmp(&other.receiver));
        let [a, b] = &pages[..] else { panic!("{pages:?}") };
        assert_eq!((&a.alerts, a.folded, a.remaining), (&b.alerts, b.folded, b.remaining));
        assert_eq!(a.alerts.iter().map(|alert| alert.labels.get("node")).collect::<Vec<_>>(), [node]);
        assert_eq!(rig.rest_of_group(a), rest);
    };
    rig.fire("n1", Critical);
    check(&mut rig, "n1", &[]);
    rig.fire("n2", High);
    check(&mut rig, "n2", &["n1"]);
    rig.fire("n2", Critical);
    check(&mut rig, "n2", &["n1"]);
    rig.change("n1", Change::Resolved);
    check(&mut rig, "n1", &["n2"]);
}

/// A rig whose receiver has used up its rate limit on cluster `storm`, with more waiting.
fn stormed(group_by: &str) -> Rig {
    let mut rig = Rig::new(&format!("[[route]]\nname = 'r'\nreceivers = ['a']\ngroup_by = [{group_by}]"));
    rig.restarts = false;
    let mut sent = 0;
    for number in 0..30 {
        rig.fire_with(&format!("n{number}"), Critical, &[("cluster", "storm")]);
        sent += rig.pages(1).len();
    }
    assert_eq!(sent, 20);
    rig
}

#[test]
fn a_storm_does_not_delay_critical_alerts_of_another_cluster() {
    for group_by in ["'alertname', 'cluster'", "'node'"] {
        let mut rig = stormed(group_by);
        for node in ["x", "y"] {
            rig.fire_with(node, Critical, &[("cluster", "calm")]);
            assert_eq!(rig.run(1), [format!("firing a {node}:critical")]);
        }
    }
    // The clusters share an incident, so they share a notification.
    let mut rig = stormed("'alertname'");
    rig.fire_with("x", Critical, &[("cluster", "calm")]);
    assert!(rig.run(1)[0].ends_with(" x:critical"));
}

#[test]
fn a_critical_alert_is_not_blocked_by_an_older_notification_of_its_incident() {
    let mut rig = stormed("'alertname', 'cluster'");
    ["x", "y"].into_iter().for_each(|node| rig.fire_with(node, Critical, &[("cluster", "calm")]));
    rig.pages(1);
    rig.change("x", Change::Resolved);
    assert_eq!(rig.run(1), [""; 0]);
    rig.fire_with("z", Critical, &[("cluster", "calm")]);
    assert_eq!(rig.run(1), ["firing a z:critical", "resolved a x:critical-"]);
}

#[test]
fn clusters_take_turns_and_the_reserve_is_bounded() {
    let mut rig = Rig::new("[[route]]\nname = 'r'\nreceivers = ['a']\ngroup_by = ['node']");
    (0..50).for_each(|number| rig.fire_with(&format!("n{number}"), Critical, &[("cluster", "storm")]));
    rig.fire_with("x", Critical, &[("cluster", "calm")]);
    let pages = rig.pages(1);
    let place = pages.iter().position(|page| page.alerts.len() == 1 && &*page.alerts[0].id == "x");
    assert!(place.is_some_and(|place| place <= 1), "{place:?}");

    let mut rig = Rig::new("[[route]]\nname = 'r'\nreceivers = ['a']");
    (0..100)
        .map(|number| format!("n{number}"))
        .for_each(|name| rig.fire_with(&name, Critical, &[("cluster", &name)]));
    let pages = rig.pages(1);
    assert_eq!((pages.len(), pages.iter().map(|page| page.alerts.len()).sum::<usize>()), (40, 100));
}
