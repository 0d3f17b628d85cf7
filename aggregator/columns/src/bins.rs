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

/// The buckets at which a bin may begin. Separate lists of floats let the compiler vectorise the search.
#[derive(Default)]
struct Starts {
    least: Vec<f64>,
    /// The residuals in the buckets before each.
    seen: Vec<f32>,
    /// The lowest cost of those, plus that of a new bin.
    cost: Vec<f32>,
    totals: Vec<i32>,
}

/// Chooses bins. Reused between columns.
#[derive(Default)]
pub(crate) struct Binner {
    /// All empty between columns.
    buckets: Vec<Bucket>,
    used: Vec<(usize, Bucket)>,
    /// For each number of used buckets, their lowest cost and where the last bin then begins.
    costs: Vec<(f32, usize)>,
    starts: Starts,
    bin_of: Vec<u16>,
    /// The bins, ascending.
    pub bins: Vec<Bin>,
    /// The bin of each residual.
    pub symbols: Vec<u16>,
}

impl Binner {
    /// Fills `bins` and `symbols` for at least one residual.
    pub(crate) fn divide(&mut self, residuals: &[i64], centre: i64) {
        // Merging takes quadratic time, which short columns would not repay.
        match residuals.len() {
            ..1_024 => self.count::<1>(residuals, centre),
            _ => self.count::<3>(residuals, centre),
        }

        self.merge(residuals.len() as f32);
        self.bins.clear();

        let mut end = self.used.len();
        while end > 0 {
            let begin = self.costs[end].1;
            let least = self.used[begin].1.least;
            let most = self.used[end - 1].1.most;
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
        for symbol in &mut self.symbols {
            *symbol = last - self.bin_of[usize::from(*symbol)];
        }

        normalize(&mut self.bins, residuals.len());
    }

    fn count<const PRECISION: u32>(&mut self, residuals: &[i64], centre: i64) {
        self.buckets.resize(2 * SIDE, EMPTY);
        self.bin_of.resize(2 * SIDE, 0);
        self.symbols.resize(residuals.len(), 0);

        let index_of = |distance| (SIDE as i64 + bucket::<PRECISION>(distance)) as usize % (2 * SIDE);
        let buckets = &mut self.buckets[..2 * SIDE];
        let mut widest = 0;
        for (symbol, residual) in self.symbols.iter_mut().zip(residuals) {
            let distance = residual.wrapping_sub(centre);
            let index = index_of(distance);
            let bucket = &mut buckets[index];
            let least = bucket.least.min(distance);
            let most = bucket.most.max(distance);
            *bucket = Bucket { count: bucket.count + 1, least, most };
            widest |= distance ^ distance >> 63;
            *symbol = index as u16;
        }

        self.used.clear();
        for index in index_of(!widest)..=index_of(widest) {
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
        self.starts.clear();
        let mut seen = 0.0;
        for (_, Bucket { count, least, most }) in &self.used {
            let before = self.costs.last().map_or(0.0, |(cost, _)| *cost);
            self.starts.push(*least as f64, seen, before + BIN_BITS);
            seen += *count as f32;
            self.costs.push(self.starts.cheapest(*most as f64, seen, total_log));
        }
    }
}

impl Starts {
    fn clear(&mut self) {
        self.least.clear();
        self.seen.clear();
        self.cost.clear();
    }

    fn push(&mut self, least: f64, seen: f32, cost: f32) {
        self.least.push(least);
        self.seen.push(seen);
        self.cost.push(cost);
    }

    /// The lowest cost of `seen` residuals up to `most`, and where their last bin then begins.
    fn cheapest(&mut self, most: f64, seen: f32, total_log: f32) -> (f32, usize) {
        let starts = self.least.iter().zip(&self.seen).zip(&self.cost);
        self.totals.clear();

        self.totals.extend(starts.map(|((least, before), cost)| {
            let bits = ((((most - least) as f32 + 0.5).to_bits().cast_signed() >> 23) - 126) as f32;
            let count = seen - before;
            // Positive floats are ordered like their bits.
            (cost + bits + count * (bits + total_log - log2(count))).to_bits().cast_signed()
        }));

        let best = self.totals.iter().fold(i32::MAX, |best, total| best.min(*total));
        (
            f32::from_bits(best.cast_unsigned()),
            self.totals.iter().rposition(|total| *total == best).unwrap_or(0),
        )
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
