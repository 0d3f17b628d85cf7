//! Samples of many series, identified by a hash of their labels.
//!
//! Nearly every sample belongs to a series that is already active. Its hash is enough to find it, so labels are copied
//! and validated only for new series and for error messages.

use quorate_common::model::series::{CellForm, SeriesSpec};
use quorate_tsdb::Sample;
use std::hash::{BuildHasher, Hash, Hasher, RandomState};
use std::sync::LazyLock;

/// Random keys for the two halves of the hash.
static KEYS: LazyLock<[[u64; 4]; 2]> =
    LazyLock::new(|| [(); 2].map(|()| [(); 4].map(|()| RandomState::new().hash_one(0))));

/// A randomly keyed 128-bit hash of a label set, in any order. Keys are compared only within one writer, so a sender
/// that found a collision could confuse only its own series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SeriesKey(u64, u64);

impl SeriesKey {
    /// The key of a decoded series. It also covers the kind and encoding, which labels alone do not determine.
    pub(super) fn of(spec: &SeriesSpec) -> SeriesKey {
        let mut key = SeriesKey::default();
        for (name, value) in spec.labels.iter() {
            key.add(name.as_bytes(), value.as_bytes());
        }
        let form = match spec.metric.form {
            CellForm::Float => 0,
            CellForm::Integer { scale, unit } => 1 << 40 | u64::from(unit) << 8 | u64::from(scale),
        };
        // The zero bytes set this apart from any label name.
        key.add(&(form << 1 | spec.metric.kind as u64).to_le_bytes(), spec.metric.name.as_bytes());
        key
    }

    /// Adds a label.
    pub fn add(&mut self, name: &[u8], value: &[u8]) {
        let keys = &*KEYS;
        let hash = absorb(absorb([keys[0][0], keys[1][0]], name, keys), value, keys);
        let lengths = (name.len() as u64).rotate_left(32) ^ value.len() as u64;
        let hash = [0, 1].map(|half| fold(hash[half] ^ keys[half][2], lengths ^ keys[half][3]));
        *self = SeriesKey(self.0.wrapping_add(hash[0]), self.1.wrapping_add(hash[1]));
    }
}

impl Hash for SeriesKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0);
    }
}

/// Uses a [`SeriesKey`] as its own hash.
#[derive(Default)]
pub(super) struct KeyHasher(u64);

impl Hasher for KeyHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.first_chunk().map_or(0, |word| u64::from_ne_bytes(*word));
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// Mixes a string into the state, 16 bytes at a time. Strings of different lengths may give the same state.
#[inline(always)]
fn absorb(mut state: [u64; 2], bytes: &[u8], keys: &[[u64; 4]; 2]) -> [u64; 2] {
    let mut mix = |low: u64, high: u64| {
        state = [fold(low ^ state[0], high ^ keys[0][1]), fold(low ^ state[1], high ^ keys[1][1])];
    };
    let (blocks, tail) = bytes.as_chunks::<16>();
    for block in blocks {
        let block = u128::from_le_bytes(*block);
        mix(block as u64, (block >> 64) as u64);
    }

    // Two overlapping reads cover a tail of any length.
    if let Some((low, high)) = tail.first_chunk().zip(tail.last_chunk()) {
        mix(u64::from_le_bytes(*low), u64::from_le_bytes(*high));
    } else if let Some((low, high)) = tail.first_chunk().zip(tail.last_chunk()) {
        mix(u32::from_le_bytes(*low).into(), u32::from_le_bytes(*high).into());
    } else {
        mix(tail.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)), 0);
    }
    state
}

#[inline]
fn fold(left: u64, right: u64) -> u64 {
    let product = u128::from(left) * u128::from(right);
    product as u64 ^ (product >> 64) as u64
}

/// The input of [`super::Intake::take_batch`].
#[derive(Debug, Default)]
pub struct Batch {
    samples: Vec<Sample>,
    /// Each series' key and the end of its samples.
    series: Vec<(SeriesKey, usize)>,
}

impl Batch {
    /// Creates a batch with room for this many series of one sample each.
    pub fn with_capacity(series: usize) -> Batch {
        Batch { samples: Vec::with_capacity(series), series: Vec::with_capacity(series) }
    }

    /// Adds a sample to the current series.
    #[inline]
    pub fn push(&mut self, sample: Sample) {
        self.samples.push(sample);
    }

    /// Completes the current series.
    #[inline]
    pub fn finish_series(&mut self, key: SeriesKey) {
        self.series.push((key, self.samples.len()));
    }

    /// Drops the samples of the current series.
    pub fn discard_series(&mut self) {
        self.samples.truncate(self.series.last().map_or(0, |(_, end)| *end));
    }

    /// The number of samples.
    pub fn sample_count(&self) -> usize {
        self.samples.len()
    }

    /// Removes all series and keeps the allocations.
    pub fn clear(&mut self) {
        self.samples.clear();
        self.series.clear();
    }

    pub(super) fn series(&self) -> impl ExactSizeIterator<Item = (SeriesKey, &[Sample])> {
        let mut begin = 0;
        self.series.iter().map(move |(key, end)| {
            (*key, self.samples.get(std::mem::replace(&mut begin, *end)..*end).unwrap_or_default())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    fn key(labels: &[(&[u8], &[u8])]) -> SeriesKey {
        let mut key = SeriesKey::default();
        labels.iter().for_each(|(name, value)| key.add(name, value));
        key
    }

    #[test]
    fn keys_ignore_label_order_and_nothing_else() {
        assert_eq!(key(&[(b"a", b"1"), (b"b", b"2")]), key(&[(b"b", b"2"), (b"a", b"1")]));
        let mut keys = vec![
            key(&[(b"a", b"1"), (b"b", b"2")]),
            key(&[(b"a", b"2"), (b"b", b"1")]),
            key(&[(b"a", b"1"), (b"a", b"1")]),
            key(&[(b"a", b"1")]),
            key(&[(b"1", b"a")]),
            key(&[(b"ab", b"c")]),
            key(&[(b"a", b"bc")]),
            key(&[(b"\0a", b"b")]),
            key(&[(b"a", b"\0b")]),
        ];
        for length in 0..50 {
            keys.push(key(&[(b"z", &vec![0; length])]));
            for (at, bit) in (0..length).flat_map(|at| [(at, 1), (at, 128)]) {
                let mut value = vec![0; length];
                value[at] = bit;
                keys.push(key(&[(b"z", &value)]));
            }
        }
        for half in 0..2 {
            assert_eq!(keys.iter().map(|key| [key.0, key.1][half]).collect::<HashSet<_>>().len(), keys.len());
        }
    }
}
