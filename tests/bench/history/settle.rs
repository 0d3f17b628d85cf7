//! Waits until a server has finished its background work, and measures its disk use.

use super::data::Dataset;
use crate::query::asked::Asked;
use crate::query::host::Host;
use anyhow::Context;
use quorate_common::clock::{Clock, SystemClock};
use quorate_tsdb::db::RESERVE_FILE;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

const SETTLED_MAX: Duration = Duration::from_secs(3_600);
/// Longer than the aggregator's interval between rollups, and VictoriaMetrics' between flushes.
const QUIET: Duration = Duration::from_secs(12);
/// The aggregator verifies its blocks all day, with up to 5 % of a core.
const IDLE_SHARE: f64 = 0.08;
/// The period of a minute rollup.
const PERIOD_S: i64 = 6 * 3_600;
const WINDOWS: [(&str, i64); 3] = [("log-short-", 300), ("log-medium-", 3_600), ("log-long-", 7_200)];

/// Whether to wait for the aggregator's rollups, which start five minutes after a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rollups {
    Await,
    Skip,
}

/// A server's disk use, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Disk {
    pub total: u64,
    /// The part that is the aggregator's WAL. It depends on the minute of the hour.
    pub wal: u64,
    /// The part that is the aggregator's rollups.
    pub rollups: u64,
}

/// File sizes by path.
type Files = BTreeMap<PathBuf, u64>;

/// Waits until no work is due, the CPU is idle, and no file but the WAL changes.
pub async fn settle(host: &Host, dataset: &Dataset, rollups: Rollups) -> anyhow::Result<()> {
    if !host.is_own() {
        Asked::connect(host)?.ask("/internal/force_flush")?;
    }
    let state = || {
        let mut files = files(&host.data);
        let is_due = host.is_own() && is_work_due(&files, dataset, rollups);
        files.retain(|path, _| name(path).starts_with("chunks-") || !host.is_own());
        anyhow::Ok((files, is_due, host.cpu()?))
    };
    let settled = async {
        loop {
            let (before, is_due, cpu_before) = state()?;
            tokio::time::sleep(if is_due { Duration::from_secs(1) } else { QUIET }).await;
            let (after, _, cpu) = state()?;
            if !is_due && before == after && cpu - cpu_before < QUIET.mul_f64(IDLE_SHARE) {
                return anyhow::Ok(());
            }
        }
    };
    tokio::time::timeout(SETTLED_MAX, settled)
        .await
        .with_context(|| format!("{} did not settle", host.about))?
}

/// Whether an ended window of the dataset is not sealed, or an ended period is not rolled up.
fn is_work_due(files: &Files, dataset: &Dataset, rollups: Rollups) -> bool {
    let now_s = SystemClock.now().wall.as_millis() / 1_000;
    let starts = |prefix: &'static str| {
        let start = move |path: &PathBuf| {
            name(path).strip_prefix(prefix)?.split(['-', '.']).next()?.parse::<i64>().ok()
        };
        files.keys().filter_map(start)
    };
    let is_unsealed = WINDOWS.into_iter().any(|(prefix, length_s)| {
        starts(prefix).any(|start_s| start_s < dataset.end_s && start_s + length_s <= now_s)
    });
    let mut ended = dataset.start_s() / PERIOD_S..((dataset.end_s - 1) / PERIOD_S + 1).min(now_s / PERIOD_S);
    let is_rolled = |period: i64| starts("chunks-minutes-").any(|start_s| start_s == period * PERIOD_S);
    is_unsealed || rollups == Rollups::Await && !ended.all(is_rolled)
}

/// Counts the whole data directory, except what holds no samples and has a fixed size: the aggregator's reserve for a
/// full disk, its SQLite databases, which are mostly reserve, and VictoriaMetrics' saved caches.
pub fn disk(host: &Host) -> Disk {
    let mut files = files(&host.data);
    let caches = host.data.join("cache");
    files.retain(|path, _| {
        name(path) != RESERVE_FILE && !name(path).contains(".db") && !path.starts_with(&caches)
    });
    let bytes = |prefix: &str| {
        files.iter().filter(|(path, _)| name(path).starts_with(prefix)).map(|file| file.1).sum::<u64>()
    };
    Disk { total: bytes(""), wal: bytes("log-"), rollups: bytes("chunks-minutes-") + bytes("chunks-hours-") }
}

/// Lists all files below a directory. It skips those that the server deletes meanwhile.
fn files(directory: &Path) -> Files {
    let mut found = Files::new();
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(about) if about.is_dir() => found.extend(files(&entry.path())),
            Ok(about) => found.extend([(entry.path(), about.len())]),
            Err(_) => {}
        }
    }
    found
}

fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}
