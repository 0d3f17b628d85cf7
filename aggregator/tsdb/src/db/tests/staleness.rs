//! Retired series get a staleness marker.

use super::*;
use crate::Resolution;
use quorate_common::appender::STALE_BITS;

fn retire(feed: &mut Feed, store: &Db, index: Index) {
    feed.encoder.retire(index).unwrap();
    feed.decoder.retire(index).unwrap();
    store.retire(feed.node, feed.lane, &[index]);
}

/// The second of each sample of series `n`, followed by `x` for a marker.
fn history(world: &World, n: u32) -> String {
    let id = world.store.series_id(NodeId(1), &spec(n)).unwrap();
    let text = |sample: &Sample| {
        let mark = if sample.value.to_bits() == STALE_BITS { "x" } else { "" };
        format!("{}{mark}", sample.at.0 / SECOND - BEGIN_S)
    };
    world.store.samples(NodeId(1), &[id], ALL.0, ALL.1)[0].iter().map(text).collect::<Vec<_>>().join(" ")
}

#[test]
fn markers_survive_replay_and_sealing_and_stay_out_of_rollups() {
    for lane in [Lane::Live, Lane::Late] {
        let world = World::new(1);
        let mut feed = Feed::on(&world.store, 1, lane, 1);
        feed.frame(&world.store, 1);
        feed.register(&world.store, SERIES + 1..SERIES + 2);
        (2..=3).for_each(|seq| feed.frame(&world.store, seq));
        [0, 1, SERIES].into_iter().for_each(|index| retire(&mut feed, &world.store, index));
        feed.register_as(&world.store, 1..2, 1, SeriesClass::System);
        feed.frame(&world.store, 4);
        feed.register(&world.store, 2..3);
        feed.frame(&world.store, 5);
        let check = |world: &World| {
            assert_eq!(history(world, SERIES + 1), "2 3 4x", "ended");
            assert_eq!(history(world, 1), "1 2 3 4 5", "moved to another group");
            assert_eq!(history(world, 2), "1 2 3 4x 5", "came back");
            assert_eq!(history(world, 3), "1 2 3 4 5", "the node only went silent");
            let id = world.store.series_id(NodeId(1), &spec(2)).unwrap();
            let buckets = world.store.rolled(NodeId(1), &[id], Resolution::Minute, ALL.0, ALL.1).remove(0);
            assert_eq!(buckets.iter().map(|one| (one.count, one.min)).collect::<Vec<_>>(), [(4, 2.0)]);
        };
        check(&world);
        assert!(world.commit());
        let world = world.restart();
        check(&world);
        assert!(world.keep_up(331));
        assert_eq!(world.names("log-short").len(), 0);
        check(&world);
        (1..4).for_each(|day| assert!(world.keep_up(day * 86_400)));
        assert_eq!(world.names("log-").len(), 0);
        check(&world.restart());
    }
}
