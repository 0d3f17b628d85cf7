//! Parses records. Allocations are bounded, whatever lengths the input claims.

use super::write::{AGAIN, BASE, COUNTED, FRAME, LATE, LOOSE, LOOSE_V1, SERIES};
use super::{
    Base, Boot, Column, Epoch, Frame, Lane, Layout, Lost, Origin, Piece, Record, RecordError, SeriesId,
    Totals,
};
use crate::head::layout::Group;
use crate::head::unframed::EncodedRuns;
use crate::{NewColumns, Sample, UnframedSample};
use quorate_common::cell::FrameHead;
use quorate_common::cell::varint::{take, unzigzag};
use quorate_common::ledger::RANGES_MAX;
use quorate_common::model::label::{Labels, check_metric_name};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesClass, SeriesSpec, Window};
use quorate_common::model::session::SeqRange;
use quorate_common::model::time::WallTime;
use quorate_common::sample_counts::{Cause, Tally};

/// Maximum number of columns that a record may claim.
const COLUMNS_MAX: usize = 1 << 20;

impl<'a> Record<'a> {
    /// Reads a record of this kind.
    ///
    /// # Errors
    /// [`RecordError`].
    pub(crate) fn read(kind: u8, payload: &'a [u8]) -> Result<Record<'a>, RecordError> {
        let mut reader = Reader(payload);
        let record = reader.record(kind)?;
        if reader.0.is_empty() { Ok(record) } else { Err(RecordError::Long) }
    }
}

/// A series record with the series still encoded. Equal series have equal bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RawSeriesRecord<'a> {
    /// The node.
    pub node: NodeId,
    /// The series ID.
    pub id: SeriesId,
    /// Upper bound on its newest sample time.
    pub seen: WallTime,
    /// The encoded series.
    pub bytes: &'a [u8],
}

impl<'a> RawSeriesRecord<'a> {
    /// Reads a record of kind [`SERIES`].
    ///
    /// # Errors
    /// [`RecordError`].
    pub(crate) fn read(payload: &'a [u8]) -> Result<RawSeriesRecord<'a>, RecordError> {
        Reader(payload).named()
    }

    /// Decodes the series.
    ///
    /// # Errors
    /// [`RecordError`].
    pub(crate) fn spec(&self) -> Result<SeriesSpec, RecordError> {
        let mut reader = Reader(self.bytes);
        let spec = reader.spec()?;
        if reader.0.is_empty() { Ok(spec) } else { Err(RecordError::Long) }
    }
}

/// A base record with the layout still encoded. Equal layouts have equal bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RawBaseRecord<'a> {
    /// The segment's first frame.
    pub frame: Frame<'a>,
    /// The encoded layout.
    pub bytes: &'a [u8],
}

