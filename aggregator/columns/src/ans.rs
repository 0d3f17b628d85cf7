//! Entropy coding of residuals with tabled asymmetric numeral systems (tANS). Unlike a Huffman code, it spends a
//! fraction of a bit on a likely bin, which matters for series that seldom change.
//!
//! ```text
//!   stream   the initial state of each lane │ (state bits, offset bits) of each residual …
//! ```
//!
//! Residuals take turns on four lanes, so that the processor overlaps their table lookups.

use crate::bins::{self, Bin, TABLE_LOG_MAX};
use crate::bits::{BitWriter, STEP_MAX, mask, peek};
use quorate_common::block::BlockError;

const LANES: usize = 4;
const STATES_MAX: usize = 1 << TABLE_LOG_MAX;
/// Wider offsets do not fit one step together with their state bits.
const NARROW_BITS_MAX: u32 = STEP_MAX - TABLE_LOG_MAX;

fn table_size(bins: &[Bin]) -> usize {
    bins.iter().map(|bin| bin.weight as usize).sum()
}

/// Calls `each` with every state, its bin, and a number from the bin's weight up to twice that. A bin's states are
/// spread evenly over the table, and their numbers ascend.
fn spread(bins: &[Bin], symbols: &mut Vec<u16>, mut each: impl FnMut(usize, usize, u32)) {
    let size = table_size(bins);
    let step = (size / 2 + size / 8 + 3) | 1;

    // After the bin of each state comes the next number of each bin.
    symbols.resize(size, 0);
    symbols.extend(bins.iter().map(|bin| bin.weight as u16));

    let (symbols, next) = symbols.split_at_mut(size);
    let mut state = 0;
    for (symbol, bin) in bins.iter().enumerate() {
        for _ in 0..bin.weight {
            symbols[state] = symbol as u16;
            state = (state + step) & (size - 1);
        }
    }

    for (state, symbol) in symbols.iter().enumerate() {
        let number = &mut next[usize::from(*symbol)];
        each(state, usize::from(*symbol), (*number).into());
        *number += 1;
    }
}

/// Encodes residuals. Reused between columns.
#[derive(Default)]
pub(crate) struct Encoder {
    /// For each bin: where its states begin in `states`, less its weight; the most state bits that it emits; and the
    /// state below which it emits one less.
    symbols: Vec<(u32, u32, u32)>,
    states: Vec<u16>,
    spread: Vec<u16>,
    /// The state bits of each residual, and their count.
    emitted: Vec<(u16, u8)>,
}

impl Encoder {
    /// Appends the table and the stream. `symbols` has the bin of each residual.
    pub(crate) fn write(&mut self, bins: &[Bin], symbols: &[u16], residuals: &[i64], out: &mut Vec<u8>) {
        bins::write(bins, out);
        let size = table_size(bins);
        let log = size.ilog2();
        if let [Bin { lower, bits: bits @ ..=STEP_MAX, .. }] = *bins
            && log == 0
        {
            // A single state takes no bits.
            let mut writer = BitWriter::new(out, residuals.len() * bits as usize);
            for residual in residuals {
                writer.put(residual.wrapping_sub(lower).cast_unsigned(), bits);
            }
            return writer.finish();
        }

        self.prepare(bins, log);

        // The decoder undoes the last step first, so the states are computed backwards.
        let mut lanes = [size as u32; LANES];
        self.emitted.resize(symbols.len(), (0, 0));

        let steps = self.symbols.as_slice();
        let states = self.states.as_slice();
        let advance = |((symbol, emitted), state): ((&u16, &mut (u16, u8)), &mut u32)| {
            let (begin, most, threshold) = steps[usize::from(*symbol)];
            let count = most - u32::from(*state < threshold);
            let kept = *state >> count;
            *emitted = ((*state - (kept << count)) as u16, count as u8);
            *state = states[begin.wrapping_add(kept) as usize].into();
        };

        let (rounds, rest) = symbols.as_chunks::<LANES>();
        let (outputs, output) = self.emitted.as_chunks_mut::<LANES>();
        rest.iter().zip(output).zip(&mut lanes).for_each(advance);

        for (round, output) in rounds.iter().zip(outputs).rev() {
            round.iter().zip(output).zip(&mut lanes).for_each(advance);
        }

        let widest = bins.iter().map(|bin| bin.bits).max().unwrap_or(0);
        let mut writer = BitWriter::new(out, (symbols.len() + LANES) * (log + widest) as usize);
        for state in &lanes {
            writer.put(u64::from(*state) - size as u64, log);
        }

        for ((symbol, residual), (state, count)) in symbols.iter().zip(residuals).zip(&self.emitted) {
            let Bin { lower, bits, .. } = bins[usize::from(*symbol)];
            let offset = residual.wrapping_sub(lower).cast_unsigned();
            let count = u32::from(*count);
            if bits <= NARROW_BITS_MAX {
                writer.put(u64::from(*state) | offset << count, count + bits);
            } else {
                writer.put(
                    u64::from(*state) | (offset & mask(NARROW_BITS_MAX)) << count,
                    count + NARROW_BITS_MAX,
                );
                writer.put(offset >> NARROW_BITS_MAX, bits - NARROW_BITS_MAX);
            }
        }
        writer.finish();
    }

