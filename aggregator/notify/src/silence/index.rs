//! The silences in memory. A change costs O(log n); the list that readers share is rebuilt only when one asks for it.
//!
//! Only a silence that has not ended keeps its regexes compiled, and holds a share of their budget.

use super::Silence;
use crate::matcher::Matcher;
use quorate_common::model::time::WallTime;
use quorate_regexp::Reservation;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio::sync::watch;

/// The most silences that are held, expired ones included.
pub(crate) const SILENCES_MAX: usize = 10_000;

/// A silence's end and id.
type Key = (WallTime, Arc<str>);

/// A silence that is ready for the index.
pub(crate) struct Entry {
    pub silence: Silence,
    reservation: Option<Reservation>,
}

/// Silences by end and by id.
#[derive(Default)]
pub(crate) struct Index {
    by_end: BTreeMap<Key, Silence>,
    reservations: BTreeMap<Key, Reservation>,
    ends: HashMap<Arc<str>, WallTime>,
    list: watch::Sender<Arc<[Silence]>>,
    is_changed: bool,
}

impl Entry {
    /// Compiles the regexes of a silence, unless it has ended. That blocks.
    pub(crate) fn new(mut silence: Silence, now: WallTime) -> Entry {
        drop_regexes(&mut silence);
        if silence.until <= now || !silence.matchers.iter().any(Matcher::is_regex) {
            return Entry { silence, reservation: None };
        }

        let ((), reservation) = Reservation::restore(|| {
            for matcher in &silence.matchers {
                matcher.prefixes();
            }
        });
        Entry { silence, reservation: Some(reservation) }
    }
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

    /// The memory that is reserved for the regexes of a silence.
    pub(crate) fn regex_bytes(&self, id: &str) -> usize {
        let Some((id, until)) = self.ends.get_key_value(id) else { return 0 };
        self.reservations.get(&(*until, id.clone())).map_or(0, Reservation::bytes)
    }

    /// Adds or replaces a silence. Above the limit, the one that ends first is evicted.
    pub(crate) fn insert(&mut self, Entry { silence, reservation }: Entry) {
        if let Some(until) = self.ends.insert(silence.id.clone(), silence.until) {
            let replaced = (until, silence.id.clone());
            self.by_end.remove(&replaced);
            self.reservations.remove(&replaced);
        }

        let key = (silence.until, silence.id.clone());
        if let Some(reservation) = reservation {
            self.reservations.insert(key.clone(), reservation);
        }
        self.by_end.insert(key, silence);

        if self.by_end.len() > SILENCES_MAX {
            self.remove_first();
        }
        self.is_changed = true;
    }

    pub(crate) fn has_ended_before(&self, time: WallTime) -> bool {
        self.by_end.keys().next().is_some_and(|(until, _)| *until < time)
    }

    pub(crate) fn remove_ended_before(&mut self, time: WallTime) {
        while self.has_ended_before(time) {
            self.remove_first();
        }
    }

    fn remove_first(&mut self) {
        if let Some((key, silence)) = self.by_end.pop_first() {
            self.ends.remove(&silence.id);
            self.reservations.remove(&key);
            self.is_changed = true;
        }
    }

    /// Frees the regexes of the silences that have ended.
    pub(crate) fn release_ended(&mut self, now: WallTime) {
        while let Some(first) = self.reservations.first_entry()
            && first.key().0 <= now
        {
            let (key, _) = first.remove_entry();
            if let Some(silence) = self.by_end.get_mut(&key) {
                drop_regexes(silence);
            }
            self.is_changed = true;
        }
    }

    /// Brings the list up to date, for earlier subscribers too.
    pub(crate) fn subscribe(&mut self) -> watch::Receiver<Arc<[Silence]>> {
        if std::mem::take(&mut self.is_changed) {
            self.list.send_replace(self.by_end.values().cloned().collect());
        }
        self.list.subscribe()
    }
}

fn drop_regexes(silence: &mut Silence) {
    for matcher in silence.matchers.iter_mut().filter(|matcher| matcher.is_regex()) {
        *matcher = matcher.uncompiled();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::test_util::alert;

    #[test]
    fn silence_holds_its_reservation_until_it_ends() {
        let entry = |id: &str, until| {
            let silence = Silence {
                id: id.into(),
                matchers: vec!["node=~db-.*".parse().unwrap()],
                from: WallTime(0),
                until: WallTime(until),
                by: "".into(),
                comment: "".into(),
            };
            Entry::new(silence, WallTime(5))
        };
        let held = |index: &Index| ["a", "b", "c"].map(|id| index.regex_bytes(id) > 0);

        let mut index = Index::default();
        for (id, until) in [("a", 10), ("b", 20), ("c", 30)] {
            index.insert(entry(id, until));
        }
        assert_eq!(held(&index), [true, true, true]);

        index.insert(entry("c", 5));
        index.release_ended(WallTime(10));
        assert_eq!(held(&index), [false, true, false]);
        assert!(index.get("a").unwrap().matches(&alert("db-1")), "a replay of the past still needs it");
    }
}
