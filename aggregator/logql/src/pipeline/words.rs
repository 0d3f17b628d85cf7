//! Searches for a few bytes, eight at a time. In short text that costs less than a call of `memchr`.

const ONES: u64 = u64::from_le_bytes([1; 8]);

/// Marks the bytes of a word that are below `limit`, at most 128. Only the first mark is reliable.
#[inline(always)]
pub(super) fn below(word: u64, limit: u8) -> u64 {
    word.wrapping_sub(ONES * u64::from(limit)) & !word & (ONES << 7)
}

/// Like `below`, for the bytes that equal `byte`.
#[inline(always)]
pub(super) fn equal(word: u64, byte: u8) -> u64 {
    below(word ^ (ONES * u64::from(byte)), 1)
}

/// The first marked byte in up to `words` whole words, or else the number of bytes that were searched.
#[inline(always)]
pub(super) fn find(bytes: &[u8], words: usize, marks: impl Fn(u64) -> u64) -> Result<usize, usize> {
    let mut at = 0;
    for word in bytes.as_chunks::<8>().0.iter().take(words) {
        match marks(u64::from_le_bytes(*word)) {
            0 => at += 8,
            marks => return Ok(at + marks.trailing_zeros() as usize / 8),
        }
    }
    Err(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_first_of_any_two_bytes() {
        for (first, second) in
            (0..=u8::MAX).flat_map(|first| [0, b' ', b'!', b'=', 0xff].map(|second| (first, second)))
        {
            let bytes = [b"ninebytes".as_slice(), &[first, second], b"\xc3\xa9end"].concat();
            let expected = bytes.iter().position(|byte| *byte <= b' ' || *byte == b'=').ok_or(16);
            assert_eq!(find(&bytes, 2, |word| below(word, b'!') | equal(word, b'=')), expected);
        }
    }
}
