//! Alerts on a service whose agent restarts it.

use super::*;
use quorate_common::model::node::Maintenance;
use quorate_probe::{RestartAttempt, RestartReport};

fn report(errors: &[&str], wait_seconds: u64) -> RestartReport {
    let mut report = RestartReport::default();
    (report.unit, report.attempts_max, report.wait_seconds) = ("nginx.service".into(), 2, wait_seconds);
    for error in errors {
        let mut attempt = RestartAttempt::default();
        attempt.error = (*error).to_owned();
        report.attempts.push(attempt);
    }
    report
}

impl World {
    fn run_with_restarts(&mut self, seconds: i64, failure: &str, report: &RestartReport) {
        self.restarts.entry(NodeId(1)).or_default().insert("web".into(), report.clone());
        for _ in 0..seconds {
            self.run_own(1, &check("web", "systemd:nginx", "interval = '5s'"), failure);
            self.pass(1);
        }
    }
}

#[test]
fn the_page_waits_for_the_attempts_and_lists_them() {
    let mut world = World::new(&[]);
    world.run_with_restarts(60, "unit_state", &report(&[""], 120));
    assert!(world.evaluator.problems.open.is_empty());
    world.run_with_restarts(1, "unit_state", &report(&["", "Unit is masked."], 0));
    assert_eq!((world.open(Kind::Down), world.open(Kind::Restarted).len()), (vec!["web@n1".to_owned()], 0));
    assert_eq!(
        world.evaluator.problems.open.values().next().unwrap().restarts,
        "Restart 1 of 2 of nginx.service on n1 at 1970-01-01T00:00:00.000Z. \
         Restart 2 of 2 of nginx.service on n1 at 1970-01-01T00:00:00.000Z failed: Unit is masked."
    );
}

#[test]
fn an_agent_cannot_delay_the_page_beyond_five_minutes() {
    let mut world = World::new(&[]);
    world.run_with_restarts(300, "unit_state", &report(&[], u64::MAX));
    assert!(world.open(Kind::Down).is_empty());
    world.run_with_restarts(1, "unit_state", &report(&[], u64::MAX));
    assert_eq!(world.open(Kind::Down), ["web@n1"]);
}

#[test]
fn a_successful_restart_is_reported_while_it_counts() {
    let mut world = World::new(&[]);
    world.run_with_restarts(40, "unit_state", &report(&[], 120));
    world.run_with_restarts(1, PASS, &report(&[""], 120));
    assert_eq!((world.open(Kind::Restarted), world.open(Kind::Down).len()), (vec!["web@n1".to_owned()], 0));
    world.run_with_restarts(1, PASS, &report(&["access denied"], 120));
    assert!(world.evaluator.problems.open.is_empty());
}

#[test]
fn maintenance_and_its_windows_refuse_a_restart() {
    let mut member = World::new(&[]).snapshot.nodes[0].member.clone();
    let mut report = report(&[], 120);
    let refusal = |member: &Member, report: &RestartReport, muted: &str| {
        let window =
            |labels: quorate_promql::LabelSet| (labels.get("service") == muted).then(|| "night".to_owned());
        crate::restart::permit(member, "web", report, window).map(|permit| permit.refusal)
    };
    assert_eq!(refusal(&member, &report, "db"), None);
    report.request = Some(7);
    assert_eq!(refusal(&member, &report, "db").unwrap(), "");
    assert_eq!(refusal(&member, &report, "web").unwrap(), "the maintenance window `night` is open");
    member.maintenance = Some(Maintenance { until: None, reason: "".into() });
    assert_eq!(refusal(&member, &report, "db").unwrap(), "the node is in maintenance");
}
