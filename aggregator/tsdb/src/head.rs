//! One node's unsealed samples: a chain of segments per lane and window class, mirroring the WAL.

mod ended;
pub(crate) mod layout;
mod observers;
pub(crate) mod packing;
pub(crate) mod sample_buffer;
pub(crate) mod scratch;
pub(crate) mod segment;
pub(crate) mod unframed;

use crate::feed;
use crate::head::layout::Layout;
use crate::head::segment::Segment;
use crate::head::unframed::UnframedBuffers;
use crate::series::dictionary::Dictionary;
use crate::series::dictionary::interner::Pool;
use crate::series::staleness;
use crate::wal::buffer::{FileNumber, LedgerUpdate, Log, PushOutcome};
use crate::wal::record::{Base, Frame, Record};
use crate::window::Span;
use crate::{
    AppendOutcome, CommitId, DataVersion, FrameRecord, Lane, NewColumns, Observer, Origin, SeriesId,
    UnframedSample,
};
use quorate_common::cell::{Decoder, Index};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{SeriesClass, Window};
use quorate_common::model::time::WallTime;
use std::collections::{HashSet, VecDeque};
use std::sync::{Arc, Weak};

const WINDOWS: [Window; 3] = [Window::Short, Window::Medium, Window::Long];

/// The head: one node's unsealed data.
#[derive(Debug)]
pub(crate) struct Head {
    node: NodeId,
    pool: Arc<Pool>,
    pub(super) dictionary: Dictionary,
    /// Unframed samples.
    pub(super) piles: UnframedBuffers,
    closed: VecDeque<Arc<Segment>>,
    live: Stream,
    late: Stream,
    edition: DataVersion,
    /// Live sessions since startup.
    sessions: u64,
    listeners: Vec<Weak<dyn Observer>>,
}

/// The state of one lane's current session.
#[derive(Debug, Default)]
struct Stream {
    /// One open segment per window class.
    open: [Option<Segment>; 3],
    layout: Arc<Layout>,
    /// The layout is interned.
    is_shared: bool,
    /// How many of the layout's retirements a frame has followed. The others await their staleness markers.
    marked: usize,
}

impl Head {
    /// Creates an empty head. Data shared with other nodes is interned in `pool`.
    pub(crate) fn new(node: NodeId, pool: Arc<Pool>) -> Head {
        let (dictionary, piles, closed, live, late, edition) = Default::default();
        let (sessions, listeners) = Default::default();
        Head { node, pool, dictionary, piles, closed, live, late, edition, sessions, listeners }
    }

    /// The current data version.
    pub(crate) fn edition(&self) -> DataVersion {
        self.edition
    }

    /// The node.
    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    /// Drops all data. Returns the ID below which series are dropped.
    pub(crate) fn forget(&mut self) -> SeriesId {
        self.revise();
        self.begin(Lane::Live);
        self.begin(Lane::Late);
        self.closed.clear();
        self.piles = UnframedBuffers::default();
        let next = self.dictionary.next();
        self.dictionary.forget(next);
        next
    }

    /// Starts a session.
    pub(crate) fn begin(&mut self, lane: Lane) {
        for window in WINDOWS {
            self.close(lane, window);
        }
        let stream = self.stream(lane);
        (stream.layout, stream.is_shared, stream.marked) = Default::default();
        self.sessions += u64::from(lane == Lane::Live);
    }

    fn stream(&mut self, lane: Lane) -> &mut Stream {
        match lane {
            Lane::Live => &mut self.live,
            Lane::Late => &mut self.late,
        }
    }

    fn open(&self) -> impl Iterator<Item = &Segment> {
        [&self.live, &self.late].into_iter().flat_map(|stream| stream.open.iter().flatten())
    }

    /// Registers columns.
    pub(crate) fn register(&mut self, lane: Lane, new: &NewColumns, log: Option<&Log>) {
        self.stream(lane).layout().register(new);
        let record = |node, place| Record::Register { node, lane, place, new: new.clone() };
        self.follow(lane, log, record, |open| open.register(new));
    }

