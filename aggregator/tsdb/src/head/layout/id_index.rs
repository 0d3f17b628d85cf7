//! Finds a layout's columns by series ID. A query reads a node's series in batches, so scanning all columns for each
//! batch would take quadratic time on a node with a large scrape target.

use crate::Column;
use crate::read::projection::Projection;
use quorate_common::cell::Index;
use std::hash::{Hash, Hasher};
use std::sync::OnceLock;

/// Column indices in ID order, sorted on first use. It is derived data, so it does not affect a layout's identity.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdIndex(OnceLock<Box<[Index]>>);

impl IdIndex {
    /// The index and output list of each wanted column, in index order. `columns` must be the same in every call.
    pub(crate) fn find(&self, columns: &[Column], wanted: &Projection) -> Vec<(usize, usize)> {
        let id_at = |index: &Index| columns[*index as usize].id;
        let sorted = self.0.get_or_init(|| {
            let mut sorted: Box<[Index]> = (0..columns.len() as Index).collect();
            sorted.sort_by_key(id_at);
            sorted
        });

        let mut found = Vec::with_capacity(wanted.ids().len());
        for (id, list) in wanted.iter() {
            // A series that was retired and registered again has several columns.
            let rest = &sorted[sorted.partition_point(|index| id_at(index) < Some(id))..];
            let own = rest.iter().take_while(|index| id_at(index) == Some(id));
            found.extend(own.map(|index| (*index as usize, list)));
        }

        found.sort_unstable();
        found.dedup_by_key(|(index, _)| *index);
        found
    }
}

impl PartialEq for IdIndex {
    fn eq(&self, _: &IdIndex) -> bool {
        true
    }
}

impl Eq for IdIndex {}

impl Hash for IdIndex {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
