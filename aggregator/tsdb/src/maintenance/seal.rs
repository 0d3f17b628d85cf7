//! Sealing: encodes one node's frames in one window as chunks. Does no I/O.
//!
//! Rows are transposed into columns, which are grouped by sample count and then by metric so that they compress well.

use crate::SeriesId;
use crate::block::chunk::Chunk;
use crate::block::chunk_reader::present;
use crate::block::chunk_writer::{ChunkWriter, LONG_ROWS_MIN, ROWS_MAX};
use crate::head::segment::Segment;
use crate::maintenance::transpose::{Columns, Series};
use quorate_common::block::{self, BlockError, COLUMNS_MAX};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{SeriesClass, SeriesSpec};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

/// Encodes segments of one node and window as chunks, by class. Series without a spec come last.
///
/// # Errors
/// Encoding failed.
pub(crate) fn chunks(
    node: NodeId,
    segments: &[Arc<Segment>],
    specs: &HashMap<SeriesId, SeriesSpec>,
) -> Result<Vec<(SeriesClass, Chunk)>, BlockError> {
    let Columns { times, mut series, .. } = Columns::of(segments);
    let place = |id| specs.get(&id).map(|spec| (&spec.metric.name, &spec.labels));
    series.retain(|series| series.samples > 0);
    series.sort_by_cached_key(|series| {
        let place = place(series.id);
        (series.class, Reverse(series.samples), place.is_none(), place, series.id)
    });

    let (long, series): (Vec<Series>, Vec<Series>) =
        series.into_iter().partition(|series| series.samples >= LONG_ROWS_MIN);
    let mut chunks = Vec::new();
    for alike in long.chunk_by(|a, b| a.class == b.class) {
        let mut writer = ChunkWriter::new(node);
        for Series { id, form, start, cells, present: is_present, samples, .. } in alike {
            if *samples == times.len() {
                writer.push((*id, *form), &times, cells)?;
            } else {
                let own = |rows: &[i64]| present(&rows[..cells.len()], is_present).collect::<Vec<i64>>();
                writer.push((*id, *form), &own(&times[*start..]), &own(cells))?;
            }
        }
        chunks.extend(writer.finish()?.into_iter().map(|chunk| (alike[0].class, chunk)));
    }

    // Series with few samples are many and short-lived, so they share chunks even if their times differ.
    let alike = series.chunk_by(|a, b| a.class == b.class);
    for group in alike.flat_map(|series| series.chunks(COLUMNS_MAX)) {
        let Some(class) = group.first().map(|series| series.class) else { continue };
        let sampled = |row: &usize| group.iter().any(|series| series.cell(*row).is_some());
        let rows: Vec<usize> = (0..times.len()).filter(sampled).collect();
        for rows in rows.chunks(ROWS_MAX) {
            chunks.push((class, chunk(node, group, rows, &times)?));
        }
    }
    Ok(chunks)
}

fn chunk(node: NodeId, group: &[Series], rows: &[usize], times: &[i64]) -> Result<Chunk, BlockError> {
    let times: Vec<i64> = rows.iter().filter_map(|row| times.get(*row).copied()).collect();
    let column = |series: &Series| {
        let cells = rows.iter().map(|row| series.cell(*row).unwrap_or_default()).collect();
        let present = rows.iter().map(|row| series.cell(*row).is_some());
        let mut present: Vec<bool> = present.collect();
        if present.iter().all(|present| *present) {
            present.clear();
        }
        block::Column { form: series.form.into(), cells, present }
    };
    let columns: Vec<block::Column> = group.iter().map(column).collect();
    let series = group.iter().map(|series| (series.id, series.form)).collect();
    Ok(Chunk { node, series, block: block::encode(&times, &columns)? })
}
