//! Tells a line that a block-buffered writer has yet to finish from one that never gets its line break.
//!
//! Such a writer stops where its buffer is full, so the file has grown by a multiple of the buffer's size.

use quorate_logs::Level;

/// The smallest buffer.
const BLOCK_BYTES: u64 = 1024;

/// The sizes of a file that show how it is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default)]
pub(super) struct Blocks {
    /// The size before the latest run of blocks. A writer may append to a file of any size.
    start: u64,
    size: u64,
    /// The end of the last block that was followed by a write of another size.
    interrupted: u64,
}

impl Blocks {
    pub(crate) fn observe(&mut self, size: u64) {
        let is_block = size >= self.size + BLOCK_BYTES && is_whole_blocks(size.saturating_sub(self.start));
        if size != self.size && !is_block {
            if self.is_at_block_end() && !is_whole_blocks(size.saturating_sub(self.size)) {
                self.interrupted = self.size;
            }
            self.start = self.size;
        }
        self.size = size;
    }

    pub(crate) fn is_at_block_end(self) -> bool {
        let grown = self.size.saturating_sub(self.start);
        is_whole_blocks(grown) || grown >= BLOCK_BYTES && is_whole_blocks(self.size)
    }

    /// Where to end the chunk at `offset`, if joining a partial line with the next write would hide an error.
    ///
    /// That write is usually the rest of the line, but can be standard error, or the first line after a crash.
    /// `parse` gives the time and level of a line.
    pub(crate) fn cut(
        self,
        offset: u64,
        chunk: &[u8],
        parse: impl Fn(&[u8]) -> (Option<i64>, Level),
    ) -> Option<usize> {
        let at = usize::try_from(self.interrupted.checked_sub(offset)?).ok()?;
        let (before, after) = chunk.split_at_checked(at)?;
        let start = memchr::memrchr(b'\n', before).map_or(0, |end| end + 1);
        let end = at + memchr::memchr(b'\n', after).unwrap_or(after.len());
        let rest = &chunk[at..end];
        let is_error = |bytes: &[u8]| parse(bytes).1 >= Level::Error;

        // The rest of an ordinary line may mention an error too, but starts with no time, program name or marker.
        let opens_record = || {
            let (first, others) =
                rest.split_at(memchr::memchr(b' ', rest).map_or(rest.len(), |space| space + 1));
            parse(rest).0.is_some() || first.ends_with(b": ") || is_error(first) || !is_error(others)
        };
        (start < at && is_error(rest) && !is_error(&chunk[start..end]) && opens_record()).then_some(at)
    }
}

/// Buffers are multiples of 1 KiB, except that the file streams of GNU's C++ library use one byte less than 8 KiB.
pub(crate) fn is_whole_blocks(bytes: u64) -> bool {
    bytes > 0 && (bytes.is_multiple_of(BLOCK_BYTES) || bytes.is_multiple_of(8191))
}
