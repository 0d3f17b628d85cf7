//! Log storage.
//!
//! ```text
//!   append ─► queue ─► writer thread: admission ─► WAL, fsync ─► head ─► acknowledgement, subscribers
//!                                                                 │ full or old
//!                      sealer thread: retention ◄─ block ◄─ frozen head
//!   snapshot = blocks + frozen head + head + the lines that a failing disk has not taken
//! ```
//!
//! The directory holds WAL files, blocks and one checkpoint. Sealing writes the checkpoint, then the block, and then
//! deletes the WAL files that they replace, so a crash at any step loses and duplicates nothing.

mod admission;
mod backup;
mod block;
mod checkpoint;
mod clock_reset;
mod config;
mod cursor;
mod delivery;
mod encoding;
mod gaps;
mod head;
mod layout;
mod needles;
mod pair;
mod probe;
mod recovery;
mod request;
mod sealer;
mod shared;
mod snapshot;
mod store;
mod streams;
mod unstored;
mod verifier;
mod wal;
mod writer;

pub use backup::BackupFile;
pub use clock_reset::record_clock_reset;
pub use config::Config;
pub use cursor::Cursor;
pub use layout::file_time_range;
pub use pair::Term;
pub use request::{AppendError, Appended, Origin, REJECTION_REASONS, Rejection, SpoolState};
pub use shared::Stats;
pub use snapshot::{Follower, LogVersion, Page, RemoteLogs, RemotePage, Snapshot};
pub use store::LogStore;

/// The store's directory, relative to the state directory.
pub const DIRECTORY: &str = "logs";

#[cfg(test)]
mod tests;
