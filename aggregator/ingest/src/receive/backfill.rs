//! Backfill, as a state machine without I/O or a clock. Pieces are stored, losses are counted, and each is answered
//! with the durable state after its commit.
//!
//! Backfill affects neither latest values nor liveness, since old data says nothing about the present. An unreadable
//! piece is rejected, the frames before the error stay stored, and the connection continues.

use super::admission::{FrameAdmissionError, FrameDestination, Intake};
use crate::connections::delivery::Delivery;
use quorate_common::compress::{UnpackError, unpack};
use quorate_common::error::chain;
use quorate_common::model::backfill::{Backfill as Message, Known, Piece};
use quorate_common::model::node::NodeId;
use quorate_common::model::session::{AgentMessage, Epoch, Frame};
use quorate_common::model::time::{BootTime, WallTime};
use quorate_limits::AgentLimits as Limits;
use quorate_proto::convert::{ConvertError, RegisterLimits, SessionReader};
use quorate_tsdb::{Append, CommitId, Lane};
use std::sync::Arc;

/// Why a piece was rejected.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(transparent)]
    Unpack(#[from] UnpackError),
    #[error("failed to read its messages")]
    Convert(#[from] ConvertError),
    #[error(transparent)]
    Intake(#[from] FrameAdmissionError),
    #[error("unexpected {0} message in a backfill piece")]
    OutOfPlace(&'static str),
}

/// A processed message that awaits its reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingReply {
    epoch: Epoch,
    refused: Option<String>,
    /// The commit that includes it.
    pub ticket: CommitId,
}

/// One backfill connection.
pub struct Backfill {
    node: NodeId,
    delivery: Arc<Delivery>,
    store: Arc<dyn Append>,
    limits: Limits,
}

impl Backfill {
    /// Creates the state for one node's connection.
    pub fn new(node: NodeId, delivery: Arc<Delivery>, store: Arc<dyn Append>, limits: Limits) -> Backfill {
        Backfill { node, delivery, store, limits }
    }

    /// Processes one message. Reply with [`Backfill::known`] once its commit has succeeded or failed.
    pub fn receive(&mut self, message: Message, now: WallTime) -> PendingReply {
        let (epoch, refused) = match message {
            Message::Piece(piece) => (piece.epoch, self.piece(&piece, now).err().map(|error| chain(&error))),
            Message::Loss(loss) => {
                self.delivery.lost(loss);
                (loss.epoch, None)
            }
        };
        PendingReply { epoch, refused, ticket: self.store.ticket() }
    }

    /// The reply to a message: the durable frames of its epoch.
    pub fn known(&self, PendingReply { epoch, refused, .. }: PendingReply) -> Known {
        let (durable, above) = self.delivery.durable(epoch);
        Known { epoch, durable, above, refused }
    }

    fn piece(&self, piece: &Piece, now: WallTime) -> Result<(), Refusal> {
        let bytes = unpack(&piece.packed, self.limits.piece_bytes_max)?;
        let series_max = self.limits.indices_max() as usize;
        let messages = SessionReader::new(RegisterLimits { series_max }).all(&bytes)?;
        let delivery = self.delivery.clone();
        let store = self.store.clone();
        let _lane = self.delivery.fence.backfill();

        let place = FrameDestination { node: self.node, lane: Lane::Late, delivery, store };
        let mut stretch = PieceReader {
            epoch: piece.epoch,
            boot_id: piece.boot_id,
            now,
            delivery: self.delivery.clone(),
            intake: Intake::begin(place, self.limits),
        };
        messages.into_iter().try_for_each(|message| stretch.take(message))
    }
}

/// The state while one piece is read.
struct PieceReader {
    epoch: Epoch,
    boot_id: [u8; 16],
    now: WallTime,
    delivery: Arc<Delivery>,
    intake: Intake,
}

impl PieceReader {
    fn take(&mut self, message: AgentMessage) -> Result<(), Refusal> {
        match message {
            AgentMessage::Register(register) => {
                self.intake.retire(&register.retire)?;
                register.groups.iter().try_for_each(|group| self.intake.register(group).map(drop))?;
                Ok(())
            }
            AgentMessage::Frame(frame) => {
                let at = self.aligned(&frame);
                self.delivery.gaps.filled(at);
                self.delivery.churn(Lane::Late).advance(BootTime(frame.boot_ns));
                Ok(self.intake.frame(self.epoch, &frame, (at, self.now)).map(|_| ())?)
            }
            AgentMessage::Hello(_) => Err(Refusal::OutOfPlace("hello")),
            AgentMessage::Bye(_) => Err(Refusal::OutOfPlace("bye")),
        }
    }

    /// The frame's time on the aggregator's clock. Falls back to the host's wall clock if the offset is unknown.
    fn aligned(&self, frame: &Frame) -> WallTime {
        let offset = self.delivery.offset_at(self.boot_id, frame.boot_ns);
        WallTime(offset.map_or(frame.wall_ns, |offset| offset.saturating_add_unsigned(frame.boot_ns)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connections::delivery::Cause;
    use quorate_common::cell::Encoder;
    use quorate_common::compress::pack;
    use quorate_common::model::backfill::{Loss, LossCause};
    use quorate_common::model::label::Labels;
    use quorate_common::model::series::Window;
    use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesClass, SeriesSpec};
    use quorate_common::model::session::{Held, Register, RegisterGroup};
    use quorate_common::model::time::Now;
    use quorate_proto::convert::SessionWriter;
    use quorate_tsdb::Select;
    use quorate_tsdb::db::Db;

    const NODE: NodeId = NodeId(1);
    const EPOCH: Epoch = Epoch { order: 1, nonce: 1 };
    const SECOND: u64 = 1_000_000_000;
    const WALL: i64 = 1_800_000_000 * SECOND as i64;
    const BOOT: [u8; 16] = [3; 16];

    struct Rig {
        backfill: Backfill,
        delivery: Arc<Delivery>,
        store: Arc<Db>,
    }

    impl Rig {
        fn new(limits: Limits) -> Rig {
            let store = Arc::<Db>::default();
            let delivery = Arc::new(Delivery::new(NODE, store.clone()));
            delivery.begin(EPOCH, &[Held { epoch: EPOCH, first: 1, last: 100 }]);
            let backfill = Backfill::new(NODE, delivery.clone(), store.clone(), limits);
            Rig { backfill, delivery, store }
        }

        fn receive(&mut self, message: Message) -> Known {
            let taken = self.backfill.receive(message, WallTime(WALL + 100 * SECOND.cast_signed()));
            self.backfill.known(taken)
        }

        /// The stored values, in time order.
        fn stored(&self) -> Vec<(i64, f64)> {
            let ids: Vec<_> = self.store.find(NODE, &|_| true).iter().map(|(id, _)| *id).collect();
            let samples = self.store.samples(NODE, &ids, WallTime(0), WallTime(i64::MAX));
            let mut all: Vec<_> =
                samples.iter().flatten().map(|one| ((one.at.0 - WALL) / SECOND as i64, one.value)).collect();
            all.sort_by(|one, other| one.partial_cmp(other).unwrap());
            all
        }
    }

    /// Frames of one gauge that shows the number of the frame, a second apart.
    fn messages(seqs: std::ops::RangeInclusive<u64>) -> Vec<AgentMessage> {
        wide(1, seqs)
    }

    /// Like `messages`, with `width` gauges.
    fn wide(width: u64, seqs: std::ops::RangeInclusive<u64>) -> Vec<AgentMessage> {
        let mut encoder = Encoder::new();
        encoder.register(0, Window::Short, &vec![CellForm::COUNT.into(); width as usize]).unwrap();
        let series = |at: u64| {
            let metric =
                Metric { name: format!("g{at}").into(), kind: MetricKind::Gauge, form: CellForm::COUNT };
            SeriesSpec { metric, labels: Labels::default() }
        };
        let group = RegisterGroup {
            group: 0,
            collector: "c".into(),
            interval_ms: 1000,
            class: SeriesClass::System,
            first_index: 0,
            series: (0..width).map(series).collect(),
        };
        let mut all = vec![AgentMessage::Register(Register { groups: vec![group], retire: vec![] })];
        for seq in seqs {
            let encoded = encoder
                .encode(seq, Window::Short, &[0], &vec![seq.cast_signed(); width as usize], false)
                .unwrap();
            all.push(AgentMessage::Frame(Frame {
                seq,
                predecessor: encoded.predecessor,
                window: Some(Window::Short),
                boot_ns: seq * SECOND,
                wall_ns: WALL + (seq * SECOND).cast_signed() + 5 * SECOND.cast_signed(),
                next_due_ms: 1000,
                collected_total: seq * width,
                echo: 0,
                groups: encoded.groups,
                cells: encoded.cells,
            }));
        }
        all
    }

    fn piece(messages: Vec<AgentMessage>) -> Message {
        let mut writer = SessionWriter::default();
        let bytes: Vec<u8> = messages.into_iter().flat_map(|message| writer.bytes(message)).collect();
        Message::Piece(Piece { epoch: EPOCH, boot_id: BOOT, packed: pack(&bytes).unwrap().into() })
    }

    #[test]
    fn fills_the_hole_and_counts_nothing_twice() {
        let mut rig = Rig::new(Limits::default());
        let known = rig.receive(piece(messages(4..=6)));
        assert_eq!((known.durable, known.above.len(), known.refused), (0, 1, None));
        assert_eq!(rig.delivery.counts().open(), 3, "three are known to have been collected before");
        for _ in 0..2 {
            assert_eq!(rig.receive(piece(messages(1..=5))).durable, 6);
        }
        let counts = rig.delivery.counts();
        assert_eq!((counts.collected, counts.stored, counts.open()), (6, 6, 0));
        assert_eq!(
            rig.stored(),
            (1..=6).map(|seq| (seq + 5, seq as f64)).collect::<Vec<_>>(),
            "by its own clock"
        );
    }

    #[test]
    fn pieces_of_two_streams_do_not_mix() {
        let rig = Rig::new(Limits::default());
        let width = |seq: u64| if seq <= 50 { 200 } else { 300 };
        let send = |seqs: std::ops::Range<u64>| {
            let mut backfill =
                Backfill::new(NODE, rig.delivery.clone(), rig.store.clone(), Limits::default());
            for seq in seqs {
                let mut messages = wide(width(seq), seq..=seq);
                let AgentMessage::Frame(frame) = &mut messages[1] else { unreachable!() };
                frame.collected_total = (1..=seq).map(width).sum();
                assert_eq!(backfill.receive(piece(messages), WallTime(WALL)).refused, None);
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(|| send(1..51));
            send(51..101);
        });
        let samples = |seq: u64| vec![(seq.cast_signed() + 5, seq as f64); width(seq) as usize];
        assert!(rig.stored() == (1..=100).flat_map(samples).collect::<Vec<_>>());
    }

    #[test]
    fn aligns_known_boot_to_aggregator_time() {
        let mut rig = Rig::new(Limits::default());
        let now = Now { boot: BootTime(0), wall: WallTime(WALL + SECOND.cast_signed()) };
        rig.delivery.offset(BOOT, 0, now);
        rig.receive(piece(messages(1..=2)));
        assert_eq!(rig.stored(), [(2, 1.0), (3, 2.0)]);
    }

    #[test]
    fn a_later_correction_of_the_offset_moves_no_frame() {
        let mut rig = Rig::new(Limits::default());
        // The first messages are two seconds late.
        for (sent, received) in [(0, 2), (1, 3), (2, 4), (10, 10)] {
            let wall = WallTime(WALL + (received * SECOND).cast_signed());
            rig.delivery.offset(BOOT, sent * SECOND, Now { boot: BootTime(received * SECOND), wall });
        }
        rig.receive(piece(messages(1..=2)));
        rig.receive(piece(messages(10..=10)));
        assert_eq!(rig.stored(), [(3, 1.0), (4, 2.0), (10, 10.0)]);
    }

    #[test]
    fn timestamps_follow_clock_step_but_not_delay() {
        let rig = Rig::new(Limits::default());
        // When it was sent and received, and how far the aggregator's clock has stepped, in seconds.
        for (sent, received, stepped) in [(0, 0, 0), (1, 30, 0), (31, 31, 20), (32, 32, 31_536_000)] {
            let wall = WallTime(WALL + ((received + stepped) * SECOND).cast_signed());
            let offset =
                rig.delivery.offset(BOOT, sent * SECOND, Now { boot: BootTime(received * SECOND), wall });
            assert_eq!(offset - WALL, (stepped * SECOND).cast_signed());
        }
    }

    #[test]
    fn losses_are_counted_with_their_cause() {
        let mut rig = Rig::new(Limits::default());
        rig.receive(piece(messages(4..=6)));
        let loss = Loss { epoch: EPOCH, first: 1, last: 5, collected_total: 0, cause: LossCause::Damaged };
        assert_eq!(rig.receive(Message::Loss(loss)).durable, 6);
        let counts = rig.delivery.counts();
        assert_eq!((counts.collected, counts.stored, counts.dropped[&Cause::Damaged]), (6, 3, 3));
    }

    #[test]
    fn rejects_unreadable_piece_and_keeps_earlier_frames() {
        let mut rig = Rig::new(Limits::default());
        let mut broken = messages(1..=3);
        broken.remove(2);
        let known = rig.receive(piece(broken));
        assert_eq!(known.durable, 1);
        assert!(known.refused.unwrap().starts_with("failed to decode frame 3: "));
        let refused = |rig: &mut Rig, message| rig.receive(message).refused.unwrap();
        let garbage = Piece { epoch: EPOCH, boot_id: BOOT, packed: vec![1, 2, 3].into() };
        assert!(refused(&mut rig, Message::Piece(garbage)).starts_with("failed to decompress: "));
        let bye = AgentMessage::Bye(quorate_common::model::session::ByeReason::Stop);
        assert_eq!(refused(&mut rig, piece(vec![bye])), "unexpected bye message in a backfill piece");
        let small = Limits { piece_bytes_max: 10, ..Limits::default() };
        assert!(refused(&mut Rig::new(small), piece(messages(1..=3))).starts_with("failed to decompress: "));
        assert_eq!(rig.stored().len(), 1);
    }

    #[test]
    fn series_over_the_quota_are_dropped_and_counted() {
        let mut rig = Rig::new(Limits { series_per_node_max: 1, ..Limits::default() });
        rig.receive(piece(wide(2, 1..=3)));
        let counts = rig.delivery.counts();
        assert_eq!((counts.collected, counts.stored, counts.dropped.get(&Cause::Quota)), (6, 3, Some(&3)));
    }
}
