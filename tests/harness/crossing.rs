//! Measures the time from a threshold crossing to the page. Each node has seeded values and a rule that holds from a
//! known tick; the receiver accepts every page.
//!
//! ```text
//!   tick of node i ─► aggregator ─► rule i holds ─► page at the sink      the span is one trial
//! ```

use crate::Programs;
use crate::cluster::Cluster;
use crate::sink::{Received, Sink, Turn, always};
use crate::swarm::mix::Mix;
use crate::swarm::{Callers, Member, Plan, Profile, Swarm};
use crate::wait::WAIT_MAX;
use std::fmt::Write as _;
use std::time::Duration;

const SERIES: usize = 50;
const METRIC: &str = "swarm_events_total";
/// All sessions are live before this tick.
const FIRST: u64 = 15;

/// Runs one trial per second and returns the latencies.
pub async fn crossings(programs: Programs, trials: usize) -> Vec<Duration> {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let (profile, dir) = (Profile::new(1, Mix::Hard, SERIES), tempfile::tempdir().unwrap());
    let file = dir.path().join("rules.yml");
    std::fs::write(&file, rules(&profile, trials)).unwrap();
    let config = format!(
        "[rules]\nfiles = [{:?}]\n[notify.egress]\nallow = [\"127.0.0.0/8\"]\n\
         [notify.receiver.team]\npages_per_minute_max = 600\n\
         [notify.receiver.team.webhook]\nurl = \"http://{}/\"\n",
        file.display().to_string(),
        sink.address
    );
    let cluster = Cluster::configured(programs, &[], Some(&config)).await;
    let identities = cluster.enrol_observers((0..trials).map(|at| format!("node-{at}"))).await;
    let plan =
        Plan { address: cluster.ports.grpc.clone(), profile, callers: Callers::Apart, ramp: Duration::ZERO };
    let swarm = Swarm::start(&plan, identities);
    assert!(swarm.until_all_live(WAIT_MAX).await, "the nodes are not live: {}", swarm.counts());
    let received = sink.until(|received| (0..trials).all(|trial| page(received, trial).is_some())).await;
    let pages = (0..trials).filter_map(|trial| page(&received, trial));
    let span = |(trial, (page, member)): (usize, (&Received, &Member))| {
        let tick = Duration::from_secs(crossed(trial) - 1);
        page.at.boot.since(member.first.boot).saturating_sub(tick)
    };
    pages.zip(swarm.members()).enumerate().map(span).collect()
}

/// The first tick at which the rule of a trial holds.
fn crossed(trial: usize) -> u64 {
    FIRST + trial as u64
}

/// A rule for each node.
fn rules(profile: &Profile, trials: usize) -> String {
    let specs = profile.layout.specs().unwrap();
    let slot = specs.iter().position(|spec| &*spec.metric.name == METRIC).unwrap();
    let mut text = "groups:\n- name: crossings\n  rules:\n".to_owned();
    for trial in 0..trials {
        let before = profile.source(trial as u64).value(slot, crossed(trial) - 1);
        let expr = format!("{METRIC}{{node=\"node-{trial}\",slot=\"{slot}\"}} > {before}");
        writeln!(text, "  - alert: Crossed {trial}\n    expr: {expr}\n    labels: {{severity: critical}}")
            .unwrap();
    }
    text
}

/// The first page of a trial.
fn page(received: &[Received], trial: usize) -> Option<&Received> {
    let name = format!("Crossed {trial}");
    let is_it = |alert: &serde_json::Value| alert["labels"]["alertname"] == *name;
    received.iter().find(|one| one.json()["alerts"].as_array().unwrap().iter().any(is_it))
}
