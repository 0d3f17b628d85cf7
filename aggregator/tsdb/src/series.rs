//! Series: the dictionary of their IDs, the indexes that find them, and their end.

pub(crate) mod dictionary;
pub(crate) mod interner;
pub(crate) mod postings;
pub(crate) mod search;
pub(crate) mod staleness;
