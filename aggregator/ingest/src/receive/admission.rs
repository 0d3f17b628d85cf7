//! Admission, shared by an agent's live and backfill streams. Series are admitted up to the quota. Frames are decoded,
//! counted and stored in that order, so a rejected frame leaves no trace.
//!
//! It reads no clock and sends no replies. The caller decides whether an error ends a session or only a backfill piece.

use crate::connections::delivery::{Content, Delivery, FrameCounts};
use quorate_common::cell::{CellError, Decoded, Decoder, FrameHead};
use quorate_common::ledger::LedgerError;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{SeriesClass, SeriesSpec, Window};
use quorate_common::model::session::{Epoch, Frame, RegisterGroup};
use quorate_common::model::time::WallTime;
use quorate_common::sample_counts::Cause;
use quorate_limits::AgentLimits as Limits;
use quorate_tsdb::{Append, Column, Lane, NewColumns};
use std::sync::Arc;
use std::time::Duration;

/// Frames further in the future are dropped. They come from a host whose clock was wrong while it was disconnected.
const AHEAD_MAX: Duration = Duration::from_secs(120);
/// Frames older than this are dropped.
const AGE_MAX: Duration = Duration::from_secs(30 * 86_400);
/// No epoch gets this far: at a thousand frames a second it would take nine thousand years.
const SEQ_MAX: u64 = 1 << 48;
/// The collector of scraped, pushed and text file series. The host's collectors limit their own churn.
const APPLICATION: &str = "application";

/// Why a frame or registration was rejected.
#[derive(Debug, thiserror::Error)]
pub enum FrameAdmissionError {
    /// The frame is too large.
    #[error("frame {seq}: {bytes} bytes, limit {limit}")]
    Long {
        /// Its sequence number.
        seq: u64,
        /// Its size.
        bytes: usize,
        /// The size limit.
        limit: usize,
    },
    /// An implausible sequence number, which would leave a hole that can never be filled.
    #[error("frame sequence number {0} exceeds the limit {SEQ_MAX}")]
    Seq(u64),
    /// A frame whose running total contradicts the frames before it.
    #[error("failed to count frame {seq}")]
    Count {
        /// Its sequence number.
        seq: u64,
        /// The cause.
        #[source]
        source: LedgerError,
    },
    /// A frame or registration that is inconsistent with the stream so far.
    #[error("failed to decode {what}")]
    Decode {
        /// What was being decoded.
        what: String,
        /// The cause.
        #[source]
        source: CellError,
    },
}

/// The destination of a node's frames.
#[derive(Clone)]
pub struct FrameDestination {
    /// The node's id.
    pub node: NodeId,
    /// Which stream: live or backfill.
    pub lane: Lane,
    /// Its ledgers.
    pub delivery: Arc<Delivery>,
    /// The sample store.
    pub store: Arc<dyn Append>,
}

/// Application series have their own quota, so that they cannot displace host metrics.
#[derive(Clone, Copy)]
enum Quota {
    Host,
    Application,
}

/// Admits one stream of frames.
pub struct Intake {
    place: FrameDestination,
    limits: Limits,
    decoder: Decoder,
    /// The decoder has released the spare capacity of the first registrations.
    is_trimmed: bool,
    /// For each series index, the quota that admitted it.
    admitted: Vec<Option<Quota>>,
    /// The number of active admitted series, per quota and per group.
    live: [u32; 2],
    groups: Vec<u64>,
    /// The series that each quota has refused.
    refused: [u64; 2],
}

impl Intake {
    /// A new stream, whose indices and groups count from zero.
    pub fn begin(place: FrameDestination, limits: Limits) -> Intake {
        place.store.begin(place.node, place.lane);
        place.delivery.churn(place.lane).begin(limits.application_series_max);

        let decoder = Decoder::new(limits.indices_max(), limits.groups_max);
        Intake {
            place,
            limits,
            decoder,
            is_trimmed: false,
            admitted: Vec::new(),
            live: [0; 2],
            groups: Vec::new(),
            refused: [0; 2],
        }
    }

    /// Retires series, freeing their quota.
    pub fn retire(&mut self, indices: &[u32]) -> Result<(), FrameAdmissionError> {
        for &index in indices {
            let group = self.decoder.group_of(index);
            let retired = self.decoder.retire(index);
            retired.map_err(|source| decode(format!("the retirement of series {index}"), source))?;
            if let (Some(&Some(quota)), Some(group)) = (self.admitted.get(index as usize), group) {
                self.live[quota as usize] -= 1;
                self.count(group, -1);
            }
        }

        if !indices.is_empty() {
            self.place.delivery.churn(self.place.lane).retire(indices);
            self.place.store.retire(self.place.node, self.place.lane, indices);
        }
        Ok(())
    }

