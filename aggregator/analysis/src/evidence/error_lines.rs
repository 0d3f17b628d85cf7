//! A node's last error lines. They are stored with its evidence and shown by the APIs, but never sent to receivers.

use super::EvidenceSnapshot;
use quorate_alerting::log_eval::Logs;
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_logs::{Entry, Flow, Level, LogSource, Scan, Visitor};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;

const LINES_MAX: usize = 10;
const LINE_BYTES_MAX: usize = 2_048;
/// How far the search reaches back from the node's last sample.
const BEFORE_NS: i64 = 15 * 60 * 1_000_000_000;
/// The node's clock may be ahead.
const AHEAD_NS: i64 = 60 * 1_000_000_000;
/// After this long, a search ends with the lines found so far.
const DEADLINE: Duration = Duration::from_secs(2);
/// How long a search may take to notice its deadline. A hung disk takes longer.
const GRACE: Duration = Duration::from_secs(1);
/// Maximum concurrent searches. Each occupies one of the shared blocking threads.
const SEARCHES_MAX: usize = 2;

/// A log line of level `error` or above.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ErrorLine {
    /// When it was written.
    pub at: WallTime,
    /// `error`, `critical` or `fatal`.
    pub level: String,
    /// The labels of its stream.
    pub labels: BTreeMap<String, String>,
    /// Its text. A long line is truncated and ends in `…`.
    pub line: String,
}

/// Searches stored logs for error lines. Clones share the limit on concurrent searches.
#[derive(Clone, Debug)]
pub struct ErrorLines {
    logs: Logs,
    permits: Arc<Semaphore>,
}

impl ErrorLines {
    /// Searches `logs`.
    pub fn new(logs: Logs) -> ErrorLines {
        ErrorLines { logs, permits: Arc::new(Semaphore::new(SEARCHES_MAX)) }
    }

    /// Adds the node's last error lines to a snapshot. A failed search is logged and adds none.
    pub async fn add_to(&self, mut snapshot: EvidenceSnapshot) -> EvidenceSnapshot {
        let from_ns = snapshot.evidence.at.min(snapshot.at).0.saturating_sub(BEFORE_NS);
        let range = from_ns..snapshot.at.0.saturating_add(AHEAD_NS);
        match self.search(snapshot.node.clone(), range).await {
            Ok(lines) => snapshot.error_lines = lines,
            Err(error) => {
                tracing::warn!(
                    class = "failure",
                    node = &*snapshot.node,
                    error,
                    "failed to read error lines"
                );
            }
        }
        snapshot
    }

    async fn search(&self, node: Arc<str>, range: Range<i64>) -> Result<Vec<ErrorLine>, String> {
        let permit = tokio::time::timeout(DEADLINE, self.permits.clone().acquire_owned()).await;
        let permit = permit.map_err(|_| "other searches did not finish in time")?;
        let is_late = Arc::new(AtomicBool::new(false));
        let logs = self.logs.clone();
        let stop = is_late.clone();
        let mut search = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            newest(&*logs.snapshot(), &node, range, &stop)
        });
        let mut found = tokio::time::timeout(DEADLINE, &mut search).await;
        if found.is_err() {
            is_late.store(true, Ordering::Relaxed);
            found = tokio::time::timeout(GRACE, search).await;
        }

        let found = found.map_err(|_| "the search timed out")?.map_err(|error| error.to_string())?;
        found.map_err(|error| error.to_string())
    }
}

/// The newest error lines of a node, oldest first.
fn newest(
    logs: &dyn LogSource,
    node: &str,
    range: Range<i64>,
    stop: &AtomicBool,
) -> std::io::Result<Vec<ErrorLine>> {
    let is_of_node = |labels: &Labels| labels.get("node") == Some(node);
    let levels = Level::ALL.into_iter().filter(|level| *level >= Level::Error).collect();
    let mut newest = Newest { lines: BTreeMap::new(), stop };
    logs.scan(&Scan { levels, ..Scan::new(&is_of_node, range) }, &mut newest)?;
    Ok(newest.lines.into_values().collect())
}

