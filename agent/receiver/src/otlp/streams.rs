//! Gives each OTLP stream its own series, although translation drops most of its identity.
//!
//! ```text
//!   point ─► its series ─ free, its own, or its predecessor's before a restart ─► store
//!                ▲        └ another stream's ─► split: that stream moves to a series with the labels that differ
//!                └───────── add the same labels ◄──┘
//! ```
//!
//! Streams that do not collide get no extra label. Both sides of a collision get it, so that the result does not depend
//! on which came first.

mod split;

use super::origin::{AttributeSet, AttributeSets, Origin, Pairs, is_volatile};
use super::point::{Conversion, Point, PointError};
use crate::store::{Mode, SeriesStore, Span};
use quorate_common::model::series::{MetricKind, SeriesSpec};
use quorate_common::model::time::BootTime;
use split::{Source, Split, Splits};
use std::collections::HashMap;
use std::hash::BuildHasher;
use std::time::Duration;

/// How many of a stream's deltas are recognised when they are sent again.
const RECENT_DELTAS: usize = 8;

/// The streams that were pushed recently. Both maps are keyed by the first series of a point.
#[derive(Default)]
pub(crate) struct Streams {
    streams: HashMap<SeriesSpec, Stream>,
    pub splits: Splits,
    sets: AttributeSets,
    /// The number of the current request.
    request: u64,
    last_id: u64,
}

struct Stream {
    /// Marks its series in the store.
    id: u64,
    origin: Origin,
    series: Vec<SeriesSpec>,
    /// The span and request of its latest point.
    span: Span,
    request: u64,
    /// Hashes of its latest deltas.
    recent: [u64; RECENT_DELTAS],
}

impl Streams {
    pub(crate) fn begin_request(&mut self) {
        self.request += 1;
    }

    pub(crate) fn intern(&mut self, pairs: Pairs, now: BootTime) -> Result<AttributeSet, PointError> {
        self.sets.intern(pairs, self.request, now).ok_or(PointError::Attributes)
    }

    /// Stores a point in the series of its stream.
    pub(crate) fn add(
        &mut self,
        store: &mut SeriesStore,
        mut point: Point,
        origin: Origin,
        now: BootTime,
    ) -> Result<(), PointError> {
        let hash = self.delta_hash(&point, &origin);
        while let Some((first, _)) = point.samples.first() {
            if let Some(split) = self.splits.find(first, now) {
                for (spec, _) in &mut point.samples {
                    *spec = split.extend(spec, &origin, point.span)?;
                }
                continue;
            }

            let stream = self.streams.get(first);
            let first = first.clone();

            if point.mode == Mode::Stale {
                let own = stream.filter(|stream| addresses(&stream.origin) == addresses(&origin));
                for spec in own.iter().flat_map(|stream| &stream.series) {
                    store.end(spec);
                }
                break;
            }

            if stream.zip(hash).is_some_and(|(stream, hash)| stream.recent.contains(&hash)) {
                break;
            }

            let sources = stream.map(|stream| stream.differences(&point, &origin, store)).unwrap_or_default();
            if sources.is_empty() {
                let buckets = limit_buckets(&mut point, store);
                return self.store(store, point, origin, hash, now).and(buckets);
            }

            self.split(store, first, sources, now)?;
        }
        Ok(())
    }

    /// Forgets the streams whose series have left the store.
    pub(crate) fn expire(&mut self, store: &SeriesStore, age: Duration, now: BootTime) {
        self.streams.retain(|first, _| store.value(first).is_some());
        self.streams.shrink_to(self.streams.len() * 2);
        self.splits.expire(age, now);
        self.sets.expire(age, now);
    }

    /// Identifies a delta, so that a retry counts once. Without a time, a retry looks like a new delta.
    fn delta_hash(&self, point: &Point, origin: &Origin) -> Option<u64> {
        (point.mode == Mode::Delta && point.span.end_ns != 0).then(|| {
            let values: Vec<u64> = point.samples.iter().map(|(_, value)| value.to_bits()).collect();
            self.streams.hasher().hash_one((
                addresses(origin),
                point.span.start_ns,
                point.span.end_ns,
                values,
            ))
        })
    }

