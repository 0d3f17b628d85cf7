//! Tests of retention, backfill and loss reporting in the disk spool, including disk failures.

use super::*;
use crate::encode::Changes;
use crate::session::{AgentInfo, HeldFrames, Session};
use crate::spool::{Config, Spool};
use crate::testing::{at, series, tick};
use quorate_common::compress::unpack;
use quorate_common::disk::{Fault, MemoryDisk, Operation};
use quorate_common::model::backfill::{self, Backfill};
use quorate_common::model::node::HostFacts;
use quorate_common::model::session::{AgentMessage, SeqRange};
use quorate_common::rng::SeededRng;
use quorate_proto::convert::{RegisterLimits, SessionReader, SessionWriter};
use std::collections::BTreeSet;

const DIRECTORY: &str = "/spool";
const BOOT: [u8; 16] = [7; 16];

fn epoch(order: u64) -> Epoch {
    Epoch { order, nonce: order * 100 }
}

fn open(disk: &MemoryDisk, order: u64, bytes_max: u64) -> Log {
    let rng = Box::new(SeededRng::new(order));
    Log::open(Arc::new(disk.clone()), Path::new(DIRECTORY), bytes_max, (epoch(order), BOOT), rng).unwrap()
}

fn push(log: &mut Log, ticks: std::ops::RangeInclusive<u64>) {
    ticks.for_each(|seq| log.push(&tick(seq)));
}

/// What is registered after the first tick.
fn base() -> Catalogue {
    let mut base = Catalogue::default();
    base.apply(&tick(1).changes);
    base
}

fn known(order: u64, durable: u64) -> Known {
    Known { epoch: epoch(order), durable, ..Known::default() }
}

/// The frames of a segment, as an aggregator reads them.
fn frames(piece: &backfill::Piece) -> Vec<u64> {
    let bytes = unpack(&piece.packed, 1 << 20).unwrap();
    let messages = SessionReader::new(RegisterLimits { series_max: 10 }).all(&bytes).unwrap();
    assert!(matches!(messages.first(), Some(AgentMessage::Register(_))), "a piece needs nothing before it");
    assert_eq!(piece.boot_id, BOOT);
    messages
        .iter()
        .filter_map(|m| if let AgentMessage::Frame(frame) = m { Some(frame.seq) } else { None })
        .collect()
}

/// Simulates an aggregator that accepts everything. Returns one epoch's received and lost frames.
fn drain(log: &mut Log, order: u64) -> (BTreeSet<u64>, BTreeSet<u64>) {
    let (mut came, mut lost) = (BTreeSet::new(), BTreeSet::new());
    for _ in 0..1000 {
        let Some(message) = log.due() else { return (came, lost) };
        match message {
            Backfill::Piece(piece) if piece.epoch == epoch(order) => came.extend(frames(&piece)),
            Backfill::Loss(loss) if loss.epoch == epoch(order) => {
                lost.extend((loss.first..=loss.last).filter(|seq| !came.contains(seq)));
            }
            other => panic!("{other:?}"),
        }
        let above = came.union(&lost).map(|&seq| SeqRange { first: seq, last: seq });
        log.known(Known { epoch: epoch(order), durable: 0, above: joined(above), refused: None });
    }
    panic!("it never ends");
}

fn joined(all: impl Iterator<Item = SeqRange>) -> Vec<SeqRange> {
    all.fold(Vec::new(), |mut ranges: Vec<SeqRange>, next| {
        match ranges.last_mut() {
            Some(before) if before.last + 1 == next.first => before.last = next.last,
            _ => ranges.push(next),
        }
        ranges
    })
}

#[test]
fn never_backfills_ticks_acknowledged_in_time() {
    let disk = MemoryDisk::default();
    let mut log = open(&disk, 1, 1 << 20);
    for seq in 1..=300 {
        log.push(&tick(seq));
        log.known(known(1, seq.saturating_sub(4)));
        assert!(!log.has_due() && log.due().is_none(), "tick {seq}");
    }
    assert!(log.size().0 <= 2, "{:?}", log.size());
    log.known(known(1, 300));
    assert_eq!(disk.list(Path::new(DIRECTORY)).unwrap().len(), 1, "the open piece");
}