/// Retains the newest error lines of a scan.
struct Newest<'a> {
    /// By time and order of arrival.
    lines: BTreeMap<(i64, u64), ErrorLine>,
    stop: &'a AtomicBool,
}

impl Newest<'_> {
    fn is_too_old(&self, key: (i64, u64)) -> bool {
        self.lines.len() == LINES_MAX && self.lines.keys().next().is_some_and(|oldest| key < *oldest)
    }
}

impl Visitor for Newest<'_> {
    fn before(&mut self, _: i64, max_ns: i64) -> Flow {
        if self.stop.load(Ordering::Relaxed) {
            Flow::Stop
        } else if self.is_too_old((max_ns, u64::MAX)) {
            Flow::Skip
        } else {
            Flow::Read
        }
    }

    fn entry(&mut self, labels: &Labels, order: u64, entry: Entry<'_>) {
        if entry.level < Level::Error || self.is_too_old((entry.at_ns, order)) {
            return;
        }

        let (kept, cut) = entry.line.split_at(entry.line.floor_char_boundary(LINE_BYTES_MAX));
        let line = ErrorLine {
            at: WallTime(entry.at_ns),
            level: entry.level.name().to_owned(),
            labels: labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            line: if cut.is_empty() { kept.to_owned() } else { format!("{kept}…") },
        };
        self.lines.insert((entry.at_ns, order), line);

        if self.lines.len() > LINES_MAX {
            self.lines.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::test_util::snapshot_of;
    use quorate_logs::{Batch, MemorySource};

    const SECOND: i64 = 1_000_000_000;

    /// The lines added to a snapshot of `n1`. Each entry has its node and its age at the node's last sample.
    async fn added(snapshot: EvidenceSnapshot, entries: &[(&str, i64, Level, String)]) -> Vec<String> {
        let mut batch = Batch::default();
        for (node, age_s, level, line) in entries {
            let stream = batch.stream(&Labels::new([("node", *node)]).unwrap());
            batch.push(stream, Entry::new(snapshot.evidence.at.0 - age_s * SECOND, *level, line));
        }
        let search = ErrorLines::new(Logs::new(move || MemorySource(vec![batch.clone()])));
        search.add_to(snapshot).await.error_lines.into_iter().map(|one| one.line).collect()
    }

    #[tokio::test]
    async fn keeps_the_newest_errors_of_the_node_oldest_first() {
        let mut entries: Vec<_> = (1..=30).map(|age| ("n1", age, Level::Error, age.to_string())).collect();
        entries.push(("n2", 0, Level::Error, "other node".into()));
        entries.push(("n1", 0, Level::Warn, "warning".into()));
        entries.push(("n1", 0, Level::Fatal, format!("x{}", "é".repeat(LINE_BYTES_MAX))));
        let lines = added(snapshot_of(&[]), &entries).await;
        assert_eq!(lines[..9], ["9", "8", "7", "6", "5", "4", "3", "2", "1"]);
        assert_eq!(lines[9..], [format!("x{}…", "é".repeat(LINE_BYTES_MAX / 2 - 1))]);
    }

    #[tokio::test]
    async fn a_dead_node_shows_the_errors_before_its_last_sample() {
        let mut snapshot = snapshot_of(&[]);
        snapshot.at.0 += 7_200 * SECOND;
        let entries = [("n1", 899, Level::Error, "recent".into()), ("n1", 901, Level::Error, "old".into())];
        assert_eq!(added(snapshot, &entries).await, ["recent"]);
    }

    #[test]
    fn evidence_without_error_lines_loads() {
        let stored = serde_json::to_string(&snapshot_of(&[])).unwrap();
        assert!(!stored.contains("error_lines"));
        assert_eq!(serde_json::from_str::<EvidenceSnapshot>(&stored).unwrap(), snapshot_of(&[]));
    }
}
