//! Outages from the operator's side: injects seeded faults into a cluster and checks only what the receiver gets.
//!
//! ```text
//!   scenario ─► agents ─► health ─► built-in rules ─► dispatcher ─► receiver
//!       └──────────────────────► oracle ◄──────────────────────────────┘
//! ```
//!
//! The oracle derives its expectations from the injected faults, never from the aggregator's state.
//! [`pair`] does the same for a leader and its standby.

mod database;
mod monitor;
mod oracle;
mod pair;
mod scenario;

use monitor::Monitor;
use oracle::Oracle;
use quorate_rules::RuleSet;
use quorate_rules::config::Config;
use scenario::{END_MS, Scenario, TICK_MS};

/// A typical user-defined Prometheus rule.
const OWN_RULE: &str =
    "[[rule]]\nname = 'InstanceDown'\nexpr = 'up == 0'\nfor = '1m'\nseverity = 'critical'\n";

/// The built-in cluster rules and the user's own; a rule in `overrides` replaces the built-in one.
fn rules(overrides: &str) -> RuleSet {
    let config = Config { files: Vec::new(), ..Config::default() };
    let mut set =
        quorate_rules::revise(&config, &[("own.toml".to_owned(), format!("{OWN_RULE}{overrides}"))]).unwrap();
    set.groups.retain(|group| ["cluster", "own"].contains(&&*group.name));
    set
}

fn run(seed: u64, rules: &RuleSet) -> Result<Oracle, String> {
    let scenario = Scenario::new(seed);
    let (mut monitor, mut oracle) = (Monitor::new(&scenario, rules), Oracle::new(&scenario));
    for ms in (0..END_MS).step_by(TICK_MS as usize) {
        let state = scenario.at(ms);
        let pages = monitor.tick(&state, ms);
        oracle
            .check(&state, &pages, ms)
            .map_err(|error| format!("seed {seed}, {ms} ms: {error}\n{scenario}"))?;
    }
    oracle.finish().map_err(|error| format!("seed {seed}: {error}\n{scenario}"))
}

#[test]
fn every_outage_is_reported_and_resolved_without_false_alerts() {
    let rules = rules("");
    let (oracles, failures): (Vec<_>, Vec<_>) =
        (0..quorate_common::seeds::count(7, 210)).map(|seed| run(seed, &rules)).partition(Result::is_ok);
    let failures: Vec<String> = failures.into_iter().filter_map(Result::err).collect();
    assert!(
        failures.is_empty(),
        "{} failed:\n{}",
        failures.len(),
        failures[..failures.len().min(6)].join("\n")
    );
    for name in [
        "NodeDown",
        "NodeStopped",
        "NodesNeverConnected",
        "MassLoss",
        "QuorumLost",
        "QuorumAtRisk",
        "InstanceDown",
    ] {
        assert!(oracles.iter().flatten().any(|oracle| oracle.has_seen(name)), "no scenario led to {name}");
    }
}

#[test]
fn the_oracle_notices_missed_and_false_notifications() {
    let check = |name: &str, expr: &str, expect: &str| {
        let rules = rules(&format!("[[rule]]\nname = '{name}'\nexpr = '{expr}'\nseverity = 'critical'\n"));
        let found = (0..70).filter_map(|seed| run(seed, &rules).err()).any(|error| error.contains(expect));
        assert!(found, "{name} as `{expr}` does not cause `{expect}`");
    };
    check("NodeStopped", "quorate_node_up < 0", "outage is not reported");
    check("NodeDown", "quorate_node_up == 0", "false NodeDown");
    check("QuorumAtRisk", r#"quorate_quorum_status{status="at_risk"} == 1"#, "false QuorumAtRisk");
}
