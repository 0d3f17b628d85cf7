//! The keys of a chunk's filter.
//!
//! Line filters match substrings, so whole words cannot be keys: the needle may be part of a longer word. Instead,
//! **every key of a text's substring is a key of the text**. A word is a run of letters, digits, `-`, `_` and non-ASCII
//! bytes, in lower case. Its keys are:
//!
//! - each 4-gram that is not all hex digits and `-`. Text has few distinct ones.
//! - the smallest hash of the 7-grams in each 16 bytes (a minimizer). Neighbouring windows mostly share theirs, so a
//!   random trace ID adds about four keys.
//!
//! The keys are part of the block format.

const SEPARATOR: u8 = 0;
const HEX: u8 = 1;
const OTHER: u8 = 2;
const CLASSES: [u8; 256] = {
    let mut classes = [SEPARATOR; 256];
    let mut byte = 0;
    while byte < 256 {
        classes[byte] = match byte as u8 {
            b'0'..=b'9' | b'a'..=b'f' | b'A'..=b'F' | b'-' => HEX,
            b'g'..=b'z' | b'G'..=b'Z' | b'_' | 0x80.. => OTHER,
            _ => SEPARATOR,
        };
        byte += 1;
    }
    classes
};

const GRAM_BYTES: usize = 4;
const MINIMIZER_BYTES: usize = 7;
const WINDOW_BYTES: usize = 16;
const NEEDLE_KEYS_MAX: usize = 32;
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;
/// Words that were seen recently are skipped; most words of a log repeat.
const RECENT_WORDS_BITS: u32 = 12;

/// Spreads a value over all bits.
pub(crate) fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 32)).wrapping_mul(MULTIPLIER);
    (value ^ (value >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9)
}

fn key(value: u64) -> u32 {
    (mix(value) >> 32) as u32
}

/// The keys that a search tests for a needle. More would rule out hardly any further chunk.
pub(crate) fn of_needle(needle: &str) -> Vec<u32> {
    of(needle.as_bytes()).into_iter().take(NEEDLE_KEYS_MAX).collect()
}

/// The distinct keys of a text.
pub(crate) fn of(text: &[u8]) -> Vec<u32> {
    let mut keys = Vec::new();
    let mut hashes = Vec::new();
    let mut recent: Vec<&[u8]> = vec![&[]; 1 << RECENT_WORDS_BITS];
    for word in text.split(|byte| CLASSES[usize::from(*byte)] == SEPARATOR) {
        let (Some(first), Some(last)) = (word.first_chunk::<GRAM_BYTES>(), word.last_chunk()) else {
            continue;
        };

        let ends = u64::from(u32::from_le_bytes(*first)) << 32 | u64::from(u32::from_le_bytes(*last));
        let slot = &mut recent[(mix(ends ^ word.len() as u64) >> (64 - RECENT_WORDS_BITS)) as usize];
        if std::mem::replace(slot, word) == word {
            continue;
        }
        if word.iter().any(|byte| CLASSES[usize::from(*byte)] == OTHER) {
            add_grams(word, &mut keys);
        }
        if word.len() >= WINDOW_BYTES {
            add_minimizers(word, &mut hashes, &mut keys);
        }
    }

    keys.sort_unstable();
    keys.dedup();
    keys
}

fn add_grams(word: &[u8], keys: &mut Vec<u32>) {
    let mut gram = 0_u32;
    let mut others = 0_u8;
    for (at, byte) in word.iter().enumerate() {
        gram = gram << 8 | u32::from(byte.to_ascii_lowercase());
        others = others << 1 | u8::from(CLASSES[usize::from(*byte)] == OTHER);
        if at >= GRAM_BYTES - 1 && others & ((1 << GRAM_BYTES) - 1) != 0 {
            keys.push(key(gram.into()));
        }
    }
}

fn add_minimizers(word: &[u8], hashes: &mut Vec<u64>, keys: &mut Vec<u32>) {
    let mut gram = 0_u64;
    hashes.clear();
    hashes.extend(word.iter().map(|byte| {
        gram = gram << 8 | u64::from(byte.to_ascii_lowercase());
        (gram & ((1 << (8 * MINIMIZER_BYTES)) - 1)).wrapping_mul(MULTIPLIER)
    }));

    let mut previous = None;
    for window in hashes[MINIMIZER_BYTES - 1..].windows(WINDOW_BYTES - MINIMIZER_BYTES + 1) {
        let smallest = window.iter().copied().fold(u64::MAX, u64::min);
        if previous.replace(smallest) != Some(smallest) {
            keys.push(key(smallest));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_substring_has_a_subset_of_the_keys() {
        let text = "GET /Café_menu id=x4BF92F3577B34DA6a3ce929d0e0e4736 550e8400-e29b-41d4-a716-446655440000 timeouts";
        let all = of(text.as_bytes());
        let lowered = text.to_ascii_lowercase().into_bytes();
        for start in 0..text.len() {
            for end in start..=text.len() {
                assert!(of(&lowered[start..end]).iter().all(|key| all.contains(key)), "{start}..{end}");
            }
        }
    }

    #[test]
    fn keys_are_stable() {
        let counts = ["timeout", "500", "10.1.2.3", "a3ce929d0e0e4736"].map(|text| of(text.as_bytes()).len());
        assert_eq!(counts, [4, 0, 0, 1]);
        assert_eq!(of(b"oops a3ce929d0e0e4736"), [568_737_993, 1_565_794_040]);
    }
}
