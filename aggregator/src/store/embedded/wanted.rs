//! The series that a reader wants, and which of his lists each goes into.

use crate::store::SeriesId;

/// See the module. It is collected from numbers in the order of the lists.
#[derive(Debug)]
pub struct Wanted {
    ids: Vec<SeriesId>,
    lists: Vec<usize>,
}

impl Wanted {
    /// Their numbers, ascending.
    pub fn ids(&self) -> &[SeriesId] {
        &self.ids
    }

    /// The place of the list of a series, if it is wanted.
    pub fn list(&self, id: SeriesId) -> Option<usize> {
        self.lists.get(self.ids.binary_search(&id).ok()?).copied()
    }
}

impl FromIterator<SeriesId> for Wanted {
    fn from_iter<I: IntoIterator<Item = SeriesId>>(ids: I) -> Wanted {
        let mut pairs: Vec<(SeriesId, usize)> = ids.into_iter().zip(0..).collect();
        pairs.sort_unstable();
        let (ids, lists) = pairs.into_iter().unzip();
        Wanted { ids, lists }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_stay_in_the_order_of_the_question() {
        let wanted = Wanted::from_iter([9, 2, 5].map(SeriesId));
        assert_eq!(wanted.ids(), [2, 5, 9].map(SeriesId));
        assert_eq!([2, 3, 9].map(|id| wanted.list(SeriesId(id))), [Some(1), None, Some(0)]);
    }
}