    fn store(
        &mut self,
        store: &mut SeriesStore,
        mut point: Point,
        origin: Origin,
        hash: Option<u64>,
        now: BootTime,
    ) -> Result<(), PointError> {
        let series: Vec<SeriesSpec> = point.samples.iter().map(|(spec, _)| spec.clone()).collect();
        let Some(first) = series.first().cloned() else { return Ok(()) };
        let span = point.span;
        let request = self.request;
        let known = self.streams.get(&first);

        let is_repeated = |stream: &Stream| (stream.request, stream.span) == (request, span);
        let has_other_value = |stored: f64| !stored.is_nan() && stored.total_cmp(&point.samples[0].1).is_ne();
        if point.mode == Mode::Absolute
            && known.is_some_and(is_repeated)
            && store.value(&first).is_some_and(has_other_value)
        {
            return Err(PointError::Duplicate);
        }

        if known.is_some_and(|stream| span.start_ns != 0 && stream.span.start_ns == span.start_ns) {
            keep_buckets_monotonic(&mut point, store);
        }

        self.last_id += 1;
        let id = known.map_or(self.last_id, |stream| stream.id);
        store.add_owned(id, point.samples, (point.mode, span), now)?;

        let (series, mut recent) = match self.streams.remove(&first) {
            // The older list shares its labels with the store.
            Some(old) => (if old.series == series { old.series } else { series }, old.recent),
            None => (series, [0; RECENT_DELTAS]),
        };

        if let Some(hash) = hash {
            recent.rotate_right(1);
            recent[0] = hash;
        }

        self.streams.insert(series[0].clone(), Stream { id, origin, series, span, request, recent });
        Ok(())
    }

    /// Moves the stream at `first` to series with more labels.
    fn split(
        &mut self,
        store: &mut SeriesStore,
        first: SeriesSpec,
        sources: Vec<Source>,
        now: BootTime,
    ) -> Result<(), PointError> {
        let split = Split::new(&first.labels, sources, now);
        if let Some(stream) = self.streams.get(&first) {
            let extend = |spec| split.extend(spec, &stream.origin, stream.span);
            let series = stream.series.iter().map(extend).collect::<Result<Vec<_>, _>>()?;
            store.rename(&stream.series, &series)?;
            if let Some(stream) = self.streams.remove(&first) {
                self.streams.insert(series[0].clone(), Stream { series, ..stream });
            }
        }
        self.splits.insert(first, split);
        Ok(())
    }
}

impl Stream {
    /// What tells a point's stream from this one. Nothing if it is the same, or its successor after a restart.
    fn differences(&self, point: &Point, origin: &Origin, store: &SeriesStore) -> Vec<Source> {
        let mut stable = Vec::new();
        let mut volatile = Vec::new();
        let mut is_new = false;
        for (at, (own, other)) in self.origin.iter().zip(origin).enumerate() {
            for name in own.differences(other) {
                is_new |= other.first_request > self.request;
                let list = if is_volatile(name) { &mut volatile } else { &mut stable };
                list.push(Source::Attribute(at, name.to_owned()));
            }
        }

        let Span { start_ns, end_ns } = point.span;
        let (first, value) = &point.samples[0];
        let overlaps = (1..self.span.end_ns).contains(&start_ns);
        let is_counter = first.metric.kind == MetricKind::Counter && (1..end_ns).contains(&start_ns);

        // A gauge has no start time. Its predecessor turns out to be running if it sends again.
        let is_restart = !overlaps && (is_new || is_counter);

        // A counter falls only when it starts again, so this is a second process with the same attributes.
        let is_twin = || {
            (is_counter && overlaps && point.mode == Mode::Absolute)
                && (start_ns != self.span.start_ns && (1..end_ns).contains(&self.span.start_ns))
                && store.value(first).is_some_and(|stored| *value < stored)
        };

        match () {
            () if !stable.is_empty() => stable,
            () if !volatile.is_empty() && !is_restart => volatile,
            () if is_twin() => vec![Source::StartTime],
            () => Vec::new(),
        }
    }
}

fn addresses(origin: &Origin) -> [usize; 4] {
    origin.each_ref().map(AttributeSet::address)
}

/// Drops the buckets of a new exponential histogram if they would crowd out other series. They are up to a hundred.
fn limit_buckets(point: &mut Point, store: &SeriesStore) -> Result<(), PointError> {
    let is_new = || point.samples.last().is_some_and(|(bucket, _)| store.value(bucket).is_none());
    if point.conversion == Conversion::None || store.has_spare_room(point.samples.len()) || !is_new() {
        return Ok(());
    }
    point.samples.retain(|(spec, _)| !spec.metric.name.ends_with("_bucket"));
    Err(PointError::NoRoomForBuckets)
}

/// When a sender lowers its scale, an interpolated bucket can fall, which `rate` would take for a reset.
fn keep_buckets_monotonic(point: &mut Point, store: &SeriesStore) {
    let has_grown = |(count, value): &(SeriesSpec, f64)| store.value(count).is_some_and(|old| old <= *value);
    if point.conversion == Conversion::Interpolated
        && point.mode == Mode::Absolute
        && point.samples.first().is_some_and(has_grown)
    {
        for (spec, value) in
            point.samples.iter_mut().filter(|(spec, _)| spec.metric.name.ends_with("_bucket"))
        {
            *value = value.max(store.value(spec).unwrap_or(0.0));
        }
    }
}

#[cfg(test)]
mod tests;