    /// Retires columns.
    pub(crate) fn retire(&mut self, lane: Lane, indices: &[Index], log: Option<&Log>) {
        self.stream(lane).layout().retire(indices);
        let record = |node, place| Record::Retire { node, lane, place, indices: indices.to_vec() };
        self.follow(lane, log, record, |open| open.retire(indices));
    }

    /// Appends a record to every open segment, closing any whose WAL file rejects it.
    fn follow(
        &mut self,
        lane: Lane,
        log: Option<&Log>,
        record: impl Fn(NodeId, u64) -> Record<'static>,
        mut push: impl FnMut(&mut Segment),
    ) {
        let node = self.node;
        for window in WINDOWS {
            let Some(open) = &mut self.stream(lane).open[place(window)] else { continue };
            let taken = match log {
                Some(log) if open.number > 0 => {
                    log.push(open.span, open.number, &record(node, open.place()), None)
                }
                _ => PushOutcome::Taken(CommitId::default()),
            };
            if matches!(taken, PushOutcome::Taken(_)) { push(open) } else { self.close(lane, window) }
        }
    }

    /// Appends unframed samples and returns the outcome of each.
    pub(crate) fn put(
        &mut self,
        class: SeriesClass,
        samples: &[UnframedSample],
        log: Option<&Log>,
    ) -> Vec<AppendOutcome> {
        if let Some((first, last)) = feed::bounds(samples) {
            self.record_write(first, last);
        }
        let outcomes = self.put_unframed(class, samples, log);
        self.notify(|observer| observer.appended(samples, &outcomes));
        outcomes
    }

    /// Appends a decoded frame; `decoder` is the state after it. Returns whether the WAL accepted it.
    pub(crate) fn frame(
        &mut self,
        lane: Lane,
        origin: Option<Origin>,
        record: FrameRecord<'_>,
        decoder: &Decoder,
        log: Option<&Log>,
    ) -> bool {
        let FrameRecord { at, head, groups, cells, again } = record;
        let at = whole_ms(at);
        self.record_write(at, at);
        self.mark_retired(lane, at, decoder, log);

        if !again && let Some(feed) = log.and_then(|log| log.feed.get()) {
            feed.push_frame(self.node, at, groups, &self.stream(lane).layout, decoder);
        }

        let frame = Frame { node: self.node, lane, at, head, origin, again, groups, cells };
        let span = Span::of(head.window, at);
        let window = head.window;
        let is_over = |open: &Segment| open.span != span || open.is_full(frame.node) || !open.is_next(head);
        if self.stream(lane).open[place(window)].as_ref().is_some_and(is_over) {
            self.close(lane, window);
        }

        if let Some(open) = &mut self.stream(lane).open[place(window)] {
            let place = open.place();
            let taken = match log {
                Some(log) if open.number > 0 => {
                    log.push(span, open.number, &Record::Frame { place, frame }, learned(&frame))
                }
                _ => PushOutcome::Taken(CommitId::default()),
            };
            if let PushOutcome::Taken(batch) = taken {
                open.push(&frame, decoder.newest().changed, batch);
                return log.is_none() || open.number > 0;
            }
            self.close(lane, window);
        }

        self.settle(lane);
        let stream = self.stream(lane);
        let begun = begin(span, frame, &stream.layout, decoder, log);
        let is_taken = begun.as_ref().is_some_and(|open| log.is_none() || open.number > 0);
        stream.open[place(window)] = begun;
        is_taken
    }

    /// Logs the markers before the frame, so that they are durable once the frame is acknowledged.
    fn mark_retired(&mut self, lane: Lane, at: WallTime, decoder: &Decoder, log: Option<&Log>) {
        let Stream { layout, marked, .. } = self.stream(lane);
        let pending = layout.retired.get(std::mem::replace(marked, layout.retired.len())..);
        if let Some(pending) = pending.filter(|pending| !pending.is_empty()) {
            let markers = staleness::markers(layout, pending, decoder, at);
            self.put_unframed(SeriesClass::System, &markers, log);
        }
    }

