//! The spool under power cuts, disk errors and corruption.

use super::*;
use quorate_common::disk::{Fault, MemoryDisk, Operation};
use quorate_common::rng::SeededRng;
use quorate_logs::{HoldBack, LeaderRun};

fn open(disk: &MemoryDisk) -> Spool {
    Spool::open(Arc::new(disk.clone()), Path::new("/logs"), 0).unwrap()
}

/// A batch of the numbers in a range, and the position after them.
fn record(numbers: std::ops::Range<u64>) -> Record {
    let positions = [("offset".to_owned(), numbers.end.into())].into();
    let times = Some((numbers.start as i64, numbers.end as i64 - 1));
    Record { batch: Some(serde_json::to_vec(&numbers.collect::<Vec<_>>()).unwrap()), positions, times }
}

/// Stores each number of a spool ID once, as the aggregator does.
#[derive(Default)]
struct Receiver {
    watermarks: BTreeMap<u64, u64>,
    last_batches: BTreeMap<u64, Vec<u8>>,
    stored: Vec<u64>,
    renewals: usize,
}

impl Receiver {
    fn deliver(&mut self, spool: &mut Spool, is_acknowledged: bool) {
        let mut sent = 0;
        while let Some(shipment) = spool.next(sent, 0).unwrap() {
            sent = shipment.sequence;
            let last = self.watermarks.entry(shipment.spool_id).or_default();
            assert!(shipment.acknowledged <= *last, "the aggregator would declare a gap");
            let batch = spool.note_sent(&shipment);
            let differs = sent == *last && self.last_batches[&shipment.spool_id] != shipment.batch;
            let known = if differs { u64::MAX } else { *last };
            if spool.renew_id_if_reused(batch, known) {
                self.renewals += 1;
                sent = 0;
                continue;
            }
            if sent > *last {
                assert!(*last == 0 || sent == *last + 1);
                self.stored.extend(serde_json::from_slice::<Vec<u64>>(&shipment.batch).unwrap());
                *last = sent;
                self.last_batches.insert(shipment.spool_id, shipment.batch);
            }
            if is_acknowledged && !spool.is_unconfirmed(batch, known) {
                spool.acknowledge(sent, 0);
            }
        }
    }
}

fn offset(spool: &Spool) -> u64 {
    spool.positions().get("offset").and_then(Value::as_u64).unwrap_or(0)
}

#[test]
fn delivers_each_line_once_despite_power_cuts_and_disk_errors() {
    for seed in 0..200 {
        let (disk, mut rng) = (MemoryDisk::default(), SeededRng::new(seed));
        let (mut spool, mut receiver, mut read) = (open(&disk), Receiver::default(), 0);
        // Lines that were sent from memory, and whose positions a power cut has lost.
        let (mut repeatable, mut failing_since) = (Vec::new(), 0);
        for _ in 0..200 {
            if spool.failure().is_none() {
                failing_since = read;
            }
            match rng.below(8) {
                0 => {
                    let was_failing = spool.failure().is_some();
                    disk.heal();
                    disk.cut_power(&mut rng);
                    spool = open(&disk);
                    let lost = offset(&spool)..std::mem::replace(&mut read, offset(&spool));
                    assert!(was_failing || lost.is_empty(), "seed {seed}");
                    repeatable.extend(if was_failing { failing_since..lost.end } else { 0..0 });
                }
                1 => {
                    let operation =
                        [Operation::Write, Operation::Sync, Operation::Remove][rng.below(3) as usize];
                    disk.fail(Fault { operation, after: 0, error: io::ErrorKind::StorageFull });
                }
                2 | 3 => receiver.deliver(&mut spool, rng.below(2) == 0),
                4 => drop(spool.trim(rng.below(4) > 0)),
                _ => {
                    let end = read + 1 + rng.below(3);
                    spool.commit(&mut vec![record(std::mem::replace(&mut read, end)..end)]);
                }
            }
        }
        disk.heal();
        receiver.deliver(&mut spool, true);
        spool.trim(true).unwrap();
        for line in 0..read {
            let copies = receiver.stored.iter().filter(|stored| **stored == line).count();
            assert!(
                copies == 1 || copies > 1 && repeatable.contains(&line),
                "seed {seed}: {line} × {copies}"
            );
        }
        assert_eq!((spool.backlog_bytes(), spool.segments.len(), receiver.renewals), (0, 0, 0));
    }
}

