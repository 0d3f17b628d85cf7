//! Packed segments in scratch files: nothing depends on those files for durability.

use super::*;

const FRAMES: i64 = 200;

/// A store without a memory budget, and a node with committed frames.
fn fed(seed: u64) -> (World, NodeId) {
    let world = World::new(seed);
    world.engine().scratch().memory_bytes_max = 0;
    let mut feed = Feed::begin(&world.store, 1, 1);
    (1..=FRAMES).for_each(|seq| feed.frame(&world.store, seq.cast_unsigned()));
    assert!(world.commit());
    (world, feed.node)
}

fn assert_whole(world: &World, node: NodeId) {
    assert_eq!(world.seconds(node), Vec::from_iter(1..=FRAMES));
}

#[test]
fn scratch_file_lasts_until_the_seal() {
    let (world, node) = fed(1);
    let before = world.store.disk_bytes();
    assert!(world.keep_up(FRAMES));
    let file = Path::new("d").join(&world.names("scratch-")[0]);
    assert!(world.store.disk_bytes() > before + world.disk.length(&file).unwrap() / 2);
    assert_whole(&world, node);
    let reader = world.store.get(node).unwrap().lock().unwrap().segments(ALL.0, ALL.1);
    assert!(world.keep_up(331));
    assert_eq!((world.names("scratch-").len(), world.names("chunks-").len()), (0, 1));
    assert_whole(&world, node);
    let (wanted, mut lists) = ([SeriesId(69)].into_iter().collect(), [Vec::new()]);
    reader.iter().for_each(|segment| segment.read(&wanted, ALL, &mut lists));
    assert_eq!(lists[0].len(), FRAMES as usize, "a query that began before the seal still reads all");
}

#[test]
fn small_head_stays_in_memory() {
    let (world, node) = fed(1);
    world.engine().scratch().memory_bytes_max = 1 << 20;
    assert!(world.keep_up(FRAMES));
    assert!(world.names("scratch-").is_empty());
    assert_whole(&world, node);
}

#[test]
fn restart_deletes_scratch_files() {
    let (world, node) = fed(1);
    assert!(world.keep_up(FRAMES));
    // The first store is not dropped, as after a crash.
    let restarted = World::on(world.disk.clone(), world.clock.clone(), world.config, 8);
    assert!(restarted.names("scratch-").is_empty());
    assert_whole(&restarted, node);
}

#[test]
fn failed_write_keeps_samples_in_memory() {
    for after in 0..3 {
        let (world, node) = fed(1);
        world.disk.fail(Fault { operation: Operation::Write, after, error: io::ErrorKind::StorageFull });
        assert!(world.keep_up(FRAMES));
        assert_eq!(world.disk.pending(), 0);
        assert_whole(&world, node);
        assert!(world.keep_up(331));
        assert!(world.names("scratch-").is_empty());
        assert_whole(&world, node);
    }
}

#[test]
fn corrupt_scratch_file_is_reported_and_sealed_from_the_wal() {
    let world = World::new(1);
    world.engine().scratch().memory_bytes_max = 0;
    let mut feed = Feed::begin(&world.store, 1, 1);
    for seq in 1..=FRAMES {
        feed.frame(&world.store, seq.cast_unsigned());
        assert!(world.commit() && world.keep_up(seq));
        if seq == 100 {
            let file = Path::new("d").join(&world.names("scratch-")[0]);
            let mut content = world.disk.read(&file, u64::MAX).unwrap();
            content[20] ^= 1;
            world.disk.write_atomic(&file, &content).unwrap();
        }
    }
    let lists = world.store.samples(feed.node, &[SeriesId(0)], ALL.0, ALL.1);
    assert!(lists[0].len() < FRAMES as usize && world.store.unread() == 1);
    assert_eq!([331, 332].map(|second| world.keep_up(second)), [false, true]);
    assert!(world.names("log-").is_empty());
    assert_whole(&world.restart(), feed.node);
}
