//! A check that runs every ten seconds, second by second.

use super::*;
use quorate_common::model::time::WallTime;

#[derive(Default)]
struct Host {
    restarter: Restarter,
    second: u64,
    refusal: &'static str,
    error: &'static str,
    is_cut_off: bool,
    permit: Option<RestartPermit>,
}

impl Host {
    fn new() -> Host {
        let mut host = Host::default();
        host.configure("nginx.service");
        host
    }

    fn configure(&mut self, unit: &str) {
        let check = serde_json::from_str(
            r#"{"name": "web", "url": "systemd:web", "interval": "10s", "cluster": "pg"}"#,
        )
        .unwrap();
        self.restarter.configure(&check, unit.to_owned(), RestartOptions::default());
    }

    /// Returns the seconds at which the unit was restarted.
    fn pass(&mut self, seconds: u64, is_down: Option<bool>) -> Vec<u64> {
        let mut restarts = Vec::new();
        for second in self.second..self.second + seconds {
            let now = Now { boot: BootTime(second * 1_000_000_000), wall: WallTime(0) };
            if self.restarter.step(
                Observation { is_down, runs: second / 10 + 1 },
                self.permit.as_ref(),
                now.boot,
            ) {
                self.restarter.record(self.error.to_owned(), now);
                restarts.push(second);
            }
            if let Some(request) = self.restarter.report().request.filter(|_| !self.is_cut_off) {
                let permit = self.permit.insert(RestartPermit::default());
                (permit.request, permit.refusal) = (request, self.refusal.to_owned());
            }
        }
        self.second += seconds;
        restarts
    }

    fn delays_alert(&mut self) -> bool {
        self.restarter.report().wait_seconds > 0
    }
}

const DOWN: Option<bool> = Some(true);
const UP: Option<bool> = Some(false);

#[test]
fn a_service_that_stays_down_is_tried_the_stated_number_of_times() {
    let mut host = Host::new();
    assert_eq!(host.pass(150, DOWN), [31, 71, 111]);
    assert!(host.restarter.report().wait_seconds >= 150, "the last restart may still help");
    assert!(host.pass(1, DOWN).is_empty() && !host.delays_alert());
    host.configure("nginx.service");
    assert!(host.pass(10_000, DOWN).is_empty(), "neither a reload nor time gives more attempts");
    assert_eq!(host.restarter.report().attempts.len(), 3);
    host.configure("other.service");
    assert_eq!(host.pass(50, DOWN).len(), 1);
}

#[test]
fn a_service_that_keeps_dying_uses_up_its_attempts_until_the_window_ends() {
    let mut host = Host::new();
    let cycle = |host: &mut Host| (host.pass(40, DOWN).len(), host.pass(60, UP).len()).0;
    assert_eq!([(); 4].map(|()| cycle(&mut host)), [1, 1, 1, 0]);
    assert!(!host.delays_alert(), "the next failure pages at once");
    host.pass(3_600, UP);
    assert!(host.restarter.report().attempts.is_empty() && host.delays_alert());
    assert_eq!(cycle(&mut host), 1);
}

#[test]
fn a_short_or_inconclusive_failure_restarts_nothing() {
    let mut host = Host::new();
    for (seconds, is_down) in [(30, DOWN), (10, UP), (30, DOWN), (100, None), (30, DOWN)] {
        assert!(host.pass(seconds, is_down).is_empty());
    }
}

#[test]
fn restarts_only_with_a_current_permit() {
    let mut host = Host { refusal: "the node is in maintenance", ..Host::new() };
    assert!(host.pass(300, DOWN).is_empty());
    // A permit that was sent before the agent lost the aggregator, and before its request expired.
    (host.refusal, host.is_cut_off) = ("", true);
    let mut late = host.permit.take().unwrap();
    assert!(host.pass(20, DOWN).is_empty());
    late.refusal.clear();
    host.permit = Some(late);
    assert!(host.pass(300, DOWN).is_empty());
    host.is_cut_off = false;
    assert_eq!(host.pass(2, DOWN), [621]);
}

#[test]
fn the_report_has_the_labels_that_the_alert_would_have() {
    let labels = Host::new().restarter.report().labels.clone().into_iter();
    let labels: Vec<String> = labels.map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(labels, ["cluster=pg", "instance=systemd:web", "severity=critical"]);
}

#[test]
fn a_rejected_restart_does_not_delay_the_alert() {
    let mut host = Host { error: "access denied", ..Host::new() };
    assert!(host.pass(32, DOWN) == [31] && !host.delays_alert());
}