#[test]
fn backfills_until_acknowledged() {
    let mut log = open(&MemoryDisk::default(), 1, 1 << 20);
    push(&mut log, 1..=150);
    assert_eq!(log.held(), [Held { epoch: epoch(1), first: 1, last: 150 }]);
    let first = log.due().unwrap();
    assert_eq!(log.due().unwrap(), first);
    let Backfill::Piece(piece) = &first else { panic!("{first:?}") };
    assert_eq!(frames(piece), (1..=64).collect::<Vec<_>>());
    log.known(known(1, 64));
    let (came, lost) = drain(&mut log, 1);
    assert_eq!((came, lost), ((65..=150).collect(), BTreeSet::new()));
    assert!(!log.has_due());
    assert_eq!(log.held(), []);
}

#[test]
fn the_newest_are_left_to_the_session() {
    let mut log = open(&MemoryDisk::default(), 1, 1 << 20);
    push(&mut log, 1..=10);
    assert!(!log.has_due());
    push(&mut log, 11..=11);
    assert!(log.has_due(), "the first has waited for ten seconds");
    log.known(known(1, 1));
    assert!(!log.has_due());
}

#[test]
fn slow_sampling_waits_for_next_ack() {
    for interval in [4_u64, 10, 30, 60] {
        let mut log = open(&MemoryDisk::default(), 1, 1 << 20);
        let sample = |log: &mut Log, round: u64| log.push(&Tick { at: at(interval * round), ..tick(round) });
        for round in 1..=20 {
            sample(&mut log, round);
            assert!(!log.has_due() && !log.is_late(), "round {round}, {interval} s apart");
            // A tick's acknowledgement reports the previous tick as durable.
            log.known(known(1, round - 1));
        }
        (21..=25).for_each(|round| sample(&mut log, round));
        assert!(log.has_due() && log.is_late(), "nobody answers, {interval} s apart");
    }
}

#[test]
fn is_late_until_acknowledged() {
    let mut log = open(&MemoryDisk::default(), 1, 1 << 20);
    for seq in 1..=40 {
        log.push(&tick(seq));
        assert!(!log.is_late(), "tick {seq}");
        // Only occasionally, like an aggregator's responses.
        if seq % 4 == 0 {
            log.known(known(1, seq - 1));
        }
    }
    let late: Vec<u64> = (41..=50)
        .filter(|seq| {
            log.push(&tick(*seq));
            log.is_late()
        })
        .collect();
    assert_eq!(late, [47, 48, 49, 50], "the last answer was that 39 is durable");
    log.known(known(1, 50));
    assert!(!log.is_late());
}

#[test]
fn backfills_previous_run() {
    let disk = MemoryDisk::default();
    push(&mut open(&disk, 1, 1 << 20), 1..=70);
    let mut log = open(&disk, 2, 1 << 20);
    push(&mut log, 1..=3);
    let held = |order, first, last| Held { epoch: epoch(order), first, last };
    assert_eq!(log.held(), [held(1, 1, 70), held(2, 1, 3)]);
    let (came, lost) = drain(&mut log, 1);
    assert_eq!((came, lost), ((1..=70).collect(), BTreeSet::new()));
    assert_eq!(log.held(), [held(1, 1, 70), held(2, 1, 3)], "a power cut may bring it back");
    log.sync();
    assert_eq!(log.held(), [held(2, 1, 3)]);
}

#[test]
fn evicts_oldest_and_reports_loss_after_restart() {
    let disk = MemoryDisk::default();
    let mut log = open(&disk, 1, 4_000);
    push(&mut log, 1..=500);
    assert!(log.size().1 <= 4_000 + 64 * 40, "{:?}", log.size());
    assert_eq!(log.held()[0], Held { epoch: epoch(1), first: 1, last: 500 }, "a loss must be declared");
    drop(log);
    disk.cut_power(&mut SeededRng::new(1));
    let mut log = open(&disk, 2, 4_000);
    let Some(Backfill::Loss(loss)) = log.due() else { panic!("no loss") };
    assert_eq!((loss.first, loss.cause), (1, LossCause::Overflow));
    assert_eq!(loss.last % 64, 0, "whole pieces");
}

