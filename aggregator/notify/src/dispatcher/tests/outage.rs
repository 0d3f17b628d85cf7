//! One page, one update and one resolution for an outage. The rig restarts the dispatcher every second.

use super::rig::Rig;
use crate::page::Kind;
use crate::receiver::Class;
use crate::related::{Related, Relations};
use quorate_alerting::{Alert, Change};
use quorate_common::model::alert::Severity::{self, Critical, High, Warning};
use std::collections::BTreeMap;

const NONE: [&str; 0] = [];
const ROUTE: &str = "update_wait = '2m'\n[[route]]\nname = 'r'\nreceivers = ['a']\n";

/// The first letter of an alert's ID is the ID of its lead. `h` is a host.
fn rig(config: &str) -> Rig {
    let relate = |it: &Alert| Related::new(it.id[..1].into(), false).lingering(it.id.starts_with('h'));
    let mut rig = Rig::new(config);
    rig.context.relations =
        Relations::new(move |all| all.iter().map(|it| (it.id.clone(), relate(it))).collect());
    rig
}

fn fire(rig: &mut Rig, id: &str, severity: Severity) {
    rig.fire_with(id, severity, &[("alertname", id), ("service", id)]);
}

/// `d` was notified 20 s ago, and `d1` has just fired.
fn outage(config: &str) -> Rig {
    let mut rig = rig(config);
    fire(&mut rig, "d", Critical);
    assert_eq!(rig.run(1), ["firing a d:critical"]);
    rig.run(19);
    fire(&mut rig, "d1", Critical);
    rig
}

#[test]
fn later_alerts_and_resolutions_arrive_together() {
    let mut rig = outage(ROUTE);
    assert_eq!(rig.run(30), NONE);
    fire(&mut rig, "d2", Warning);
    assert_eq!(rig.run(70), NONE);
    assert_eq!(rig.run(1), ["firing a d:critical d1:critical d2:warning"]);

    for id in ["d", "d1"] {
        rig.change(id, Change::Resolved);
        assert_eq!(rig.run(30), NONE);
    }
    rig.change("d2", Change::Resolved);
    assert_eq!(rig.run(1), ["resolved a d:critical- d1:critical- d2:warning-"]);
}

#[test]
fn another_outage_and_a_higher_severity_do_not_wait() {
    let mut rig = outage(ROUTE);
    fire(&mut rig, "e", High);
    assert_eq!(rig.run(11), ["firing a e:high"]);
    fire(&mut rig, "e1", Critical);
    assert_eq!(rig.run(1), ["firing a e:high e1:critical"]);
}

#[test]
fn nothing_waits_with_other_settings() {
    for config in [
        ROUTE.replace("'2m'", "'0s'"),
        ROUTE.replace("update_wait = '2m'", ""),
        format!("{ROUTE}group_by = ['cluster']"),
        ROUTE.replace("['a']", "['a', 'b']"),
    ] {
        let mut rig = outage(ROUTE);
        assert_eq!(rig.run(5), NONE);
        rig.configure(&config);
        assert!(rig.run(1).iter().any(|page| page.contains("d1:critical")), "{config}");
    }
}

#[test]
fn nothing_waits_for_an_alertmanager_or_after_a_rejected_page() {
    for (receiver, failure) in [("alertmanager", None), ("webhook", Some((Class::Permanent, false)))] {
        let mut rig = rig(&format!("{}[receiver.x.{receiver}]", ROUTE.replace("['a']", "['a', 'x']")));
        rig.failing.extend(failure.map(|failure| ("x", failure)));
        fire(&mut rig, "d", Critical);
        rig.run(20);

        rig.failing.clear();
        fire(&mut rig, "d1", Critical);
        rig.restarts = false;
        assert!(rig.run(1).iter().any(|page| page.contains("d1:critical")), "{receiver}");
    }
}

#[test]
fn minor_alert_after_the_update_replaces_the_reminder() {
    let mut rig = outage(ROUTE);
    rig.run(180);
    fire(&mut rig, "d2", Warning);
    assert_eq!(rig.run(700), NONE);
    assert_eq!(rig.run(1), ["firing a d:critical d2:warning d1:critical"]);
}

#[test]
fn serious_alert_after_the_update_waits_only_for_the_next() {
    let mut rig = outage(ROUTE);
    rig.run(180);
    fire(&mut rig, "d2", High);
    assert_eq!(rig.run(45), ["firing a d:critical d2:high d1:critical"]);
}

