//! WAL corruption, from a flipped bit to the reported cause.

use super::*;
use quorate_common::clock::Clock;
use quorate_common::disk::{Disk, MemoryDisk};
use quorate_common::quantity::Size;
use quorate_common::rng::SeededRng;
use quorate_tsdb::checkpoint::NodeCheckpoint;
use quorate_tsdb::db::{Config, FileNameRngs};
use std::path::Path;

const FRAMES: u64 = 150;

/// Stands in the WAL window after that of the frames.
struct NextWindow;

impl Clock for NextWindow {
    fn now(&self) -> Now {
        at(300)
    }
}

fn open(disk: &MemoryDisk, seed: u64) -> Arc<Db> {
    let dice: FileNameRngs = [seed, seed + 1].map(|seed| Box::new(SeededRng::new(seed)) as _);
    let config = Config { reserve: Size::from_bytes(4_096), ..Config::default() };
    let store = Db::open_on(Arc::new(disk.clone()), Path::new("d"), config, Arc::new(NextWindow), dice);
    Arc::new(store.unwrap().0)
}

/// The sample counts after a restart on this disk, for an agent that holds no frames.
fn counts(disk: &MemoryDisk, seed: u64) -> (u64, BTreeMap<Cause, u64>) {
    let mut rig = Rig::on(open(disk, seed));
    (rig.seq, rig.collected, rig.seconds) = (FRAMES, FRAMES, FRAMES);
    rig.begin(1);
    rig.tick(&[1]).unwrap();
    let counts = rig.node.delivery.counts();
    assert_eq!((counts.collected, counts.open()), (FRAMES + 1, 0), "{counts:?}");
    (counts.stored, counts.dropped)
}

#[test]
fn unreadable_frames_count_as_damaged_not_lost_on_node() {
    let disk = MemoryDisk::default();
    let mut rig = Rig::on(open(&disk, 1));
    rig.begin(1);
    (1..=FRAMES).for_each(|cell| drop(rig.tick(&[cell.cast_signed()]).unwrap()));
    rig.store.commit().unwrap();
    assert_eq!(counts(&disk, 10), (FRAMES + 1, BTreeMap::new()));
    let names = disk.list(Path::new("d")).unwrap().into_iter();
    let logs = names.filter(|name| name.to_string_lossy().starts_with("log-short-"));
    // Corrupt the frames' file. The offset and sampling times are in a later one, chosen by wall-clock time.
    let paths = logs.map(|name| Path::new("d").join(name));
    let path = paths.min().unwrap();
    let whole = disk.read(&path, u64::MAX).unwrap();
    for part in [3, 4, 5] {
        let mut damaged = whole.clone();
        damaged[whole.len() * part / 8] ^= 1;
        disk.write_atomic(&path, &damaged).unwrap();
        let (stored, dropped) = counts(&disk, 100 * part as u64);
        assert_eq!(dropped.keys().collect::<Vec<_>>(), [&Cause::Damaged], "{dropped:?}");
        assert_eq!(stored + dropped[&Cause::Damaged], FRAMES + 1);
        assert!(stored > FRAMES - 60, "no more than a stretch is lost: {stored}");
    }
}

#[test]
fn the_last_frames_outlast_a_restart_and_a_failover() {
    let disk = MemoryDisk::default();
    let mut rig = Rig::on(open(&disk, 1));
    rig.begin(1);
    (1..=20).for_each(|cell| drop(rig.tick(&[cell]).unwrap()));
    rig.store.commit().unwrap();
    let sent = rig.node.delivery.last_frames();
    assert_eq!(sent.len(), 4);
    let (node, written) = rig.store.export_ledgers().pop_first().unwrap();
    let successor = open(&MemoryDisk::default(), 20);
    successor.import_ledgers(&[(node, NodeCheckpoint::decode(&written.encode(node)).unwrap())].into());
    for store in [open(&disk, 10), successor] {
        assert_eq!(quorate_tsdb::Append::boots(&*store, node).len(), 1);
        assert_eq!(Rig::on(store).node.delivery.last_frames(), sent);
    }
}

#[test]
fn the_last_frames_outlast_their_session() {
    let (mut rig, mut sent) = (Rig::live(Limits::default(), 1), Vec::new());
    for value in 0..6 {
        let frame = rig.frame(&[value]);
        sent.insert(0, (frame.seq, frame.boot_ns / 1000));
        rig.send(AgentMessage::Frame(frame)).unwrap();
    }
    rig.begin(1);
    let last: Vec<_> =
        rig.node.delivery.last_frames().iter().map(|frame| (frame.seq, frame.boot_us)).collect();
    assert_eq!(last, sent[..4]);
}
