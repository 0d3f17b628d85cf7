//! Pages that are held back, and the record of why.

use super::at;
use super::rig::Rig;
use crate::hold::HoldCause::{self, GroupInterval, GroupWait, RateLimit, Retry, Schedule};
use crate::incidents::MovedNodes;
use crate::receiver::Class;
use quorate_common::model::alert::Severity::{Critical, Warning};
use quorate_common::model::time::WallTime;
use std::sync::Arc;

const ROUTE: &str = "[[route]]\nname = 'r'\nreceivers = ['a']\nreminders = []\n";

fn rig(config: &str) -> Rig {
    let mut rig = Rig::new(config);
    rig.restarts = false;
    rig
}

#[track_caller]
fn check(rig: &Rig, expect: &[(HoldCause, &str, i64)]) {
    let holds: Vec<_> = rig.holds.iter().map(|hold| (hold.cause, &*hold.by, hold.until)).collect();
    let expect: Vec<_> = expect.iter().map(|(cause, by, second)| (*cause, *by, Some(at(*second)))).collect();
    assert_eq!(holds, expect);
}

#[test]
fn records_each_wait_of_a_group_once() {
    let mut rig = rig(&format!("{ROUTE}group_wait = '30s'\ngroup_interval = '5m'"));
    rig.fire("x", Warning);
    rig.run(100);
    rig.fire("y", Warning);
    assert_eq!(rig.run(230), [""; 0]);
    assert_eq!(rig.run(1), ["firing a y:warning"]);
    check(&rig, &[(GroupWait, "r", 30), (GroupInterval, "r", 330)]);
}

#[test]
fn records_the_end_of_a_time_interval_or_window() {
    // The clock starts at 13:46:40.
    for mute in [
        "mute_time_intervals = ['t']\n[[time_interval]]\nname = 't'\ntimes = ['13:00-14:00']",
        "[[window]]\nname = 'w'\nmatch = ['node=x']\nfrom = '13:00'\nto = '14:00'\nzone = 'UTC'",
    ] {
        let mut rig = rig(&format!("{ROUTE}{mute}"));
        rig.fire("x", Critical);
        rig.run(5);
        check(&rig, &[(Schedule, "r", 800)]);
    }
}

#[test]
fn records_retries_and_the_rate_limit() {
    let mut failing = rig(ROUTE);
    failing.failing.insert("a", (Class::Retry { after: None }, false));
    failing.fire("x", Critical);
    failing.run(2);
    check(&failing, &[(Retry, "a", 1), (Retry, "a", 3)]);

    let route = ROUTE.replace("'a'", "'e'");
    let mut limited = rig(&format!("{route}group_wait = '0s'\n[receiver.e]\npages_per_minute_max = 1"));
    for node in ["x", "y"] {
        limited.fire(node, Warning);
        limited.run(5);
    }
    check(&limited, &[(RateLimit, "e", 60)]);
}

#[test]
fn a_retry_does_not_record_every_queued_page_again() {
    let mut rig = rig(&format!("{ROUTE}group_by = ['node']"));
    rig.failing.insert("a", (Class::Retry { after: None }, false));
    for node in 0..20 {
        rig.fire(&format!("n{node}"), Critical);
    }
    rig.run(130);
    assert!((20..=60).contains(&rig.holds.len()), "{}", rig.holds.len());
}

#[derive(Debug)]
struct Missing;

impl MovedNodes for Missing {
    fn is_missing(&self, _: &str, _: WallTime) -> bool {
        true
    }
}

#[test]
fn resolved_waits_until_a_moved_node_is_seen_again() {
    let mut rig = Rig::new(ROUTE);
    rig.context.moved = Some(Arc::new(Missing));
    rig.fire("x", Critical);
    rig.run(1);
    rig.remove("x");
    assert_eq!(rig.run(100), [""; 0]);
    rig.context.moved = None;
    assert_eq!(rig.run(1), ["resolved a x:critical-"]);
}
