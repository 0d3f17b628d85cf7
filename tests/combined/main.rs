//! Faults and operator actions in combination, checked only by what the receiver gets and what the API answers.
//!
//! ```text
//!   seed ─► scenario ─► run ─┬─► simulation: the aggregator's components on a simulated clock
//!                        │   └─► processes:  the programs, in real time
//!                        ▼
//!                     record: events, notifications, answers ─► conditions ─► oracle
//! ```

#![allow(unreachable_pub, reason = "an executable has no public interface")]
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

mod conditions;
mod configuration;
mod oracle;
mod processes;
mod run;
mod scenario;
mod simulation;
#[allow(dead_code, reason = "only its tmpfs is needed")]
#[path = "../failures/torture/volume.rs"]
mod volume;

use quorate_common::config::Environment;
use run::Record;
use scenario::Name;
use std::collections::BTreeSet;

/// A number from the environment.
fn variable(name: &str) -> Option<u64> {
    Environment::capture()
        .get(name)
        .map(|text| text.parse().unwrap_or_else(|_| panic!("{name} is not a number")))
}

/// The seeds of a test: `count` of them, or the one in `QUORATE_TEST_SEED`.
fn seeds(count: u64) -> std::ops::Range<u64> {
    variable("QUORATE_TEST_SEED").map_or(0..count, |seed| seed..seed + 1)
}

/// Fails with the violations and the timeline of each run that has any. Returns the alerts that were due, with their subjects.
fn assert_correct(records: &[Record]) -> BTreeSet<(Name, Name)> {
    let (mut failures, mut due) = (Vec::new(), BTreeSet::new());
    for record in records {
        let verdict = oracle::check(record);
        let violations = verdict.violations();
        if !violations.is_empty() {
            failures.push(format!("{record}seed {} failed:\n  {}\n", record.seed, violations.join("\n  ")));
        }
        due.extend(verdict.due);
    }
    assert!(
        failures.is_empty(),
        "{} of {} runs failed\n{}",
        failures.len(),
        records.len(),
        failures.join("\n")
    );
    due
}
