//! A stream of bits, least significant first.

/// The most bits that one write or read can move: a word, less the offset within a byte.
pub(crate) const STEP_MAX: u32 = 56;

/// Appends bits to a buffer.
pub(crate) struct BitWriter<'a> {
    out: &'a mut Vec<u8>,
    position: usize,
    held: u64,
    count: u32,
}

impl<'a> BitWriter<'a> {
    /// Prepares to append at most `bits_max` bits.
    pub(crate) fn new(out: &'a mut Vec<u8>, bits_max: usize) -> BitWriter<'a> {
        let position = out.len();
        out.resize(position + bits_max / 8 + 2 * size_of::<u64>(), 0);
        BitWriter { out, position, held: 0, count: 0 }
    }

    /// Appends a number below 2^`count`, for a count of at most [`STEP_MAX`].
    #[inline]
    pub(crate) fn put(&mut self, number: u64, count: u32) {
        self.held |= number << self.count;
        self.count += count;
        self.out[self.position..self.position + 8].copy_from_slice(&self.held.to_le_bytes());
        self.position += (self.count / 8) as usize;
        self.held >>= self.count & 56;
        self.count %= 8;
    }

    /// Fills the last byte with zeros.
    pub(crate) fn finish(self) {
        self.out.truncate(self.position + usize::from(self.count > 0));
    }
}

/// At least [`STEP_MAX`] bits from a bit position onwards, with zeros past the end.
#[inline]
pub(crate) fn peek(bytes: &[u8], position: usize) -> u64 {
    let word = match bytes.get(position / 8..position / 8 + 8).and_then(<[u8]>::first_chunk) {
        Some(word) => u64::from_le_bytes(*word),
        None => tail(bytes, position / 8),
    };
    word >> (position % 8)
}

#[cold]
fn tail(bytes: &[u8], at: usize) -> u64 {
    bytes.iter().skip(at).rev().fold(0, |word, byte| word << 8 | u64::from(*byte))
}

/// The lowest `count` bits set, for a count below 64.
#[inline]
pub(crate) fn mask(count: u32) -> u64 {
    (1 << count) - 1
}
