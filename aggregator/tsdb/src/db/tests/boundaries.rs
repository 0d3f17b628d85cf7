//! Only a real deletion is a boundary, and it is known after a restart, a restore and an upgrade.

use super::*;
use crate::Resolution;
use crate::block::boundaries::NAME;

const HOUR_S: i64 = 3_600;
/// The start of a rollup period.
const START_S: i64 = 21_600 - BEGIN_S % 21_600;
const HOURS: i64 = 36;
const NEVER: WallTime = WallTime(i64::MIN);
/// Each class with its writer, and the hour in which it begins.
const WRITERS: [(SeriesClass, NodeId, i64); 3] = [
    (SeriesClass::System, NodeId(-1), 0),
    (SeriesClass::Process, NodeId(-2), 0),
    (SeriesClass::Other, NodeId(-3), 26),
];

fn at(hour: i64) -> WallTime {
    WallTime((BEGIN_S + START_S + hour * HOUR_S) * SECOND)
}

/// A sample per hour and class, sealed and rolled up.
fn world() -> World {
    let world = World::new(1);
    for (class, writer, first) in WRITERS {
        let id = world.store.intern(writer, &spec(1));
        let sample = |hour| UnframedSample { id, sample: Sample { at: at(hour), value: 1.0 } };
        world.store.put(writer, class, &(first..HOURS).map(sample).collect::<Vec<_>>());
    }
    assert!(world.commit() && (1..10).all(|turn| world.keep_up(START_S + HOURS * HOUR_S + turn * 310)));
    assert_eq!(world.names("chunks-minutes-").len(), 6);
    world
}

/// Restarts with this retention of process samples, applies it, and restarts with the default.
fn retaining(mut world: World, hours: u64) -> World {
    world.config.process = Period::from_secs(hours * 3_600);
    let mut world = world.restart();
    assert!(world.store.keep_up(world.clock.now()).is_empty());
    world.config.process = Config::default().process;
    world.restart()
}

/// Restarts on a directory as an earlier release leaves it.
fn upgraded(world: World) -> World {
    world.disk.remove(&Path::new("d").join(NAME)).unwrap();
    world.restart()
}

fn restored(world: &World) -> World {
    let disk = MemoryDisk::default();
    for mut file in world.store.snapshot().files {
        assert!(file.begin().unwrap());
        let content = file.read(0, file.bytes as usize).unwrap();
        disk.write_atomic(&Path::new("d").join(&file.name), &content).unwrap();
    }
    World::on(disk, world.clock.clone(), world.config, 99)
}

/// Whether a read of each class has all its samples.
fn is_retained(world: &World, from: i64, to: i64) -> [bool; 3] {
    WRITERS.map(|(_, writer, _)| {
        let plan = world.store.plan(&[(writer, vec![SeriesId(0)])], &[(at(from), at(to))], u64::MAX);
        plan.unwrap().is_retained() == Some(true)
    })
}

#[test]
fn class_that_began_later_is_no_deletion() {
    let check = |world: &World| {
        assert!(world.store.thinned(None) < at(0) && world.store.thinned(Some(Resolution::Minute)) < at(0));
        assert_eq!(world.store.deleted_until(), NEVER);
        assert_eq!(is_retained(world, -1_000, HOURS), [true; 3], "even beyond the retention period");
    };
    let world = world().restart();
    check(&world);
    check(&restored(&world));
    check(&upgraded(world));
}

#[test]
fn deletion_affects_only_its_class_and_is_remembered() {
    let world = retaining(world(), 28);
    for world in [&world, &restored(&world)] {
        assert_eq!((world.store.deleted_until(), world.store.thinned(None)), (at(8), at(8)));
        let retained = WRITERS.map(|(class, ..)| world.store.retained(class) > at(0));
        assert_eq!(retained, [false, true, false]);
        assert_eq!(is_retained(world, 0, HOURS), [true, false, true]);
        assert_eq!(is_retained(world, 1, 3), [true, false, true], "only rollups have the series");
        assert_eq!(is_retained(world, 8, HOURS), [true; 3]);
    }
}

#[test]
fn deletion_by_an_earlier_release_is_inferred() {
    // Part of the first period, more than a period, and the whole class.
    for (hours, deleted) in [(34, 2), (28, 8), (0, HOURS)] {
        let world = upgraded(retaining(world(), hours));
        let until = world.store.deleted_until();
        assert!((at(deleted)..=at(deleted + 12)).contains(&until), "{hours}: {until}");
        let from = deleted - 1;
        assert_eq!(is_retained(&world, from, HOURS)[..2], [true, false], "{hours}");
        assert!(is_retained(&world, -1_000, HOURS)[0], "{hours}: the class that began first is complete");
    }
}

