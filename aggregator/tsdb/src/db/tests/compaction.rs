//! Compaction keeps every sample through failures, for readers and backups too.

use super::*;
use crate::ReadBuffers;
use crate::{ReadPlan, Resolution};
use std::ops::ControlFlow;

/// The first hour ends two windows after `BEGIN_S`.
const HOUR_END_S: i64 = 600;

/// A node with the frames of these seconds, sealed up to `HOUR_END_S`.
fn sealed(seed: u64, seconds: impl Iterator<Item = u64>) -> (World, Feed) {
    let world = World::new(seed);
    let mut feed = Feed::uncounted(&world.store, 1, 1);
    seconds.for_each(|second| feed.frame(&world.store, second));
    assert!(world.commit() && world.keep_up(HOUR_END_S - 200) && world.keep_up(HOUR_END_S + 1));
    (world, feed)
}

fn counts(world: &World) -> (usize, usize) {
    let compacted = world.names("chunks-compacted").len();
    (world.names("chunks-").len() - compacted, compacted)
}

fn plan(world: &World) -> ReadPlan<'_> {
    let ids = world.store.find(NodeId(1), &|_| true).iter().map(|(id, _)| *id).collect();
    world.store.plan(&[(NodeId(1), ids)], &[ALL], u64::MAX).unwrap()
}

/// Like `World::seconds`, through a plan.
fn seconds_of(plan: &ReadPlan<'_>) -> Vec<i64> {
    let (mut buffers, mut all) = (ReadBuffers::default(), Vec::new());
    for batch in 0..plan.batches() {
        plan.read(batch, ALL, &mut buffers, &mut |number, times, values| {
            let seconds: Vec<i64> = times.iter().map(|time| time / 1_000 - BEGIN_S).collect();
            assert!(
                seconds.iter().map(|second| (second * (number as i64 + 1)) as f64).eq(values.iter().copied())
            );
            all.push(seconds);
            ControlFlow::Continue(())
        });
    }
    assert!(all.len() == SERIES as usize && all.iter().all(|own| *own == all[0]));
    all.swap_remove(0)
}

#[test]
fn merges_an_hour_under_readers_and_backups() {
    let (world, feed) = sealed(1, 1..=620);
    let all: Vec<i64> = (1..=620).collect();
    // Planned while the second window is still in the head.
    let early = plan(&world);
    assert!(world.keep_up(640));
    assert_eq!(counts(&world), (2, 0), "the hour has just had a new block");
    let (reader, mut backup) = (plan(&world), world.store.snapshot());
    assert_eq!((reader.samples(), reader.series()), (599 * 70, 70));
    assert!(world.keep_up(700));
    assert_eq!((counts(&world), world.engine().blocks.all().len()), ((2, 1), 1));
    for plan in [early, reader, plan(&world)] {
        assert_eq!(seconds_of(&plan), all);
    }
    assert!(world.keep_up(701) && backup.files.iter_mut().all(|file| file.begin().unwrap()));
    drop(backup);
    assert!(world.keep_up(702));
    assert_eq!((counts(&world), world.names("index-").len()), ((0, 1), 1));
    let world = world.restart();
    assert_eq!((world.seconds(feed.node), world.store.unread()), (all, 0));
}

#[test]
fn late_frames_and_rollups_follow_compaction() {
    let (world, feed) = sealed(2, (1..600).filter(|second| second % 2 == 1));
    (640..).step_by(400).take(42).for_each(|second| assert!(world.keep_up(second)));
    assert_eq!((counts(&world), world.names("chunks-minutes").len()), ((1, 1), 1));
    let mut late = Feed { is_counted: false, ..Feed::on(&world.store, 1, Lane::Late, 2) };
    // Some of them are duplicates.
    (1..600)
        .filter(|second| second % 2 == 0 || second % 7 == 0)
        .for_each(|second| late.frame(&world.store, second));
    assert!(world.commit() && world.keep_up(18_000));
    assert_eq!(counts(&world), (1, 1), "late windows wait for more");
    (18_040..).step_by(100).take(8).for_each(|second| assert!(world.keep_up(second)));
    assert_eq!((counts(&world), world.names("chunks-minutes").len()), ((2, 2), 2));
    let all: Vec<i64> = (1..600).collect();
    assert_eq!((world.seconds(feed.node), seconds_of(&plan(&world))), (all.clone(), all));
    let buckets = world.store.rolled(feed.node, &[SeriesId(0)], Resolution::Minute, ALL.0, ALL.1).remove(0);
    assert_eq!(buckets.iter().map(|bucket| bucket.count).sum::<u64>(), 599);
}

