//! The series that a read selects, and the output list of each.

use crate::SeriesId;

/// Maps series IDs to output positions. Collected from IDs in output order.
#[derive(Debug)]
pub struct Projection {
    ids: Vec<SeriesId>,
    lists: Vec<usize>,
}

impl Projection {
    /// The IDs, ascending.
    pub fn ids(&self) -> &[SeriesId] {
        &self.ids
    }

    /// The IDs, ascending, with their output positions.
    pub fn iter(&self) -> impl Iterator<Item = (SeriesId, usize)> {
        self.ids.iter().copied().zip(self.lists.iter().copied())
    }

    /// The output position of a series, if selected.
    pub fn list(&self, id: SeriesId) -> Option<usize> {
        self.lists.get(self.ids.binary_search(&id).ok()?).copied()
    }

    /// The index and the output position of each selected series among some. Ascending IDs need hardly any search.
    pub(crate) fn among(
        &self,
        series: impl Iterator<Item = SeriesId>,
    ) -> impl Iterator<Item = (usize, usize)> {
        let ids = self.ids.as_slice();
        let mut at = 0;
        series.enumerate().filter_map(move |(index, id)| {
            if at > 0 && ids[at - 1] >= id || ids.get(at).is_some_and(|next| *next < id) {
                at = ids.partition_point(|other| *other < id);
            }
            ids.get(at).filter(|next| **next == id)?;
            at += 1;
            Some((index, self.lists[at - 1]))
        })
    }
}

impl FromIterator<SeriesId> for Projection {
    fn from_iter<I: IntoIterator<Item = SeriesId>>(ids: I) -> Projection {
        let mut pairs: Vec<(SeriesId, usize)> = ids.into_iter().zip(0..).collect();
        pairs.sort_unstable();
        let (ids, lists) = pairs.into_iter().unzip();
        Projection { ids, lists }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preserves_requested_order() {
        let wanted = Projection::from_iter([9, 2, 5].map(SeriesId));
        assert_eq!(wanted.ids(), [2, 5, 9].map(SeriesId));
        assert_eq!([2, 3, 9].map(|id| wanted.list(SeriesId(id))), [Some(1), None, Some(0)]);
        let series = [1, 2, 3, 9, 10, 5, 5].map(SeriesId);
        assert_eq!(Vec::from_iter(wanted.among(series.into_iter())), [(1, 1), (3, 0), (5, 2), (6, 2)]);
    }
}
