//! Unframed samples: individually timestamped samples from writers that are not nodes, and nodes' staleness markers.
//!
//! ```text
//!   put ─ duplicate? ─→ WAL ─→ buffer for its window and WAL file ─ window ended ─→ chunks, as for frames
//! ```
//!
//! Samples may arrive in any order. If a series gets two values for one timestamp, the first wins, even after sealing.
//! Series with identical timestamps share a chunk and its time column.

mod copy;
mod rewrite;
mod runs;
mod seal;
mod series_buffers;

pub(crate) use runs::EncodedRuns;

use crate::block::chunk::TICK_NS;
use crate::head::sample_buffer::Point;
use crate::wal::buffer::{FileNumber, Log, PushOutcome};
use crate::wal::record::Record;
use crate::window::Span;
use crate::{AppendOutcome, CommitId, Sample, SeriesId, UnframedSample};
use hashlink::DefaultHashBuilder;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{SeriesClass, Window};
use quorate_common::model::time::WallTime;
use runs::{Run, Runs};
use series_buffers::{SeriesBuffers, is_marker};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Most such writers send about every 15 seconds.
const WINDOW: Window = Window::Medium;
/// Samples that arrive this long after their window has ended are backfill.
const BACKFILL_NS: i64 = 30_000_000_000;

/// One writer's unsealed unframed samples.
#[derive(Debug, Default)]
pub(crate) struct UnframedBuffers {
    piles: Vec<Arc<UnframedBuffer>>,
    /// The time of the current write.
    pub now: WallTime,
    /// Series ended by a staleness marker since the caller last reset this.
    pub ended: usize,
}

/// The unframed samples of one window and one WAL file.
#[derive(Clone, Debug)]
pub(crate) struct UnframedBuffer {
    span: Span,
    /// 0 if not in the WAL.
    number: FileNumber,
    class: SeriesClass,
    series: SeriesBuffers,
    first: u32,
    last: u32,
    count: usize,
    has_backfill: bool,
    /// Records that may be uncommitted. Their samples are removed if their batch fails.
    unsure: Vec<(CommitId, EncodedRuns)>,
}

impl UnframedBuffers {
    /// Appends samples and returns the outcome of each.
    pub(crate) fn put(
        &mut self,
        owner: (NodeId, SeriesClass),
        samples: &[UnframedSample],
        log: Option<&Log>,
    ) -> Vec<AppendOutcome> {
        let runs = Runs::of(samples);
        if self.is_in_order(&runs, log.is_some()) {
            return self.append(owner, &runs, log);
        }
        let mut outcomes = vec![AppendOutcome::Kept; samples.len()];
        let (places, fresh): (Vec<usize>, Vec<UnframedSample>) =
            self.deduplicate(samples, log.is_some(), &mut outcomes).into_iter().unzip();
        for (at, outcome) in places.into_iter().zip(self.append(owner, &Runs::of(&fresh), log)) {
            outcomes[at] = outcome;
        }
        outcomes
    }

    /// Whether every run is newer than all that its series has in its window, which rules out duplicates.
    fn is_in_order(&self, all: &Runs, has_log: bool) -> bool {
        all.runs.chunk_by(|one, next| one.span == next.span).all(|runs| {
            let piles: Vec<_> = runs.first().into_iter().flat_map(|run| self.of(run.span, has_log)).collect();
            let mut newest = HashMap::with_capacity_and_hasher(runs.len(), DefaultHashBuilder::default());
            runs.iter().all(|run| {
                let points = all.points(run);
                let Some((&(first, _), &(last, _))) = points.first().zip(points.last()) else { return true };
                let held = || piles.iter().filter_map(|pile| Some(pile.series.newest(run.id)?.0)).max();
                newest.insert(run.id, last).or_else(held).is_none_or(|before| before < first)
            })
        })
    }

