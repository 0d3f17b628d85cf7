//! Incidents of related alerts.

use super::rig::Rig;
use crate::page::Kind;
use crate::related::{Related, Relations};
use quorate_alerting::Change;
use quorate_common::model::alert::Severity::{self, Critical, High};
use std::collections::{BTreeMap, BTreeSet};

const NONE: [&str; 0] = [];

/// An alert's lead is in its label `root`. That of `guess` is not confirmed.
fn related(keys: &str) -> Rig {
    let mut rig = Rig::new(&format!("[[route]]\nname = 'r'\nreceivers = ['a']\nreminders = []\n{keys}"));
    rig.context.relations = Relations::new(|alerts| {
        alerts
            .iter()
            .map(|it| (it.id.clone(), Related::new(it.labels.get("root").into(), &*it.id != "guess")))
            .collect()
    });
    rig
}

fn fire(rig: &mut Rig, id: &str, name: &str, root: &str, severity: Severity) {
    rig.fire_with(id, severity, &[("alertname", name), ("service", id), ("root", root)]);
}

#[test]
fn groups_by_root_unless_grouping_is_configured() {
    for (keys, expected) in [
        ("", (true, false)),
        ("group_by = ['alertname', 'cluster']", (false, true)),
        ("group_interval = '1m'", (false, true)),
    ] {
        let mut rig = related(keys);
        let [shop, db, blog] = [("shop", "Down", "db"), ("db", "Locked", "db"), ("blog", "Down", "blog")]
            .map(|(id, name, root)| {
                fire(&mut rig, id, name, root, Critical);
                rig.pages(1).remove(0).incident
            });
        assert_eq!((shop == db, shop == blog), expected, "{keys}");
        let notified = rig.context.relations.grouping.notified();
        assert_eq!(notified.get("db").map(|it| &it.1), keys.is_empty().then_some(&db), "{keys}");
    }
}

#[test]
fn root_is_first_and_a_survivor_is_notified_again_once() {
    let mut rig = related("");
    fire(&mut rig, "app", "Down", "db", Critical);
    fire(&mut rig, "db", "Locked", "db", Critical);
    assert_eq!(rig.run(1), ["firing a db:critical app:critical"]);
    rig.change("db", Change::Resolved);
    assert_eq!(rig.run(120), ["resolved a db:critical-"]);
    assert_eq!(rig.run(1), ["firing a app:critical"]);
    assert_eq!(rig.run(300), NONE);
}

#[test]
fn acknowledged_root_covers_only_confirmed_alerts_that_are_no_worse() {
    for (id, severity, expected) in
        [("app", High, (0, 1)), ("app", Critical, (1, 0)), ("guess", High, (1, 0))]
    {
        let mut rig = related("");
        fire(&mut rig, "db", "Locked", "db", High);
        let root = rig.pages(20).remove(0).incident;
        let rung = |rig: &mut Rig| {
            rig.pages(140).iter().filter(|it| it.kind == Kind::Firing && it.incident != root).count()
        };
        rig.change("db", Change::Acknowledged);
        fire(&mut rig, id, "Down", "db", severity);
        let during = rung(&mut rig);
        rig.change("db", Change::Resolved);
        assert_eq!((during, rung(&mut rig)), expected, "{id} {severity:?}");
    }
}

#[test]
fn inhibited_alerts_have_time_to_resolve_after_their_root() {
    let mut rig = related("");
    fire(&mut rig, "db", "Locked", "db", Critical);
    rig.run(1);
    rig.change("db", Change::Acknowledged);
    fire(&mut rig, "app", "Down", "db", Critical);
    fire(&mut rig, "shop", "Down", "db", Critical);
    rig.run(200);
    rig.change("db", Change::Resolved);
    assert_eq!(rig.run(60), ["resolved a db:critical-"]);
    fire(&mut rig, "blog", "Down", "blog", Critical);
    rig.change("shop", Change::Resolved);
    assert_eq!(rig.run(60), ["firing a blog:critical"]);
    assert_eq!(rig.run(1), ["firing a app:critical"]);
    assert_eq!(rig.run(300), NONE);
}

#[test]
fn mass_failure_opens_few_incidents() {
    for (pause, expected) in [(0, (1, 1, 30)), (1, (30, 4, 27))] {
        let (mut rig, mut pages) = (related(""), Vec::new());
        for id in (0..30).map(|number| format!("s{number}")) {
            fire(&mut rig, &id, "Down", &id, Critical);
            pages.extend(rig.pages(pause));
        }
        pages.extend(rig.pages(1));
        let incidents: BTreeSet<_> = pages.iter().map(|page| &page.incident).collect();
        assert_eq!((pages.len(), incidents.len(), rig.context.relations.grouping.fallbacks()), expected);
    }
}

#[test]
fn random_relations_lose_and_delay_no_page() {
    let first_pages = |keys: &str, mut state: u64| {
        let mut below = |end: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % end
        };
        let (mut rig, mut times) = (related(keys), BTreeMap::new());
        for number in 0..21 {
            if number < 10 {
                let severity = if below(3) == 0 { Critical } else { High };
                fire(
                    &mut rig,
                    &format!("s{number}"),
                    &format!("R{}", below(2)),
                    &format!("s{}", below(3)),
                    severity,
                );
            }
            for page in rig.pages(1) {
                times.extend(page.alerts.iter().map(|alert| (alert.id.clone(), page.at)));
            }
        }
        assert_eq!(times.len(), 10);
        times
    };
    for seed in 0..30 {
        assert_eq!(first_pages("", seed), first_pages("group_by = ['alertname']", seed), "{seed}");
    }
}

#[test]
fn survivor_rings_pagerduty_beside_an_unrelated_alert() {
    let mut rig =
        Rig::new("[receiver.duty.pagerduty]\n[[route]]\nname = 'r'\nreceivers = ['duty']\nreminders = []\n");
    rig.context = related("").context;
    for (id, name, root) in [("db", "Down", "db"), ("other", "Down", "other"), ("app", "Slow", "db")] {
        rig.fire_with(id, Critical, &[("alertname", name), ("root", root)]);
        rig.run(1);
    }
    rig.change("db", Change::Resolved);
    let keys = [120, 300].map(|seconds| {
        rig.run(seconds);
        BTreeSet::from_iter(rig.events.iter().map(|event| event["dedup_key"].to_string())).len()
    });
    assert_eq!(keys, [1, 2]);
}

#[test]
fn locations_of_a_service_stay_together_when_the_map_changes() {
    for mapped in ["n1", "n2"] {
        let mut rig = related("");
        let [first, second] = ["n1", "n2"].map(|id| {
            rig.context.relations =
                if id == mapped { related("").context.relations } else { Relations::default() };
            rig.fire_with(id, Critical, &[("alertname", "Down"), ("service", "shop"), ("root", id)]);
            rig.pages(1).remove(0).incident
        });
        assert_eq!(first, second, "{mapped}");
    }
}

#[test]
fn alerts_of_a_storm_are_counted_once() {
    let mut rig = related("");
    (0..501).for_each(|number| fire(&mut rig, &format!("s{number}"), "Down", "s0", Critical));
    rig.pages(3);
    assert_eq!(rig.context.relations.grouping.fallbacks(), 501);
}
