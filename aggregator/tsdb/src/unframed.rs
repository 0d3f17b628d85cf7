//! Unframed samples: individually timestamped samples from writers that are not nodes, and nodes' staleness markers.
//!
//! ```text
//!   put ─ duplicate? ─→ WAL ─→ buffer for its window and WAL file ─ window ended ─→ chunks, as for frames
//! ```
//!
//! Samples may arrive in any order. If a series gets two values for one timestamp, the first wins, even after sealing.
//! Series with identical timestamps share a chunk and its time column.

mod seal;

use crate::chunk::TICK_NS;
use crate::sample_buffer::{Point, SampleBuffer};
use crate::wal::buffer::{FileNumber, Log, PushOutcome};
use crate::wal::record::Record;
use crate::window::Span;
use crate::{AppendOutcome, CommitId, Sample, SeriesId, UnframedSample};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{SeriesClass, Window};
use quorate_common::model::time::WallTime;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

/// Most such writers send about every 15 seconds.
const WINDOW: Window = Window::Medium;
/// Samples per record, chosen so that the longest encoding fits the record size limit.
const RECORD_MAX: usize = 16_384;

/// One writer's unsealed unframed samples.
#[derive(Debug, Default)]
pub struct UnframedBuffers(Vec<Arc<UnframedBuffer>>);

/// The unframed samples of one window and one WAL file.
#[derive(Clone, Debug)]
pub struct UnframedBuffer {
    span: Span,
    /// 0 if not in the WAL.
    number: FileNumber,
    class: SeriesClass,
    series: BTreeMap<SeriesId, SampleBuffer>,
    first: u32,
    last: u32,
    count: usize,
    /// Samples that may be uncommitted, and are removed if their batch fails.
    unsure: Vec<(CommitId, SeriesId, u32)>,
}

impl UnframedBuffers {
    /// Appends samples and returns the outcome of each.
    pub fn put(
        &mut self,
        (writer, class): (NodeId, SeriesClass),
        samples: &[UnframedSample],
        log: Option<&Log>,
    ) -> Vec<AppendOutcome> {
        let mut fates = vec![AppendOutcome::Kept; samples.len()];
        // This order keeps records short and makes duplicates adjacent. The sort is stable, so the first wins.
        let mut order: Vec<usize> = (0..samples.len()).collect();
        order.sort_by_key(|at| {
            samples.get(*at).map(|loose| (span(loose), loose.id, loose.sample.at.as_millis()))
        });
        let mut fresh: Vec<(usize, UnframedSample)> = Vec::new();
        let (mut place, mut tracks) = (None, Vec::new());
        for at in order {
            let Some(loose) = samples.get(at) else { continue };
            let span = span(loose);
            if place.replace((span, loose.id)) != Some((span, loose.id)) {
                tracks.clear();
                tracks.extend(self.tracks(span, loose.id, log.is_some()));
            }
            let same = fresh.last().filter(|(_, last)| is_same_moment(last, loose));
            let held = || tracks.iter().find_map(|track| track.value(offset(span, loose.sample.at)));
            let there = same.map(|(_, last)| last.sample.value).or_else(held);
            match (there, fates.get_mut(at)) {
                (None, _) => fresh.push((at, *loose)),
                (Some(value), Some(fate)) => {
                    let is_known = value.to_bits() == loose.sample.value.to_bits();
                    *fate = if is_known { AppendOutcome::Known } else { AppendOutcome::Conflict };
                }
                _ => {}
            }
        }
        for some in fresh.chunk_by(|(_, a), (_, b)| span(a) == span(b)).flat_map(|all| all.chunks(RECORD_MAX))
        {
            let samples: Vec<UnframedSample> = some.iter().map(|(_, loose)| *loose).collect();
            if !self.log((writer, class), samples, log) {
                some.iter().for_each(|(at, _)| {
                    fates.get_mut(*at).into_iter().for_each(|it| *it = AppendOutcome::Full)
                });
            }
        }
        fates
    }

    /// Appends samples of one window to the WAL and the head. Returns false if the WAL buffer is full.
    fn log(
        &mut self,
        (node, class): (NodeId, SeriesClass),
        samples: Vec<UnframedSample>,
        log: Option<&Log>,
    ) -> bool {
        let Some(span) = samples.first().map(span) else { return true };
        let Some(log) = log else {
            self.add((span, 0), class, &samples, None);
            return true;
        };
        let record = Record::Loose { node, class, samples };
        loop {
            let number = log.number(span);
            match log.push((span, number), &record, None) {
                PushOutcome::Taken(batch) => {
                    let Record::Loose { samples, .. } = &record else { return false };
                    self.add((span, number), class, samples, Some(batch));
                    return true;
                }
                PushOutcome::Full => return false,
                // The file was closed between the two calls.
                PushOutcome::Stale => {}
            }
        }
    }