impl<'a> RawBaseRecord<'a> {
    /// Reads a record of kind [`BASE`].
    ///
    /// # Errors
    /// [`RecordError`].
    pub(crate) fn read(payload: &'a [u8]) -> Result<RawBaseRecord<'a>, RecordError> {
        let mut reader = Reader(payload);
        let frame = reader.frame()?;
        Ok(RawBaseRecord { frame, bytes: reader.0 })
    }

    /// Decodes the layout.
    ///
    /// # Errors
    /// [`RecordError`].
    pub(crate) fn layout(&self) -> Result<Layout, RecordError> {
        let mut reader = Reader(self.bytes);
        let layout = reader.layout()?;
        if reader.0.is_empty() { Ok(layout) } else { Err(RecordError::Long) }
    }
}

/// Reads only a record's node ID.
///
/// # Errors
/// [`RecordError`].
pub(crate) fn node_of(kind: u8, payload: &[u8]) -> Result<NodeId, RecordError> {
    let mut reader = Reader(payload);
    if kind == FRAME {
        reader.number()?;
    }
    if matches!(kind, BASE | FRAME) {
        reader.byte()?;
    }
    reader.node()
}

/// A cursor over the unread bytes.
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    fn record(&mut self, kind: u8) -> Result<Record<'a>, RecordError> {
        Ok(match kind {
            BASE => Record::Base(Base { frame: self.frame()?, layout: self.layout()?.into() }),
            2 => self.register()?,
            3 => Record::Retire {
                node: self.node()?,
                lane: self.lane()?,
                place: self.number()?,
                indices: self.indices()?,
            },
            FRAME => Record::Frame { place: self.number()?, frame: self.frame()? },
            5 => Record::Beat { node: self.node()?, seq: self.number()?, origin: self.origin()? },
            6 => Record::Closed { node: self.node()?, lost: self.lost()? },
            7 => Record::Ledger { node: self.node()?, epoch: self.epoch()?, pieces: self.pieces()? },
            8 => Record::Ended { node: self.node()?, epoch: self.epoch()? },
            SERIES => {
                let RawSeriesRecord { node, id, seen, .. } = self.named()?;
                Record::Series { node, id, seen, spec: self.spec()? }
            }
            10 => Record::Forgotten { node: self.node()?, next: SeriesId(self.small("a series")?) },
            11 => Record::Boot { node: self.node()?, boot: self.boot()? },
            LOOSE => {
                let node = self.node()?;
                let class = class(self.byte()?)?;
                Record::Loose { node, class, samples: EncodedRuns::read(self)? }
            }
            LOOSE_V1 => {
                let node = self.node()?;
                let class = class(self.byte()?)?;
                Record::Loose { node, class, samples: EncodedRuns::of(&self.loose()?) }
            }
            14 => Record::Unreadable { node: self.node()?, epoch: self.epoch()?, range: self.range()? },
            other => return Err(RecordError::Kind(other)),
        })
    }

    fn named(&mut self) -> Result<RawSeriesRecord<'a>, RecordError> {
        let node = self.node()?;
        let id = SeriesId(self.small("a series")?);
        let seen = self.time()?;
        Ok(RawSeriesRecord { node, id, seen, bytes: self.0 })
    }

    fn register(&mut self) -> Result<Record<'a>, RecordError> {
        let node = self.node()?;
        let lane = self.lane()?;
        let place = self.number()?;
        let group = self.small("a group")?;
        let first = self.small("an index")?;
        let Group { window, class } = self.group()?;
        let new = NewColumns { group, window, class, first, columns: self.columns()? };
        Ok(Record::Register { node, lane, place, new })
    }

    fn frame(&mut self) -> Result<Frame<'a>, RecordError> {
        let flags = self.byte()?;
        let window = window(flags & 3)?;
        if flags > LATE | AGAIN | COUNTED | 3 {
            return Err(RecordError::Range("a flag"));
        }
        let node = self.node()?;
        let at = self.time()?;
        let head = FrameHead { seq: self.number()?, predecessor: self.number()?, window };
        let origin = if flags & COUNTED == 0 { None } else { Some(self.origin()?) };
        let again = flags & AGAIN != 0;
        let lane = if flags & LATE == 0 { Lane::Live } else { Lane::Late };
        Ok(Frame { node, lane, at, head, origin, again, groups: self.bytes()?, cells: self.bytes()? })
    }

    fn layout(&mut self) -> Result<Layout, RecordError> {
        let count = self.count()?;
        let groups = (0..count).map(|_| self.group()).collect::<Result<_, _>>()?;
        Ok(Layout { groups, columns: self.columns()?, retired: self.indices()?, ..Layout::default() })
    }

    fn columns(&mut self) -> Result<Vec<Column>, RecordError> {
        let count = self.number()? as usize;
        if count > COLUMNS_MAX {
            return Err(RecordError::Range("a number of columns"));
        }

        let mut columns = Vec::new();
        while columns.len() < count {
            let length = self.number()? as usize;
            if length == 0 || length > count - columns.len() {
                return Err(RecordError::Range("the length of a run"));
            }

            let id = self.number()?;
            let group = self.small("a group")?;
            let form = self.form()?;
            for offset in 0..length as u64 {
                let id = match id.checked_sub(1) {
                    None => None,
                    Some(id) => Some(SeriesId(narrow(id.saturating_add(offset), "a series")?)),
                };
                columns.push(Column { id, form, group });
            }
        }
        Ok(columns)
    }

    pub(crate) fn form(&mut self) -> Result<CellForm, RecordError> {
        match self.byte()? {
            u8::MAX => Ok(CellForm::Float),
            scale @ 0..=9 => match self.small("a unit")? {
                0 => Err(RecordError::Range("a unit")),
                unit => Ok(CellForm::Integer { scale, unit }),
            },
            _ => Err(RecordError::Range("a scale")),
        }
    }

    fn spec(&mut self) -> Result<SeriesSpec, RecordError> {
        let kind = if self.flag()? { MetricKind::Counter } else { MetricKind::Gauge };
        let form = self.form()?;
        let name = self.text()?;
        check_metric_name(name)?;
        let count = self.count()?;
        let pairs =
            (0..count).map(|_| Ok((self.text()?, self.text()?))).collect::<Result<Vec<_>, RecordError>>()?;
        Ok(SeriesSpec { metric: Metric { name: name.into(), kind, form }, labels: Labels::new(pairs)? })
    }

    fn origin(&mut self) -> Result<Origin, RecordError> {
        let epoch = self.epoch()?;
        let after = self.number()?;
        let samples = self.number()?;
        let admitted = samples.wrapping_sub(self.number()?);
        Ok(Origin { epoch, totals: Totals { before: after.wrapping_sub(samples), after }, admitted })
    }

    fn boot(&mut self) -> Result<Boot, RecordError> {
        let (id, rest) = self.0.split_first_chunk().ok_or(RecordError::Short)?;
        self.0 = rest;
        Ok(Boot { id: *id, offset_ns: unzigzag(self.number()?), at: self.time()? })
    }

    fn lost(&mut self) -> Result<Lost, RecordError> {
        let epoch = self.epoch()?;
        let range = self.range()?;
        let cause = self.cause()?.ok_or(RecordError::Range("a cause"))?;
        Ok(Lost { epoch, range, cause, collected_total: self.number()? })
    }

    fn cause(&mut self) -> Result<Option<Cause>, RecordError> {
        let Some(at) = self.number()?.checked_sub(1) else { return Ok(None) };
        let cause = usize::try_from(at).ok().and_then(|at| Cause::ALL.get(at));
        cause.map(|cause| Some(*cause)).ok_or(RecordError::Range("a cause"))
    }

    fn epoch(&mut self) -> Result<Epoch, RecordError> {
        let order = self.number()?;
        let (nonce, rest) = self.0.split_first_chunk().ok_or(RecordError::Short)?;
        self.0 = rest;
        Ok(Epoch { order, nonce: u64::from_le_bytes(*nonce) })
    }

    fn pieces(&mut self) -> Result<Vec<Piece>, RecordError> {
        // A ledger never has more pieces, and each takes more memory than its encoding.
        let count = self.count()?;
        if count > RANGES_MAX + 1 {
            return Err(RecordError::Range("a number of ranges"));
        }
        (0..count).map(|_| self.piece()).collect()
    }

    fn piece(&mut self) -> Result<Piece, RecordError> {
        let range = self.range()?;
        let totals =
            if self.flag()? { Some(Totals { before: self.number()?, after: self.number()? }) } else { None };
        let below = self.cause()?;
        let above = self.cause()?;
        let mut tally = Tally::stored(self.number()?);
        for _ in 0..self.count()? {
            let cause = self.cause()?.ok_or(RecordError::Range("a cause"))?;
            tally.drop(cause, self.number()?);
        }
        Ok(Piece { range, totals, tally, below, above })
    }

    fn range(&mut self) -> Result<SeqRange, RecordError> {
        Ok(SeqRange { first: self.number()?, last: self.number()? })
    }

    fn indices(&mut self) -> Result<Vec<u32>, RecordError> {
        let count = self.count()?;
        (0..count).map(|_| self.small("an index")).collect()
    }

    pub(crate) fn node(&mut self) -> Result<NodeId, RecordError> {
        Ok(NodeId(unzigzag(self.number()?)))
    }

    pub(crate) fn time(&mut self) -> Result<WallTime, RecordError> {
        Ok(WallTime(unzigzag(self.number()?)))
    }

    fn group(&mut self) -> Result<Group, RecordError> {
        let byte = self.byte()?;
        Ok(Group { window: window(byte & 3)?, class: class(byte >> 2)? })
    }

    fn loose(&mut self) -> Result<Vec<UnframedSample>, RecordError> {
        let count = self.count()?;
        let mut id = 0_i64;
        let mut at_ms = 0_i64;
        let one = |_| {
            id = id.wrapping_add(unzigzag(self.number()?));
            at_ms = at_ms.wrapping_add(unzigzag(self.number()?));
            let number = u32::try_from(id).map_err(|_| RecordError::Range("a series"))?;
            let at = at_ms.checked_mul(1_000_000).ok_or(RecordError::Range("a time"))?;
            let value = f64::from_bits(self.number()?.reverse_bits());
            Ok(UnframedSample { id: SeriesId(number), sample: Sample { at: WallTime(at), value } })
        };
        (0..count).map(one).collect()
    }

    fn lane(&mut self) -> Result<Lane, RecordError> {
        Ok(if self.flag()? { Lane::Late } else { Lane::Live })
    }

    fn flag(&mut self) -> Result<bool, RecordError> {
        match self.byte()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(RecordError::Range("a flag")),
        }
    }

    pub(crate) fn text(&mut self) -> Result<&'a str, RecordError> {
        Ok(std::str::from_utf8(self.bytes()?)?)
    }

    pub(crate) fn bytes(&mut self) -> Result<&'a [u8], RecordError> {
        let count = self.count()?;
        let (bytes, rest) = self.0.split_at_checked(count).ok_or(RecordError::Short)?;
        self.0 = rest;
        Ok(bytes)
    }

    /// Reads a count of items that take at least one byte each.
    pub(crate) fn count(&mut self) -> Result<usize, RecordError> {
        let count = self.number()?;
        usize::try_from(count).ok().filter(|count| *count <= self.0.len()).ok_or(RecordError::Short)
    }

    pub(crate) fn small(&mut self, what: &'static str) -> Result<u32, RecordError> {
        narrow(self.number()?, what)
    }

    pub(crate) fn number(&mut self) -> Result<u64, RecordError> {
        Ok(take(&mut self.0)?)
    }

    fn byte(&mut self) -> Result<u8, RecordError> {
        let (byte, rest) = self.0.split_first().ok_or(RecordError::Short)?;
        self.0 = rest;
        Ok(*byte)
    }
}

fn class(bits: u8) -> Result<SeriesClass, RecordError> {
    match bits {
        0 => Ok(SeriesClass::System),
        1 => Ok(SeriesClass::Process),
        2 => Ok(SeriesClass::Other),
        _ => Err(RecordError::Range("a class")),
    }
}

fn window(byte: u8) -> Result<Window, RecordError> {
    match byte {
        0 => Ok(Window::Short),
        1 => Ok(Window::Medium),
        2 => Ok(Window::Long),
        _ => Err(RecordError::Range("a window")),
    }
}

fn narrow(number: u64, what: &'static str) -> Result<u32, RecordError> {
    u32::try_from(number).map_err(|_| RecordError::Range(what))
}