    /// Returns the new samples and their positions, by series and time. Sets the outcomes of the others.
    fn deduplicate(
        &self,
        samples: &[UnframedSample],
        has_log: bool,
        outcomes: &mut [AppendOutcome],
    ) -> Vec<(usize, UnframedSample)> {
        let mut sorted: Vec<(usize, UnframedSample)> = samples.iter().copied().enumerate().collect();
        let ms = |one: &UnframedSample| one.sample.at.0.div_euclid(TICK_NS);

        // The sort is stable, so the first of two values wins.
        sorted.sort_by_key(|(_, one)| (one.id, ms(one)));
        let mut place = None;
        let mut held = Vec::new();
        let mut before = None;
        sorted.retain(|(at, one)| {
            let span = Span::of(WINDOW, one.sample.at);
            let time = (ms(one) - span.start().0.div_euclid(TICK_NS)) as u32;
            if place.replace((span, one.id)) != Some((span, one.id)) {
                let piles = self.of(span, has_log);
                let overlapping =
                    piles.filter(|pile| pile.series.newest(one.id).is_some_and(|it| it.0 >= time));
                held = overlapping
                    .filter_map(|pile| pile.series.get(one.id))
                    .flat_map(|it| it.points())
                    .collect();
                held.sort_by_key(|(time, _): &Point| *time);
                before = None;
            }

            let stored = held.get(held.partition_point(|(other, _)| *other < time)).copied();
            let Some((_, value)) = [stored, before].into_iter().flatten().find(|(other, _)| *other == time)
            else {
                before = Some((time, one.sample.value));
                return true;
            };

            let is_known = value.to_bits() == one.sample.value.to_bits();
            outcomes[*at] = if is_known { AppendOutcome::Known } else { AppendOutcome::Conflict };
            false
        });
        sorted
    }

    /// Appends runs without duplicates.
    fn append(&mut self, owner: (NodeId, SeriesClass), all: &Runs, log: Option<&Log>) -> Vec<AppendOutcome> {
        let mut outcomes = vec![AppendOutcome::Kept; all.runs.iter().map(|run| run.range.len()).sum()];
        for runs in all.records() {
            if !self.append_record(owner, all, runs, log) {
                for run in runs {
                    outcomes[run.range.clone()].fill(AppendOutcome::Full);
                }
            }
        }
        outcomes
    }

    /// Appends runs of one window to the WAL and the head. Returns false if the WAL buffer is full.
    fn append_record(
        &mut self,
        (node, class): (NodeId, SeriesClass),
        all: &Runs,
        runs: &[Run],
        log: Option<&Log>,
    ) -> bool {
        let Some(span) = runs.first().map(|run| run.span) else { return true };
        let is_backfill = self.now.0.saturating_sub(span.end().0) >= BACKFILL_NS;
        let mut number = 0;
        let mut unsure = None;
        if let Some(log) = log {
            let mut samples = all.encode(runs);

            // Backfill is sealed soon, and until then the size of its WAL files must reflect its memory use.
            if !is_backfill {
                samples.compress();
            }

            let record = Record::Loose { node, class, samples };
            let batch = loop {
                number = log.number(span);
                match log.push(span, number, &record, None) {
                    PushOutcome::Taken(batch) => break batch,
                    PushOutcome::Full => return false,
                    // The file was closed between the two calls.
                    PushOutcome::Stale => {}
                }
            };
            if let Record::Loose { samples, .. } = record {
                unsure = Some((batch, samples));
            }
        }

        let pile = self.pile((span, number), class);
        pile.has_backfill |= is_backfill;

        if let Some((batch, samples)) = unsure {
            // At most one batch is in flight, so earlier batches are settled.
            pile.unsure.retain(|(of, _)| of.0.saturating_add(1) >= batch.0);
            pile.unsure.push((batch, samples));
        }

        for run in runs {
            pile.merge(run.id, all.points(run));
        }

        self.ended +=
            runs.iter().filter(|run| all.points(run).last().copied().is_some_and(is_marker)).count();
        true
    }