    fn prepare(&mut self, bins: &[Bin], log: u32) {
        let mut begin = 0_u32;
        self.symbols.clear();
        self.symbols.extend(bins.iter().map(|Bin { weight, .. }| {
            let most = log - weight.ilog2();
            let symbol = (begin.wrapping_sub(*weight), most, weight << most);
            begin += weight;
            symbol
        }));
        self.states.resize(1 << log, 0);
        spread(bins, &mut self.spread, |state, symbol, number| {
            self.states[self.symbols[symbol].0.wrapping_add(number) as usize] = ((1 << log) + state) as u16;
        });
    }
}

/// What a decoder does in one state.
#[derive(Clone, Copy, Default)]
struct Step {
    lower: i64,
    /// The next state, less the state bits.
    next: u16,
    state_mask: u16,
    /// Selects the offset after the state bits, if it is narrow.
    offset_mask: u16,
    state_bits: u8,
    /// The state bits and the offset bits.
    bits: u8,
}

/// Decodes residuals. Reused between columns.
pub(crate) struct Decoder {
    bins: Vec<Bin>,
    spread: Vec<u16>,
    steps: Box<[Step; STATES_MAX]>,
}

impl Default for Decoder {
    fn default() -> Decoder {
        Decoder { bins: Vec::new(), spread: Vec::new(), steps: Box::new([Step::default(); STATES_MAX]) }
    }
}

impl Decoder {
    /// Fills `residuals` from the output of [`Encoder::write`].
    pub(crate) fn read(&mut self, mut bytes: &[u8], residuals: &mut [i64]) -> Result<(), BlockError> {
        bins::read(&mut bytes, &mut self.bins)?;
        let log = table_size(&self.bins).ilog2();
        spread(&self.bins, &mut self.spread, |state, symbol, number| {
            let Bin { lower, bits, .. } = self.bins[symbol];
            let state_bits = log - (number | 1).ilog2();
            self.steps[state % STATES_MAX] = Step {
                lower,
                next: ((number << state_bits) - (1 << log)) as u16,
                state_mask: mask(state_bits) as u16,
                offset_mask: mask(bits.min(u16::BITS)) as u16,
                state_bits: state_bits as u8,
                bits: (state_bits + bits) as u8,
            };
        });

        let is_whole = decode(&self.steps, bytes, log, residuals).div_ceil(8) == bytes.len();
        if is_whole { Ok(()) } else { Err(BlockError::Damaged("column length does not match its rows")) }
    }
}

/// Returns the number of bits read.
fn decode(table: &[Step; STATES_MAX], bytes: &[u8], log: u32, residuals: &mut [i64]) -> usize {
    let mut lanes: [&Step; LANES] =
        std::array::from_fn(|lane| &table[(peek(bytes, lane * log as usize) & mask(log)) as usize]);

    let mut position = LANES * log as usize;
    let follow =
        |step: &Step, word: u64| &table[usize::from(step.next | word as u16 & step.state_mask) % STATES_MAX];
    let (rounds, rest) = residuals.as_chunks_mut::<LANES>();
    for round in rounds {
        let [a, b, c, d] = lanes.map(|step| usize::from(step.bits));
        if a | b | c | d < 16 && a + b + c + d <= STEP_MAX as usize {
            // One read serves all lanes.
            let mut word = peek(bytes, position);
            position += a + b + c + d;
            for (residual, step) in round.iter_mut().zip(&mut lanes) {
                let offset = (word >> step.state_bits) as u16 & step.offset_mask;
                *residual = step.lower.wrapping_add(offset.into());
                let next = follow(step, word);
                word >>= step.bits;
                *step = next;
            }
            continue;
        }

        for (residual, step) in round.iter_mut().zip(&mut lanes) {
            let word = peek(bytes, position);
            *residual = take_residual(step, word, bytes, &mut position);
            *step = follow(step, word);
        }
    }

    for (residual, step) in rest.iter_mut().zip(lanes) {
        *residual = take_residual(step, peek(bytes, position), bytes, &mut position);
    }
    position
}

/// Reads a residual of any width. `word` has the bits at `position`.
#[inline]
fn take_residual(step: &Step, word: u64, bytes: &[u8], position: &mut usize) -> i64 {
    let bits = u32::from(step.bits - step.state_bits);
    let mut offset = word >> step.state_bits & mask(bits.min(NARROW_BITS_MAX));
    *position += usize::from(step.bits);
    if bits > NARROW_BITS_MAX {
        let high = bits - NARROW_BITS_MAX;
        offset |= (peek(bytes, *position - high as usize) & mask(high)) << NARROW_BITS_MAX;
    }
    step.lower.wrapping_add(offset.cast_signed())
}
