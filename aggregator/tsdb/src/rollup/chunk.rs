//! Rollup chunks: the buckets of up to nine series of one node in one period, as columns.
//!
//! ```text
//!   per series   first │ last − first │ min − first │ max − last │ sum − count × first │ count │ increase − (last − first)
//! ```
//!
//! For monotonic counters and constant series, most columns are all zeros and take almost no space. If a series'
//! encoding cannot represent its buckets exactly, they are stored as floats without deltas, so storage is lossless.
//! This layout is for short series and those with gaps; [`dense`] has the others.

use super::dense;
use crate::block::chunk::{Chunk, ChunkError, TICK_NS};
use crate::block::chunk_writer::CODED_ROWS_MIN;
use crate::bucket::decimal_forms;
use crate::read::projection::Projection;
use crate::{Bucket, SeriesId};
use quorate_common::block::{self, Block, BlockError, COLUMNS_MAX, Column};
use quorate_common::cell::Form;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::CellForm;
use quorate_common::model::time::WallTime;
use std::collections::BTreeSet;

/// Columns per series.
pub(super) const WIDTH: usize = 7;
/// Maximum series per chunk.
pub(crate) const SERIES_MAX: usize = COLUMNS_MAX / WIDTH;

/// A series' ID, value encoding and buckets.
pub(crate) type Buckets = (SeriesId, CellForm, Vec<Bucket>);

/// Encodes at most [`SERIES_MAX`] series as a chunk.
///
/// # Errors
/// There are too many series, or no buckets.
pub(crate) fn chunk(node: NodeId, series: &[Buckets]) -> Result<Chunk, BlockError> {
    let times: BTreeSet<WallTime> =
        series.iter().flat_map(|(_, _, buckets)| buckets).map(|bucket| bucket.at).collect();

    let mut heads = Vec::with_capacity(series.len());
    for (id, form, buckets) in series {
        let fits_all = |form: &CellForm| buckets.iter().all(|bucket| fits(*form, bucket));
        let form = match form {
            CellForm::Float => decimal_forms().find(fits_all),
            own => Some(*own).filter(fits_all),
        };
        heads.push((*id, form.unwrap_or(CellForm::Float)));
    }

    let ticks: Vec<i64> = times.iter().map(|at| at.0.div_euclid(TICK_NS)).collect();
    let all = heads.iter().zip(series).map(|((_, form), (.., buckets))| (*form, buckets.as_slice()));
    let block = if ticks.len() >= CODED_ROWS_MIN && all.clone().all(|(_, own)| own.len() == ticks.len()) {
        dense::encode(&ticks, all)?
    } else {
        block::encode(&ticks, &Vec::from_iter(all.flat_map(|(form, own)| spread(form, own, &times))))?
    };
    Ok(Chunk { node, series: heads, block })
}

/// Divides series among chunks. A run that shares its times, such as one target's series, gets its own.
pub(super) fn divide(series: &[Buckets]) -> Vec<&[Buckets]> {
    let mut parts = Vec::new();
    let mut begin = 0;
    let mut end = 0;
    for run in series.chunk_by(|a, b| a.2.iter().map(|it| it.at).eq(b.2.iter().map(|it| it.at))) {
        if run.len() >= SERIES_MAX {
            parts.extend(series[begin..end].chunks(SERIES_MAX).chain(run.chunks(SERIES_MAX)));
            begin = end + run.len();
        }
        end += run.len();
    }
    parts.extend(series[begin..].chunks(SERIES_MAX));
    parts
}

/// A chunk that lists a series at `at` without a bucket.
///
/// # Errors
/// Encoding failed.
pub(super) fn placeholder(node: NodeId, id: SeriesId, at: WallTime) -> Result<Chunk, BlockError> {
    let columns = spread(CellForm::COUNT, &[], &BTreeSet::from([at]));
    let block = block::encode(&[at.0.div_euclid(TICK_NS)], &columns)?;
    Ok(Chunk { node, series: vec![(id, CellForm::COUNT)], block })
}

