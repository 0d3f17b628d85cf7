//! The write-ahead log: its records, the in-memory buffer, and the thread that commits it.

pub(crate) mod buffer;
pub(crate) mod last_frames;
pub(crate) mod ledgers;
pub(crate) mod record;
pub(crate) mod writer;