#[test]
fn corrupt_byte_loses_rest_of_segment() {
    let disk = MemoryDisk::default();
    push(&mut open(&disk, 1, 1 << 20), 1..=70);
    let names = disk.list(Path::new(DIRECTORY)).unwrap();
    let path = Path::new(DIRECTORY).join(&names[0]);
    let content = disk.read(&path, 1 << 20).unwrap();
    let second = disk.read(&Path::new(DIRECTORY).join(&names[1]), 1 << 20).unwrap();
    for at in 0..content.len() {
        let disk = MemoryDisk::default();
        let mut damaged = content.clone();
        damaged[at] ^= 1 << (at % 8);
        disk.write_atomic(&path, &damaged).unwrap();
        disk.write_atomic(&Path::new(DIRECTORY).join(&names[1]), &second).unwrap();
        let (came, lost) = drain(&mut open(&disk, 2, 1 << 20), 1);
        assert!((65..=70).all(|seq| came.contains(&seq)), "byte {at}: another piece is hit");
        assert!(came.is_disjoint(&lost), "byte {at}");
        // The very last record may be taken for one that was never finished.
        assert!(
            (1..=63).all(|seq| came.contains(&seq) || lost.contains(&seq)),
            "byte {at}: {came:?} {lost:?}"
        );
    }
}

/// What becomes of the files of two segments.
type Change = fn(&[u8], &[u8]) -> [Vec<u8>; 2];

#[test]
fn corrupt_files_do_not_block_backfill() {
    let changes: [(&str, Change, u64); 4] = [
        ("zeroed", |one, other| [vec![0; one.len()], other.to_vec()], 65),
        ("empty", |_, other| [Vec::new(), other.to_vec()], 65),
        ("of another program", |_, other| [b"#!/bin/sh\n".to_vec(), other.to_vec()], 65),
        ("swapped", |one, other| [other.to_vec(), one.to_vec()], 129),
    ];
    for (what, change, whole_from) in changes {
        let disk = MemoryDisk::default();
        push(&mut open(&disk, 1, 1 << 20), 1..=150);
        let names = disk.list(Path::new(DIRECTORY)).unwrap();
        let paths = [0, 1].map(|at| Path::new(DIRECTORY).join(&names[at]));
        let [one, other] = paths.each_ref().map(|path| disk.read(path, 1 << 20).unwrap());
        for (path, content) in paths.iter().zip(change(&one, &other)) {
            disk.write_atomic(path, &content).unwrap();
        }
        let mut log = open(&disk, 2, 1 << 20);
        // The aggregator treats unlisted frames as lost.
        assert!(!log.held().iter().any(|held| (held.first..=held.last).contains(&2)), "{what}");
        let (came, lost) = drain(&mut log, 1);
        assert_eq!(came, (whole_from..=150).collect(), "{what}");
        assert_eq!(lost, [1, 65].into_iter().filter(|first| *first < whole_from).collect(), "{what}");
    }
}

#[test]
fn sends_prefix_of_truncated_segment() {
    let disk = MemoryDisk::default();
    push(&mut open(&disk, 1, 1 << 20), 1..=20);
    let path = Path::new(DIRECTORY).join(&disk.list(Path::new(DIRECTORY)).unwrap()[0]);
    let content = disk.read(&path, 1 << 20).unwrap();
    let mut before = 0;
    for length in 0..content.len() {
        let disk = MemoryDisk::default();
        disk.write_atomic(&path, &content[..length]).unwrap();
        let (came, _) = drain(&mut open(&disk, 2, 1 << 20), 1);
        assert_eq!(came, (1..=came.len() as u64).collect());
        assert!(came.len() >= before, "{length}");
        before = came.len();
    }
    assert_eq!(before, 19);
}

#[test]
fn reports_loss_and_recovers_from_full_disk() {
    let disk = MemoryDisk::default();
    let mut log = open(&disk, 1, 1 << 20);
    push(&mut log, 1..=20);
    disk.limit(Some(0));
    push(&mut log, 21..=30);
    disk.limit(None);
    push(&mut log, 31..=60);
    let (came, lost) = drain(&mut log, 1);
    assert!(lost.iter().all(|seq| (21..=35).contains(seq)) && lost.len() >= 10, "{lost:?}");
    assert!((1..=60).all(|seq| came.contains(&seq) || lost.contains(&seq)));
}

