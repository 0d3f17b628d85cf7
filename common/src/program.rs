//! Process start-up and exit: exit codes, and printing of the final error.

use crate::error::chain;
use crate::telemetry;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::error::Error;
use std::io::Write;
use std::process::ExitCode;

/// Exit code for success.
pub const SUCCESS: u8 = 0;
/// Exit code for a general failure.
pub const FAILURE: u8 = 1;
/// Exit code for an invalid command line.
pub const USAGE: u8 = 2;
/// Exit code for an invalid configuration, where a restart would not help.
pub const CONFIGURATION: u8 = 78;

/// Why a program exits unsuccessfully.
#[derive(Debug)]
pub enum Failure {
    /// The configuration is wrong; one line for each problem.
    Configuration(String),
    /// A runtime failure.
    Failed(String),
    /// Not an error: this exit code is the result of a check that has already printed its findings.
    Verdict(u8),
}

impl Failure {
    /// Wraps a configuration error.
    pub fn configuration(error: &dyn Error) -> Failure {
        Failure::Configuration(chain(error))
    }

    /// Wraps a runtime error.
    pub fn failed(error: &dyn Error) -> Failure {
        Failure::Failed(chain(error))
    }
}

/// Raises the soft open-file limit to the hard limit and returns it; `None` means unlimited. The soft limit is usually
/// 1024, for the sake of programs that use `select`.
pub fn raise_descriptors() -> Option<u64> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raised = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    if raised.is_ok() { maximum } else { current }
}

/// Prints a command's result on standard output. A closed pipe does not fail a command whose work is done.
pub fn print(text: &str) {
    writeln!(std::io::stdout(), "{text}").ok();
}

/// Prints the failure, if any, and returns the exit code.
pub fn exit(program: &str, result: Result<(), Failure>) -> ExitCode {
    let (text, code) = match result {
        Ok(()) => (String::new(), SUCCESS),
        Err(Failure::Verdict(code)) => (String::new(), code),
        Err(Failure::Configuration(text)) => (text, CONFIGURATION),
        Err(Failure::Failed(text)) => (text, FAILURE),
    };
    for line in text.lines() {
        let line = telemetry::fatal_json(line, code).unwrap_or_else(|| format!("{program}: {line}\n"));
        telemetry::Stderr.write_all(line.as_bytes()).ok();
    }
    telemetry::flush();
    ExitCode::from(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raises_open_file_limit() {
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        setrlimit(Resource::Nofile, Rlimit { current: current.map(|files| files / 2), maximum }).unwrap();
        assert_eq!(raise_descriptors(), maximum);
        assert_eq!(getrlimit(Resource::Nofile).current, maximum);
    }
}
