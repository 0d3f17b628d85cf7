//! The Quorate agent: samples one host once a second and streams the samples to the aggregator.
//!
//! ```text
//!   sample → encode → spool → session → send ══ mTLS gRPC ══→ aggregator
//!                       └──→ backfill ════════════════════════↗
//! ```
//!
//! It evaluates no rules. It starts package queries, and the programs that its own configuration asks for: `journalctl`,
//! the `exec` plugin of a kubeconfig, and the scripts of checks and gates. It listens only on loopback, and only if
//! `[receiver]` is enabled.

mod addresses;
mod app;
pub mod backfill;
mod changes;
pub mod check;
mod cli;
mod compat;
pub mod config;
pub mod containers;
mod discover;
pub mod doctor;
mod edges;
pub mod encode;
pub mod enrol;
pub mod epoch;
pub mod evidence;
mod gate;
pub mod identity;
mod logs;
pub mod once;
pub mod recorder;
pub mod renew;
pub mod requests;
mod restart;
pub mod sample;
pub mod send;
mod serving;
pub mod session;
pub mod skew;
pub mod spool;
#[cfg(test)]
mod testing;
mod turn;
mod upkeep;

#[doc(hidden)]
pub use compat::*;

use clap::{CommandFactory, Parser};
use std::process::ExitCode;

/// The agent's entry point.
pub fn main() -> ExitCode {
    if let Some(code) = quorate_common::manual::write_if_requested(cli::Cli::command) {
        return code;
    }
    quorate_common::program::exit("quorate-agent", app::main(cli::Cli::parse()))
}
