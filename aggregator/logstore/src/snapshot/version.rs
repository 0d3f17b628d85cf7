//! Finds the times at which two snapshots may differ, so that cached results can be validated. Lines are numbered in
//! arrival order and deleted oldest first, so two numbers describe a snapshot.

use super::Snapshot;
use crate::unstored;
use std::ops::{Range, RangeInclusive};
use std::sync::atomic::Ordering;

/// The version of the lines in a store. It has no meaning for another store, or after a restart.
#[derive(Clone, Copy, Debug)]
pub struct LogVersion {
    /// Lines that arrive later have at least this order.
    next_order: u64,
    /// Lines up to this time may be expired or deleted.
    expired_ns: i64,
}

impl Snapshot {
    /// Its version. `None` if a scan of the range may warn, or read lines that are remote or not durable.
    pub fn version(&self, range: &Range<i64>) -> Option<LogVersion> {
        let range = self.retained(range).ok()?;
        let is_local = self.shared.pair.get().is_none_or(|pair| {
            pair.remote_ranges(&range).is_empty()
                && pair.push_warnings(&range).is_empty()
                && pair.resend_warning(&self.shared).is_none()
        });

        let is_complete = self.resets.is_empty()
            && self.evicted_ns.is_none_or(|until_ns| until_ns < range.start)
            && !self.blocks_in(&range).any(|block| block.is_damage_logged.load(Ordering::Relaxed));
        let sealed = self.blocks.iter().map(|block| block.name.number << 32);
        let unsealed = self.segments.iter().map(|segment| segment.first_order + segment.batch.len() as u64);
        let next_order = sealed.chain(unsealed).max().unwrap_or(0);
        (is_local && is_complete && next_order < unstored::FIRST_ORDER)
            .then_some(LogVersion { next_order, expired_ns: self.expired_ns() })
    }

    /// Time ranges that cover all lines that were added or removed since a version.
    pub fn changed_ns(&self, since: LogVersion) -> Vec<RangeInclusive<i64>> {
        let blocks = self.blocks.iter().filter(|block| block.name.number > since.next_order >> 32);
        let sealed = blocks.map(|block| block.name.min_ns..=block.name.max_ns);
        let unsealed = self.segments.iter().filter_map(|segment| {
            let known = usize::try_from(since.next_order.saturating_sub(segment.first_order)).ok()?;
            let times = || segment.batch.entries().skip(known).map(|(_, entry)| entry.at_ns);
            match known {
                0 => Some(segment.min_ns..=segment.max_ns),
                _ if known >= segment.batch.len() => None,
                _ => Some(times().min()?..=times().max()?),
            }
        });
        sealed.chain(unsealed).chain([i64::MIN..=self.expired_ns().max(since.expired_ns)]).collect()
    }

    /// A longer retention moves the cutoff back, but restores no block.
    fn expired_ns(&self) -> i64 {
        self.cutoff_ns.max(self.deleted_ns.unwrap_or(i64::MIN))
    }
}