#[test]
fn failure_and_power_cut_at_any_step_lose_nothing() {
    let (mut failures, all) = (0, (280..320).collect::<Vec<i64>>());
    let faults = [Operation::Read, Operation::Write, Operation::Sync, Operation::Remove];
    for (seed, (operation, after)) in
        (0..).zip(faults.iter().flat_map(|it| (0..12).map(move |n| (*it, n / 2))))
    {
        let (world, feed) = sealed(seed, 280..320);
        assert!(world.keep_up(640));
        world.clock.put(700);
        world.disk.fail(Fault { operation, after, error: io::ErrorKind::Other });
        if seed % 2 == 0 && operation != Operation::Remove {
            // The process dies before it can clean up.
            world.disk.fail(Fault { operation: Operation::Remove, after: 0, error: io::ErrorKind::Other });
        }
        failures += usize::from(world.engine().compact(world.clock.now()).is_err());
        world.disk.cut_power(&mut SeededRng::new(seed));
        let mut world = world.restart();
        // Faults that have not fired yet do so here.
        for run in 0..8 {
            world.keep_up(800 + run * 100);
            world = world.restart();
            assert!(world.report.quarantined.is_empty(), "{operation:?} {after}: {:?}", world.report);
        }
        assert_eq!(
            (counts(&world), world.seconds(feed.node)),
            ((0, 1), all.clone()),
            "{operation:?} {after}"
        );
    }
    assert!(failures > 15, "{failures}");
}

#[test]
fn hour_with_a_corrupt_chunk_stays_as_it_is() {
    let (world, _) = sealed(3, 280..320);
    assert!(world.keep_up(640));
    let path = Path::new("d").join(&world.names("chunks-")[0]);
    let mut content = world.disk.read(&path, u64::MAX).unwrap();
    content[20] ^= 1;
    world.disk.write_atomic(&path, &content).unwrap();
    assert!(!world.keep_up(700) && world.keep_up(760), "it is not retried at once");
    assert_eq!((counts(&world), world.store.condition().unwrap().damaged.len()), ((2, 0), 1));
}

#[test]
fn trimming_keeps_a_compacted_block_beside_its_last_input_and_reports_a_corrupt_one() {
    for is_corrupt in [false, true] {
        let ((world, feed), dir) = (sealed(4, 280..320), tempfile::tempdir().unwrap());
        assert!(world.keep_up(640));
        let reader = plan(&world);
        assert!(world.keep_up(700));
        assert_eq!(counts(&world), (2, 1));
        for name in world.names("") {
            let mut content = world.disk.read(&Path::new("d").join(&name), u64::MAX).unwrap();
            if is_corrupt && name.starts_with("chunks-compacted") {
                *content.last_mut().unwrap() ^= 1;
            }
            // As after a stop between the deletions of the two inputs.
            if file_time_range(&name).is_none_or(|(from, _)| from.0 != BEGIN_S * SECOND) {
                std::fs::write(dir.path().join(name), content).unwrap();
            }
        }
        drop(reader);
        world.clock.put(310);
        let lost = std::cell::Cell::new(0);
        trim_future(dir.path(), world.clock.now().wall, &|_| {}, &|_| lost.set(lost.get() + 1)).unwrap();
        assert_eq!(lost.get(), usize::from(is_corrupt));
        let dice: FileNameRngs = [7, 8].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
        let (store, _) = Db::open(dir.path(), world.config, world.clock.clone(), dice).unwrap();
        let (world, first) = (World { store, ..world }, if is_corrupt { 300 } else { 280 });
        assert_eq!(world.seconds(feed.node), (first..=310).collect::<Vec<i64>>());
    }
}