#[test]
fn sends_from_memory_on_a_full_disk_and_repeats_nothing_after_a_restart() {
    let (disk, mut receiver) = (MemoryDisk::default(), Receiver::default());
    let mut spool = open(&disk);
    spool.commit(&mut vec![record(0..2)]);
    let files = disk.list(Path::new("/logs")).unwrap();
    let used = files.iter().map(|name| disk.length(&Path::new("/logs").join(name)).unwrap()).sum();
    disk.limit(Some(used));
    spool.commit(&mut vec![record(2..4)]);
    receiver.deliver(&mut spool, true);
    spool.trim(false).unwrap();
    assert_eq!((&*receiver.stored, spool.failure().is_some()), (&[0, 1, 2, 3][..], true));

    let mut spool = open(&disk);
    assert_eq!(offset(&spool), 4);
    spool.commit(&mut vec![record(4..5)]);
    receiver.deliver(&mut spool, false);
    disk.limit(None);
    spool.trim(true).unwrap();
    assert!(spool.failure().is_none());
    spool.commit(&mut vec![record(5..6)]);
    receiver.deliver(&mut open(&disk), true);
    assert_eq!(receiver.stored, [0, 1, 2, 3, 4, 5]);
}

#[test]
fn declares_a_corrupt_batch_and_keeps_its_neighbours() {
    let disk = MemoryDisk::default();
    let mut spool = open(&disk);
    spool.commit(&mut vec![record(0..1), record(1..2), record(2..3)]);
    let (path, at) = (&spool.segments[0].path, spool.segments[0].records[1].1 as usize);
    let mut content = disk.read(path, 1000).unwrap();
    content[at + 20] ^= 1;
    disk.write_atomic(path, &content).unwrap();
    disk.write_atomic(Path::new("/logs/checkpoint.json"), b"{").unwrap();

    let reopened = open(&disk);
    let [first, second, third] = [0, 1, 2].map(|sent| reopened.next(sent, 9).unwrap().unwrap());
    assert_eq!((first.spool_id, &*first.batch, &*third.batch), (spool.state.id, &b"[0]"[..], &b"[2]"[..]));
    let batch = Batch::decode(&second.batch).unwrap();
    assert_eq!(Gap::parse(batch.entries().next().unwrap().1.line).unwrap().cause, "spool_corrupt");
}

/// The numbers of the batches that are due.
fn due(spool: &Spool) -> Vec<u64> {
    let next = |sent| spool.next(sent, 0).unwrap().map(|shipment| shipment.sequence);
    std::iter::successors(next(0), |sent| next(*sent)).collect()
}

/// The first and last batch, the time range and the export state of each deleted range.
fn deleted(spool: &Spool) -> Vec<(u64, u64, i64, i64, bool)> {
    let ranges = spool.deleted(spool.state.id).into_iter();
    ranges.map(|it| (it.first, it.last, it.from_ns, it.to_ns, it.is_exported)).collect()
}

/// A spool whose leader has stored batch N, of the lines 10 N to 10 N + 9, at time N.
fn holding(disk: &MemoryDisk, count: u64) -> Spool {
    let mut spool = open(disk);
    spool.follow(LeaderRun::new(1, "default"));
    for number in 1..=count {
        spool.commit(&mut vec![record(10 * number..10 * number + 10)]);
        spool.hold_back(number, HoldBack::new(number as i64, 0, 0), 0);
    }
    spool
}

#[test]
fn resends_held_batches_only_to_another_leader() {
    let disk = MemoryDisk::default();
    let mut spool = holding(&disk, 4);
    spool.hold_back(0, HoldBack::new(9, 3, 3), 0);
    spool.trim(true).unwrap();
    let mut restarted = open(&disk);
    restarted.follow(LeaderRun::new(1, "default"));
    assert_eq!((due(&restarted), restarted.backlog_bytes()), (vec![], 0));
    restarted.follow(LeaderRun::new(2, "default"));
    assert_eq!((due(&restarted), deleted(&restarted)), (vec![3, 4], vec![(1, 2, 10, 29, true)]));
    assert_eq!(restarted.next(0, 0).unwrap().unwrap().acknowledged, 2);

    // The first leader lacks only the batches after its own, so they get a range of their own.
    spool.follow(LeaderRun::new(2, "default"));
    spool.commit(&mut vec![record(50..60)]);
    spool.hold_back(5, HoldBack::new(1, 0, 0), 0);
    spool.hold_back(5, HoldBack::new(2, 2, 2), 0);
    assert_eq!(deleted(&spool), [(1, 4, 10, 49, true), (5, 5, 50, 59, true)]);
}

