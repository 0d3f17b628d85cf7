//! Runs Prometheus' PromQL test scripts, which load samples, run queries and state the expected results.
//!
//! There is one test per script, and no case is skipped. `make promqltest` prints the totals. `differential.rs`
//! compares further queries with a real Prometheus.

#![allow(clippy::print_stdout, reason = "the tests print their totals")]

mod compare;
mod demo;
mod differential;
mod language;
mod memory;
mod native;
mod peer;
mod series;

use compare::Verdict;
use language::Command;
use memory::Memory;
use quorate_common::config::environment_path;
use std::path::PathBuf;

/// The files that must pass.
const FILES: &[&str] = &[
    "aggregators",
    "at_modifier",
    "collision",
    "functions",
    "histograms",
    "limit",
    "literals",
    "name_label_dropping",
    "operators",
    "range_queries",
    "selectors",
    "staleness",
    "subquery",
    "trig_functions",
];

/// How the cases of some files ended.
#[derive(Default)]
struct Tally {
    passed: usize,
    /// Line and reason.
    failed: Vec<(usize, String)>,
}

fn directory() -> PathBuf {
    environment_path("QUORATE_TEST_PROMQL")
        .expect("QUORATE_TEST_PROMQL is not set; see docs/development/testing.md")
}

fn run(text: &str) -> Tally {
    let (mut memory, mut tally) = (Memory::default(), Tally::default());
    for command in language::parse(text) {
        match command {
            Command::Clear => memory.clear(),
            Command::Load { step_ms, lines, has_custom_buckets } => {
                lines.iter().for_each(|line| memory.load(line, step_ms));
                if has_custom_buckets {
                    memory.convert(&lines, step_ms);
                }
            }
            Command::Eval(case) => match compare::verdict(&case, &memory) {
                Verdict::Passed => tally.passed += 1,
                Verdict::Failed(why) => tally.failed.push((case.line, format!("{}: {why}", case.query))),
            },
        }
    }
    tally
}

fn check(file: &str) {
    let text = std::fs::read(directory().join(format!("{file}.test"))).unwrap();
    let tally = run(&String::from_utf8_lossy(&text));
    println!("promqltest {file}: {} passed, {} failed", tally.passed, tally.failed.len());
    tally.failed.iter().for_each(|(line, why)| println!("{file}.test:{line}: {why}"));
    assert!(tally.failed.is_empty(), "some cases fail");
    assert!(tally.passed > 0);
}

macro_rules! files {
    ($($name:ident)*) => { $(#[test] #[ignore = "needs Prometheus' test scripts"] fn $name() { check(stringify!($name)); })* };
}

files! {
    aggregators at_modifier collision functions histograms limit literals name_label_dropping operators range_queries
    selectors staleness subquery trig_functions
}

#[test]
#[ignore = "needs Prometheus' test scripts"]
fn reports_totals_of_all_scripts() {
    let mut sum = Tally::default();
    for file in FILES {
        let text = std::fs::read(directory().join(format!("{file}.test"))).unwrap();
        let tally = run(&String::from_utf8_lossy(&text));
        tally.failed.iter().for_each(|(line, why)| println!("{file}.test:{line}: {why}"));
        sum.passed += tally.passed;
        sum.failed.extend(tally.failed);
    }
    // No case in these files is skipped.
    println!("promqltest: {} passed, {} failed, 0 skipped", sum.passed, sum.failed.len());
    assert!(sum.failed.is_empty(), "some cases fail");
    assert!(sum.passed >= 1_211, "cases are missing");
}
