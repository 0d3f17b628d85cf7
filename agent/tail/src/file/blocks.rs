//! Tells a line that a block-buffered writer has yet to finish from one that never gets its line break.
//!
//! Such a writer stops where its buffer is full, so the file has grown by a multiple of the buffer's size.

/// The sizes of a file that show how it is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
pub(super) struct Blocks {
    /// The size before the latest run of blocks. A writer may append to a file of any size.
    start: u64,
    size: u64,
}

impl Blocks {
    pub(crate) fn observe(&mut self, size: u64) {
        if size != self.size && !is_whole_blocks(size.saturating_sub(self.start)) {
            self.start = self.size;
        }
        self.size = size;
    }

    pub(crate) fn is_at_block_end(self) -> bool {
        is_whole_blocks(self.size) || is_whole_blocks(self.size.saturating_sub(self.start))
    }
}

/// Buffers are multiples of 1 KiB, except that the file streams of GNU's C++ library use one byte less than 8 KiB.
pub(crate) fn is_whole_blocks(bytes: u64) -> bool {
    bytes > 0 && (bytes.is_multiple_of(1024) || bytes.is_multiple_of(8191))
}
