//! Predicts each number from those before it, so that only the residual is stored. All arithmetic wraps.

/// How the next number is predicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Predictor {
    /// Not at all: a gauge that is noise around a level.
    None,
    /// It equals the previous one: a gauge that wanders, or a counter with a steady rate.
    Previous,
    /// It continues a moving average of the deltas, in which the last delta has a weight of 2^-n: a counter whose rate
    /// drifts. With n = 0 the residual is the delta of deltas.
    Trend(u32),
}

/// By their code in a column, and in order of decoding cost.
pub(crate) const ALL: [Predictor; 5] =
    [Predictor::Previous, Predictor::None, Predictor::Trend(0), Predictor::Trend(2), Predictor::Trend(4)];

/// The most residuals from which a predictor's cost is estimated.
const PROBES_MAX: usize = 520;
/// What each bucket in use costs, to make up for the values that a small sample misses.
const UNSEEN_BITS: f32 = 0.7;
/// By how much one more residual raises `count * log2(count)` of its bucket, which saves a pass over the buckets.
const SAVINGS: [f32; PROBES_MAX.next_power_of_two()] = {
    let mut savings = [-UNSEEN_BITS; _];
    let mut count = 1;
    while count < savings.len() {
        let before = count as f32;
        let after = (count + 1) as f32;
        savings[count] = after * log2(after) - before * log2(before);
        count += 1;
    }
    savings
};

impl Predictor {
    /// Appends the residual of each delta.
    pub(crate) fn residuals(self, deltas: &[i64], out: &mut Vec<i64>) {
        let mut state = 0_i64;
        match self {
            Predictor::Previous => out.extend_from_slice(deltas),
            Predictor::None => out.extend(deltas.iter().map(|delta| {
                state = state.wrapping_add(*delta);
                state
            })),
            Predictor::Trend(shift) => {
                // The first residual is the first delta, which starts the average.
                out.extend(deltas.first());
                state = deltas.first().map_or(0, |first| first << shift);
                out.extend(deltas.iter().skip(1).map(|delta| {
                    let residual = delta.wrapping_sub(state >> shift);
                    state = state.wrapping_add(residual);
                    residual
                }));
            }
        }
    }

    /// Turns residuals back into the numbers after `first`, whose deltas were divided by `stride`.
    pub(crate) fn restore(self, numbers: &mut [i64], first: i64, stride: i64) {
        // The usual stride gets its own loops, without the multiplication.
        match stride {
            1 => self.restore_scaled(numbers, first, |delta| delta),
            _ => self.restore_scaled(numbers, first, |delta| delta.wrapping_mul(stride)),
        }
    }

    fn restore_scaled(self, numbers: &mut [i64], first: i64, scale: impl Fn(i64) -> i64) {
        let mut last = first;
        let mut advance = |delta: i64| {
            last = last.wrapping_add(scale(delta));
            last
        };
        match self {
            Predictor::Previous => {
                for number in numbers.iter_mut() {
                    *number = advance(*number);
                }
            }
            Predictor::None => {
                for number in numbers.iter_mut() {
                    *number = first.wrapping_add(scale(*number));
                }
            }
            Predictor::Trend(shift) => {
                let Some((head, rest)) = numbers.split_first_mut() else { return };
                let mut state = *head << shift;
                *head = advance(*head);
                for number in rest {
                    let delta = number.wrapping_add(state >> shift);
                    state = state.wrapping_add(*number);
                    *number = advance(delta);
                }
            }
        }
    }
}

/// The code of the predictor whose residuals take the fewest bits, and its typical residual.
pub(crate) fn choose(deltas: &[i64], scratch: &mut Vec<i64>) -> (usize, i64) {
    // A step of seven does not fall in with the usual periods of a series.
    let step = if deltas.len() < 128 { 1 } else { deltas.len().div_ceil(PROBES_MAX).next_multiple_of(7) };
    let mut best = (f32::MAX, 0, 0);
    for (code, predictor) in ALL.into_iter().enumerate() {
        scratch.clear();
        predictor.residuals(deltas, scratch);
        let centre = median(scratch);
        let bits = entropy(scratch.iter().skip(step / 2).step_by(step), centre);
        if bits * (1.0 + 0.005 * code as f32) < best.0 {
            best = (bits, code, centre);
        }
        // Deltas of deltas add half a bit to pure noise. If they add that much, there is no trend to follow.
        let has_no_trend = predictor == Predictor::Trend(0) && bits > (best.0 + 0.45).min(best.0 * 1.3);
        if best.0 < 0.001 || has_no_trend {
            break;
        }
    }
    (best.1, best.2)
}

/// Estimates the bits per residual.
fn entropy<'a>(residuals: impl Iterator<Item = &'a i64>, centre: i64) -> f32 {
    let mut counts = [0_u16; 256];
    let mut total = 0_u16;
    let mut offset_bits = 0;
    let mut saved = 0.0;
    for residual in residuals {
        let rank = bucket::<1>(residual.wrapping_sub(centre));
        let count = &mut counts[usize::from(rank as u8)];
        saved += SAVINGS[usize::from(*count) % SAVINGS.len()];
        *count += 1;
        total += 1;
        offset_bits += ((rank ^ rank >> 63) / 2 - 1).max(0);
    }

    let total = f32::from(total.max(1));
    ((offset_bits as f32 - UNSEEN_BITS - saved) / total + log2(total)).max(0.0)
}

/// The rank of the bucket of numbers that share their sign and `PRECISION` + 1 leading bits. Converting to a float
/// finds those faster than counting leading zeros.
#[inline]
pub(crate) fn bucket<const PRECISION: u32>(number: i64) -> i64 {
    let sign = number >> 63;
    let size = number ^ sign;
    let leading = ((size as f64).to_bits() >> (52 - PRECISION)).cast_signed()
        - i64::from((1022 + PRECISION) << PRECISION);
    (if size < 1 << PRECISION { size } else { leading }) ^ sign
}

/// The median of about fifteen evenly spaced numbers.
fn median(numbers: &[i64]) -> i64 {
    let mut some = [0; 15];
    let spaced = numbers.iter().step_by((numbers.len() / some.len()).max(1) | 1);
    let count = some.iter_mut().zip(spaced).map(|(slot, number)| *slot = *number).count();
    some[..count].sort_unstable();
    some[count / 2]
}

/// The binary logarithm of a number of at least 1, to within 0.01.
#[inline]
pub(crate) const fn log2(number: f32) -> f32 {
    let bits = number.to_bits().cast_signed();
    let fraction = (bits & 0x7f_ffff) as f32 / 8_388_608.0;
    ((bits >> 23) - 127) as f32 + fraction * (1.346 - 0.346 * fraction)
}