    /// Interns the dictionary and layout at the start of a segment.
    fn settle(&mut self, lane: Lane) {
        self.dictionary.settle(&self.pool);
        let pool = self.pool.clone();
        let stream = self.stream(lane);
        if !stream.is_shared {
            if let Some(layout) = Arc::get_mut(&mut stream.layout) {
                layout.columns.shrink_to_fit();
            }
            stream.layout = pool.layouts.share(stream.layout.clone());
            stream.is_shared = true;
        }
    }

    fn close(&mut self, lane: Lane, window: Window) {
        if let Some(segment) = self.stream(lane).open[place(window)].take() {
            self.closed.push_back(Arc::new(segment));
        }
    }

    /// Adds a segment replayed from the WAL.
    pub(crate) fn restore(&mut self, segment: Segment) {
        self.closed.push_back(Arc::new(segment));
    }

    /// Drops segments that ended before `before` and are not in any WAL file.
    pub(crate) fn let_go(&mut self, before: WallTime, is_unlogged: &dyn Fn(FileNumber) -> bool) {
        let count = |head: &Head| head.closed.len() + head.piles.touching(WallTime(i64::MIN), before).count();
        let held = count(self);
        self.closed.retain(|segment| segment.last >= before || !is_unlogged(segment.number));
        self.piles.let_go(before);
        if count(self) < held {
            self.revise();
        }
    }

    /// Drops segments that ended before `before`, and series that no remaining data references.
    pub(crate) fn expire(&mut self, before: WallTime) {
        self.revise();
        self.closed.retain(|segment| segment.last >= before);
        self.piles.expire(before);
        for open in self.live.open.iter_mut().chain(&mut self.late.open) {
            open.take_if(|open| open.last < before);
        }
        let kept = self.named();
        self.dictionary.expire(WallTime(i64::MAX), &kept);
    }

    /// All series that the head references.
    pub(crate) fn named(&self) -> HashSet<SeriesId> {
        self.series_ids().collect()
    }

    /// As [`Head::named`], with duplicates.
    pub(crate) fn series_ids(&self) -> impl Iterator<Item = SeriesId> {
        let closed = self.closed.iter().flat_map(|segment| segment.columns());
        let open = self.open().flat_map(Segment::columns);
        let begun = self.live.layout.columns.iter().chain(&self.late.layout.columns).copied();
        let framed = closed.chain(open).chain(begun).filter_map(|column| column.id);
        framed.chain(self.piles.series())
    }

    /// The segments that overlap a time range, oldest first.
    pub(crate) fn segments(&self, from: WallTime, to: WallTime) -> Vec<Arc<Segment>> {
        let touches = |segment: &Segment| segment.first <= to && segment.last >= from;
        let open = self.open().filter(|open| touches(open)).map(|open| Arc::new(open.clone()));
        self.closed.iter().filter(|segment| touches(segment)).cloned().chain(open).collect()
    }

    /// The windows of all data in the WAL, with frame or unframed sample counts.
    pub(crate) fn spans(&self) -> impl Iterator<Item = (Span, usize)> {
        let all = self.closed.iter().map(|segment| &**segment).chain(self.open());
        let framed = all.filter(|segment| segment.number > 0).map(|segment| (segment.span, segment.frames));
        framed.chain(self.piles.spans())
    }