    /// The buffer of a window and WAL file, created if missing.
    fn pile(&mut self, (span, number): (Span, FileNumber), class: SeriesClass) -> &mut UnframedBuffer {
        let place = self.piles.iter().position(|pile| (pile.span, pile.number) == (span, number));
        let place = place.unwrap_or_else(|| {
            let (series, last, count, has_backfill, unsure) = Default::default();
            // Insert before buffers that are not in the WAL, because readers take the first of two values.
            let place = self.piles.partition_point(|pile| pile.is_logged());
            let first = u32::MAX;
            let pile =
                UnframedBuffer { span, number, class, series, first, last, count, has_backfill, unsure };
            self.piles.insert(place, Arc::new(pile));
            place
        });

        // A buffer that still grows is never shared, so this does not copy.
        Arc::make_mut(&mut self.piles[place])
    }

    /// The buffers of a window. With a WAL, samples outside it are ignored so that a resend is accepted.
    fn of(&self, span: Span, has_log: bool) -> impl Iterator<Item = &Arc<UnframedBuffer>> {
        self.piles.iter().filter(move |pile| pile.span == span && pile.is_logged() == has_log)
    }

    /// Adds samples replayed from the WAL.
    pub(crate) fn restore(&mut self, place: (Span, FileNumber), class: SeriesClass, samples: &EncodedRuns) {
        let pile = self.pile(place, class);
        samples.each(|id, points| pile.merge(id, points)).ok();
    }

    /// Merges samples replayed from other files.
    pub(crate) fn join(&mut self, other: UnframedBuffers) {
        self.piles.extend(other.piles);
    }

    /// The samples of some series from `from` to `to`; one list for each.
    pub(crate) fn read(&self, series: &[SeriesId], from: WallTime, to: WallTime) -> Vec<Vec<Sample>> {
        let mut lists = vec![Vec::new(); series.len()];
        for pile in self.piles.iter().filter(|pile| pile.span.start() <= to && pile.span.end() > from) {
            for (list, id) in lists.iter_mut().zip(series) {
                let Some(track) = pile.series.get(*id) else { continue };
                let samples = track.points().map(|(time, value)| Sample { at: pile.at(time), value });
                list.extend(samples.filter(|sample| from <= sample.at && sample.at <= to));
            }
        }
        lists
    }

    /// Copies the samples of some series that may overlap the range, buffer by buffer. Of two values for one
    /// timestamp, the one in the earlier buffer wins.
    pub(crate) fn copy(
        &self,
        series: &[SeriesId],
        (from, to): (WallTime, WallTime),
    ) -> Vec<copy::BufferCopy> {
        let touching = self.buffers().filter(|((first, last), _)| *first <= to && *last >= from);
        touching.map(|(_, buffer)| copy::BufferCopy::of(buffer, series)).collect()
    }

    /// Each buffer, with the times of its first and last samples.
    pub(crate) fn buffers(&self) -> impl Iterator<Item = ((WallTime, WallTime), &UnframedBuffer)> {
        self.piles.iter().filter_map(|buffer| Some((buffer.bounds()?, &**buffer)))
    }

    /// All series that have samples here.
    pub(crate) fn series(&self) -> impl Iterator<Item = SeriesId> {
        self.piles.iter().flat_map(|pile| pile.series())
    }

    /// The windows of the data in the WAL, with sample counts.
    pub(crate) fn spans(&self) -> impl Iterator<Item = (Span, usize)> {
        self.piles.iter().filter(|pile| pile.is_logged()).map(|pile| (pile.span, pile.count))
    }

    /// The windows that have received backfill.
    pub(crate) fn backfilled(&self) -> impl Iterator<Item = Span> {
        self.piles.iter().filter(|pile| pile.has_backfill).map(|pile| pile.span)
    }

    /// Whether a series' newest sample is a staleness marker; `None` if it has no samples here.
    pub(crate) fn has_ended(&self, id: SeriesId) -> Option<bool> {
        let newest = self.piles.iter().filter_map(|pile| Some((pile.span, pile.series.newest(id)?)));
        newest.max().map(|(_, (_, is_marker))| is_marker)
    }

