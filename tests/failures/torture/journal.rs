//! Reads a killed agent's journal. All of it, including the last ticks, must end up in the store.

use quorate_agent::spool::Log;
use quorate_common::cell::{Decoder, FrameHead};
use quorate_common::compress::unpack;
use quorate_common::disk::SystemDisk;
use quorate_common::model::backfill::{Backfill, Known, Piece};
use quorate_common::model::series::Window;
use quorate_common::model::session::{AgentMessage, Epoch};
use quorate_common::rng::SystemRng;
use quorate_proto::convert::{RegisterLimits, SessionReader};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// The series that identifies ticks, because its value differs in each.
pub const SERIES: &str = "node_context_switches_total";
/// More than any agent of a test has.
const SERIES_MAX: usize = 100_000;
const PIECE_BYTES_MAX: usize = 64 << 20;

/// Values by when they were sampled, in nanoseconds of the wall clock.
pub type Journaled = BTreeMap<i64, f64>;

/// The values of [`SERIES`] in a stopped agent's journal.
pub fn sampled(state: &Path) -> Journaled {
    // Use a copy, because reading a journal deletes acknowledged data.
    let copy = tempfile::tempdir().unwrap();
    for entry in std::fs::read_dir(state.join("spool")).unwrap() {
        let entry = entry.unwrap();
        std::fs::copy(entry.path(), copy.path().join(entry.file_name())).unwrap();
    }
    let me = (Epoch::default(), [0; 16]);
    let mut log = Log::open(Arc::new(SystemDisk), copy.path(), u64::MAX, me, Box::new(SystemRng)).unwrap();
    let mut samples = Journaled::new();
    while let Some(message) = log.due() {
        let (epoch, durable) = match message {
            Backfill::Piece(piece) => (piece.epoch, read(&piece, &mut samples)),
            // A truncated record after the previous segment.
            Backfill::Loss(loss) => (loss.epoch, loss.last),
        };
        log.known(Known { epoch, durable, ..Known::default() });
    }
    samples
}

/// Adds a segment's samples and returns its last frame number.
fn read(piece: &Piece, samples: &mut Journaled) -> u64 {
    let bytes = unpack(&piece.packed, PIECE_BYTES_MAX).unwrap();
    let messages = SessionReader::new(RegisterLimits { series_max: SERIES_MAX }).all(&bytes).unwrap();
    let mut decoder = Decoder::new(SERIES_MAX as u32, SERIES_MAX as u32);
    let (mut place, mut last) = (None, 0);
    for message in &messages {
        match message {
            AgentMessage::Register(register) => {
                register.retire.iter().for_each(|index| decoder.retire(*index).unwrap());
                for group in &register.groups {
                    let forms: Vec<_> = group.series.iter().map(|spec| spec.metric.form.into()).collect();
                    let window = Window::of_interval_ms(group.interval_ms);
                    decoder.register(group.group, window, group.first_index, &forms).unwrap();
                    if let Some(at) = group.series.iter().position(|spec| &*spec.metric.name == SERIES) {
                        place = Some((
                            group.group,
                            group.first_index as usize + at,
                            group.series[at].metric.form,
                        ));
                    }
                }
            }
            AgentMessage::Frame(frame) => {
                last = frame.seq;
                let Some(window) = frame.window else { continue };
                let head = FrameHead { seq: frame.seq, predecessor: frame.predecessor, window };
                let sampled = decoder.decode(head, &frame.groups, &frame.cells).unwrap().groups;
                if let Some((_, index, form)) = place.filter(|(group, ..)| sampled.contains(group)) {
                    samples.insert(frame.wall_ns, form.value(decoder.row()[index]));
                }
            }
            other => panic!("{other:?}"),
        }
    }
    last
}
