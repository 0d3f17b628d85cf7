//! Notices a file that may have been rewritten in place with what it held before.
//!
//! That cannot be told from `touch`, so reading the file again could duplicate lines. The caller declares a gap.

use super::content::Stat;
use quorate_common::model::time::BootTime;
use std::time::Duration;

/// A write sets the modification time before the size, so the size gets this long to follow.
const SIZE_WAIT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default)]
pub(super) struct RewriteDetector {
    size: u64,
    modified_ns: i64,
    /// The last change looked like a rewrite, so the next may be one too, even if the file grows.
    was_rewritten: bool,
    /// When the modification time alone was seen to change, and where a gap would begin.
    #[serde(skip)]
    suspected: Option<(BootTime, i64)>,
}

impl RewriteDetector {
    /// The last modification time that was observed.
    pub(crate) fn modified_ns(&self) -> i64 {
        self.modified_ns
    }

    /// Takes the state of a file that still holds what was read. Returns the start of a gap, if there is one.
    pub(crate) fn observe(&mut self, stat: Stat, caught_up_ns: i64, now: BootTime) -> Option<i64> {
        let from_ns = self.suspected.map_or(caught_up_ns.min(stat.changed_ns), |(_, from_ns)| from_ns);
        let seen =
            RewriteDetector { size: stat.size, modified_ns: stat.modified_ns, ..RewriteDetector::default() };
        if stat.size != self.size || stat.size == 0 {
            return std::mem::replace(self, seen).was_rewritten.then_some(from_ns);
        }

        if stat.modified_ns == self.modified_ns
            || now.since(self.suspected.get_or_insert((now, from_ns)).0) < SIZE_WAIT
        {
            return None;
        }

        *self = RewriteDetector { was_rewritten: true, ..seen };
        Some(from_ns)
    }
}
