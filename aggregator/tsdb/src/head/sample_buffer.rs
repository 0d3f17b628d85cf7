//! Compressed buffer of one series' unframed samples in one window, in time order. The WAL uses the same encoding.
//!
//! ```text
//!   token, from the lowest bit     length - 1 (3 bits) │ interval changed (1) │ change of the mantissa (4 to 52)
//!   escape                         7                   │ interval changed     │ float, marker, repeats or scale (4)
//! ```
//!
//! Most values are decimals, `mantissa / 10^scale`, and take a byte or two. Other floats are XORed with their
//! predecessor. If the interval changed, a varint with the change follows. A sample that repeats the previous value and
//! interval is only counted, and repeats at the end take no bytes at all.

use quorate_common::appender::STALE_BITS;
use quorate_common::cell::varint::{put, take, unzigzag, zigzag};

/// Milliseconds since the start of the window, and the value.
pub(crate) type Point = (u32, f64);

const ESCAPE: u8 = 7;
const INTERVAL_CHANGED: u8 = 8;
/// Escape codes. Those up to 8 give the number of leading bytes of an XORed float.
const MARKER: u8 = 9;
const REPEATS: u8 = 10;
const SCALE: u8 = 11;
/// Fewer repeats are written as ordinary tokens, which decode without a branch.
const REPEATS_MIN: u32 = 8;
const POWERS: [f64; 10] = [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9];
/// Keeps the change between two mantissas within a token.
const MANTISSA_LIMIT: f64 = (1_u64 << 50) as f64;
/// Adding and subtracting this rounds to an integer, much faster than `f64::round`.
const ROUNDER: f64 = (3_u64 << 51) as f64;
/// Room for one sample and the repeats before it.
const SAMPLE_BYTES_MAX: usize = 24;

/// The encoded samples of one series.
#[derive(Clone, Debug, Default)]
pub(crate) struct SampleBuffer {
    bytes: Vec<u8>,
    count: u32,
    /// Repeats that are not written yet.
    repeats: u32,
    last: Last,
}

/// The state that the next sample is encoded against.
#[derive(Clone, Copy, Debug, Default)]
struct Last {
    time: u32,
    interval: u32,
    bits: u64,
    mantissa: i64,
    scale: u8,
    /// `bits` equals `mantissa` at `scale`.
    is_decimal: bool,
}

impl SampleBuffer {
    /// Encodes time-ordered points.
    pub(crate) fn of(points: impl IntoIterator<Item = Point>) -> SampleBuffer {
        let mut buffer = SampleBuffer::default();
        for (time, value) in points {
            buffer.push(time, value);
        }
        buffer
    }

    /// Whether it has no samples.
    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The number of samples.
    pub(crate) fn len(&self) -> usize {
        self.count as usize
    }

    /// The newest sample.
    pub(crate) fn last(&self) -> Option<Point> {
        (!self.is_empty()).then(|| (self.last.time, f64::from_bits(self.last.bits)))
    }

    /// The input of [`decode`].
    pub(crate) fn encoded(&self) -> &[u8] {
        &self.bytes
    }