#[test]
fn a_full_spool_gives_up_held_batches_and_no_others() {
    let mut spool = holding(&MemoryDisk::default(), 3);
    spool.commit(&mut vec![record(40..50)]);
    let room = spool.bytes_after(2);
    spool.make_room(room);
    assert_eq!((deleted(&spool), spool.is_full(room)), (vec![(1, 2, 10, 29, false)], false));
    spool.make_room(1);
    assert_eq!((deleted(&spool), due(&spool)), (vec![(1, 3, 10, 39, false)], vec![4]));
    spool.hold_back(3, HoldBack::new(9, 0, 9), 0);
    assert_eq!(deleted(&spool), [(1, 3, 10, 39, true)], "they were exported after all");
}

fn snapshot(disk: &MemoryDisk) -> MemoryDisk {
    let copy = MemoryDisk::default();
    for name in disk.list(Path::new("/logs")).unwrap() {
        let path = Path::new("/logs").join(name);
        copy.write_atomic(&path, &disk.read(&path, FILE_BYTES_MAX).unwrap()).unwrap();
    }
    copy
}

/// A spool that has delivered the lines 0 and 1, and its snapshot from between them.
fn forked() -> (Spool, MemoryDisk, Receiver) {
    let (disk, mut receiver) = (MemoryDisk::default(), Receiver::default());
    let mut spool = open(&disk);
    spool.commit(&mut vec![record(0..1)]);
    receiver.deliver(&mut spool, true);
    spool.trim(true).unwrap();
    let copy = snapshot(&disk);
    spool.commit(&mut vec![record(1..2)]);
    receiver.deliver(&mut spool, true);
    (spool, copy, receiver)
}

#[test]
fn a_resend_after_a_restart_keeps_the_id() {
    let (disk, mut receiver) = (MemoryDisk::default(), Receiver::default());
    for line in 0..3 {
        let mut spool = open(&disk);
        spool.commit(&mut vec![record(line..line + 1)]);
        receiver.deliver(&mut spool, false);
    }
    assert_eq!((receiver.stored, receiver.renewals), (vec![0, 1, 2], 0));
}

#[test]
fn a_backlog_sent_from_an_unwritable_disk_is_stored_once() {
    let (disk, mut receiver) = (MemoryDisk::default(), Receiver::default());
    let mut spool = open(&disk);
    spool.commit(&mut vec![record(0..1), record(1..2)]);
    for _ in 0..4 {
        disk.fail(Fault { operation: Operation::Write, after: 0, error: io::ErrorKind::StorageFull });
    }
    receiver.deliver(&mut spool, false);
    disk.heal();
    receiver.deliver(&mut open(&disk), true);
    assert_eq!((receiver.stored, receiver.renewals), (vec![0, 1], 0));
}

#[test]
fn no_restart_lost_reply_or_full_disk_hides_a_revert() {
    for (spooled, event) in
        (1..=3).flat_map(|count| ["restart", "lost replies", "full disk"].map(|it| (count, it)))
    {
        let (mut original, copy, mut receiver) = forked();
        original.commit(&mut vec![record(2..3)]);
        receiver.deliver(&mut original, true);
        let mut records = vec![record(3..4), record(4..5), record(5..6), record(6..7)];
        let mut later = records.split_off(spooled);
        let mut spool = open(&copy);
        spool.commit(&mut records);
        match event {
            "restart" => spool = open(&copy),
            "lost replies" => spool.state.sent_max = spool.last_sequence(),
            _ => copy.limit(Some(0)),
        }
        spool.commit(&mut later);
        receiver.deliver(&mut spool, true);
        assert_eq!(
            (receiver.stored, receiver.renewals),
            (vec![0, 1, 2, 3, 4, 5, 6], 1),
            "{spooled}, {event}"
        );
        assert!(due(&spool).is_empty());
    }
}

#[test]
fn lost_positions_are_declared_once() {
    for content in [None, Some(""), Some("{")] {
        let (disk, path) = (MemoryDisk::default(), Path::new("/logs/checkpoint.json"));
        assert!(due(&open(&disk)).is_empty());
        content.map_or_else(|| disk.remove(path), |text| disk.write_atomic(path, text.as_bytes())).unwrap();
        for _ in 0..2 {
            let spool = open(&disk);
            assert_eq!(due(&spool), [1]);
            let batch = Batch::decode(&spool.next(0, 0).unwrap().unwrap().batch).unwrap();
            let gap = Gap::parse(batch.entries().next().unwrap().1.line).unwrap();
            assert!(gap.detail.contains("checkpoint.json"), "{}", gap.detail);
        }
    }
}

