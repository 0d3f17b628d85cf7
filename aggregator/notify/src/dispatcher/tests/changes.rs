//! What a change of settings does to open alerts.

use super::rig::Rig;
use super::*;
use crate::incidents::Removals;
use crate::muted_by;
use std::sync::atomic::{AtomicUsize, Ordering};

const UNAVAILABLE: (Class, bool) = (Class::Retry { after: None }, false);

fn route(receivers: &str) -> String {
    format!("[[route]]\nname = 'r'\nreminders = []\nreceivers = [{receivers}]\n")
}

/// A dispatcher that has tried to notify one alert.
fn firing(config: &str, failing: &[(&'static str, (Class, bool))]) -> Rig {
    let mut rig = Rig::new(config);
    rig.restarts = false;
    rig.failing.extend(failing.iter().copied());
    rig.fire("x", Severity::Critical);
    rig.pages(30);
    rig
}

#[test]
fn replacement_gets_what_its_predecessor_did_not() {
    for (before, after) in [("'e'", "'b'"), ("'a', 'e'", "'a', 'b'")] {
        for failure in [UNAVAILABLE, (Class::Permanent, false), (Class::Permanent, true)] {
            let mut rig = firing(&(route(before) + "[receiver.e]"), &[("e", failure)]);
            rig.configure(&route(after));
            assert_eq!(rig.run(1), ["firing b x:critical"], "{before} {failure:?}");
            assert_eq!(rig.run(600), [""; 0]);
        }
    }
}

#[test]
fn repaired_receiver_gets_its_dead_letter_once() {
    for may_have_arrived in [false, true] {
        let mut rig = firing(&route("'a', 'b'"), &[("a", (Class::Permanent, may_have_arrived))]);
        rig.failing.clear();
        rig.configure(&route("'a', 'b'"));
        let pages = rig.pages(60);
        let sent: Vec<_> = pages.iter().filter(|page| &*page.receiver == "a").collect();
        assert_eq!(sent.len(), 1, "{pages:?}");
        assert_eq!(sent[0].is_possible_duplicate, may_have_arrived);

        rig.restarts = true;
        assert_eq!(rig.run(60), [""; 0]);
    }
}

#[test]
fn added_receiver_gets_only_alerts_that_no_person_has() {
    let log = "[receiver.file.log]\npath = '/alerts'";
    for (before, expect) in [("'a'", &[][..]), ("'file'", &["firing b x:critical"][..])] {
        let mut rig = firing(&(route(before) + log), &[]);
        rig.configure(&(route(&format!("{before}, 'b'")) + log));
        assert_eq!(rig.run(60), expect, "{before}");
    }
}

#[test]
fn fallback_stands_for_its_receiver() {
    let config = route("'e'") + "[receiver.e]\nfallback = 'b'";
    let mut rig = firing(&config, &[("e", (Class::Permanent, false))]);
    rig.configure(&config);
    assert_eq!(rig.run(60), [""; 0]);
}

#[test]
fn log_or_failing_fallback_does_not_stand_for_its_receiver() {
    for fallback in ["file", "b"] {
        let config = route("'e'")
            + &format!("[receiver.e]\nfallback = '{fallback}'\n[receiver.file.log]\npath = '/alerts'");
        let mut rig = firing(&config, &[("e", (Class::Permanent, false)), ("b", UNAVAILABLE)]);
        rig.failing.remove("e");
        rig.configure(&config);
        assert_eq!(rig.run(60), ["firing e x:critical"], "{fallback}");
    }
}

#[test]
fn alert_in_its_group_wait_takes_an_added_route() {
    let first = route("'a'") + "continue = true\n";
    let mut rig = Rig::new(&first);
    rig.fire("x", Severity::High);
    assert_eq!(rig.run(2), [""; 0]);

    rig.configure(&(first + "[[route]]\nname = 'added'\nreminders = []\nreceivers = ['b']"));
    assert_eq!(rig.run(60), ["firing a x:high", "firing b x:high"]);
}

#[test]
fn acknowledged_alert_reaches_a_new_receiver_when_that_ends() {
    let mut rig = firing(&route(""), &[]);
    rig.change("x", Change::Acknowledged);
    rig.configure(&route("'b'"));
    assert_eq!(rig.run(60), [""; 0]);
    rig.change("x", Change::Lapsed);
    assert_eq!(rig.run(60), ["reminder b x:critical"]);
}

#[test]
fn removal_of_a_receiver_resolves_its_self_alert() {
    let mut rig = firing(&(route("'a', 'e'") + "[receiver.e]"), &[("e", UNAVAILABLE)]);
    rig.configure(&route("'a'"));
    let pages = rig.pages(2);
    let sent: Vec<_> = pages.iter().map(|page| (page.kind, &*page.alerts[0].annotations[0].1)).collect();
    assert_eq!(sent, [(Kind::Resolved, "receiver e was removed")]);

    rig.pages(400);
    rig.failing.clear();
    rig.configure(&(route("'a'") + "[receiver.e]"));
    assert_eq!(rig.pages(60), [], "a new receiver of that name is not failing");
}

#[test]
fn mute_outlasts_the_removal_of_its_subject_for_a_while() {
    for (left, expect) in [(2, "5 firing a crit1"), (1, "125 firing a crit1"), (0, "3605 firing a crit1")] {
        let subjects = Arc::new(AtomicUsize::new(2));
        let count = subjects.clone();
        let mut pager = Dispatcher::new(StoredNotifyState::default(), Arc::new(terms(ONE)), at(0));
        pager.set_removals(Removals::new(Box::new(move |_| count.load(Ordering::Relaxed))));

        pager.process(&[transition(1, "fire", "crit1", at(0))]);
        let maintenance = MuteInputs { nodes: Arc::new(["crit1".into()].into()), ..MuteInputs::default() };
        pager.advance(&maintenance, at(0));
        subjects.store(left, Ordering::Relaxed);
        assert_eq!(pass(&mut pager, 3..3700)[0], expect);
    }
}

#[test]
fn muted_alert_leaves_the_acknowledged_incident_that_it_began() {
    let mut pager = Dispatcher::new(StoredNotifyState::default(), Arc::new(terms(ONE)), at(0));
    let quiet = MuteInputs { silences: [silence("crit1", 0)].into(), ..MuteInputs::default() };
    for (seq, change, node) in [(1, "fire", "crit1"), (2, "fire", "crit2"), (3, "ack", "crit2")] {
        pager.process(&[transition(seq, change, node, at(0))]);
        pager.advance(&quiet, at(0));
    }

    let incidents: Vec<_> = pager.state.cases.all().values().map(|case| &case.incident).collect();
    assert_ne!(incidents[0], incidents[1]);
}

#[test]
fn says_why_an_alert_is_not_notified() {
    let config = format!(
        "{ONE}match = ['node=~crit.*']\n[[inhibit]]\nsource = ['node=crit1']\ntarget = ['node=crit2']"
    );
    let mut pager = Dispatcher::new(StoredNotifyState::default(), Arc::new(terms(&config)), at(0));
    let nodes = ["crit1", "crit2", "crit3", "crit4", "other"];
    for (seq, node) in (1..).zip(nodes) {
        pager.process(&[transition(seq, "fire", node, at(0))]);
    }
    let quiet =
        MuteInputs { silences: [silence("crit3", 0)].into(), nodes: Arc::new(["crit4".into()].into()) };
    pager.advance(&quiet, at(0));

    let found = muted_by::find(&pager, at(0));
    let words = nodes.map(|node| found.get(node).copied().unwrap_or_default());
    assert_eq!(words, ["", "inhibition", "silence", "maintenance", "no_receiver"]);
}
