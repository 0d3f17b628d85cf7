//! Collects evidence for an alert: the host's current state and its last few minutes.
//!
//! ```text
//!   process table ─► top processes ─► redacted command lines ─┐
//!   flight recorder ─► host statistics, filesystems ──────────┼─► one small response
//!   /proc/net/tcp ─► sockets by state ────────────────────────┘
//! ```
//!
//! It uses data that is sampled anyway, plus the kernel's two TCP tables. A request cannot name a file or a process.

mod command;
mod socket;

use crate::recorder::Recording;
use crate::sample::HostPaths;
use quorate_common::host_stats;
use quorate_common::model::evidence::{Evidence, Program};
use quorate_common::model::process::ProcessRow;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// Number of top processes by CPU, and again by memory.
const LARGEST: usize = 10;
/// Curve lengths to try. A host with very many disks and interfaces falls back to a shorter one.
const SECONDS: [usize; 3] = [120, 60, 15];

/// Evidence collected from this host for an alert.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Include the command lines of the top processes. Anything that looks like a secret is redacted before it leaves
    /// the host.
    pub command_lines: bool,
}

/// Collects the evidence; blocks on file reads. `root` contains `proc`.
pub fn take(rows: Vec<ProcessRow>, recording: Option<&Recording>, config: Config, root: &Path) -> Evidence {
    take_at(rows, recording, config, &HostPaths::below(root))
}

/// As [`take`], with the host's files at `root`.
pub(crate) fn take_at(
    rows: Vec<ProcessRow>,
    recording: Option<&Recording>,
    config: Config,
    root: &HostPaths,
) -> Evidence {
    let read = |seconds: &usize| {
        let span = Duration::from_secs(*seconds as u64);
        Some((recording?.select(&host_stats::is_source, span).ok()?, *seconds))
    };

    let (series, seconds) = SECONDS.iter().find_map(read).unwrap_or_default();
    let process_count = u32::try_from(rows.len()).ok().filter(|count| *count > 0);
    let command = |pid| config.command_lines.then(|| command::of(root, pid)).flatten();
    let programs = largest(rows).into_iter().map(|row| program(row, command)).collect();
    Evidence {
        process_count,
        programs,
        sockets: socket::by_state(root),
        ..host_stats::evidence(&series, seconds)
    }
}

/// The top rows by CPU, followed by the remaining top rows by memory.
fn largest(mut rows: Vec<ProcessRow>) -> Vec<ProcessRow> {
    let mut found: Vec<ProcessRow> = Vec::new();
    rows.sort_by(|a, b| b.cpu_percent.total_cmp(&a.cpu_percent));
    found.extend(rows.iter().take(LARGEST).filter(|row| row.cpu_percent > 0.0).cloned());
    let known: BTreeSet<u32> = found.iter().map(|row| row.pid).collect();
    rows.sort_by_key(|row| std::cmp::Reverse(row.memory_bytes));
    let large =
        rows.into_iter().take(LARGEST).filter(|row| row.memory_bytes > 0 && !known.contains(&row.pid));
    found.extend(large);
    found
}

fn program(row: ProcessRow, command: impl Fn(u32) -> Option<String>) -> Program {
    Program {
        command: command(row.pid),
        pid: Some(row.pid),
        name: row.name,
        user: Some(row.user),
        cpu_percent: Some(host_stats::short(row.cpu_percent)),
        memory_bytes: Some(row.memory_bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::atomic_file;

    fn row(pid: u32, cpu_percent: f64, memory_bytes: u64) -> ProcessRow {
        ProcessRow { pid, cpu_percent, memory_bytes, name: format!("p{pid}"), ..ProcessRow::default() }
    }

    #[test]
    fn orders_by_cpu_then_memory() {
        let mut rows: Vec<ProcessRow> = (1..=30).map(|pid| row(pid, 0.0, u64::from(pid))).collect();
        rows.extend([row(50, 99.0, 1), row(51, 5.0, 999), row(52, 0.0, 0)]);
        let pids: Vec<u32> = largest(rows).iter().map(|row| row.pid).collect();
        assert_eq!(pids, [50, 51, 30, 29, 28, 27, 26, 25, 24, 23, 22]);
        assert_eq!(largest(vec![row(1, 0.0, 0)]), []);
    }

    #[test]
    fn includes_command_lines_only_if_enabled() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("proc/7")).unwrap();
        let text = b"db\0--password=hunter2\0--port\x005432\0";
        atomic_file::create(&dir.path().join("proc/7/cmdline"), text, 0o600).unwrap();
        for (command_lines, expect) in [(false, None), (true, Some("db --password=*** --port 5432"))] {
            let evidence = take(vec![row(7, 1.0, 1)], None, Config { command_lines }, dir.path());
            assert_eq!(evidence.programs[0].command.as_deref(), expect);
            assert!(!format!("{evidence:?}").contains("hunter2"));
            assert_eq!((evidence.process_count, evidence.curves.len()), (Some(1), 0));
        }
    }
}
