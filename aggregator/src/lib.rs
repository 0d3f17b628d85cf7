//! The Quorate aggregator: receives samples from agents, stores them, evaluates health and rules, and serves the APIs.
//!
//! This crate holds the command line (`cli`), the configuration ([`config`]) and the startup, reload and shutdown code
//! (`app`). The components are the crates in the directories beside `src`; data flows between them as follows:
//!
//! ```text
//!   agents ─► ingest ─┬─► tsdb ─► query, promql ─┬─► alerting ─► notify ─► receivers
//!                     └─► health ────────────────┘      ▲
//!                                                     rules
//!
//!   api        gRPC and HTTP access to all of the above
//!   analysis   plan, explain, evidence and rule tests
//!   identity   the CA and the registry, which authorises every call from an agent or a user
//!   limits     connection, request and rate limits for ingest and api
//! ```

mod app;
mod cli;

mod compat;
pub mod config;

#[doc(hidden)]
pub use compat::*;

use clap::{CommandFactory, Parser};
use quorate_common::clock::{Clock, SystemClock};
use std::process::ExitCode;
use std::sync::Arc;

#[cfg(all(feature = "jemalloc", target_arch = "x86_64"))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The program.
pub fn main() -> ExitCode {
    quorate_common::manual::write_if_requested(cli::Cli::command)
        .unwrap_or_else(|| main_with_clock(Arc::new(SystemClock)))
}

/// The program with an injected wall clock, for tests. TLS handshakes still use the system's.
#[doc(hidden)]
pub fn main_with_clock(wall: Arc<dyn Clock>) -> ExitCode {
    quorate_common::program::exit("quorate-aggregator", app::main(cli::Cli::parse(), wall))
}

#[cfg(test)]
mod simulation;
