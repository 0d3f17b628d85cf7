//! Stores a column as its difference from the previous one, where that is smaller. The buckets of a histogram are
//! cumulative, so each would otherwise repeat the noise of all before it.

use quorate_common::block::BlockError;

/// Reading one column decodes at most this many.
const LENGTH_MAX: usize = 16;
const PROBES_MAX: usize = 64;

/// Decides which columns of a block are differences.
#[derive(Debug, Default)]
pub(crate) struct Builder {
    previous: Vec<i64>,
    /// The reader skips the headers of a chain's columns, so they must all be of one kind.
    is_float: bool,
    length: usize,
    difference: Vec<i64>,
}

impl Builder {
    /// Returns the difference to store instead of the next column.
    pub(crate) fn push(&mut self, numbers: &[i64], is_float: bool) -> Option<&[i64]> {
        let Builder { previous, difference, .. } = self;
        let continues = (1..LENGTH_MAX).contains(&self.length)
            && self.is_float == is_float
            && is_similar(numbers, previous);
        if continues {
            difference.clear();
            difference.extend(numbers.iter().zip(&*previous).map(|(own, base)| own.wrapping_sub(*base)));
        }
        numbers.clone_into(previous);
        self.is_float = is_float;
        self.length = if continues { self.length + 1 } else { 1 };
        continues.then_some(&self.difference)
    }
}

/// Whether the difference has clearly narrower deltas of deltas than the column itself.
fn is_similar(numbers: &[i64], base: &[i64]) -> bool {
    let bend = |it: &[i64]| it[2].wrapping_sub(it[1]).wrapping_sub(it[1].wrapping_sub(it[0]));
    let width = |number: i64| u64::BITS - number.unsigned_abs().leading_zeros();
    let mut alone = 0;
    let mut relative = 0;
    let mut probes = 0;
    for row in (0..numbers.len().saturating_sub(2)).step_by((numbers.len() / PROBES_MAX) | 1) {
        let own = bend(&numbers[row..]);
        alone += width(own);
        relative += width(own.wrapping_sub(bend(&base[row..])));
        probes += 1;
    }
    relative + (alone / 8).min(probes / 2) < alone
}

/// The last column that was restored from a chain. Columns are mostly read in order, and then each is decoded once.
#[derive(Debug, Default)]
pub(crate) struct Cursor {
    column: Option<usize>,
    sums: Vec<i64>,
}

impl Cursor {
    /// Sets `numbers` to the sum of the stored columns from `root` to `column`. `read` works as `integers::read` does.
    pub(crate) fn restore(
        &mut self,
        (root, column): (usize, usize),
        numbers: &mut [i64],
        mut read: impl FnMut(usize, &mut [i64]) -> Result<bool, BlockError>,
    ) -> Result<(), BlockError> {
        let known = self.column.take().filter(|known| (root..=column).contains(known));
        if known.is_none() {
            self.sums.clear();
            self.sums.resize(numbers.len(), 0);
        }

        for at in known.map_or(root, |known| known + 1)..=column {
            if read(at, numbers)? {
                numbers.fill(numbers[0]);
            }
            for (sum, number) in self.sums.iter_mut().zip(&*numbers) {
                *sum = sum.wrapping_add(*number);
            }
        }

        numbers.copy_from_slice(&self.sums);
        self.column = Some(column);
        Ok(())
    }
}
