//! Stores what a restart must know about late lines. It is written before them, so that a kill loses no page.
//!
//! Without it, every rule counts as just added, and so ignores the stored lines.

use super::overlaps;
use super::past::PastAlerts;
use super::stream::Stream;
use quorate_common::disk::Disk;
use quorate_promql::LabelSet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const FILE: &str = "late-lines.json";
const FILE_BYTES_MAX: u64 = 64 << 20;

/// All maps are by [`fingerprint`].
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Checkpoint {
    pub rules: BTreeMap<u64, RuleRecord>,
    /// The streams with a recent backlog.
    pub streams: BTreeMap<u64, Stream>,
    /// All streams, while backlogs keep beginning. Any other then counts as new, and so needs no write of its own.
    pub known: Option<BTreeSet<u64>>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct RuleRecord {
    /// The time from which it has yet to replay. An outdated one only repeats a query.
    pub pending_ms: Option<i64>,
    /// When it was added. It ignores the lines that were stored by then.
    pub added_ms: i64,
    /// The oldest line that each stream has delivered since, if that is earlier.
    pub floors: BTreeMap<u64, i64>,
    /// By result labels, oldest first.
    pub reports: BTreeMap<u64, Vec<Report>>,
}

/// An episode that became a late result.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Report {
    pub episode: Range<i64>,
    /// When it kept an alert open.
    pub shown: Range<i64>,
    pub is_uncertain: bool,
    #[serde(skip)]
    pub is_of_this_run: bool,
}

impl RuleRecord {
    /// Whether a late result has covered `times`. One of an earlier run counts only if its alert ran its course.
    pub(super) fn has_reported(
        &self,
        key: &LabelSet,
        times: &Range<i64>,
        is_uncertain: bool,
        past: &PastAlerts,
    ) -> bool {
        self.reports_of(key).iter().any(|report| {
            let is_certain_enough = is_uncertain || !report.is_uncertain;
            let took_effect = || report.is_of_this_run || !past.during(key, &report.shown).is_empty();
            overlaps(&report.episode, times) && is_certain_enough && took_effect()
        })
    }

    /// The part of an alert's open time that late results do not explain.
    pub(super) fn timely(&self, key: &LabelSet, mut open: Range<i64>) -> Option<Range<i64>> {
        for report in self.reports_of(key) {
            if report.shown.contains(&open.start) {
                open.start = report.shown.end;
            }
        }
        (open.start <= open.end).then_some(open)
    }

    /// Forgets what concerns only the time before `since_ms`.
    pub(super) fn expire(&mut self, since_ms: i64) {
        if self.added_ms < since_ms {
            self.floors.clear();
        }
        self.reports.retain(|_, reports| {
            reports.retain(|report| report.episode.end >= since_ms);
            !reports.is_empty()
        });
    }

    fn reports_of(&self, key: &LabelSet) -> &[Report] {
        self.reports.get(&fingerprint(key.iter())).map(Vec::as_slice).unwrap_or_default()
    }
}

/// FNV-1a, which is the same in every run.
pub(super) fn fingerprint<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> u64 {
    let bytes = pairs.into_iter().flat_map(|(a, b)| a.bytes().chain([0xff]).chain(b.bytes()).chain([0xff]));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

pub(super) struct CheckpointFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    pub stored: Checkpoint,
    /// The last write of this run.
    content: Vec<u8>,
    pub is_failing: bool,
}

impl CheckpointFile {
    pub(super) fn open(disk: Arc<dyn Disk>, directory: &Path) -> CheckpointFile {
        let path = directory.join(FILE);
        let parse =
            |content: Vec<u8>| serde_json::from_slice::<Checkpoint>(&content).map_err(io::Error::other);
        let stored = disk.read(&path, FILE_BYTES_MAX).and_then(parse).unwrap_or_else(|error| {
            if error.kind() != ErrorKind::NotFound {
                tracing::warn!(class = "failure", file = FILE, %error, "failed to read the times of late log lines");
            }
            Checkpoint::default()
        });
        CheckpointFile { disk, path, stored, content: Vec::new(), is_failing: false }
    }

    /// Whether a restart would replay a rule from `start_ms` or earlier.
    pub(super) fn covers(&self, rule: u64, start_ms: i64) -> bool {
        let stored_ms = self.stored.rules.get(&rule).and_then(|record| record.pending_ms);
        stored_ms.is_some_and(|ms| ms <= start_ms)
    }

    pub(super) fn write(&mut self, checkpoint: Checkpoint) {
        if checkpoint.rules.is_empty() && self.stored.rules.is_empty() {
            return;
        }

        let written = serde_json::to_vec(&checkpoint).map_err(io::Error::other).and_then(|content| {
            if content != self.content {
                self.disk.write_atomic(&self.path, &content)?;
            }
            Ok(content)
        });
        let was_failing = std::mem::replace(&mut self.is_failing, written.is_err());
        match written {
            Ok(content) => {
                self.stored = checkpoint;
                self.content = content;
            }
            Err(_) if was_failing => {}
            Err(error) => {
                tracing::warn!(class = "failure", file = FILE, %error, "failed to store the times of late log lines");
            }
        }
    }
}
