//! A map that tracks changed keys, so that no change can miss being written to disk.

use std::collections::{BTreeMap, BTreeSet};

/// Rows by key, and the keys with unwritten changes.
#[derive(Clone, Debug)]
pub struct DirtyMap<K, V> {
    rows: BTreeMap<K, V>,
    changed: BTreeSet<K>,
}

/// The current values of changed rows; `None` for deleted ones.
pub type Changes<K, V> = Vec<(K, Option<V>)>;

impl<K, V> Default for DirtyMap<K, V> {
    fn default() -> DirtyMap<K, V> {
        DirtyMap { rows: BTreeMap::new(), changed: BTreeSet::new() }
    }
}

impl<K: Ord + Clone, V: Clone> DirtyMap<K, V> {
    /// Wraps rows loaded from disk.
    pub fn read(rows: impl IntoIterator<Item = (K, V)>) -> DirtyMap<K, V> {
        DirtyMap { rows: rows.into_iter().collect(), changed: BTreeSet::new() }
    }

    /// All rows.
    pub fn all(&self) -> &BTreeMap<K, V> {
        &self.rows
    }

    /// The row with this key.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.rows.get(key)
    }

    /// Borrows a row mutably and marks it dirty.
    pub fn change(&mut self, key: &K) -> Option<&mut V> {
        let row = self.rows.get_mut(key)?;
        self.changed.insert(key.clone());
        Some(row)
    }

    /// Borrows a clean row without marking it dirty, to update fields that are not stored. `None` if the row is dirty.
    pub fn kept(&mut self, key: &K) -> Option<&mut V> {
        if self.changed.contains(key) { None } else { self.rows.get_mut(key) }
    }

    /// Inserts or replaces a row.
    pub fn put(&mut self, key: K, row: V) {
        self.changed.insert(key.clone());
        self.rows.insert(key, row);
    }

    /// Removes a row.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let row = self.rows.remove(key)?;
        self.changed.insert(key.clone());
        Some(row)
    }

    /// The keys of the dirty rows.
    pub(crate) fn changed(&self) -> impl Iterator<Item = &K> {
        self.changed.iter()
    }

    /// Whether no row is dirty.
    pub fn are_kept(&self) -> bool {
        self.changed.is_empty()
    }

    /// Takes the changes and marks all rows clean. If the write fails, call [`DirtyMap::again`].
    pub fn take(&mut self) -> Changes<K, V> {
        let changed = std::mem::take(&mut self.changed);
        changed.into_iter().map(|key| (key.clone(), self.rows.get(&key).cloned())).collect()
    }

    /// Marks rows dirty again after a failed write.
    pub fn again(&mut self, changes: &Changes<K, V>) {
        self.changed.extend(changes.iter().map(|(key, _)| key.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tracks_dirty_rows_until_taken() {
        let mut rows = DirtyMap::read([(1, 'a'), (2, 'b')]);
        assert!(rows.are_kept());
        rows.put(3, 'c');
        rows.remove(&1);
        assert_eq!(rows.remove(&9), None);
        let changes = rows.take();
        assert_eq!(changes, [(1, None), (3, Some('c'))]);
        assert!(rows.are_kept());
        rows.change(&3).into_iter().for_each(|row| *row = 'd');
        rows.again(&changes);
        assert_eq!(rows.take(), [(1, None), (3, Some('d'))], "the newest counts");
    }
}