    /// Handles a failed commit. Data from `batch` onwards stays readable but is marked as not in the WAL.
    pub(crate) fn fail(&mut self, files: &[FileNumber], batch: CommitId) {
        for (lane, window) in
            [Lane::Live, Lane::Late].into_iter().flat_map(|lane| WINDOWS.map(|it| (lane, it)))
        {
            let open = self.stream(lane).open[place(window)].as_ref();
            if open.is_some_and(|open| files.contains(&open.number)) {
                self.close(lane, window);
            }
        }

        self.piles.fail(files, batch);
        self.revise();

        let mut left = Vec::new();
        for segment in self.closed.iter_mut().filter(|segment| files.contains(&segment.number)) {
            if let Some(before) = segment.before(batch) {
                let mut whole = Arc::unwrap_or_clone(std::mem::replace(segment, Arc::new(before)));
                whole.number = 0;
                left.push(Arc::new(whole));
            }
        }

        self.closed.extend(left);
    }

    /// Closes a window's open segments and returns all its segments in WAL files numbered below `below`.
    pub(crate) fn ripe(&mut self, span: Span, below: FileNumber) -> Vec<Arc<Segment>> {
        let is_ripe = |segment: &Segment| segment.span == span && (1..below).contains(&segment.number);
        for lane in [Lane::Live, Lane::Late] {
            if self.stream(lane).open[place(span.window)].as_ref().is_some_and(&is_ripe) {
                self.close(lane, span.window);
            }
        }
        self.closed(is_ripe)
    }

    /// The closed segments that `is_wanted` accepts.
    pub(crate) fn closed(&self, is_wanted: impl Fn(&Segment) -> bool) -> Vec<Arc<Segment>> {
        self.closed.iter().filter(|segment| is_wanted(segment)).cloned().collect()
    }

    /// Replaces a closed segment with another form of it, or drops it.
    pub(crate) fn replace(&mut self, old: &Arc<Segment>, new: Option<Segment>) {
        let Some(at) = self.closed.iter().position(|segment| Arc::ptr_eq(segment, old)) else { return };
        match new.zip(self.closed.get_mut(at)) {
            Some((new, place)) => *place = Arc::new(new),
            None => {
                self.closed.remove(at);
                self.revise();
            }
        }
    }

    /// Drops sealed segments.
    pub(crate) fn release(&mut self, sealed: &[Arc<Segment>]) {
        self.closed.retain(|segment| !sealed.iter().any(|other| Arc::ptr_eq(segment, other)));
    }
}

impl Stream {
    /// Unshares the layout for modification.
    fn layout(&mut self) -> &mut Layout {
        self.is_shared = false;
        Arc::make_mut(&mut self.layout)
    }
}

/// Truncates to milliseconds, so that memory and disk agree.
fn whole_ms(at: WallTime) -> WallTime {
    WallTime(at.0.div_euclid(1_000_000) * 1_000_000)
}

fn learned(frame: &Frame<'_>) -> Option<LedgerUpdate> {
    let origin = frame.origin?;
    if frame.again {
        return None;
    }

    Some(LedgerUpdate::Frame(frame.node, frame.head.seq, origin))
}

/// Starts a segment with this frame in the current WAL file, or outside the WAL if the buffer is full.
fn begin(
    span: Span,
    frame: Frame<'_>,
    layout: &Arc<Layout>,
    decoder: &Decoder,
    log: Option<&Log>,
) -> Option<Segment> {
    // The layout and decoder saw the same registrations. Otherwise the frame could never be decoded.
    let cells = layout.key_frame(span.window, decoder.row()).ok()?;
    let base = Base { frame: Frame { cells: &cells, ..frame }, layout: layout.clone() };
    let Some(log) = log else { return Some(Segment::begin(span, 0, CommitId::default(), &base)) };
    let record = Record::Base(base.clone());
    loop {
        let number = log.number(span);
        match log.push(span, number, &record, learned(&frame)) {
            PushOutcome::Taken(batch) => return Some(Segment::begin(span, number, batch, &base)),
            PushOutcome::Full => return Some(Segment::begin(span, 0, CommitId::default(), &base)),
            // The file was closed between the two calls.
            PushOutcome::Stale => {}
        }
    }
}

fn place(window: Window) -> usize {
    match window {
        Window::Short => 0,
        Window::Medium => 1,
        Window::Long => 2,
    }
}
