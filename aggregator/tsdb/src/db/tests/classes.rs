//! Each retention class has its own blocks, and a seal of several blocks is atomic.

use super::*;

const CLASSES: [SeriesClass; 3] = [SeriesClass::System, SeriesClass::Process, SeriesClass::Other];

/// A node with series of all classes, and frames of one window.
fn feed(world: &World, node: i64) -> Feed {
    world.clock.put(0);
    let mut feed = Feed::begin(&world.store, node, 1);
    feed.register_as(&world.store, SERIES + 1..SERIES + 4, 1, SeriesClass::Process);
    feed.register_as(&world.store, SERIES + 4..SERIES + 6, 2, SeriesClass::Other);
    feed
}

/// Whether none of a node's samples is stored twice.
fn is_single(world: &World, node: NodeId) -> bool {
    let ids: Vec<SeriesId> = world.store.find(node, &|_| true).iter().map(|(id, _)| *id).collect();
    let wanted = ids.iter().copied().collect();
    let mut lists = vec![Vec::new(); ids.len()];
    let history = world.store.get(node).unwrap();
    let segments = history.lock().unwrap().segments(ALL.0, ALL.1);
    segments.iter().for_each(|segment| segment.read(&wanted, ALL, &mut lists));
    world.engine().blocks.read(node, &wanted, ALL, &mut lists);
    let all: usize = lists.iter().map(Vec::len).sum();
    let once: usize = world.store.samples(node, &ids, ALL.0, ALL.1).iter().map(Vec::len).sum();
    all == once
}

#[test]
fn each_class_has_its_own_block() {
    let world = World::new(1);
    let mut feeds = [1, 2].map(|node| feed(&world, node));
    (1..=20).for_each(|seq| feeds.iter_mut().for_each(|feed| feed.frame(&world.store, seq)));
    assert!(world.commit());
    // The classes are stored in the WAL.
    let world = world.restart();
    assert!(world.keep_up(331));
    let names = world.names("chunks-");
    for (name, class) in names.iter().zip(["other", "process", "system"]) {
        assert!(name.starts_with(&format!("chunks-short-{BEGIN_S}-{class}-0-")), "{name}");
    }
    assert_eq!((names.len(), world.names("index-").len(), world.names("log-").len()), (3, 3, 0));
    let all: Vec<i64> = (1..=20).collect();
    for feed in &feeds {
        assert_eq!(world.seconds(feed.node), all);
        assert!(is_single(&world, feed.node));
    }
    let found: Vec<SeriesClass> = world
        .engine()
        .blocks
        .all()
        .iter()
        .map(|volume| match volume.contents {
            Contents::Raw(_, class) => class,
            Contents::Rolled(_) => panic!("nothing is rolled up yet"),
        })
        .collect();
    assert_eq!(found, CLASSES, "the block store lists every class");
}

/// Injects each possible failure while three blocks are sealed, with and without a power cut.
#[test]
fn interrupted_seal_loses_and_duplicates_nothing() {
    let mut failures = 0;
    for operation in [Operation::Write, Operation::Sync, Operation::Remove] {
        for after in 0..20 {
            for is_cut in [false, true] {
                let world = World::new(u64::from(after));
                let mut feed = feed(&world, 1);
                (1..=20).for_each(|seq| feed.frame(&world.store, seq));
                assert!(world.commit());
                world.disk.fail(Fault { operation, after, error: io::ErrorKind::Other });
                failures += usize::from(!world.keep_up(331));
                let all: Vec<i64> = (1..=20).collect();
                assert_eq!(world.seconds(feed.node), all);
                if is_cut {
                    world.disk.cut_power(&mut SeededRng::new(u64::from(after)));
                }
                let world = world.restart();
                let place = format!("{operation:?} {after} {is_cut}");
                assert_eq!(world.seconds(feed.node), all, "{place}");
                assert!(is_single(&world, feed.node), "{place}");
                // A fault that was not reached earlier may fire once here.
                assert!([332, 363, 394].map(|second| world.keep_up(second)).contains(&true), "{place}");
                assert_eq!(world.seconds(feed.node), all, "{place}");
                assert!(is_single(&world, feed.node), "{place}");
                assert_eq!((world.names("log-").len(), world.names("chunks-").len()), (0, 3), "{place}");
                assert_eq!(world.known(feed.node, feed.epoch), 20);
            }
        }
    }
    assert!(failures > 20, "{failures}");
}

/// One process crashes between blocks, and the next before it has deleted the first of them.
#[test]
fn partial_seal_is_deleted_only_if_its_wal_exists() {
    for missing in 0..3 {
        for is_logged in [true, false] {
            let world = World::new(1);
            let mut feed = feed(&world, 1);
            (1..=20).for_each(|seq| feed.frame(&world.store, seq));
            assert!(world.commit());
            let log = Path::new("d").join(&world.names("log-")[0]);
            let content = world.disk.read(&log, u64::MAX).unwrap();
            assert!(world.keep_up(331));
            if is_logged {
                world.disk.write_atomic(&log, &content).unwrap();
            }
            let mut gone = vec![world.names("chunks-")[missing].clone()];
            gone.push(world.names("index-")[missing].clone());
            gone.iter().for_each(|name| world.disk.remove(&Path::new("d").join(name)).unwrap());
            let world = world.restart();
            assert_eq!(world.names("chunks-").len(), if is_logged { 0 } else { 2 });
            let found = world.store.find(feed.node, &|_| true);
            let ids: Vec<SeriesId> = found.iter().map(|(id, _)| *id).collect();
            let lists = world.store.samples(feed.node, &ids, ALL.0, ALL.1);
            let full = lists.iter().filter(|list| list.len() == 20).count();
            let lost = [2, 3, SERIES as usize][missing];
            assert_eq!(full, ids.len() - if is_logged { 0 } else { lost }, "{missing}");
            assert!(is_single(&world, feed.node));
        }
    }
}
