//! Node failures of each kind are detected in time: six nodes, each failing at a different moment. `make bench` runs
//! thirty trials of each.

use quorate_tests::detect::{cuts, kills};
use quorate_tests::figure::at_most;
use quorate_tests::programs;
use std::time::Duration;

const KILLED_MAX: Duration = Duration::from_millis(2_500);
const SILENT_MAX: Duration = Duration::from_millis(4_000);

#[tokio::test]
#[ignore = "needs an idle machine"]
async fn exclusive_killed_agents_are_down_within_2500_ms() {
    at_most("detect.kill_ms_max", &kills(programs!(), 1).await, KILLED_MAX);
}

#[test]
#[ignore = "needs an idle machine and root"]
fn exclusive_services_silent_hosts_are_down_within_4_s() {
    at_most("detect.silent_ms_max", &cuts(programs!(), 1).unwrap(), SILENT_MAX);
}
