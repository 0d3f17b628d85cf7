//! Reminders that are requested because an alert's cause was found.

use super::rig::Rig;
use quorate_alerting::Change;
use quorate_alerting::state::Damping;
use quorate_common::model::alert::Severity::{Critical, High};
use std::sync::Arc;

const NONE: [&str; 0] = [];
const ROUTE: &str = "[[route]]\nname = 'r'\nreceivers = ['a', 'b']\nreminders = []";

fn request(rig: &Rig, receiver: &str, alerts: &[&str]) {
    rig.context.follow_ups.request(receiver.into(), alerts.iter().map(|id| Arc::from(*id)).collect());
}

/// Both receivers know the alerts of `x` and `y`.
fn notified() -> Rig {
    let mut rig = Rig::new(ROUTE);
    rig.fire("x", Critical);
    rig.fire("y", Critical);
    assert_eq!(rig.run(30), ["firing a x:critical y:critical", "firing b x:critical y:critical"]);
    rig
}

#[test]
fn follow_up_is_one_reminder_for_the_requested_receiver_and_alerts() {
    let mut rig = notified();
    request(&rig, "a", &["x"]);
    assert_eq!(rig.run(1), ["reminder a x:critical"]);
    assert_eq!(rig.run(300), NONE);
}

#[test]
fn follow_up_leaves_out_an_alert_that_needs_no_attention() {
    let check = |what: &str, change: &dyn Fn(&mut Rig)| {
        let mut rig = notified();
        change(&mut rig);
        request(&rig, "a", &["x", "y"]);
        let mut pages = rig.run(60);
        pages.retain(|page| page.starts_with("reminder"));
        assert_eq!(pages, ["reminder a y:critical"], "{what}");
    };
    check("acknowledged", &|rig| rig.change("x", Change::Acknowledged));
    check("resolved", &|rig| rig.change("x", Change::Resolved));
    check("silenced", &|rig| rig.quiet.silences = vec![super::silence("x", 0)].into());
    check("recovered", &|rig| rig.context.damped = Arc::new([("x".into(), Damping::Recovered)].into()));
}

#[test]
fn follow_up_never_replaces_or_precedes_the_first_page() {
    let mut rig = Rig::new(ROUTE);
    rig.fire("x", High);
    request(&rig, "a", &["x", "unknown"]);
    assert_eq!(rig.run(5), NONE);
    assert_eq!(rig.run(60), ["firing a x:high", "firing b x:high"]);
    request(&rig, "c", &["x"]);
    assert_eq!(rig.run(60), NONE);
}