#[test]
fn reports_unwritten_ticks_once_too_old_for_session() {
    let disk = MemoryDisk::default();
    disk.limit(Some(0));
    let mut log = open(&disk, 1, 1 << 20);
    for seq in 1..=30 {
        log.push(&tick(seq));
        log.known(known(1, seq.saturating_sub(4)));
        assert!(!log.has_due(), "a session carries tick {seq}");
    }
    push(&mut log, 31..=60);
    let Some(Backfill::Loss(loss)) = log.due() else { panic!("no loss") };
    assert_eq!((loss.last, loss.cause), (50, LossCause::Unwritten), "the newest may still be carried");
    assert_eq!(log.held(), [Held { epoch: epoch(1), first: 1, last: 60 }]);
    log.known(known(1, 60));
    assert!(!log.has_due() && log.due().is_none());
}

#[test]
fn each_tick_is_sent_or_reported_lost_after_any_disk_error() {
    for operation in [Operation::Read, Operation::Write, Operation::Sync, Operation::Remove] {
        for after in 0..40 {
            let disk = MemoryDisk::default();
            let mut log = open(&disk, 1, 3_000);
            disk.fail(Fault { operation, after, error: std::io::ErrorKind::StorageFull });
            let (mut came, mut lost) = (BTreeSet::new(), BTreeSet::new());
            for seq in 1..=200 {
                log.push(&tick(seq));
                log.sync();
                if seq % 90 == 0 {
                    let (some, none) = drain(&mut log, 1);
                    came.extend(some);
                    lost.extend(none);
                }
            }
            push(&mut log, 201..=212);
            let (some, none) = drain(&mut log, 1);
            came.extend(some);
            lost.extend(none);
            assert!((1..=200).all(|seq| came.contains(&seq) || lost.contains(&seq)), "{operation:?} {after}");
        }
    }
}

