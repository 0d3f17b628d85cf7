//! A simulated dispatcher that reads transitions as the `news` module prescribes.

use super::disk::Disk;
use crate::transition_reader::TransitionUpdate;
use crate::{Change, Transition};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

type Key = (Arc<str>, Change, i64);

/// The transitions notified so far.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    /// The last handled sequence number. Survives restarts.
    seq: u64,
    /// Notified from memory. Lost on restart.
    uncommitted: HashSet<Key>,
    /// Notified with a sequence number.
    notified: HashMap<Key, u64>,
    /// Whether each alert is open, by durable transitions only.
    open: BTreeMap<Arc<str>, bool>,
    /// The last durable transition of each alert, and when it last fired.
    last: HashMap<Arc<str>, (Change, i64)>,
}

impl Reader {
    /// Returns the transitions to notify now, each with whether it comes from memory.
    pub(crate) fn read(
        &mut self,
        disk: &Disk,
        news: &TransitionUpdate,
    ) -> Result<Vec<(Transition, bool)>, String> {
        let mut new = Vec::new();
        let behind = self.seq;
        for one in disk.transitions.iter().filter(|one| one.seq > behind && one.seq <= news.seq) {
            self.follow(one)?;
            if !self.uncommitted.remove(&one.key()) {
                new.push((one.clone(), false));
            }
        }
        self.seq = self.seq.max(news.seq);
        for one in news.unkept.iter() {
            if self.uncommitted.insert(one.key()) {
                new.push((one.clone(), true));
            }
        }
        Ok(new)
    }

    /// Drops the state that a kill loses.
    pub(crate) fn forget(&mut self) {
        self.uncommitted.clear();
    }

    /// Alerts notified as firing and not yet as resolved.
    pub(crate) fn open(&self) -> Vec<&Arc<str>> {
        self.open.iter().filter(|(_, is_open)| **is_open).map(|(id, _)| id).collect()
    }

    fn follow(&mut self, one: &Transition) -> Result<(), String> {
        if let Some(before) = self.notified.insert(one.key(), one.seq) {
            return Err(format!("told twice, as {before} and {}: {one:?}", one.seq));
        }
        let is_open = self.open.entry(one.alert.id.clone()).or_default();
        let (before, fired_ms) = self.last.entry(one.alert.id.clone()).or_insert((one.change, 0));
        // An open alert fires again only after an acknowledgement, while it flaps, or when its flapping has ended.
        let may_recur = *before == Change::Acknowledged
            || one.alert.is_flapping
            || one.at.as_millis() - *fired_ms >= 300_000;
        let fits = if one.change == Change::Fired { !*is_open || may_recur } else { *is_open };
        *before = one.change;
        if one.change == Change::Fired {
            *fired_ms = one.at.as_millis();
        }
        *is_open = one.change != Change::Resolved;
        if fits { Ok(()) } else { Err(format!("does not follow: {one:?}")) }
    }
}