    /// Removes all samples and keeps the allocation.
    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
        (self.count, self.repeats, self.last) = Default::default();
    }

    /// Appends all samples, oldest first, with times in milliseconds since the epoch. `start_ms` is the window's start.
    pub(crate) fn append_to(&self, start_ms: i64, times: &mut Vec<i64>, values: &mut Vec<f64>) {
        let is_valid = decode(&self.bytes, self.len(), start_ms, times, values).is_some();
        debug_assert!(is_valid, "a buffer holds only what it encoded");
    }

    /// All samples, oldest first.
    pub(crate) fn points(&self) -> impl Iterator<Item = Point> + use<> {
        points(&self.bytes, self.len())
    }

    /// Inserts time-ordered points, except at times that have a sample. Inserting before the newest sample re-encodes
    /// the buffer.
    pub(crate) fn merge(&mut self, new: &[Point]) {
        if self.last().zip(new.first()).is_none_or(|((newest, _), (first, _))| newest < *first) {
            for (time, value) in new {
                self.push(*time, *value);
            }
            return;
        }
        let mut all: Vec<Point> = self.points().chain(new.iter().copied()).collect();
        all.sort_by_key(|(time, _)| *time);
        all.dedup_by_key(|(time, _)| *time);
        *self = SampleBuffer::of(all);
    }

    /// Appends a sample that is newer than all others.
    #[inline]
    pub(crate) fn push(&mut self, time: u32, value: f64) {
        let interval = time.wrapping_sub(self.last.time);
        let bits = value.to_bits();
        self.count += 1;
        self.last.time = time;

        if interval == self.last.interval && bits == self.last.bits {
            self.repeats += 1;
            return;
        }

        // Grow by only a quarter: there are many buffers, and each wastes its spare capacity.
        if self.bytes.capacity() - self.bytes.len() < SAMPLE_BYTES_MAX {
            self.bytes.reserve_exact(SAMPLE_BYTES_MAX.max(self.bytes.len() / 4) + 16);
        }

        self.write_repeats();
        let change = i64::from(interval) - i64::from(self.last.interval);
        let flag = if change == 0 { 0 } else { INTERVAL_CHANGED };
        match mantissa(value, self.last.scale) {
            Some(mantissa) => self.write_decimal(mantissa, flag),
            None => self.write_other(value, flag),
        }

        if change != 0 {
            put(&mut self.bytes, zigzag(change));
        }

        self.last.interval = interval;
        self.last.bits = bits;
    }

    #[inline]
    fn write_repeats(&mut self) {
        let repeats = std::mem::take(&mut self.repeats);
        if repeats < REPEATS_MIN && self.last.is_decimal {
            self.write_word(0, repeats);
        } else if repeats > 0 {
            self.bytes.push(REPEATS << 4 | ESCAPE);
            put(&mut self.bytes, repeats.into());
        }
    }

    #[inline]
    fn write_decimal(&mut self, mantissa: i64, flag: u8) {
        let word = zigzag(mantissa - self.last.mantissa) << 4 | u64::from(flag);
        let extra = (word | 1).ilog2() / 8;
        self.write_word(word | u64::from(extra), extra + 1);
        self.last.mantissa = mantissa;
        self.last.is_decimal = true;
    }

    /// Writes a value that does not fit the current scale.
    fn write_other(&mut self, value: f64, flag: u8) {
        if let Some((scale, mantissa)) = shortest_decimal(value) {
            self.bytes.extend_from_slice(&[SCALE << 4 | ESCAPE, scale]);
            self.last.scale = scale;
            self.last.mantissa = 0;
            return self.write_decimal(mantissa, flag);
        }

        self.last.is_decimal = false;
        if value.to_bits() == STALE_BITS {
            return self.bytes.push(MARKER << 4 | flag | ESCAPE);
        }

        let changed = (value.to_bits() ^ self.last.bits).swap_bytes();
        let length = 8 - changed.leading_zeros() / 8;
        self.bytes.push((length as u8) << 4 | flag | ESCAPE);
        self.write_word(changed, length);
    }

    /// Appends the `length` low bytes. Copying all eight is faster than a copy of variable length.
    #[inline]
    fn write_word(&mut self, word: u64, length: u32) {
        let end = self.bytes.len() + length as usize;
        self.bytes.extend_from_slice(&word.to_le_bytes());
        self.bytes.truncate(end);
    }
}

/// The mantissa that gives exactly this value at `scale`, if there is one.
#[inline]
fn mantissa(value: f64, scale: u8) -> Option<i64> {
    let power = POWERS.get(usize::from(scale))?;
    let rounded = (value * power + ROUNDER) - ROUNDER;
    let is_exact = rounded.abs() < MANTISSA_LIMIT && (rounded / power).to_bits() == value.to_bits();
    is_exact.then_some(rounded as i64)
}

/// The smallest scale that represents a value exactly, and its mantissa.
fn shortest_decimal(value: f64) -> Option<(u8, i64)> {
    let largest = POWERS.iter().rposition(|power| value.abs() * power < MANTISSA_LIMIT)? as u8;
    // A value that fits any scale also fits the largest, so one test rules out most floats.
    mantissa(value, largest)?;
    (0..=largest).find_map(|scale| Some((scale, mantissa(value, scale)?)))
}

/// The `count` points in what [`SampleBuffer::encoded`] returned.
pub(crate) fn points(bytes: &[u8], count: usize) -> impl Iterator<Item = Point> + use<> {
    let mut times = Vec::new();
    let mut values = Vec::new();
    let decoded = decode(bytes, count, 0, &mut times, &mut values).map_or(0, |()| count);
    times.into_iter().map(|time| time as u32).zip(values).take(decoded)
}