    fn add(
        &mut self,
        (span, number): (Span, FileNumber),
        class: SeriesClass,
        samples: &[UnframedSample],
        batch: Option<CommitId>,
    ) {
        let place = self.0.iter().position(|pile| (pile.span, pile.number) == (span, number));
        let place = place.unwrap_or_else(|| {
            let (series, count, unsure) = Default::default();
            // Insert before buffers that are not in the WAL, because readers take the first of two values.
            let place = self.0.partition_point(|pile| pile.is_logged());
            let pile =
                UnframedBuffer { span, number, class, series, first: u32::MAX, last: 0, count, unsure };
            self.0.insert(place, Arc::new(pile));
            place
        });
        // A buffer that still grows is never shared, so this does not copy.
        let Some(pile) = self.0.get_mut(place).map(Arc::make_mut) else { return };
        if let Some(batch) = batch {
            // At most one batch is in flight, so earlier batches are settled.
            let decided = pile.unsure.partition_point(|(of, _, _)| of.0.saturating_add(1) < batch.0);
            pile.unsure.drain(..decided);
        }
        for own in samples.chunk_by(|one, next| one.id == next.id) {
            let Some(id) = own.first().map(|loose| loose.id) else { continue };
            let track = pile.series.entry(id).or_default();
            for UnframedSample { sample, .. } in own {
                let time = offset(span, sample.at);
                if track.add(time, sample.value) {
                    pile.count += 1;
                    (pile.first, pile.last) = (pile.first.min(time), pile.last.max(time));
                    pile.unsure.extend(batch.map(|batch| (batch, id, time)));
                }
            }
        }
    }

    /// A series' buffers in a window. With a WAL, samples outside it are ignored so that a resend is accepted.
    fn tracks(&self, span: Span, id: SeriesId, has_log: bool) -> impl Iterator<Item = &SampleBuffer> {
        let piles = self.0.iter().filter(move |pile| pile.span == span && pile.is_logged() == has_log);
        piles.filter_map(move |pile| pile.series.get(&id))
    }

    /// Adds samples replayed from the WAL.
    pub fn restore(&mut self, place: (Span, FileNumber), class: SeriesClass, samples: &[UnframedSample]) {
        self.add(place, class, samples, None);
    }

    /// Merges samples replayed from other files.
    pub fn join(&mut self, other: UnframedBuffers) {
        self.0.extend(other.0);
    }

    /// The samples of some series from `from` to `to`; one list for each.
    pub fn read(&self, series: &[SeriesId], (from, to): (WallTime, WallTime)) -> Vec<Vec<Sample>> {
        let mut lists = vec![Vec::new(); series.len()];
        for pile in self.0.iter().filter(|pile| pile.span.start() <= to && pile.span.end() > from) {
            for (list, id) in lists.iter_mut().zip(series) {
                let Some(track) = pile.series.get(id) else { continue };
                let samples = track.points().map(|(time, value)| Sample { at: pile.at(time), value });
                list.extend(samples.filter(|sample| from <= sample.at && sample.at <= to));
            }
        }
        lists
    }

    /// For each series, copies of the buffers that may overlap the range, each with its window's start in
    /// milliseconds. Of two values for one timestamp, the one in the earlier buffer wins.
    pub fn copy(&self, series: &[SeriesId], range: (WallTime, WallTime)) -> Vec<Vec<(i64, SampleBuffer)>> {
        let mut lists = vec![Vec::new(); series.len()];
        for pile in &self.0 {
            if !pile.bounds().is_some_and(|(first, last)| first <= range.1 && last >= range.0) {
                continue;
            }
            let start_ms = pile.span.start().0.div_euclid(TICK_NS);
            for (list, id) in lists.iter_mut().zip(series) {
                list.extend(pile.series.get(id).map(|buffer| (start_ms, buffer.clone())));
            }
        }
        lists
    }

