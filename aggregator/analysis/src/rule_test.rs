//! Rule unit tests in the `promtool test rules` format. Rules run on synthetic series with the production query engine
//! and alert state machine, and the results are compared with the expected ones.
//!
//! ```text
//!   test file: rule files, series, expectations ─► runner: repeated evaluation ─► failures with positions
//! ```
//!
//! A test file that names no rule files tests the built-in rules. Native histogram input is not supported. The keys
//! `log_rule_files` and `input_logs` are extensions for log rules.

mod log_input;
mod node_input;
mod runner;
mod series_syntax;
mod test_file;

pub use quorate_promql::memory_source::MemorySource;

use quorate_common::config::{ConfigError, Problem};
use quorate_common::quantity::Period;
use quorate_promql::LabelSet;
use quorate_rules::config::Config;
use quorate_rules::field_reader::Findings;
use quorate_rules::{Group, document};
use runner::Runner;
use std::path::Path;
use test_file::{AlertCase, QueryCase, RenderedAlert, Script, Test};

/// Maximum number of evaluations per test.
const ROUNDS_MAX: i64 = 1_000_000;
/// Relative tolerance, for floats that were computed in a different order.
const TOLERANCE: f64 = 1e-9;

/// The result of running a test file.
#[derive(Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The number of checks.
    pub checks: usize,
    /// The failed checks.
    pub failures: Vec<Problem>,
}

/// Runs a test file.
///
/// # Errors
/// Returns every problem in the test file or its rule files.
pub fn run(file: &Path) -> Result<Outcome, ConfigError> {
    let text = quorate_rules::test_text(file).map_err(|problem| ConfigError { problems: vec![problem] })?;
    run_text(file, &text)
}

fn run_text(file: &Path, text: &str) -> Result<Outcome, ConfigError> {
    let mut findings = Findings::of(file);
    let script = match document::read(file, text) {
        Ok(root) => Script::read(&root, &mut findings),
        Err(broken) => {
            for broken in &broken {
                findings.add(broken.place, broken);
            }
            None
        }
    };

    let script = match script {
        Some(script) if findings.problems.is_empty() => script,
        _ => return Err(ConfigError { problems: findings.problems }),
    };
    let mut groups = groups(file, &script)?;
    groups.sort_by_key(|group| script.group_order.iter().position(|name| **name == *group.name));

    let mut checks = 0;
    let mut failures = Findings::of(file);
    for test in &script.tests {
        checks += test.alerts.len() + test.queries.len();
        run_test(test, &groups, script.interval_ms, &mut failures);
    }

    Ok(Outcome { checks, failures: failures.problems })
}

/// Loads the rules under test. Paths are relative to the test file.
fn groups(file: &Path, script: &Script) -> Result<Vec<Group>, ConfigError> {
    let interval = Period::from_millis(script.interval_ms.unsigned_abs());
    let dir = file.parent().unwrap_or(Path::new(""));
    let paths =
        |names: &[String]| names.iter().map(|name| dir.join(name).to_string_lossy().into_owned()).collect();
    let files = paths(&script.files);
    let log_files = paths(&script.log_files);
    let config = Config { files, log_files, interval, ..Config::default() };
    if script.files.is_empty() && script.log_files.is_empty() {
        return quorate_rules::shipped(&config);
    }
    quorate_rules::read(&config)
}

fn run_test(test: &Test, groups: &[Group], interval_ms: i64, failures: &mut Findings<'_>) {
    let ends = test.alerts.iter().map(|case| case.at_ms).chain(test.queries.iter().map(|case| case.at_ms));
    let last_ms = ends.max().unwrap_or(0);
    if last_ms / interval_ms > ROUNDS_MAX {
        failures.add(test.place, format_args!("more than {ROUNDS_MAX} evaluations"));
        return;
    }

    let mut runner = Runner::new(test, groups, interval_ms);
    let mut at_ms = 0;
    while at_ms <= last_ms {
        if let Err(message) = runner.round(at_ms) {
            failures.add(test.place, message);
            return;
        }
        let is_now = |case: &&AlertCase| (at_ms..at_ms.saturating_add(interval_ms)).contains(&case.at_ms);
        for case in test.alerts.iter().filter(is_now) {
            compare_alerts(case, runner.firing(&case.name), failures);
        }
        let Some(next_ms) = at_ms.checked_add(interval_ms) else { break };
        at_ms = next_ms;
    }

    for case in &test.queries {
        compare_query(case, &runner, test.start_ms, failures);
    }
}

fn compare_alerts(case: &AlertCase, mut got: Vec<RenderedAlert>, failures: &mut Findings<'_>) {
    let mut expected = case.expected.clone();
    expected.sort();
    got.sort();

    if got != expected {
        let at = Period::from_millis(case.at_ms.unsigned_abs());
        let show = |all: &[RenderedAlert]| {
            list(all.iter().map(|(labels, annotations)| format!("{labels} {annotations}")))
        };
        let expected = show(&expected);
        let got = show(&got);
        failures.add(
            case.place,
            format_args!("alert `{}` after {at}: expected {expected}, got {got}", case.name),
        );
    }
}

fn compare_query(case: &QueryCase, runner: &Runner<'_>, start_ms: i64, failures: &mut Findings<'_>) {
    let mut got = match runner.query(&case.text, start_ms.saturating_add(case.at_ms)) {
        Ok(got) => got,
        Err(message) => return failures.add(case.place, format_args!("`{}`: {message}", case.text)),
    };
    let mut expected = case.expected.clone();
    got.sort_by(|one, other| one.0.cmp(&other.0));
    expected.sort_by(|one, other| one.0.cmp(&other.0));

    let is_same = |((labels, value), (other, expected)): (&(LabelSet, f64), &(LabelSet, f64))| {
        labels == other && is_close(*value, *expected)
    };
    if got.len() != expected.len() || !got.iter().zip(&expected).all(is_same) {
        let at = Period::from_millis(case.at_ms.unsigned_abs());
        let show =
            |all: &[(LabelSet, f64)]| list(all.iter().map(|(labels, value)| format!("{labels} {value}")));
        let expected = show(&expected);
        let got = show(&got);
        failures.add(case.place, format_args!("`{}` after {at}: expected {expected}, got {got}", case.text));
    }
}

fn is_close(one: f64, other: f64) -> bool {
    one == other
        || one.is_nan() && other.is_nan()
        || one.is_finite()
            && other.is_finite()
            && (one - other).abs() <= TOLERANCE * one.abs().max(other.abs())
}

fn list(all: impl Iterator<Item = String>) -> String {
    let all: Vec<String> = all.collect();
    if all.is_empty() { "nothing".to_owned() } else { all.join("; ") }
}

#[cfg(test)]
mod engine_tests;
#[cfg(test)]
mod mysql_tests;
#[cfg(test)]
mod postgresql_tests;
#[cfg(test)]
mod redis_nginx_tests;
#[cfg(test)]
mod tests;