/// Appends `count` samples, with `start` added to their times. Returns `None` if the bytes are malformed.
pub(crate) fn decode(
    mut bytes: &[u8],
    count: usize,
    start: i64,
    times: &mut Vec<i64>,
    values: &mut Vec<f64>,
) -> Option<()> {
    let mut out = grown(times, count).iter_mut().zip(grown(values, count));
    let mut time = start;
    let mut interval = 0_i64;
    let mut mantissa = 0_i64;
    let mut power = 1.0;
    let mut value = 0.0_f64;
    while let Some((&head, rest)) = bytes.split_first() {
        let extra = head & ESCAPE;
        if extra == ESCAPE {
            bytes = rest;
            match head >> 4 {
                length @ 0..=8 => {
                    let changed = word(bytes) & u64::MAX.unbounded_shr(64 - 8 * u32::from(length));
                    value = f64::from_bits(value.to_bits() ^ changed.swap_bytes());
                    bytes = bytes.get(usize::from(length)..)?;
                }
                MARKER => value = f64::from_bits(STALE_BITS),
                REPEATS => {
                    for _ in 0..varint(&mut bytes)? {
                        time = time.wrapping_add(interval);
                        let slot = out.next()?;
                        *slot.0 = time;
                        *slot.1 = value;
                    }
                    continue;
                }
                SCALE => {
                    power = *POWERS.get(varint(&mut bytes)? as usize)?;
                    mantissa = 0;
                    continue;
                }
                _ => return None,
            }
        } else {
            let token = word(bytes) & u64::MAX >> (56 - 8 * extra);
            mantissa = mantissa.wrapping_add(unzigzag(token >> 4));
            value = mantissa as f64 / power;
            bytes = rest.get(usize::from(extra)..)?;
        }

        if head & INTERVAL_CHANGED != 0 {
            interval = interval.wrapping_add(unzigzag(varint(&mut bytes)?));
        }

        time = time.wrapping_add(interval);
        let slot = out.next()?;
        *slot.0 = time;
        *slot.1 = value;
    }

    for slot in out {
        time = time.wrapping_add(interval);
        *slot.0 = time;
        *slot.1 = value;
    }
    Some(())
}

/// Adds `count` elements and returns them.
fn grown<T: Clone + Default>(list: &mut Vec<T>, count: usize) -> &mut [T] {
    let before = list.len();
    list.resize(before + count, T::default());
    list.get_mut(before..).unwrap_or_default()
}

/// The first eight bytes, padded with zeros.
#[inline]
fn word(bytes: &[u8]) -> u64 {
    match bytes.first_chunk() {
        Some(word) => u64::from_le_bytes(*word),
        None => bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte)),
    }
}

/// Reads through a copy of the cursor, so that the caller's can stay in registers.
#[inline(always)]
fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut rest = *bytes;
    let number = take(&mut rest).ok();
    *bytes = rest;
    number
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::rng::{Rng, SeededRng};
    use std::collections::BTreeMap;

    fn value(rng: &mut SeededRng) -> f64 {
        let stale = f64::from_bits(STALE_BITS);
        let edge = MANTISSA_LIMIT - 1.0;
        let odd = [0.0, -0.0, f64::NAN, stale, f64::INFINITY, 5e-324, 1e300, edge, -edge, edge + 1.0, -1e-12];
        match rng.below(4) {
            0 => f64::from_bits(rng.u64()),
            1 => odd[rng.below(odd.len() as u64) as usize],
            _ => (rng.u64().cast_signed() >> rng.below(64)) as f64 / POWERS[rng.below(10) as usize],
        }
    }

    #[test]
    fn every_value_keeps_its_bits() {
        let mut rng = SeededRng::new(1);
        for _ in 0..500 {
            let (mut points, mut time) = (Vec::new(), rng.below(2) as u32);
            for _ in 0..rng.below(12) {
                let (value, interval) = (value(&mut rng), [1, 1_000, 70_000][rng.below(3) as usize]);
                for _ in 0..=rng.below(2) * rng.below(20) {
                    points.push((time, value));
                    time += interval;
                }
            }
            let (mut times, mut values) = (vec![7], vec![7.0]);
            SampleBuffer::of(points.clone()).append_to(-5, &mut times, &mut values);
            let found = times.into_iter().zip(values.into_iter().map(f64::to_bits));
            let expect = points.iter().map(|(time, value)| (i64::from(*time) - 5, value.to_bits()));
            assert_eq!(found.skip(1).collect::<Vec<_>>(), expect.collect::<Vec<_>>());
        }
    }

    #[test]
    fn first_value_per_timestamp_wins_in_any_order() {
        let mut rng = SeededRng::new(1);
        for _ in 0..100 {
            let (mut buffer, mut expect) = (SampleBuffer::default(), BTreeMap::new());
            for _ in 0..rng.below(60) {
                let (time, value) = (rng.below(50) as u32 * 70_000, value(&mut rng));
                buffer.merge(&[(time, value)]);
                expect.entry(time).or_insert(value.to_bits());
            }
            let found: Vec<_> = buffer.points().map(|(time, value)| (time, value.to_bits())).collect();
            assert_eq!(found, expect.into_iter().collect::<Vec<_>>());
        }
    }

    #[test]
    fn constants_take_no_room_and_slow_counters_a_byte_per_sample() {
        let bytes = |value: fn(u32) -> f64| SampleBuffer::of((0..240).map(|at| (at * 15_000, value(at))));
        assert!(bytes(|_| 0.1).encoded().len() < 10);
        assert!(bytes(|at| f64::from(123_456 + at * 7) / 100.0).encoded().len() < 260);
    }
}
