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
    }
}