/// Appends the wanted series' buckets that start from `from` to `to` to their lists.
///
/// # Errors
/// The chunk is corrupt. The lists may be partly filled.
pub(crate) fn buckets(
    chunk: &Chunk,
    wanted: &Projection,
    (from, to): (WallTime, WallTime),
    lists: &mut [Vec<Bucket>],
) -> Result<(), ChunkError> {
    if quorate_columns::is_columnar(&chunk.block) {
        return Ok(dense::read(chunk, wanted, (from, to), lists)?);
    }

    let block = Block::open(&chunk.block)?;
    let times: Vec<WallTime> =
        block.times()?.into_iter().map(|time| WallTime(time.saturating_mul(TICK_NS))).collect();
    let rows = times.partition_point(|at| *at < from)..times.partition_point(|at| *at <= to);
    for (position, (id, form)) in chunk.series.iter().enumerate() {
        let Some(list) = wanted.list(*id).and_then(|list| lists.get_mut(list)) else { continue };
        let columns =
            (0..WIDTH).map(|at| block.column(position * WIDTH + at)).collect::<Result<Vec<_>, _>>()?;
        // Every column has a cell per timestamp, and a series' columns share their presence bits.
        let cells: [&[i64]; WIDTH] = std::array::from_fn(|at| &columns[at].cells[..times.len()]);
        let present = columns[0].present.as_slice();
        list.reserve(rows.len());
        for row in rows.clone().filter(|row| present.get(*row) != Some(&false)) {
            list.push(bucket(*form, times[row], |column| cells[column][row]));
        }
    }
    Ok(())
}

/// Whether `form` represents a bucket exactly.
fn fits(form: CellForm, bucket: &Bucket) -> bool {
    let Bucket { min, max, sum, first, last, increase, .. } = *bucket;
    let exact = |value: f64| form.value(form.cell(value)).to_bits() == value.to_bits();
    [min, max, sum, first, last, increase].into_iter().all(exact)
}

/// The columns of one series over all rows of its chunk.
fn spread(form: CellForm, buckets: &[Bucket], times: &BTreeSet<WallTime>) -> [Column; WIDTH] {
    let mut at = 0;
    let mut row = [0; WIDTH];
    let mut present = Vec::with_capacity(times.len());
    let mut cells: [Vec<i64>; WIDTH] = Default::default();
    for time in times {
        let found = buckets.get(at).filter(|bucket| bucket.at == *time);
        if let Some(bucket) = found {
            row = cells_of(form, bucket);
            at += 1;
        }
        present.push(found.is_some());
        for (column, cell) in cells.iter_mut().zip(row) {
            column.push(cell);
        }
    }

    if present.iter().all(|present| *present) {
        present.clear();
    }

    let mut position = 0;
    cells.map(|cells| {
        position += 1;
        let form = if position == COUNT + 1 { Form::Integer } else { form.into() };
        Column { form, cells, present: present.clone() }
    })
}

/// Position of the count column.
const COUNT: usize = 5;

fn cells_of(form: CellForm, bucket: &Bucket) -> [i64; WIDTH] {
    let Bucket { min, max, sum, count, first, last, increase, .. } = *bucket;
    let count = count.cast_signed();
    let [min, max, sum, first, last, increase] =
        [min, max, sum, first, last, increase].map(|value| form.cell(value));
    if form == CellForm::Float {
        return [first, last, min, max, sum, count, increase];
    }
    let step = last.wrapping_sub(first);
    let total = sum.wrapping_sub(count.wrapping_mul(first));
    [first, step, min.wrapping_sub(first), max.wrapping_sub(last), total, count, increase.wrapping_sub(step)]
}

