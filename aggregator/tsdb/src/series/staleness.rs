//! Staleness markers for the series that an agent retires, and the search for series that lack one.
//!
//! ```text
//!   retire ─► pending ─ next frame ─┬─ registered again, in any group ─► continues
//!                                   └─ otherwise ─► a marker with the frame's time
//! ```
//!
//! Integer cells cannot hold a marker, so it is stored as an unframed sample, which reads merge with the frames.

use crate::head::layout::Layout;
use crate::{Sample, Scope, Search, Select, SeriesId, UnframedSample};
use quorate_common::appender::STALE_BITS;
use quorate_common::cell::{Decoder, Index};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, SeriesSpec};
use quorate_common::model::time::WallTime;
use std::collections::BTreeSet;

/// The markers for the `retired` columns, given the first frame after their retirement.
pub(crate) fn markers(
    layout: &Layout,
    retired: &[Index],
    decoder: &Decoder,
    at: WallTime,
) -> Vec<UnframedSample> {
    let unmarked = |index: &Index| {
        let column = layout.columns.get(*index as usize)?;
        // Agents send their own marker for scraped series and containers.
        let is_marked = column.form == CellForm::Float
            && decoder.row().get(*index as usize) == Some(&STALE_BITS.cast_signed());
        if !is_marked { column.id } else { None }
    };
    let mut ended: BTreeSet<SeriesId> = retired.iter().filter_map(unmarked).collect();
    if !ended.is_empty() {
        let live = (0..).zip(&layout.columns).filter(|(index, _)| decoder.group_of(*index).is_some());
        for id in live.filter_map(|(_, column)| column.id) {
            ended.remove(&id);
        }
    }

    let sample = Sample { at, value: f64::from_bits(STALE_BITS) };
    ended.into_iter().map(|id| UnframedSample { id, sample }).collect()
}

/// See [`crate::Append::unended`].
pub(crate) fn unended(store: &dyn Select, writer: NodeId, from: WallTime, to: WallTime) -> Vec<SeriesSpec> {
    let mut found = Vec::new();
    store.search(
        writer,
        Search { scope: Some(Scope::all(from, to)), ..Search::default() },
        &mut |id, spec| {
            found.push((id, spec.clone()));
            true
        },
    );

    found.sort_unstable_by_key(|(id, _)| *id);
    let ids: Vec<SeriesId> = found.iter().map(|(id, _)| *id).collect();
    let is_unended = |samples: &[Sample]| samples.last().is_some_and(|it| it.value.to_bits() != STALE_BITS);
    let series = found.into_iter().zip(store.samples(writer, &ids, from, to));
    series.filter(|(_, samples)| is_unended(samples)).map(|((_, spec), _)| spec).collect()
}