#[test]
fn a_new_id_describes_the_deleted_batches_of_earlier_ids() {
    let (original, copy, mut receiver) = forked();
    let mut spool = open(&copy);
    spool.commit(&mut vec![record(2..3)]);
    receiver.deliver(&mut spool, true);
    assert_eq!(deleted(&spool), [(2, 2, 2, 2, false)]);
    let earlier: Vec<_> = spool.deleted_before(spool.state.id).iter().map(|it| (it.first, it.last)).collect();
    assert_eq!(earlier, [(1, 1)]);
    assert!(spool.deleted_before(original.state.id).is_empty());
}

#[test]
fn clones_both_deliver_even_on_a_full_disk() {
    for limit in [None, Some(0)] {
        let (mut original, copy, mut receiver) = forked();
        let mut clone = open(&copy);
        for line in [2, 4] {
            clone.commit(&mut vec![record(line..line + 1)]);
            copy.limit(limit);
            receiver.deliver(&mut clone, true);
            original.commit(&mut vec![record(line + 1..line + 2)]);
            receiver.deliver(&mut original, true);
        }
        assert_eq!((receiver.stored, receiver.renewals), (vec![0, 1, 2, 3, 4, 5], 1));
        assert_eq!(clone.failure().is_some(), limit.is_some());
    }
}

#[test]
fn the_numbers_of_an_emptied_segment_are_not_reused() {
    let (spool, _, mut receiver) = forked();
    spool.disk.write_atomic(&spool.segments[0].path, b"").unwrap();
    let mut spool = Spool::open(spool.disk.clone(), Path::new("/logs"), 0).unwrap();
    spool.commit(&mut vec![record(1..3)]);
    receiver.deliver(&mut spool, true);
    assert_eq!(receiver.stored, [0, 1, 1, 2]);
}

#[test]
fn held_batches_keep_their_id_after_a_conflict() {
    let mut spool = holding(&MemoryDisk::default(), 2);
    spool.commit(&mut vec![record(30..40)]);
    let shipment = spool.next(0, 0).unwrap().unwrap();
    let batch = spool.note_sent(&shipment);
    assert!(spool.renew_id_if_reused(batch, 9));
    assert_eq!(due(&spool), [3]);
    assert_eq!([1, 2, 3].map(|number| spool.state.id_of(number) == shipment.spool_id), [true, true, false]);
}

#[test]
fn other_content_under_an_earlier_id_is_sent_again() {
    let mut spool = open(&MemoryDisk::default());
    spool.commit(&mut vec![record(0..1)]);
    let id = spool.state.id;
    spool.state.replace_id(id, 1);
    let shipment = spool.next(0, 0).unwrap().unwrap();
    assert_eq!(shipment.spool_id, id);
    let batch = spool.note_sent(&shipment);
    assert!(spool.renew_id_if_reused(batch, u64::MAX));
    assert_ne!(spool.next(0, 0).unwrap().unwrap().spool_id, id);
}

#[test]
fn a_batch_that_is_corrupted_after_its_delivery_is_no_revert() {
    let (mut spool, mut receiver) = (open(&MemoryDisk::default()), Receiver::default());
    spool.commit(&mut vec![record(0..1), record(1..2)]);
    receiver.deliver(&mut spool, false);
    let path = &spool.segments[0].path;
    let mut content = spool.disk.read(path, FILE_BYTES_MAX).unwrap();
    *content.last_mut().unwrap() ^= 1;
    spool.disk.write_atomic(path, &content).unwrap();
    receiver.deliver(&mut spool, true);
    assert_eq!((receiver.stored, receiver.renewals), (vec![0, 1], 0));
    assert!(due(&spool).is_empty());
}

#[test]
fn a_removed_directory_is_declared() {
    let state = tempfile::tempdir().unwrap();
    let directory = state.path().join("logs");
    for _ in 0..2 {
        assert!(due(&Spool::open_or_create(&directory, 0).unwrap()).is_empty());
    }
    std::fs::remove_dir_all(&directory).unwrap();
    assert_eq!(due(&Spool::open_or_create(&directory, 0).unwrap()), [1]);
    assert_eq!(quorate_common::damaged::list(state.path()), ["logs/checkpoint.json"]);
}

#[test]
fn later_commits_are_durable_without_a_sync_of_the_directory() {
    let disk = MemoryDisk::default();
    let mut spool = open(&disk);
    spool.commit(&mut vec![record(0..1)]);
    let witness = Path::new("/logs/witness");
    disk.write_atomic(witness, b"").unwrap();
    disk.remove(witness).unwrap();

    spool.commit(&mut vec![record(1..2)]);
    disk.cut_power(&mut SeededRng::new(1));
    assert!(disk.length(witness).is_ok(), "its removal was synced");
    assert_eq!(offset(&open(&disk)), 2);
}