#[test]
fn acknowledged_alert_that_was_never_sent_prevents_an_all_clear() {
    let mut rig = outage(ROUTE);
    rig.run(5);
    rig.change("d", Change::Acknowledged);
    rig.change("d1", Change::Acknowledged);
    rig.run(5);
    rig.change("d", Change::Resolved);
    assert_eq!(rig.run(700), NONE);

    rig.change("d1", Change::Resolved);
    assert_eq!(rig.run(1), ["resolved a d:critical-"]);
}

#[test]
fn better_cause_goes_with_the_update() {
    for (has_joiner, kind) in [(true, Kind::Firing), (false, Kind::Reminder)] {
        let mut rig = outage(ROUTE);
        if !has_joiner {
            rig.change("d1", Change::Resolved);
        }
        rig.context.follow_ups.request("a".into(), vec!["d".into()]);
        assert_eq!(rig.run(100), NONE);
        assert_eq!(Vec::from_iter(rig.pages(300).iter().map(|page| page.kind)), [kind]);
    }
}

#[test]
fn cause_that_is_found_after_the_update_waits_for_a_reminder() {
    let mut rig = outage(ROUTE);
    assert_eq!(rig.run(110).len(), 1);
    rig.context.follow_ups.request("a".into(), vec!["d1".into()]);
    assert_eq!(rig.run(300), NONE);
}

#[test]
fn acknowledgement_opens_no_second_incident() {
    let mut rig = outage(ROUTE);
    rig.run(5);
    rig.change("d", Change::Acknowledged);
    let [acknowledged, update] = &rig.pages(100)[..] else { panic!("expected two pages") };
    assert_eq!((update.kind, &update.incident), (Kind::Firing, &acknowledged.incident));
}

#[test]
fn resolution_is_no_all_clear_while_an_alert_waits() {
    let mut rig = outage(ROUTE);
    rig.run(5);
    rig.change("d", Change::Resolved);
    let pages = rig.pages(602);
    assert_eq!(pages[0].kind, Kind::Firing);
    assert_eq!(pages.last().map(|page| (page.kind, page.remaining)), Some((Kind::Resolved, 1)));
}

#[test]
fn returning_host_keeps_its_incident_open_for_its_services() {
    for (service, kind) in [(Some("h1"), Kind::Firing), (None, Kind::Resolved)] {
        let mut rig = rig(ROUTE);
        fire(&mut rig, "h", Critical);
        let incident = rig.pages(30).remove(0).incident;
        rig.change("h", Change::Resolved);
        assert_eq!(rig.run(60), NONE);

        if let Some(id) = service {
            fire(&mut rig, id, Critical);
        }
        let pages = rig.pages(61);
        assert_eq!(Vec::from_iter(pages.iter().map(|it| (it.kind, &it.incident))), [(kind, &incident)]);
    }
}

/// The receiver always knows of each outage at its severity, and in the end knows exactly what fires.
#[test]
fn random_outages_lose_no_page_and_no_resolution() {
    for seed in 0..quorate_common::seeds::count(8, 200) {
        let mut state = seed;
        let mut below = |end: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize % end
        };
        let mut rig = rig(&format!("{ROUTE}group_wait = '0s'\nreminders = []"));
        let mut firing = BTreeMap::new();
        let mut known = BTreeMap::new();

        for _ in 0..30 {
            let id = ["d", "d1", "d2", "h", "h1", "h2"][below(6)];
            if firing.remove(id).is_some() {
                rig.change(id, Change::Resolved);
            } else {
                firing.insert(id.to_owned(), [Warning, High, Critical][below(3)]);
                fire(&mut rig, id, firing[id]);
            }

            receive(&mut rig, [2, 20, 130][below(3)], &mut known);
            for (id, severity) in &firing {
                let is_heard = known.iter().any(|(other, heard)| other[..1] == id[..1] && heard >= severity);
                assert!(is_heard, "seed {seed}: {id} is not covered by {known:?}");
            }
        }

        receive(&mut rig, 910, &mut known);
        assert_eq!(known, firing, "seed {seed}");
    }
}

fn receive(rig: &mut Rig, seconds: i64, known: &mut BTreeMap<String, Severity>) {
    for page in rig.pages(seconds) {
        for alert in &page.alerts {
            match alert.resolved {
                Some(_) => known.remove(&*alert.id),
                None => known.insert(alert.id.to_string(), alert.severity),
            };
        }

        if page.kind == Kind::Resolved && page.remaining == 0 {
            assert!(!known.keys().any(|id| id[..1] == page.alerts[0].id[..1]), "false all-clear: {known:?}");
        }
    }
}
