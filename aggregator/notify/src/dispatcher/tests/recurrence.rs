//! A resolution that arrives after the next firing of its alert is never the receiver's last word.

use super::rig::Rig;
use super::silence;
use crate::page::Kind;
use crate::receiver::Class;
use quorate_alerting::Change;
use quorate_common::model::alert::Severity::{Critical, High, Warning};
use std::time::Duration;

const ROUTE: &str =
    "[[route]]\nname = 'r'\nreceivers = ['e']\ngroup_wait = '0s'\nreminders = []\n[receiver.e]\n";
const RETRY: Class = Class::Retry { after: None };

/// The receiver knows that the alert `new` of node `x` fires. The resolution of the alert `old` before it still waits.
fn overtaken(config: &str) -> Rig {
    let mut rig = Rig::new(config);
    // After a restart, every waiting page may have arrived.
    rig.restarts = false;
    rig.fire_with("old", Warning, &[("node", "x")]);
    assert_eq!(rig.run(20), ["firing e x:warning"]);

    rig.delayed = Some(Kind::Resolved);
    rig.change("old", Change::Resolved);
    rig.run(1);
    rig.fire_with("new", High, &[("node", "x")]);
    assert_eq!(rig.run(1), ["firing e x:high"]);

    // Its next attempt is due.
    rig.second += 10;
    rig
}

/// Ends the delay, and returns what the receiver `e` then accepts about the node.
fn catch_up(rig: &mut Rig) -> Vec<Kind> {
    rig.delayed = None;
    rig.failing.clear();

    let mut pages = rig.pages(600);
    pages.retain(|page| &*page.receiver == "e" && page.alerts[0].labels.get("node") == "x");
    pages.iter().map(|page| page.kind).collect()
}

#[test]
fn a_reminder_follows_a_late_resolution() {
    assert_eq!(catch_up(&mut overtaken(ROUTE)), [Kind::Resolved, Kind::Reminder]);
}

#[test]
fn pagerduty_needs_no_correction_because_the_keys_differ() {
    let mut rig = overtaken(&format!("{ROUTE}pagerduty.routing_key_file = 'key'"));
    assert_eq!(catch_up(&mut rig), [Kind::Resolved]);

    let [old, new, end] = &rig.events[..] else { panic!("{:?}", rig.events) };
    assert_eq!(end["dedup_key"], old["dedup_key"]);
    assert_ne!(end["dedup_key"], new["dedup_key"]);
}

#[test]
fn an_acknowledgement_is_repeated_after_a_late_resolution() {
    let mut rig = overtaken(ROUTE);
    rig.change("new", Change::Acknowledged);
    assert_eq!(rig.run(1), ["acknowledged e x:high"]);

    assert_eq!(catch_up(&mut rig), [Kind::Resolved, Kind::Acknowledged]);
}

#[test]
fn a_resolution_that_is_given_up_is_corrected_only_if_it_may_have_arrived() {
    for (may_have_arrived, expected) in [(true, vec![Kind::Reminder]), (false, vec![])] {
        let mut rig = overtaken(ROUTE);
        rig.delayed = None;
        rig.failing.insert("e", (Class::Permanent, may_have_arrived));
        rig.run(1);

        assert_eq!(catch_up(&mut rig), expected);
    }
}

#[test]
fn a_resolution_that_may_have_arrived_is_corrected_after_it_moves_to_the_fallback() {
    let mut rig = overtaken(&format!("{ROUTE}fallback = 'b'"));
    rig.delayed = None;
    rig.failing.insert("e", (Class::Permanent, true));
    assert_eq!(rig.run(1), ["resolved b x:warning-"]);

    assert_eq!(catch_up(&mut rig), [Kind::Reminder]);
}

#[test]
fn the_fallback_gets_the_correction_while_the_receiver_is_away() {
    let mut rig = overtaken(&format!("{ROUTE}fallback = 'b'"));
    rig.delayed = None;
    rig.failing.insert("e", (Class::Retry { after: Some(Duration::from_secs(600)) }, true));

    let mut pages = rig.pages(30);
    pages.retain(|page| page.alerts[0].labels.get("node") == "x");
    let last = pages.last().unwrap();
    assert_eq!((last.kind, &*last.receiver), (Kind::Reminder, "b"));
}

#[test]
fn a_silence_does_not_hold_back_the_correction() {
    let mut rig = overtaken(ROUTE);
    rig.quiet.silences = vec![silence("x", rig.second)].into();

    assert_eq!(catch_up(&mut rig), [Kind::Resolved, Kind::Reminder]);
}

/// A receiver that got the first attempt may discard the retry as a duplicate.
#[test]
fn a_firing_that_timed_out_before_the_resolution_is_repeated_under_a_new_key() {
    let mut rig = Rig::new(ROUTE);
    rig.restarts = false;
    rig.fire_with("old", Warning, &[("node", "x")]);
    rig.run(20);

    rig.failing.insert("e", (RETRY, true));
    rig.change("old", Change::Resolved);
    rig.run(1);
    rig.fire_with("new", High, &[("node", "x")]);
    rig.run(20);

    rig.failing.clear();
    rig.delayed = Some(Kind::Firing);
    assert_eq!(rig.run(120), ["resolved e x:warning-"]);
    assert_eq!(catch_up(&mut rig), [Kind::Firing, Kind::Reminder]);
}

#[test]
fn a_waiting_page_needs_no_correction() {
    let mut rig = overtaken(ROUTE);
    rig.delayed = Some(Kind::Acknowledged);
    rig.change("new", Change::Acknowledged);
    assert_eq!(rig.run(120), ["resolved e x:warning-"]);

    assert_eq!(catch_up(&mut rig), [Kind::Acknowledged]);
}

#[test]
fn a_critical_firing_that_overtakes_its_old_resolution_is_repeated() {
    let mut rig = Rig::new(ROUTE);
    rig.fire("x", Warning);
    assert_eq!(rig.run(20), ["firing e x:warning"]);

    rig.failing.insert("e", (RETRY, false));
    rig.change("x", Change::Resolved);
    rig.run(20);
    rig.fire("x", Critical);
    rig.run(20);

    assert_eq!(catch_up(&mut rig), [Kind::Firing, Kind::Resolved, Kind::Reminder]);
}

#[test]
fn a_firing_is_repeated_after_the_late_resolution_of_an_undelivered_one() {
    let mut rig = Rig::new(ROUTE);
    rig.failing.insert("e", (RETRY, false));
    rig.fire("x", High);
    rig.run(20);
    rig.change("x", Change::Resolved);
    rig.run(20);
    rig.fire("x", High);

    assert_eq!(catch_up(&mut rig), [Kind::Firing, Kind::Firing, Kind::Resolved, Kind::Reminder]);
}

#[test]
fn an_alert_is_not_repeated_when_its_twin_of_another_severity_resolves() {
    let mut rig = Rig::new(ROUTE);
    rig.fire_with("one", Warning, &[("node", "x")]);
    rig.fire_with("other", Critical, &[("node", "x")]);
    rig.run(20);

    rig.change("other", Change::Resolved);
    assert_eq!(rig.run(600), ["resolved e x:critical-"]);
}
