//! Rollup chunks whose series all have a bucket in every row, as entropy-coded columns.
//!
//! ```text
//!   first − previous last │ last − first │ min − first │ max − last │ sum − estimate │ count │ increase − estimate
//! ```
//!
//! A field's columns are adjacent for all series, so that a histogram's buckets are stored as their differences. The
//! cells of floats are their bits, and all arithmetic on cells wraps, so storage is lossless.

use super::chunk::WIDTH;
use crate::Bucket;
use crate::block::chunk::{Chunk, TICK_NS};
use crate::read::projection::Projection;
use quorate_columns::{Reader, Writer};
use quorate_common::block::BlockError;
use quorate_common::model::series::CellForm;
use quorate_common::model::time::WallTime;

/// Encodes series that have a bucket for each time, and a form that represents it exactly.
pub(super) fn encode<'a>(
    times: &[i64],
    series: impl Iterator<Item = (CellForm, &'a [Bucket])>,
) -> Result<Vec<u8>, BlockError> {
    let mut fields: [Vec<i64>; WIDTH] = Default::default();
    for (form, buckets) in series {
        let mut previous = 0;
        for Bucket { min, max, sum, count, first, last, increase, .. } in buckets {
            let [min, max, sum, first, last, increase] =
                [min, max, sum, first, last, increase].map(|value| form.cell(*value));
            let count = count.cast_signed();
            let (total, growth) = estimates(form, first, last, count);
            let row = [first, last, min, max, sum, count, increase];
            let bases = [previous, first, first, last, total, 0, growth];
            for at in 0..WIDTH {
                fields[at].push(row[at].wrapping_sub(bases[at]));
            }
            previous = last;
        }
    }

    let mut writer = Writer::new(times)?;
    for column in fields.iter().flat_map(|field| field.chunks(times.len())) {
        writer.push(CellForm::COUNT, column)?;
    }
    Ok(writer.finish())
}

/// Appends the wanted series' buckets that start from `from` to `to` to their lists.
pub(super) fn read(
    chunk: &Chunk,
    wanted: &Projection,
    (from, to): (WallTime, WallTime),
    lists: &mut [Vec<Bucket>],
) -> Result<(), BlockError> {
    let reader = Reader::open(&chunk.block)?;
    let mut times = Vec::new();
    reader.times(&mut times)?;

    let series = chunk.series.iter().enumerate();
    let series: Vec<_> = series.filter_map(|(at, (id, form))| Some((at, *form, wanted.list(*id)?))).collect();
    let mut fields: [Vec<i64>; WIDTH] = Default::default();
    for (field, cells) in fields.iter_mut().enumerate() {
        cells.reserve(series.len() * times.len());
        for (position, ..) in &series {
            reader.cells(field * chunk.series.len() + position, CellForm::COUNT, cells)?;
        }
    }

    for (number, (_, form, list)) in series.into_iter().enumerate() {
        let Some(list) = lists.get_mut(list) else { continue };
        let mut last = 0;
        for (row, time) in (number * times.len()..).zip(&times) {
            let cell = |field: usize, base: i64| fields[field][row].wrapping_add(base);
            let at = WallTime(time.saturating_mul(TICK_NS));
            let first = cell(0, last);
            let count = cell(5, 0);
            last = cell(1, first);
            if from <= at && at <= to {
                let (total, growth) = estimates(form, first, last, count);
                let cells = [cell(2, first), cell(3, last), cell(4, total), first, last, cell(6, growth)];
                let [min, max, sum, first, last, increase] = cells.map(|cell| form.value(cell));
                list.push(Bucket { at, min, max, sum, count: count.cast_unsigned(), first, last, increase });
            }
        }
    }
    Ok(())
}

/// The cells of a bucket's sum and increase, if its values rose evenly.
fn estimates(form: CellForm, first: i64, last: i64, count: i64) -> (i64, i64) {
    if form != CellForm::Float {
        let step = last.wrapping_sub(first);
        return (count.wrapping_mul(first).wrapping_add((count / 2).wrapping_mul(step)), step);
    }
    // The bits of a computed NaN depend on the processor.
    let cell = |value: f64| if value.is_nan() { 0 } else { form.cell(value) };
    let first = form.value(first);
    let last = form.value(last);
    (cell((first + last) / 2.0 * count as f64), cell(last - first))
}
