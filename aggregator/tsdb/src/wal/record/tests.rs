//! Records round-trip. Truncated, extended or corrupt input yields an error or another record, never a panic.

use super::*;
use crate::head::layout::Group;
use crate::{Sample, UnframedSample};
use quorate_common::model::label::Labels;
use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesClass, Window};
use quorate_common::model::session::SeqRange;
use quorate_common::rng::{Rng, SeededRng};
use quorate_common::sample_counts::{Cause, Tally};

const EPOCH: Epoch = Epoch { order: 7, nonce: u64::MAX };

fn records() -> Vec<Record<'static>> {
    let node = NodeId(-3);
    let group = |window| Group { window, class: SeriesClass::Process };
    let column = |id: u32, form| Column { id: (id > 0).then_some(SeriesId(id)), form, group: 1 };
    let odd = CellForm::Integer { scale: 9, unit: u32::MAX };
    let columns =
        vec![column(0, odd), column(0, odd), column(8, odd), column(9, odd), column(9, CellForm::Float)];
    let layout = Layout {
        groups: vec![group(Window::Long), group(Window::Short)],
        columns: columns.clone(),
        retired: vec![3],
        ..Layout::default()
    };
    let origin = Origin { epoch: EPOCH, totals: Totals { before: 5, after: u64::MAX }, admitted: 7 };
    let frame = Frame {
        lane: Lane::Late,
        node,
        at: WallTime(i64::MIN),
        head: FrameHead { seq: u64::MAX, predecessor: 9, window: Window::Short },
        origin: Some(origin),
        again: false,
        groups: &[2],
        cells: &[1, 2, 3],
    };
    let plain = Frame { origin: None, again: true, cells: &[], ..frame };
    let new =
        NewColumns { group: 1, window: Window::Medium, class: SeriesClass::Other, first: 70_000, columns };
    let spec = SeriesSpec {
        metric: Metric { name: "a:b".into(), kind: MetricKind::Counter, form: odd },
        labels: Labels::new([("x", "y\n"), ("a", "1")]).unwrap(),
    };
    let range = SeqRange { first: 3, last: 900 };
    let lost = Lost { epoch: EPOCH, range, cause: Cause::Overflow, collected_total: 70 };
    let arrived = Piece::arrived(range, origin.totals, Tally::of_frame(900, 7));
    vec![
        Record::Base(Base { frame, layout: layout.into() }),
        Record::Base(Base { frame: plain, layout: Arc::default() }),
        Record::Register { node, lane: Lane::Late, place: 4, new },
        Record::Retire { node, lane: Lane::Live, place: 5, indices: vec![0, 7, u32::MAX] },
        Record::Frame { place: 300, frame },
        Record::Frame { place: 1, frame: plain },
        Record::Beat { node, seq: 12, origin },
        Record::Closed { node, lost },
        Record::Ledger { node, epoch: EPOCH, pieces: vec![arrived, Piece::lost(range, Cause::Node, 0)] },
        Record::Ended { node, epoch: EPOCH },
        Record::Unreadable { node, epoch: EPOCH, range },
        Record::Series { node, id: SeriesId(u32::MAX), seen: WallTime(-1), spec },
        Record::Forgotten { node, next: SeriesId(8) },
        Record::Loose {
            node,
            class: SeriesClass::Other,
            samples: EncodedRuns::of(&[loose(9, 5, -0.0), loose(3, 70, 0.1), loose(3, 90, 7.0)]),
        },
        Record::Boot { node, boot: Boot { id: [9; 16], offset_ns: i64::MIN, at: WallTime(5) } },
    ]
}

fn loose(id: u32, at_ms: i64, value: f64) -> UnframedSample {
    UnframedSample { id: SeriesId(id), sample: Sample { at: WallTime(at_ms * 1_000_000), value } }
}

fn bytes(record: &Record<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    record.write(&mut bytes);
    bytes
}

#[test]
fn records_round_trip_and_reject_wrong_lengths() {
    for record in records() {
        let mut whole = bytes(&record);
        assert_eq!(Record::read(record.kind(), &whole).unwrap(), record);
        for length in 0..whole.len() {
            assert!(Record::read(record.kind(), &whole[..length]).is_err(), "{record:?} cut at {length}");
        }
        whole.push(0);
        assert!(matches!(Record::read(record.kind(), &whole), Err(RecordError::Long)), "{record:?}");
    }
    assert!(matches!(Record::read(0, &[]), Err(RecordError::Kind(0))));
    assert!(matches!(Record::read(99, &[]), Err(RecordError::Kind(99))));
}

#[test]
fn reads_unframed_samples_of_earlier_releases() {
    let mut payload = vec![5, 2, 2];
    write::put_numbers(&mut payload, [18, 2 * 7_200_005, 1.5_f64.to_bits().reverse_bits()]);
    write::put_numbers(&mut payload, [0, 2_000, 0.1_f64.to_bits().reverse_bits()]);
    let samples = EncodedRuns::of(&[loose(9, 7_200_005, 1.5), loose(9, 7_201_005, 0.1)]);
    let expect = Record::Loose { node: NodeId(-3), class: SeriesClass::Other, samples };
    assert_eq!(Record::read(13, &payload).unwrap(), expect);
}

#[test]
fn regular_samples_take_less_than_a_byte_each() {
    let mut rng = SeededRng::new(1);
    let counter = |id| {
        let ticks = (0..600).scan(90_000, |ticks, second| {
            *ticks += rng.below(4);
            Some(loose(id, second * 1_000, *ticks as f64 / 100.0))
        });
        ticks.collect::<Vec<_>>()
    };
    let mut samples = EncodedRuns::of(&(0..10).flat_map(counter).collect::<Vec<_>>());
    samples.compress();
    let record = Record::Loose { node: NodeId(-3), class: SeriesClass::Other, samples };
    assert!(bytes(&record).len() < 3_000, "{}", bytes(&record).len());
    assert_eq!(Record::read(record.kind(), &bytes(&record)).unwrap(), record);
}

#[test]
fn arbitrary_bytes_never_panic() {
    let mut rng = SeededRng::new(1);
    let (mut read, mut refused) = (0, 0);
    for record in records() {
        let whole = bytes(&record);
        for _ in 0..3_000 {
            let mut damaged = whole.clone();
            for _ in 0..=rng.below(3) {
                let at = rng.below(damaged.len() as u64) as usize;
                damaged[at] ^= 1 << rng.below(8);
            }
            match Record::read(record.kind(), &damaged) {
                // Any accepted record has exactly one encoding.
                Ok(other) => {
                    read += 1;
                    let again = bytes(&other);
                    assert_eq!(Record::read(other.kind(), &again).unwrap(), other);
                }
                Err(_) => refused += 1,
            }
        }
    }
    assert!(read > 1_000 && refused > 1_000, "{read} {refused}");
}

#[test]
fn base_with_consecutive_ids_is_compact() {
    let columns =
        (0..800).map(|id| Column { id: Some(SeriesId(id)), form: CellForm::COUNT, group: 0 }).collect();
    let groups = vec![Group { window: Window::Short, class: SeriesClass::System }];
    let layout = Layout { groups, columns, ..Layout::default() };
    let Some(Record::Base(base)) = records().into_iter().next() else { panic!("the first is a base") };
    assert!(bytes(&Record::Base(Base { layout: layout.into(), ..base })).len() < 100);
}
