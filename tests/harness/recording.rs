//! A file of what one real agent sampled. Wire and store benchmarks use it because synthetic load is biased.
//!
//! ```text
//!   file    "QREC" │ version u8 │ block … │ block without content
//!   block   packed u32 │ unpacked u32 │ check u32 │ content, zstd                 integers little-endian
//!   content tick … │ tick                                                          varints, see `write`
//! ```
//!
//! It holds values rather than wire frames, so it is independent of the protocol version. Blocks are read in order,
//! because a tick holds the changes since the previous one. The check is CRC-32C over the block's number, lengths and
//! compressed content. The last block is empty and holds the tick count in place of the unpacked length, so
//! truncation is detected.
//!
//! Errors name the block and its byte offset.

mod bytes;
mod play;
mod read;
#[cfg(test)]
mod tests;
mod write;

pub use play::Player;
pub use read::Reader;
pub use write::Writer;

use quorate_agent::encode::{GroupInfo, NewSeries};
use quorate_common::model::time::Now;

const MAGIC: &[u8; 4] = b"QREC";
const VERSION: u8 = 1;
const HEAD_BYTES: usize = 12;
/// A block is closed at this uncompressed size.
const BLOCK_BYTES: usize = 1 << 18;
/// Maximum uncompressed size of a block.
const BLOCK_BYTES_MAX: usize = 16 << 20;

/// One tick of the recorded host.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tick {
    /// When it was sampled.
    pub at: Now,
    /// How long until the next tick was due.
    pub next_due_ms: u32,
    /// New groups, numbered consecutively.
    pub groups: Vec<GroupInfo>,
    /// New series. Slots are numbered consecutively and never reused.
    pub registered: Vec<NewSeries>,
    /// Slots that end, ascending.
    pub retired: Vec<u32>,
    /// Groups that were sampled, ascending.
    pub sampled: Vec<u32>,
    /// Slots whose cell changed, ascending, with the new cell. A new series starts with cell 0.
    pub changed: Vec<(u32, i64)>,
}

/// The checksum that is verified before a block is decompressed.
fn check(number: u32, lengths: &[u8], packed: &[u8]) -> u32 {
    let head = crc32c::crc32c_append(crc32c::crc32c(&number.to_le_bytes()), lengths);
    crc32c::crc32c_append(head, packed)
}