    /// Each buffer, with the times of its first and last samples.
    pub fn buffers(&self) -> impl Iterator<Item = ((WallTime, WallTime), &UnframedBuffer)> {
        self.0.iter().filter_map(|buffer| Some((buffer.bounds()?, &**buffer)))
    }

    /// All series that have samples here.
    pub fn series(&self) -> impl Iterator<Item = SeriesId> {
        self.0.iter().flat_map(|pile| pile.series())
    }

    /// The series that may have samples between two moments.
    pub fn present(&self, from: WallTime, to: WallTime) -> Vec<SeriesId> {
        let touches = |pile: &&Arc<UnframedBuffer>| {
            pile.bounds().is_some_and(|(first, last)| first <= to && last >= from)
        };
        self.0.iter().filter(touches).flat_map(|pile| pile.series()).collect()
    }

    /// The windows of the data in the WAL, with sample counts.
    pub fn spans(&self) -> impl Iterator<Item = (Span, usize)> {
        self.0.iter().filter(|pile| pile.is_logged()).map(|pile| (pile.span, pile.count))
    }

    /// The time ranges with samples that overlap `from` to `to`.
    pub fn touching(&self, from: WallTime, to: WallTime) -> impl Iterator<Item = (WallTime, WallTime)> {
        let all = self.0.iter().filter_map(|pile| pile.bounds());
        all.filter(move |(first, last)| *first <= to && *last >= from)
    }

    /// Handles a failed commit; the sender is notified and resends. Like frames, the samples stay readable, because
    /// rules must see the metric that reports the disk failure.
    pub fn fail(&mut self, files: &[FileNumber], batch: CommitId) {
        let hit = self.0.iter_mut().filter(|pile| files.contains(&pile.number));
        let failed: Vec<_> =
            hit.map(|pile| (pile.span, pile.class, Arc::make_mut(pile).fail(batch))).collect();
        for (span, class, samples) in failed {
            self.add((span, 0), class, &samples, None);
        }
        self.0.retain(|pile| pile.count > 0);
    }

    /// Drops data that is not in the WAL and ended before `before`.
    pub fn let_go(&mut self, before: WallTime) {
        self.0.retain(|pile| pile.is_logged() || pile.at(pile.last) >= before);
    }

    /// A window's data in WAL files numbered below `below`.
    pub fn ripe(&self, span: Span, below: FileNumber) -> Vec<Arc<UnframedBuffer>> {
        self.0.iter().filter(|pile| pile.is_ripe(span, below)).cloned().collect()
    }

    /// Drops the data that `ripe` returns.
    pub fn release(&mut self, span: Span, below: FileNumber) {
        self.0.retain(|pile| !pile.is_ripe(span, below));
    }

    /// Drops windows that ended before `before`.
    pub fn expire(&mut self, before: WallTime) {
        self.0.retain(|pile| pile.span.end() >= before);
    }
}

impl UnframedBuffer {
    /// All series that have samples here.
    pub fn series(&self) -> impl Iterator<Item = SeriesId> {
        self.series.keys().copied()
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

    /// Removes and returns the samples from `batch` onwards.
    fn fail(&mut self, batch: CommitId) -> Vec<UnframedSample> {
        let mut gone: HashMap<SeriesId, HashSet<u32>> = HashMap::new();
        for (_, id, time) in self.unsure.extract_if(.., |(of, _, _)| *of >= batch) {
            gone.entry(id).or_default().insert(time);
            self.count -= 1;
        }
        let mut failed = Vec::new();
        for (id, times) in gone {
            let Some(track) = self.series.get_mut(&id) else { continue };
            let (lost, kept): (Vec<Point>, Vec<Point>) =
                track.points().partition(|(time, _)| times.contains(time));
            *track = SampleBuffer::of(kept);
            failed.extend(
                lost.into_iter()
                    .map(|(time, value)| UnframedSample { id, sample: Sample { at: self.at(time), value } }),
            );
        }
        self.series.retain(|_, track| !track.is_empty());
        failed
    }
}

fn span(loose: &UnframedSample) -> Span {
    Span::of(WINDOW, loose.sample.at)
}

/// Milliseconds since the start of the window, which always fits in a `u32`.
fn offset(span: Span, at: WallTime) -> u32 {
    u32::try_from((at.0 - span.start().0).div_euclid(TICK_NS)).unwrap_or_default()
}

fn is_same_moment(a: &UnframedSample, b: &UnframedSample) -> bool {
    a.id == b.id && a.sample.at.as_millis() == b.sample.at.as_millis()
}
