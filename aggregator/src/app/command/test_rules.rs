//! The `test-rules` command: prints each test file's result and fails if any check does.

use quorate_analysis::rule_test;
use quorate_common::config::ConfigError;
use quorate_common::program::Failure;
use std::io::Write;
use std::path::PathBuf;

/// Runs all test files, continuing after failures.
pub(crate) fn run(files: &[PathBuf]) -> Result<(), Failure> {
    let mut broken = Vec::new();
    let mut failures = Vec::new();
    let mut out = std::io::stdout().lock();
    for file in files {
        match rule_test::run(file) {
            Ok(outcome) => {
                let failed = outcome.failures.len();
                let name = file.display();
                writeln!(out, "{name}: {} checks, {failed} failed", outcome.checks)
                    .map_err(|error| Failure::failed(&error))?;
                failures.extend(outcome.failures);
            }
            Err(error) => broken.extend(error.problems),
        }
    }

    if !broken.is_empty() {
        broken.extend(failures);
        return Err(Failure::configuration(&ConfigError { problems: broken }));
    }

    if failures.is_empty() { Ok(()) } else { Err(Failure::failed(&ConfigError { problems: failures })) }
}
