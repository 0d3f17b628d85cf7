//! `make fuzz`: fuzzes every decoder for a given time.
//!
//! Needs no nightly compiler: inputs are mutations of real ones (see `drive.rs`). `small.rs` runs a short version as
//! a test.
//!
//! Each target runs in its own process. After a stack overflow it is rerun with the same seed, saving each input
//! first, to identify the input that caused it.

#![allow(unreachable_pub, reason = "an executable has no public interface")]
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a target says by panicking what is wrong")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a table is what it is run for")]

mod drive;
mod mutate;
mod target;

use clap::Parser;
use drive::{CPU_MAX, Until, drive, replay};
use quorate_common::rng::{Rng, SystemRng};
use std::path::PathBuf;
use std::process::{Command, ExitCode, ExitStatus};
use std::time::Duration;
use target::Target;

/// Fuzzes every decoder.
#[derive(Debug, Parser)]
struct Flags {
    /// Total run time, shared by the targets.
    #[arg(long, default_value_t = 600)]
    seconds: u64,
    /// Seed, to reproduce a run.
    #[arg(long)]
    seed: Option<u64>,
    /// Only this target.
    #[arg(long)]
    target: Option<String>,
    /// Runs this one input and nothing else.
    #[arg(long, requires = "target")]
    file: Option<PathBuf>,
    /// Saves every input before running it; slow.
    #[arg(long, requires = "target")]
    trace: bool,
}

fn main() -> ExitCode {
    let flags = Flags::parse();
    let mut targets = target::all();
    if let Some(name) = &flags.target {
        targets.retain(|target| target.name == name.as_str());
    }
    if targets.is_empty() {
        let names: Vec<&str> = target::all().iter().map(|target| target.name).collect();
        eprintln!("no such target; there are {}", names.join(", "));
        return ExitCode::from(2);
    }
    // Report a panic once at the end, with its input, rather than on every shrinking step.
    std::panic::set_hook(Box::new(|_| {}));
    let seed = flags.seed.unwrap_or_else(|| SystemRng.u64());
    match (&flags.target, &flags.file) {
        (Some(_), Some(file)) => one(&targets[0], file),
        (Some(_), None) => drawn(&targets[0], seed, &flags),
        _ => all(&targets, seed, flags.seconds),
    }
}

fn one(target: &Target, file: &PathBuf) -> ExitCode {
    let input = std::fs::read(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    let outcome = replay(target, &input);
    println!("{}: {outcome:?}", target.name);
    ExitCode::from(u8::from(outcome.is_err()))
}

fn drawn(target: &Target, seed: u64, flags: &Flags) -> ExitCode {
    let until = Until {
        runs: u64::MAX,
        time: Duration::from_secs(flags.seconds),
        cpu_max: CPU_MAX,
        is_traced: flags.trace,
    };
    match drive(target, seed, until) {
        Ok(report) => {
            println!("{:<18} {report}", target.name);
            ExitCode::SUCCESS
        }
        Err(failure) => {
            println!("{}", failure.report());
            ExitCode::FAILURE
        }
    }
}

fn all(targets: &[Target], seed: u64, seconds: u64) -> ExitCode {
    let share = (seconds / targets.len() as u64).max(1);
    println!("seed {seed}, {share} s each");
    let mut failed = 0;
    for target in targets {
        let ended = child(target, seed, share, &[]);
        failed += u32::from(!ended.success());
        if ended.code().is_none() {
            // Tracing is slower, so allow more time to reach the same input.
            child(target, seed, share * 20, &["--trace"]);
            println!("{}: {ended}, by {}", target.name, drive::trace(target.name).display());
        }
    }
    println!("{failed} of {} targets failed", targets.len());
    ExitCode::from(u8::from(failed > 0))
}

fn child(target: &Target, seed: u64, seconds: u64, more: &[&str]) -> ExitStatus {
    let program = std::env::current_exe().unwrap();
    let numbers = (seed.to_string(), seconds.to_string());
    let args = ["--target", target.name, "--seed", &numbers.0, "--seconds", &numbers.1];
    Command::new(program).args(args).args(more).status().unwrap()
}
