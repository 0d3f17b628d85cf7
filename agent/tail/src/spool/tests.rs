//! The spool under power cuts, disk errors and corruption.

use super::*;
use quorate_common::disk::{Fault, MemoryDisk, Operation};
use quorate_common::rng::SeededRng;

fn open(disk: &MemoryDisk) -> Spool {
    Spool::open(Arc::new(disk.clone()), Path::new("/logs"), 0).unwrap()
}

/// A batch of the numbers in a range, and the position after them.
fn record(numbers: std::ops::Range<u64>) -> Record {
    let positions = [("offset".to_owned(), numbers.end.into())].into();
    Record { batch: Some(serde_json::to_vec(&numbers.collect::<Vec<_>>()).unwrap()), positions }
}

/// Stores each number of a spool ID once, as the aggregator does.
#[derive(Default)]
struct Receiver {
    watermarks: BTreeMap<u64, u64>,
    stored: Vec<u64>,
}

impl Receiver {
    fn deliver(&mut self, spool: &mut Spool, is_acknowledged: bool) {
        let mut sent = 0;
        while let Some(shipment) = spool.next(sent, 0).unwrap() {
            sent = shipment.sequence;
            let last = self.watermarks.entry(shipment.spool_id).or_default();
            assert!(shipment.acknowledged <= *last, "the aggregator would declare a gap");
            if sent > *last {
                assert!(*last == 0 || sent == *last + 1);
                self.stored.extend(serde_json::from_slice::<Vec<u64>>(&shipment.batch).unwrap());
                *last = sent;
            }
        }
        spool.acknowledge(if is_acknowledged { sent } else { 0 }, 0);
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
        assert_eq!((spool.backlog_bytes(), spool.segments.len()), (0, 0));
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
