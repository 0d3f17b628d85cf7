//! Divides a column's residuals into bins. A residual is stored as its bin, which is entropy-coded, and its raw offset
//! within the bin.
//!
//! ```text
//!   buckets   │  │ │ ││││││││ │ │  │    │        exact near the typical residual, logarithmic further out
//!   bins      └────┴─┴┴┴┴┴┴─┴──────┴────┘        neighbours are merged wherever that saves bits
//!
//!   table     count │ (distance from the previous lower bound, offset bits u8, weight) …
//! ```

use crate::predictor::{bucket, log2};
use crate::{put_signed, take_count, take_signed};
use quorate_common::block::BlockError;
use quorate_common::cell::varint;

/// The weights of a column's bins add up to at most 2 to this power.
pub(crate) const TABLE_LOG_MAX: u32 = 10;
/// What a bin adds to the table, apart from its lower bound.
const BIN_BITS: f32 = 20.0;
/// Buckets on each side of the typical residual, at the finest division.
const SIDE: usize = 512;

/// A range of residuals.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bin {
    /// The least residual in it.
    pub lower: i64,
    /// The width of an offset from `lower`.
    pub bits: u32,
    /// Its share of the entropy coder's states.
    pub weight: u32,
}

#[derive(Clone, Copy)]
struct Bucket {
    count: u32,
    /// Both relative to the typical residual.
    least: i64,
    most: i64,
}

const EMPTY: Bucket = Bucket { count: 0, least: i64::MAX, most: i64::MIN };

/// Chooses bins. Reused between columns.
#[derive(Default)]
pub(crate) struct Binner {
    /// All empty between columns.
    buckets: Vec<Bucket>,
    used: Vec<(usize, Bucket)>,
    /// For each number of used buckets, their lowest cost and where the last bin then begins.
    costs: Vec<(f32, usize)>,
    bin_of: Vec<u16>,
    /// The bins, ascending.
    pub bins: Vec<Bin>,
    /// The bin of each residual.
    pub symbols: Vec<u16>,
}

impl Binner {
    /// Fills `bins` and `symbols` for at least one residual.
    pub(crate) fn divide(&mut self, residuals: &[i64], centre: i64) {
        self.count(residuals, centre);
        self.merge(residuals.len() as f32);
        self.bins.clear();
        let mut end = self.used.len();
        while end > 0 {
            let begin = self.costs[end].1;
            let (least, most) = (self.used[begin].1.least, self.used[end - 1].1.most);
            let mut weight = 0;
            for (index, bucket) in &self.used[begin..end] {
                weight += bucket.count;
                self.bin_of[*index] = self.bins.len() as u16;
            }
            self.bins.push(Bin { lower: least.wrapping_add(centre), bits: width(least, most), weight });
            end = begin;
        }
        self.bins.reverse();
        let last = self.bins.len() as u16 - 1;
        self.symbols.iter_mut().for_each(|symbol| *symbol = last - self.bin_of[usize::from(*symbol)]);
        normalize(&mut self.bins, residuals.len());
    }

    fn count(&mut self, residuals: &[i64], centre: i64) {
        self.buckets.resize(2 * SIDE, EMPTY);
        self.bin_of.resize(2 * SIDE, 0);
        // Merging takes quadratic time, which short columns would not repay.
        let precision = if residuals.len() < 1_024 { 1 } else { 3 };
        let (mut first, mut last) = (usize::MAX, 0);
        self.symbols.clear();
        self.symbols.extend(residuals.iter().map(|residual| {
            let distance = residual.wrapping_sub(centre);
            let index = (SIDE as i64 + bucket(distance, precision).0) as usize;
            let bucket = &mut self.buckets[index];
            let (least, most) = (bucket.least.min(distance), bucket.most.max(distance));
            *bucket = Bucket { count: bucket.count + 1, least, most };
            (first, last) = (first.min(index), last.max(index));
            index as u16
        }));
        self.used.clear();
        for index in first..=last {
            if self.buckets[index].count > 0 {
                self.used.push((index, std::mem::replace(&mut self.buckets[index], EMPTY)));
            }
        }
    }

    /// Finds the cheapest division of the used buckets into runs.
    fn merge(&mut self, total: f32) {
        let total_log = log2(total);
        self.costs.clear();
        self.costs.push((0.0, 0));
        for (last, (_, Bucket { most, .. })) in self.used.iter().enumerate() {
            let (mut best, mut count) = ((f32::MAX, last), 0.0);
            for (begin, (_, bucket)) in self.used[..=last].iter().enumerate().rev() {
                count += bucket.count as f32;
                let bits = width(bucket.least, *most) as f32;
                let cost = self.costs[begin].0 + BIN_BITS + bits + count * (bits + total_log - log2(count));
                if cost < best.0 {
                    best = (cost, begin);
                }
            }
            self.costs.push(best);
        }
    }
}

fn width(least: i64, most: i64) -> u32 {
    u64::BITS - most.wrapping_sub(least).leading_zeros()
}

/// Scales counts to positive weights whose sum is a power of two.
fn normalize(bins: &mut [Bin], total: usize) {
    // The decoder builds a table of this size for each column.
    let wanted = if bins.len() == 1 { 1 } else { (total / 16).max(4 * bins.len()).next_power_of_two() };
    let size = wanted.min(1 << TABLE_LOG_MAX) as u64;
    let total = total as u64;
    for bin in &mut *bins {
        bin.weight = ((u64::from(bin.weight) * size + total / 2) / total).max(1) as u32;
    }
    let mut excess = bins.iter().map(|bin| i64::from(bin.weight)).sum::<i64>() - size.cast_signed();
    while excess != 0
        && let Some(heaviest) = bins.iter_mut().max_by_key(|bin| bin.weight)
    {
        heaviest.weight = heaviest.weight.saturating_add_signed(-excess.signum() as i32);
        excess -= excess.signum();
    }
}

/// Appends the table.
pub(crate) fn write(bins: &[Bin], out: &mut Vec<u8>) {
    varint::put(out, bins.len() as u64);
    let mut before = 0;
    for bin in bins {
        put_signed(out, bin.lower.wrapping_sub(before));
        out.push(bin.bits as u8);
        varint::put(out, bin.weight.into());
        before = bin.lower;
    }
}

/// Parses a table whose weights add up to a valid table size.
pub(crate) fn read(bytes: &mut &[u8], bins: &mut Vec<Bin>) -> Result<(), BlockError> {
    bins.clear();
    let mut lower = 0_i64;
    for _ in 0..take_count(bytes, 1 << TABLE_LOG_MAX)? {
        lower = lower.wrapping_add(take_signed(bytes)?);
        let bits = take_count(bytes, 64)? as u32;
        bins.push(Bin { lower, bits, weight: take_count(bytes, 1 << TABLE_LOG_MAX)? as u32 });
    }
    let size: u32 = bins.iter().map(|bin| bin.weight).sum();
    let is_valid = size.is_power_of_two() && size <= 1 << TABLE_LOG_MAX;
    if is_valid { Ok(()) } else { Err(BlockError::Damaged("bin weights do not add up")) }
}
