//! Alerts that flap damping keeps open.

use super::rig::Rig;
use quorate_alerting::Change;
use quorate_alerting::state::Damping;
use quorate_common::model::alert::Severity::Critical;
use std::sync::Arc;

const NONE: [&str; 0] = [];
const ESCALATING: &str = "[[route]]\nname = 'r'\nreceivers = ['a']\nreminders = ['50s']\nescalation = 'e'\n\
                          [[escalation]]\nname = 'e'\n[[escalation.step]]\nafter = '1m'\nreceivers = ['b']\n";

fn damp(rig: &mut Rig, node: &str, damping: Damping) {
    rig.context.damped = Arc::new([(node.into(), damping)].into());
}

#[test]
fn reminders_and_escalation_wait_for_the_next_failure() {
    let mut rig = Rig::new(ESCALATING);
    rig.fire("x", Critical);
    assert_eq!(rig.run(10), ["firing a x:critical"]);
    damp(&mut rig, "x", Damping::Recovered);
    assert_eq!(rig.run(200), NONE);
    damp(&mut rig, "x", Damping::Recurring(super::at(510)));
    assert_eq!(rig.run(1), ["escalation b x:critical", "reminder a x:critical"]);
}

/// An alert that fails again while its reminder is overdue, as after a restore.
fn failing_with_overdue_reminder() -> Rig {
    let mut rig = Rig::new("[[route]]\nname = 'r'\nreceivers = ['a']\nreminders = ['15m']");
    rig.fire("x", Critical);
    assert_eq!(rig.run(1), ["firing a x:critical"]);
    rig.second = 1_000;
    damp(&mut rig, "x", Damping::Recurring(super::at(1_060)));
    assert_eq!(rig.run(59), NONE);
    rig
}

#[test]
fn a_failure_that_lasts_is_notified_instead_of_the_reminder() {
    let mut rig = failing_with_overdue_reminder();
    rig.context.damped = Arc::default();
    rig.change("x", Change::Fired);
    assert_eq!(rig.run(300), ["firing a x:critical"]);
}

#[test]
fn short_failures_postpone_a_reminder_only_once() {
    let mut rig = failing_with_overdue_reminder();
    damp(&mut rig, "x", Damping::Recovered);
    assert_eq!(rig.run(141), NONE);
    damp(&mut rig, "x", Damping::Recurring(super::at(1_260)));
    assert_eq!(rig.run(1), ["reminder a x:critical"]);
}

#[test]
fn a_first_notification_during_a_new_failure_stands_only_for_that_one() {
    for (recovers, expect) in [(false, &NONE[..]), (true, &["firing a x:critical"])] {
        let mut rig = Rig::new("[[route]]\nname = 'r'\nreceivers = ['a']");
        rig.fire("x", Critical);
        damp(&mut rig, "x", Damping::Recurring(super::at(60)));
        assert_eq!(rig.run(30), ["firing a x:critical"]);
        assert!(!format!("{:?}", rig.holds).contains("FlapRecurrence"), "{:?}", rig.holds);
        if recovers {
            damp(&mut rig, "x", Damping::Recovered);
        }
        assert_eq!(rig.run(30), NONE);
        rig.context.damped = Arc::default();
        rig.change("x", Change::Fired);
        assert_eq!(rig.run(30), expect);
        rig.change("x", Change::Fired);
        assert_eq!(rig.run(1), ["firing a x:critical"]);
    }
}

#[test]
fn a_new_failure_is_notified_in_a_group_whose_timers_are_running() {
    let mut rig = Rig::new("[[route]]\nname = 'r'\nreceivers = ['a']\nreminders = []\ngroup_interval = '1h'");
    rig.fire("x", Critical);
    rig.fire("y", Critical);
    rig.run(1);
    rig.change("x", Change::Acknowledged);
    assert_eq!(rig.run(60), ["acknowledged a x:critical"]);
    rig.change("x", Change::Fired);
    assert_eq!(rig.run(1), ["firing a x:critical"]);
}

#[test]
fn a_source_that_has_recovered_does_not_inhibit_a_new_alert() {
    let mut rig = Rig::new(
        "[[route]]\nname = 'r'\nreceivers = ['a']\n[[inhibit]]\nsource = ['node=x']\ntarget = ['node=y']",
    );
    rig.fire("x", Critical);
    rig.fire("y", Critical);
    assert_eq!(rig.run(10), ["firing a x:critical"]);
    damp(&mut rig, "x", Damping::Recovered);
    assert_eq!(rig.run(10), ["firing a y:critical"]);
}