    /// Calls `visit` with the series that may have samples in a range, and whether a marker ended them by `live_at`.
    pub(crate) fn each_in_range(
        &self,
        from: WallTime,
        to: WallTime,
        live_at: WallTime,
        mut visit: impl FnMut(SeriesId, bool),
    ) {
        for pile in self.piles.iter().filter(|pile| pile.span.start() <= to && pile.span.end() > from) {
            for (id, (time, is_marker)) in pile.series.all_newest() {
                if pile.at(time) >= from {
                    visit(id, is_marker && pile.at(time) <= live_at);
                }
            }
        }
    }

    /// The time ranges with samples that overlap `from` to `to`.
    pub(crate) fn touching(
        &self,
        from: WallTime,
        to: WallTime,
    ) -> impl Iterator<Item = (WallTime, WallTime)> {
        let all = self.piles.iter().filter_map(|pile| pile.bounds());
        all.filter(move |(first, last)| *first <= to && *last >= from)
    }

    /// Handles a failed commit; a remote sender is notified and resends. Like frames, the samples stay readable,
    /// because rules must see the metric that reports the disk failure.
    pub(crate) fn fail(&mut self, files: &[FileNumber], batch: CommitId) {
        let hit = self.piles.iter_mut().filter(|pile| files.contains(&pile.number));
        let failed: Vec<_> =
            hit.map(|pile| (pile.span, pile.class, Arc::make_mut(pile).fail(batch))).collect();
        for (span, class, samples) in failed {
            let pile = self.pile((span, 0), class);
            for (id, points) in &samples {
                pile.merge(*id, points);
            }
        }
        self.piles.retain(|pile| pile.count > 0);
    }

    /// Drops data that is not in the WAL and ended before `before`.
    pub(crate) fn let_go(&mut self, before: WallTime) {
        self.piles.retain(|pile| pile.is_logged() || pile.at(pile.last) >= before);
    }

    /// A window's data in WAL files numbered below `below`.
    pub(crate) fn ripe(&self, span: Span, below: FileNumber) -> Vec<Arc<UnframedBuffer>> {
        self.piles.iter().filter(|pile| pile.is_ripe(span, below)).cloned().collect()
    }

    /// Drops the data that `ripe` returns.
    pub(crate) fn release(&mut self, span: Span, below: FileNumber) {
        self.piles.retain(|pile| !pile.is_ripe(span, below));
    }

    /// Drops windows that ended before `before`.
    pub(crate) fn expire(&mut self, before: WallTime) {
        self.piles.retain(|pile| pile.span.end() >= before);
    }
}

impl UnframedBuffer {
    /// All series that have samples here.
    pub(crate) fn series(&self) -> impl Iterator<Item = SeriesId> {
        self.series.ids()
    }

    fn at(&self, time: u32) -> WallTime {
        WallTime(self.span.start().0.saturating_add(i64::from(time) * TICK_NS))
    }

    /// May be wider than the data after a failed commit.
    fn bounds(&self) -> Option<(WallTime, WallTime)> {
        (self.count > 0).then(|| (self.at(self.first), self.at(self.last)))
    }

    fn is_logged(&self) -> bool {
        self.number > 0
    }

    fn is_ripe(&self, span: Span, below: FileNumber) -> bool {
        self.span == span && (1..below).contains(&self.number)
    }

    fn merge(&mut self, id: SeriesId, points: &[Point]) {
        let Some(((first, _), (last, _))) = points.first().zip(points.last()) else { return };
        self.count += self.series.merge(id, points);
        self.first = self.first.min(*first);
        self.last = self.last.max(*last);
    }

    /// Removes and returns the samples from `batch` onwards.
    fn fail(&mut self, batch: CommitId) -> BTreeMap<SeriesId, Vec<Point>> {
        let mut failed: BTreeMap<SeriesId, Vec<Point>> = BTreeMap::new();
        for (_, samples) in self.unsure.extract_if(.., |(of, _)| *of >= batch) {
            samples.each(|id, points| failed.entry(id).or_default().extend(points)).ok();
        }
        for (id, points) in &mut failed {
            points.sort_by_key(|(time, _)| *time);
            self.count -= self.series.remove(*id, points);
        }
        failed
    }
}