/// The inverse of [`cells_of`].
#[inline]
fn bucket(form: CellForm, at: WallTime, cell: impl Fn(usize) -> i64) -> Bucket {
    let first = cell(0);
    let count = cell(COUNT);
    let mut last = cell(1);
    let mut min = cell(2);
    let mut max = cell(3);
    let mut sum = cell(4);
    let mut increase = cell(6);
    if form != CellForm::Float {
        increase = increase.wrapping_add(last);
        last = last.wrapping_add(first);
        min = min.wrapping_add(first);
        max = max.wrapping_add(last);
        sum = sum.wrapping_add(count.wrapping_mul(first));
    }

    let min = form.value(min);
    let max = form.value(max);
    let sum = form.value(sum);
    let first = form.value(first);
    let last = form.value(last);
    let increase = form.value(increase);
    Bucket { at, min, max, sum, count: count.cast_unsigned(), first, last, increase }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bucket::roll;
    use crate::{Resolution, Sample};
    use quorate_common::rng::{Rng, SeededRng};

    const SECOND: i64 = 1_000_000_000;
    const ALL: (WallTime, WallTime) = (WallTime(0), WallTime(i64::MAX));

    fn series(id: u32, form: CellForm, value: impl Fn(i64) -> f64, seconds: std::ops::Range<i64>) -> Buckets {
        let sample = |second: i64| Sample { at: WallTime(second * SECOND), value: value(second) };
        let parts = seconds.map(|second| Bucket::of(sample(second)));
        (SeriesId(id), form, roll(Resolution::Minute, form, parts))
    }

    fn read(chunk: &Chunk, series: &[Buckets]) -> Vec<Vec<Bucket>> {
        let wanted = series.iter().map(|(id, _, _)| *id).collect();
        let mut lists = vec![Vec::new(); series.len()];
        buckets(chunk, &wanted, ALL, &mut lists).unwrap();
        lists
    }

    #[test]
    fn buckets_of_every_kind_round_trip() {
        let tenth = CellForm::Integer { scale: 1, unit: 1 };
        let pages = CellForm::Integer { scale: 0, unit: 4_096 };
        let dice = |at: i64| SeededRng::new(at.unsigned_abs()).below(1_000) as f64;
        let all = [
            series(7, CellForm::COUNT, |at| at as f64, 0..3_600),
            series(8, CellForm::COUNT, |at| (at % 500) as f64, 0..3_600),
            series(3, tenth, |at| dice(at) / 10.0, 60..3_000),
            series(9, CellForm::Float, |at| (at as f64).sin(), 0..1_800),
            series(10, CellForm::COUNT, |_| 9e18, 0..600),
            series(11, pages, |at| dice(at) * 4_096.0, 0..3_600),
            series(12, CellForm::Float, |at| if at % 7 == 0 { f64::NEG_INFINITY } else { -0.0 }, 0..60),
            series(13, CellForm::COUNT, |at| -dice(at), 3_000..3_001),
        ];
        let chunk = chunk(NodeId(-2), &all).unwrap();
        assert_eq!(Chunk::read(&chunk.write()).unwrap(), chunk);
        let forms: Vec<CellForm> = chunk.series.iter().map(|(_, form)| *form).collect();
        let float = CellForm::Float;
        assert_eq!(
            forms,
            [CellForm::COUNT, CellForm::COUNT, tenth, float, float, pages, float, CellForm::COUNT]
        );
        for (list, (_, _, expect)) in read(&chunk, &all).iter().zip(&all) {
            assert_eq!(format!("{list:?}"), format!("{expect:?}"), "NaN is NaN");
        }
    }

    #[test]
    fn series_with_the_same_times_round_trip_in_their_own_chunks() {
        let dice = |at: i64| SeededRng::new(at.unsigned_abs()).below(1_000) as f64;
        let odd = [f64::NEG_INFINITY, f64::INFINITY, -0.0, 9e18, 5e-324];
        let value = |id: u32, at: i64| match id % 4 {
            0 => odd[dice(at / 40) as usize % odd.len()],
            1 => (at as f64).sqrt(),
            _ => (at % 700 * 1_000) as f64 + dice(at) + f64::from(id),
        };
        let seconds = |id: u32| 0..if (2..13).contains(&id) { 3_000 } else { 60 * i64::from(id) + 1 };
        let all =
            Vec::from_iter((0..16).map(|id| series(id, CellForm::Float, |at| value(id, at), seconds(id))));
        let mut shapes = Vec::new();
        for part in divide(&all) {
            let chunk = chunk(NodeId(1), part).unwrap();
            shapes.push((part.len(), quorate_columns::is_columnar(&chunk.block)));
            for wanted in part.chunks(1).chain([part]) {
                let expect = Vec::from_iter(wanted.iter().map(|it| &it.2));
                assert_eq!(format!("{:?}", read(&chunk, wanted)), format!("{expect:?}"));
            }
        }
        assert_eq!(shapes, [(2, false), (9, true), (2, true), (3, false)]);
    }

    #[test]
    fn decimals_of_a_float_series_roll_up_like_integer_cells() {
        let value = |at: i64| {
            (90_000_000 + at * 50 + SeededRng::new(at.unsigned_abs()).below(50) as i64) as f64 / 100.0
        };
        let [floats, cells] = [CellForm::Float, CellForm::Integer { scale: 2, unit: 1 }]
            .map(|form| chunk(NodeId(1), &[series(0, form, value, 0..3_600)]).unwrap());
        assert_eq!(floats, cells);
        // A fraction inside the bucket is no rounding error.
        let (_, _, halves) = series(0, CellForm::Float, |at| [1.0, 1.5, 2.0][at as usize], 0..3);
        assert_eq!(halves[0].sum, 4.5);
    }

    #[test]
    fn steady_counters_compress_well() {
        let grows: Vec<Buckets> =
            (0..9).map(|id| series(id, CellForm::COUNT, |at| (at * 3) as f64, 0..21_600)).collect();
        let chunk = chunk(NodeId(1), &grows).unwrap();
        assert!(chunk.block.len() < 1_000, "{} bytes of 3,240 buckets", chunk.block.len());
        let lists = read(&chunk, &grows);
        assert_eq!((lists[8].len(), lists[8][1].increase, lists[8][1].count), (360, 177.0, 60));
        let mut part = vec![Vec::new()];
        let (from, to) = (WallTime(60 * SECOND), WallTime(120 * SECOND));
        buckets(&chunk, &Projection::from_iter([SeriesId(4)]), (from, to), &mut part).unwrap();
        assert_eq!(part[0].iter().map(|bucket| bucket.at).collect::<Vec<_>>(), [from, to]);
    }
}