    /// Registers series. Those over the quota or the churn limit get no id.
    pub fn register(&mut self, group: &RegisterGroup) -> Result<NewColumns, FrameAdmissionError> {
        let window = Window::of_interval_ms(group.interval_ms);
        let forms: Vec<_> = group.series.iter().map(|spec| spec.metric.form.into()).collect();
        let (quota, limit) = match group.class {
            SeriesClass::Other => (Quota::Application, self.limits.application_admitted_max()),
            SeriesClass::System | SeriesClass::Process => (Quota::Host, self.limits.series_per_node_max),
        };

        // Series over the quota still cost memory, so a stream may have only as many again.
        let room = limit.saturating_sub(self.live[quota as usize]);
        let refused = self.refused[quota as usize] + (forms.len() as u64).saturating_sub(room.into());
        let registered = match refused > u64::from(limit) {
            true => Err(CellError::IndexLimit {
                series: u64::from(limit) + refused,
                limit: limit.saturating_mul(2),
            }),
            false => self.decoder.register(group.group, window, group.first_index, &forms),
        };
        registered.map_err(|source| {
            decode(format!("the registration of group {} `{}`", group.group, group.collector), source)
        })?;
        self.groups.resize(self.groups.len().max(group.group as usize + 1), 0);

        let mut columns = Vec::with_capacity(group.series.len());
        self.refused[quota as usize] = refused;

        let is_exempt = group.collector != APPLICATION;
        for spec in &group.series {
            let admit = self.live[quota as usize] < limit && (is_exempt || self.fits_churn_limit(spec));
            self.admitted.push(admit.then_some(quota));
            self.live[quota as usize] += u32::from(admit);
            self.count(group.group, i64::from(admit));
            let id = admit.then(|| self.place.store.intern(self.place.node, spec));
            columns.push(Column { id, form: spec.metric.form, group: group.group });
        }

        let class = group.class;
        let first = group.first_index;
        let new = NewColumns { group: group.group, window, class, first, columns };
        self.place.store.register(self.place.node, self.place.lane, &new);
        Ok(new)
    }

    /// Decodes and stores a frame sampled at `at`. Both times are aggregator time. The result is empty for a heartbeat.
    pub fn frame(
        &mut self,
        epoch: Epoch,
        frame: &Frame,
        (at, now): (WallTime, WallTime),
    ) -> Result<Decoded<'_>, FrameAdmissionError> {
        let bytes = frame.groups.len() + frame.cells.len();
        let limit = self.limits.frame_bytes_max;
        if bytes > limit {
            return Err(FrameAdmissionError::Long { seq: frame.seq, bytes, limit });
        }
        if frame.seq > SEQ_MAX {
            return Err(FrameAdmissionError::Seq(frame.seq));
        }

        let Frame { seq, predecessor, collected_total, ref groups, ref cells, .. } = *frame;
        let mut counted =
            FrameCounts { seq, collected_total, sampled: 0, admitted: 0, outside: outside(at, now) };
        let delivery = &self.place.delivery;
        let refuse = |source| FrameAdmissionError::Count { seq, source };
        let Some(window) = frame.window else {
            delivery.arrive(epoch, counted, None).map_err(refuse)?;
            return Ok(Decoded { groups: &[], changed: &[], samples: 0 });
        };

        if !std::mem::replace(&mut self.is_trimmed, true) {
            // A clone has no spare capacity.
            self.decoder = self.decoder.clone();
        }

        let head = FrameHead { seq, predecessor, window };
        let decoded = self.decoder.decode(head, groups, cells);
        let decoded = decoded.map_err(|source| decode(format!("frame {seq}"), source))?;
        let admitted = |group: &u32| self.groups.get(*group as usize).copied().unwrap_or(0);
        counted.sampled = decoded.samples;
        counted.admitted = decoded.groups.iter().map(admitted).sum();

        let content = Content { lane: self.place.lane, at, head, groups, cells, decoder: &self.decoder };
        delivery.arrive(epoch, counted, Some(content)).map_err(refuse)?;
        Ok(self.decoder.newest())
    }

    /// Frees what [`Intake::frame`] returned.
    pub(super) fn release_frame(&mut self) {
        self.decoder.release_changed();
    }

    /// Charges the series at the next index to its job, unless the store knows it.
    fn fits_churn_limit(&self, spec: &SeriesSpec) -> bool {
        let FrameDestination { node, lane, delivery, store } = &self.place;
        store.series_id(*node, spec).is_some()
            || delivery.churn(*lane).admit(self.admitted.len() as u32, spec)
    }

    fn count(&mut self, group: u32, change: i64) {
        if let Some(count) = self.groups.get_mut(group as usize) {
            *count = count.saturating_add_signed(change);
        }
    }
}

/// Why a timestamp is outside the accepted range, if it is.
fn outside(at: WallTime, now: WallTime) -> Option<Cause> {
    let after = |time: WallTime, least: Duration| time.0.saturating_add(least.as_nanos() as i64);
    if at.0 > after(now, AHEAD_MAX) {
        Some(Cause::New)
    } else if after(at, AGE_MAX) < now.0 {
        Some(Cause::Old)
    } else {
        None
    }
}

fn decode(what: String, source: CellError) -> FrameAdmissionError {
    FrameAdmissionError::Decode { what, source }
}
