//! The silences in memory. A change costs O(log n); the list that readers share is rebuilt only when one asks for it.

use super::Silence;
use quorate_common::model::time::WallTime;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio::sync::watch;

/// The most silences that are held, expired ones included.
pub(crate) const SILENCES_MAX: usize = 10_000;

/// Silences by end and by id.
#[derive(Default)]
pub(crate) struct Index {
    by_end: BTreeMap<(WallTime, Arc<str>), Silence>,
    ends: HashMap<Arc<str>, WallTime>,
    list: watch::Sender<Arc<[Silence]>>,
    is_changed: bool,
}

impl Index {
    /// The silence with this id.
    pub(crate) fn get(&self, id: &str) -> Option<&Silence> {
        let (id, until) = self.ends.get_key_value(id)?;
        self.by_end.get(&(*until, id.clone()))
    }

    /// Whether another silence would evict one that has not expired.
    pub(crate) fn is_full(&self, now: WallTime) -> bool {
        self.by_end.len() >= SILENCES_MAX
            && self.by_end.values().next().is_some_and(|first| first.until > now)
    }

    /// Adds or replaces a silence. Above the limit, the one that ends first is evicted.
    pub(crate) fn insert(&mut self, silence: Silence) {
        if let Some(until) = self.ends.insert(silence.id.clone(), silence.until) {
            self.by_end.remove(&(until, silence.id.clone()));
        }
        self.by_end.insert((silence.until, silence.id.clone()), silence);
        if self.by_end.len() > SILENCES_MAX
            && let Some((_, evicted)) = self.by_end.pop_first()
        {
            self.ends.remove(&evicted.id);
        }
        self.is_changed = true;
    }

    /// Brings the list up to date, for earlier subscribers too.
    pub(crate) fn subscribe(&mut self) -> watch::Receiver<Arc<[Silence]>> {
        if std::mem::take(&mut self.is_changed) {
            self.list.send_replace(self.by_end.values().cloned().collect());
        }
        self.list.subscribe()
    }
}