/// The epochs that a Hello names, as an aggregator reads it.
fn named(log: &Log) -> BTreeSet<Epoch> {
    let me =
        AgentInfo { epoch: log.run.epoch, boot_id: BOOT, interval_ms: 1000, facts: HostFacts::default() };
    let mut spool = Spool::new(Config::default());
    spool.push(tick(9));
    let holding = HeldFrames::backed(me.epoch, &spool, log.held(), at(9).boot);
    let message = SessionWriter::default().write(Session::begin(&me, holding, at(9)).1);
    match SessionReader::new(RegisterLimits { series_max: 10 }).read(message).unwrap() {
        AgentMessage::Hello(hello) => hello.held.iter().map(|held| held.epoch).collect(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn accounts_for_three_hundred_offline_epochs() {
    let disk = MemoryDisk::default();
    for order in 1..=300 {
        let mut log = open(&disk, order, 1 << 20);
        push(&mut log, 1..=1);
        log.rebase(base());
        push(&mut log, 2..=2);
    }
    let mut log = open(&disk, 301, 1 << 20);
    push(&mut log, 1..=1);
    // Epochs of which the aggregator has the first of two segments. It closes them unless they are listed.
    let (mut begun, mut came) = (BTreeSet::from([epoch(301)]), 0);
    while log.has_due() {
        let named = named(&log);
        assert!(begun.is_subset(&named), "{begun:?} of {named:?}");
        // The link breaks after every seventh segment.
        for _ in 0..7 {
            let Some(Backfill::Piece(piece)) = log.due() else { break };
            came += 1;
            let durable = frames(&piece)[0];
            if durable == 1 {
                begun.insert(piece.epoch);
            } else {
                begun.remove(&piece.epoch);
            }
            log.known(Known { epoch: piece.epoch, durable, ..Known::default() });
        }
    }
    assert_eq!(came, 600);
}

#[test]
fn reports_losses_of_many_epochs() {
    let disk = MemoryDisk::default();
    // There is room for only a few segments.
    (1..=300).for_each(|order| push(&mut open(&disk, order, 1_000), 1..=1));
    let mut log = open(&disk, 301, 1_000);
    push(&mut log, 1..=1);
    let mut reported = Vec::new();
    while let Some(message) = log.due() {
        let named = named(&log);
        let epoch = match message {
            Backfill::Piece(piece) => piece.epoch,
            Backfill::Loss(loss) => {
                assert_eq!(
                    (loss.collected_total, loss.cause),
                    (1, LossCause::Overflow),
                    "its count is there"
                );
                loss.epoch
            }
        };
        assert!(named.contains(&epoch), "{epoch:?} is sent, and may be ended");
        reported.push(epoch);
        log.known(Known { epoch, durable: 1, ..Known::default() });
    }
    assert_eq!(reported, (1..=300).map(epoch).collect::<Vec<_>>());
}

#[test]
fn reports_skipped_ticks_as_lost() {
    let mut log = open(&MemoryDisk::default(), 1, 1 << 20);
    push(&mut log, 1..=5);
    log.rebase(base());
    push(&mut log, 9..=30);
    let (came, lost) = drain(&mut log, 1);
    assert_eq!(lost, (6..=8).collect());
    assert_eq!(came.len(), 27);
}

#[test]
fn does_not_resend_rejected_segment() {
    let mut log = open(&MemoryDisk::default(), 1, 1 << 20);
    push(&mut log, 1..=100);
    let Some(Backfill::Piece(piece)) = log.due() else { panic!("no piece") };
    log.known(Known { epoch: piece.epoch, refused: Some("no".into()), ..Known::default() });
    let Some(Backfill::Loss(loss)) = log.due() else { panic!("no loss") };
    assert_eq!((loss.first, loss.last, loss.cause), (1, 64, LossCause::Damaged));
    let (came, lost) = drain(&mut log, 1);
    assert_eq!((came, lost), ((65..=100).collect(), (1..=64).collect()));
}

#[test]
fn synced_ticks_survive_a_power_cut() {
    for seed in 0..50 {
        let disk = MemoryDisk::default();
        let mut log = open(&disk, 1, 1 << 20);
        push(&mut log, 1..=75);
        log.sync();
        push(&mut log, 76..=80);
        disk.cut_power(&mut SeededRng::new(seed));
        let (came, lost) = drain(&mut open(&disk, 2, 1 << 20), 1);
        assert!(came.is_superset(&(1..=75).collect()), "seed {seed}: {came:?} {lost:?}");
    }
}

#[test]
fn many_application_series_get_longer_segments() {
    let mut base = base();
    let class = quorate_common::model::series::SeriesClass::Other;
    base.groups.push(crate::encode::GroupInfo { class, ..crate::testing::group(1, 1000) });
    let series = crate::testing::series(0, 0);
    base.series.extend((1..=800).map(|slot| crate::encode::NewSeries { group: 1, slot, ..series.clone() }));
    let mut log = open(&MemoryDisk::default(), 1, u64::MAX);
    log.rebase(base);
    push(&mut log, 2..=200);
    assert_eq!(log.closed.iter().map(|entry| entry.last + 1 - entry.first).collect::<Vec<_>>(), [164]);
}

fn leader(term: u64, replicated: u64) -> Checkpoint {
    Checkpoint { term, replicated: Some(replicated) }
}

/// The frames of the next backfill message, which must be a piece. A query has none.
fn next_frames(log: &mut Log) -> Vec<u64> {
    match log.due() {
        Some(Backfill::Piece(piece)) if unpack(&piece.packed, 1 << 20).unwrap().is_empty() => Vec::new(),
        Some(Backfill::Piece(piece)) => frames(&piece),
        other => panic!("{other:?}"),
    }
}

#[test]
fn holds_back_until_replicated_and_resends_under_a_new_term() {
    let mut log = open(&MemoryDisk::default(), 1, 1 << 20);
    push(&mut log, 1..=150);
    log.acknowledged(known(1, 150), leader(1, 70));
    assert!(!log.has_due() && !log.is_late());
    assert_eq!(log.held(), [Held { epoch: epoch(1), first: 65, last: 150 }]);
    log.acknowledged(known(1, 70), leader(2, 70));
    log.backfilled(known(1, 150), leader(1, 70));
    assert_eq!(next_frames(&mut log), Vec::from_iter(65..=128), "the former leader's response is ignored");
    log.backfilled(known(1, 128), leader(2, 70));
    assert_eq!(next_frames(&mut log), Vec::from_iter(129..=150), "the open segment");
    log.acknowledged(known(1, 150), leader(2, 150));
    assert_eq!(log.held(), []);
}

#[test]
fn asks_before_resending_an_earlier_epoch() {
    let disk = MemoryDisk::default();
    push(&mut open(&disk, 1, 1 << 20), 1..=70);
    let mut log = open(&disk, 2, 1 << 20);
    for (term, mark) in [(1, 0), (1, 5), (2, 5)] {
        log.acknowledged(known(2, 0), leader(term, mark));
        assert_eq!(next_frames(&mut log), [0; 0]);
        log.backfilled(known(1, if term == 1 { 70 } else { 64 }), leader(term, 60));
        assert_eq!(log.has_due(), term == 2);
    }
    assert_eq!(next_frames(&mut log), Vec::from_iter(65..=70));
    log.backfilled(known(1, 70), leader(2, 70));
    assert_eq!((log.size(), log.has_due()), ((0, 0), false));
}

#[test]
fn full_spool_drops_held_back_data_first_and_declares_it_only_to_a_leader_without_it() {
    let mut sized = open(&MemoryDisk::default(), 1, 1 << 20);
    push(&mut sized, 1..=150);
    let mut log = open(&MemoryDisk::default(), 1, sized.size().1);
    push(&mut log, 1..=140);
    let above = |last| Known { above: vec![SeqRange { first: 65, last }], ..known(1, 0) };
    log.acknowledged(above(140), leader(1, 0));
    push(&mut log, 141..=160);
    assert_eq!(next_frames(&mut log), Vec::from_iter(1..=64), "older, but not delivered");
    log.acknowledged(known(1, 160), leader(1, 64));
    assert!(!log.has_due());
    log.acknowledged(known(1, 64), leader(2, 64));
    let Some(Backfill::Loss(loss)) = log.due() else { panic!("no loss") };
    assert_eq!((loss.first, loss.last, loss.cause), (65, 128, LossCause::Overflow));
}

#[test]
fn declares_deleted_frames_that_a_new_leader_waits_for() {
    let mut log = open(&MemoryDisk::default(), 1, 1 << 20);
    push(&mut log, 1..=100);
    log.acknowledged(known(1, 100), Checkpoint { term: 1, replicated: None });
    log.acknowledged(known(1, 60), Checkpoint { term: 2, replicated: None });
    let Some(Backfill::Loss(loss)) = log.due() else { panic!("no loss") };
    assert_eq!((loss.first, loss.last), (61, 64));
}

#[test]
fn a_segment_registers_all_packed_series_that_are_live() {
    let mut log = open(&MemoryDisk::default(), 1, 1 << 20);
    let registered = (1..5_000).map(|slot| series(0, slot)).collect();
    log.push(&tick(1));
    log.push(&Tick { changes: Changes { registered, ..Changes::default() }.into(), ..tick(2) });
    log.push(&Tick {
        changes: Changes { retired: (1..1_500).collect(), ..Changes::default() }.into(),
        ..tick(3)
    });
    log.close();
    log.push(&tick(4));
    let (segment, _) = segment::read(&*log.disk, log.open.as_ref().unwrap().path()).unwrap();
    let bytes = unpack(&segment.pack(epoch(1)).unwrap().packed, 1 << 20).unwrap();
    let mut found = Vec::new();
    for message in SessionReader::new(RegisterLimits { series_max: 5_000 }).all(&bytes).unwrap() {
        let AgentMessage::Register(register) = message else { continue };
        for group in register.groups {
            assert_eq!(group.first_index as usize, found.len());
            found.extend(group.series);
        }
    }
    assert!(found.into_iter().eq([0].into_iter().chain(1_500..5_000).map(|slot| series(0, slot).spec)));
}
