//! Compressed buffer of one series' unframed samples in one window, in time order.
//!
//! ```text
//!   sample   timestamp delta-of-delta │ XOR with the previous value, bit-reversed
//! ```
//!
//! A constant value at a regular interval takes two bytes per sample. An out-of-order sample re-encodes the buffer.

use quorate_common::cell::varint::{put, take, unzigzag, zigzag};

/// Milliseconds since the start of the window, and the value.
pub type Point = (u32, f64);

/// The encoded samples of one series.
#[derive(Clone, Debug, Default)]
pub struct SampleBuffer {
    bytes: Vec<u8>,
    last: Last,
}

/// The state that the next sample is encoded against.
#[derive(Clone, Copy, Debug, Default)]
struct Last {
    time: u32,
    distance: i64,
    bits: u64,
}

impl SampleBuffer {
    /// Encodes time-ordered points.
    pub fn of(points: impl IntoIterator<Item = Point>) -> SampleBuffer {
        let mut track = SampleBuffer::default();
        points.into_iter().for_each(|(time, value)| track.push(time, value));
        track.bytes.shrink_to_fit();
        track
    }

    /// Whether it has no samples.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// The number of samples.
    pub fn len(&self) -> usize {
        self.points().count()
    }

    /// Appends all samples, oldest first, with times in milliseconds since the epoch. `start_ms` is the window's start.
    pub fn append_to(&self, start_ms: i64, times: &mut Vec<i64>, values: &mut Vec<f64>) {
        for (time, value) in self.points() {
            times.push(start_ms + i64::from(time));
            values.push(value);
        }
    }

    /// Inserts a sample. Returns false if one exists at that time.
    pub fn add(&mut self, time: u32, value: f64) -> bool {
        if self.is_empty() || time > self.last.time {
            self.push(time, value);
            return true;
        }
        let mut points: Vec<Point> = self.points().collect();
        let Err(at) = points.binary_search_by_key(&time, |(time, _)| *time) else { return false };
        points.insert(at, (time, value));
        *self = SampleBuffer::of(points);
        true
    }

    /// The value at a time.
    pub fn value(&self, time: u32) -> Option<f64> {
        if time >= self.last.time {
            let last = Some(f64::from_bits(self.last.bits));
            return last.filter(|_| time == self.last.time && !self.is_empty());
        }
        self.points().find(|(own, _)| *own == time).map(|(_, value)| value)
    }

    /// All samples, oldest first.
    pub fn points(&self) -> impl Iterator<Item = Point> {
        let (mut rest, mut last) = (self.bytes.as_slice(), Last::default());
        std::iter::from_fn(move || {
            let (turn, changed) = (take(&mut rest).ok()?, take(&mut rest).ok()?);
            last.distance += unzigzag(turn);
            last.time = u32::try_from(i64::from(last.time) + last.distance).ok()?;
            last.bits ^= changed.reverse_bits();
            Some((last.time, f64::from_bits(last.bits)))
        })
    }

    fn push(&mut self, time: u32, value: f64) {
        // Grow by only a quarter: there are many buffers, and each wastes its spare capacity.
        if self.bytes.capacity() - self.bytes.len() < SAMPLE_BYTES_MAX {
            self.bytes.reserve_exact(SAMPLE_BYTES_MAX.max(self.bytes.len() / 4));
        }
        let distance = i64::from(time) - i64::from(self.last.time);
        let bits = value.to_bits();
        put(&mut self.bytes, zigzag(distance - self.last.distance));
        put(&mut self.bytes, (bits ^ self.last.bits).reverse_bits());
        self.last = Last { time, distance, bits };
    }
}

/// Maximum encoded size of a sample.
const SAMPLE_BYTES_MAX: usize = 15;

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::rng::{Rng, SeededRng};
    use std::collections::BTreeMap;

    #[test]
    fn first_value_per_timestamp_wins_in_any_order() {
        let mut rng = SeededRng::new(1);
        for _ in 0..200 {
            let (mut track, mut expect) = (SampleBuffer::default(), BTreeMap::new());
            for _ in 0..rng.below(60) {
                let (time, value) = (rng.below(50) as u32 * 70_000, f64::from_bits(rng.u64()));
                assert_eq!(track.value(time).map(f64::to_bits), expect.get(&time).copied());
                assert_eq!(track.add(time, value), !expect.contains_key(&time));
                expect.entry(time).or_insert(value.to_bits());
            }
            let found: Vec<(u32, u64)> =
                track.points().map(|(time, value)| (time, value.to_bits())).collect();
            assert_eq!(found, expect.into_iter().collect::<Vec<_>>());
        }
    }

    #[test]
    fn constant_series_takes_two_bytes_per_sample() {
        let track = SampleBuffer::of((0..240).map(|at| (at * 15_000, 0.1)));
        assert!(track.bytes.len() < 500, "{}", track.bytes.len());
        assert_eq!(track.points().last(), Some((239 * 15_000, 0.1)));
    }
}
