//! The test harness: a cluster of real processes for each test. It has the shipped defaults, except that agents of a
//! debug build have no resource budget.
//!
//! ```text
//!   Cluster ── aggregator (child) ←─ agents (children)
//!      └─ admin channel ──→ Recorder: every state and transition, with the time it was received
//! ```
//!
//! Tests wait for events, not for time to pass; to check that nothing happens they observe for a bounded time. Child
//! processes end with the test, and their output is printed if it fails. Assertions belong in the tests.
//!
//! Tests share the machine, and must pass on a slow one. `docs/development/testing.md` says how to mark one that needs
//! a server, root, an idle machine or minutes. Goals for speed belong in `make bench`.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests report failure by panicking")]
#![allow(clippy::missing_panics_doc, reason = "tests report failure by panicking")]

pub mod built_in;
pub mod chaos;
pub mod clock;
pub mod cluster;
pub mod collected;
pub mod connection;
pub mod consul;
pub mod credentials;
pub mod crossing;
pub mod dashboard;
pub mod delivery;
pub mod deployment;
pub mod detect;
pub mod exporter;
pub mod figure;
pub mod http;
pub mod kubernetes;
pub mod launch;
pub mod loki;
pub mod mcp;
pub mod measure;
pub mod netns;
pub mod pair;
pub mod process;
pub mod recording;
pub mod remote_write;
pub mod scraping;
pub mod servers;
pub mod shutdown;
pub mod sink;
pub mod swarm;
pub mod usage;
pub mod victoria;
pub mod wait;
pub mod watch;
pub mod web_session;

use std::path::PathBuf;

/// Paths of the programs under test. Cargo gives them only to test binaries, which pass them in with [`programs!`].
#[derive(Clone, Debug)]
pub struct Programs {
    /// The agent.
    pub agent: PathBuf,
    /// The aggregator.
    pub aggregator: PathBuf,
    /// The client.
    pub client: PathBuf,
}

impl Programs {
    /// The programs in the directory `QUORATE_TEST_PROGRAMS`, if that is set.
    pub fn from_environment() -> Option<Programs> {
        quorate_common::config::environment_path("QUORATE_TEST_PROGRAMS").map(|dir| Programs {
            agent: dir.join("quorate-agent"),
            aggregator: dir.join("quorate-aggregator"),
            client: dir.join("quorate"),
        })
    }
}

/// The [`Programs`] of this build, unless the environment names others.
#[macro_export]
macro_rules! programs {
    () => {
        $crate::Programs::from_environment().unwrap_or($crate::Programs {
            agent: env!("CARGO_BIN_EXE_agent").into(),
            aggregator: env!("CARGO_BIN_EXE_aggregator").into(),
            client: env!("CARGO_BIN_EXE_client").into(),
        })
    };
}
