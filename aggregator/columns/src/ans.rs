//! Entropy coding of residuals with tabled asymmetric numeral systems (tANS). Unlike a Huffman code, it spends a
//! fraction of a bit on a likely bin, which matters for series that seldom change.
//!
//! ```text
//!   stream   the initial state of each lane │ (state bits, offset bits) of each residual …
//! ```
//!
//! Residuals take turns on two lanes, so that the processor overlaps their table lookups.

use crate::bins::{self, Bin, TABLE_LOG_MAX};
use crate::bits::{BitWriter, STEP_MAX, mask, peek};
use quorate_common::block::BlockError;

const LANES: usize = 2;
const STATES_MAX: usize = 1 << TABLE_LOG_MAX;
/// Wider offsets do not fit one step together with their state bits.
const NARROW_BITS_MAX: u32 = STEP_MAX - TABLE_LOG_MAX;

fn table_size(bins: &[Bin]) -> usize {
    bins.iter().map(|bin| bin.weight as usize).sum()
}

/// Calls `each` with every state, its bin, and a number from the bin's weight up to twice that. The numbers of a bin
/// ascend with its states, which are scattered over the table.
fn spread(bins: &[Bin], mut each: impl FnMut(usize, usize, u32)) {
    let size = table_size(bins);
    let step = (size / 2 + size / 8 + 3) | 1;
    let (mut symbols, mut next, mut state) = ([0_u16; STATES_MAX], [0_u16; STATES_MAX], 0);
    for (symbol, bin) in bins.iter().enumerate() {
        next[symbol] = bin.weight as u16;
        for _ in 0..bin.weight {
            symbols[state] = symbol as u16;
            state = (state + step) & (size - 1);
        }
    }
    for (state, symbol) in symbols[..size].iter().enumerate() {
        let symbol = usize::from(*symbol);
        each(state, symbol, next[symbol].into());
        next[symbol] += 1;
    }
}

/// Encodes residuals. Reused between columns.
#[derive(Default)]
pub struct Encoder {
    /// For each bin: where its states begin in `states`, less its weight; the most state bits that it emits; and the
    /// state below which it emits one less.
    symbols: Vec<(u32, u32, u32)>,
    states: Vec<u16>,
    /// The state bits of each residual, and their count.
    emitted: Vec<(u16, u8)>,
}

impl Encoder {
    /// Appends the table and the stream. `symbols` has the bin of each residual.
    pub fn write(&mut self, bins: &[Bin], symbols: &[u16], residuals: &[i64], out: &mut Vec<u8>) {
        bins::write(bins, out);
        let size = table_size(bins);
        let log = size.ilog2();
        self.prepare(bins, log);
        // The decoder undoes the last step first, so the states are computed backwards.
        let mut lanes = [size as u32; LANES];
        self.emitted.resize(symbols.len(), (0, 0));
        for (at, (symbol, emitted)) in symbols.iter().zip(&mut self.emitted).enumerate().rev() {
            let (begin, most, threshold) = self.symbols[usize::from(*symbol)];
            let state = &mut lanes[at % LANES];
            let count = most - u32::from(*state < threshold);
            *emitted = ((u64::from(*state) & mask(count)) as u16, count as u8);
            *state = self.states[begin.wrapping_add(*state >> count) as usize].into();
        }
        let widest = bins.iter().map(|bin| bin.bits).max().unwrap_or(0);
        let mut writer = BitWriter::new(out, (symbols.len() + LANES) * (log + widest) as usize);
        lanes.iter().for_each(|state| writer.put(u64::from(*state) - size as u64, log));
        for ((symbol, residual), (state, count)) in symbols.iter().zip(residuals).zip(&self.emitted) {
            let Bin { lower, bits, .. } = bins[usize::from(*symbol)];
            let (offset, count) = (residual.wrapping_sub(lower).cast_unsigned(), u32::from(*count));
            let low = bits.min(NARROW_BITS_MAX);
            writer.put(u64::from(*state) | (offset & mask(low)) << count, count + low);
            if bits > low {
                writer.put(offset >> low, bits - low);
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
        spread(bins, |state, symbol, number| {
            self.states[self.symbols[symbol].0.wrapping_add(number) as usize] = ((1 << log) + state) as u16;
        });
    }
}

/// What a decoder does in one state.
#[derive(Clone, Copy, Default)]
struct Step {
    lower: i64,
    /// Selects the offset's low bits, after the state bits.
    offset_mask: u64,
    /// The next state, less the state bits.
    next: u16,
    state_mask: u16,
    state_bits: u8,
    /// The state bits and the offset's low bits.
    bits: u8,
    /// The offset's remaining bits.
    high_bits: u8,
}

/// Decodes residuals. Reused between columns.
pub struct Decoder {
    bins: Vec<Bin>,
    steps: Box<[Step; STATES_MAX]>,
}

impl Default for Decoder {
    fn default() -> Decoder {
        Decoder { bins: Vec::new(), steps: Box::new([Step::default(); STATES_MAX]) }
    }
}

impl Decoder {
    /// Fills `residuals` from the output of [`Encoder::write`].
    pub fn read(&mut self, mut bytes: &[u8], residuals: &mut [i64]) -> Result<(), BlockError> {
        bins::read(&mut bytes, &mut self.bins)?;
        let log = table_size(&self.bins).ilog2();
        spread(&self.bins, |state, symbol, number| {
            let Bin { lower, bits, .. } = self.bins[symbol];
            let (state_bits, low) = (log - number.ilog2(), bits.min(NARROW_BITS_MAX));
            self.steps[state] = Step {
                lower,
                offset_mask: mask(low),
                next: ((number << state_bits) - (1 << log)) as u16,
                state_mask: mask(state_bits) as u16,
                state_bits: state_bits as u8,
                bits: (state_bits + low) as u8,
                high_bits: (bits - low) as u8,
            };
        });
        let bits = match self.bins.iter().any(|bin| bin.bits > NARROW_BITS_MAX) {
            true => self.decode::<true>(bytes, log, residuals),
            false => self.decode::<false>(bytes, log, residuals),
        };
        let is_whole = bits.div_ceil(8) == bytes.len();
        if is_whole { Ok(()) } else { Err(BlockError::Damaged("column length does not match its rows")) }
    }

    /// Returns the number of bits read.
    #[inline(never)]
    fn decode<const WIDE: bool>(&self, bytes: &[u8], log: u32, residuals: &mut [i64]) -> usize {
        let steps = &*self.steps;
        let mut lanes: [usize; LANES] =
            std::array::from_fn(|lane| (peek(bytes, lane * log as usize) & mask(log)) as usize);
        let mut position = LANES * log as usize;
        let mut next = |state: &mut usize| {
            let (step, word) = (&steps[*state % STATES_MAX], peek(bytes, position));
            position += usize::from(step.bits);
            *state = usize::from(step.next) + (word as usize & usize::from(step.state_mask));
            let mut offset = word >> step.state_bits & step.offset_mask;
            if WIDE {
                offset |= (peek(bytes, position) & mask(step.high_bits.into())) << NARROW_BITS_MAX;
                position += usize::from(step.high_bits);
            }
            step.lower.wrapping_add(offset.cast_signed())
        };
        let (rounds, rest) = residuals.as_chunks_mut::<LANES>();
        for round in rounds {
            for lane in 0..LANES {
                round[lane] = next(&mut lanes[lane]);
            }
        }
        rest.iter_mut().zip(lanes).for_each(|(residual, mut state)| *residual = next(&mut state));
        position
    }
}