#[test]
fn deletion_after_the_last_save_is_inferred() {
    let delete = |world: World, is_wanted: fn(Contents) -> bool| {
        let blocks = &world.engine().blocks;
        blocks.delete(&blocks.of(ALL.0, ALL.1, is_wanted)[0]).unwrap();
        world.restart()
    };
    let world = delete(world(), |contents| matches!(contents, Contents::Raw(_, SeriesClass::Other)));
    assert_eq!((is_retained(&world, 0, HOURS), world.store.deleted_until()), ([true, true, false], at(28)));
    assert!((1..4).all(|turn| world.keep_up(31 * 86_400 + turn * 310)));
    assert_eq!(world.names("chunks-hours-").len(), 1);
    assert!(world.store.thinned(Some(Resolution::Minute)) < at(0));
    let world = delete(world, |it| matches!(it, Contents::Rolled(it) if it.resolution == Resolution::Minute));
    assert_eq!(world.store.thinned(Some(Resolution::Minute)), at(12));
}

#[test]
fn corrupt_or_future_boundaries_are_ignored() {
    let world = world();
    let path = Path::new("d").join(NAME);
    let mut content = world.disk.read(&path, 4_096).unwrap();
    content[7] = 0;
    world.disk.write_atomic(&path, &content).unwrap();
    let world = world.restart();
    assert_eq!(world.store.deleted_until(), NEVER);
    let blocks = &world.engine().blocks;
    blocks.advance_boundary(Contents::Raw(Span::of(Window::Medium, at(999)), SeriesClass::Other));
    blocks.save_boundaries();
    assert_eq!(world.restart().store.deleted_until(), NEVER);
}

fn put(world: &World, class: SeriesClass, writer: NodeId, n: u32, hours: std::ops::Range<i64>) {
    let id = world.store.intern(writer, &spec(n));
    let sample = |hour| UnframedSample { id, sample: Sample { at: at(hour), value: 1.0 } };
    world.store.put(writer, class, &hours.map(sample).collect::<Vec<_>>());
    assert!(world.commit());
}

fn settle(world: &World, turns: std::ops::Range<i64>) {
    turns.for_each(|turn| assert!(world.keep_up(START_S + HOURS * HOUR_S + turn * 310)));
}

#[test]
fn series_that_ended_before_the_range_has_lost_nothing() {
    let world = world();
    put(&world, WRITERS[0].0, WRITERS[0].1, 2, 0..1);
    settle(&world, 10..15);
    let world = retaining(world, 28);
    let plan =
        world.store.plan(&[(WRITERS[0].1, vec![SeriesId(0), SeriesId(1)])], &[(at(2), at(HOURS))], u64::MAX);
    assert_eq!(plan.unwrap().is_retained(), Some(true));
}

#[test]
fn range_without_samples_or_rollups_may_be_deleted() {
    let mut world = world();
    world.config.size_max = Size::from_bytes(1);
    let world = world.restart();
    settle(&world, 10..11);
    let plan = world.store.plan(&[(WRITERS[0].1, vec![SeriesId(0)])], &[(at(0), at(5))], u64::MAX);
    assert_eq!(plan.unwrap().is_retained(), None);
}

#[test]
fn inference_is_not_misled_by_mixed_chunks_or_late_blocks() {
    let world = World::new(1);
    put(&world, WRITERS[0].0, WRITERS[0].1, 1, 0..HOURS);
    // Unframed samples of one window share a class, unless a restart lies between them.
    let world = world.restart();
    put(&world, SeriesClass::Process, WRITERS[0].1, 2, 0..HOURS);
    settle(&world, 1..10);
    let world = upgraded(retaining(world, 33));
    assert!(world.store.deleted_until() >= at(3), "one rollup chunk has both series");
    put(&world, WRITERS[1].0, WRITERS[1].1, 1, 0..1);
    (0..2).for_each(|turn| assert!(world.keep_up(START_S + HOURS * HOUR_S + 2_900 + turn * 40)));
    assert!(upgraded(world).store.deleted_until() >= at(3), "the late block is older than the deleted ones");
}
