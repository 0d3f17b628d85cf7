//! Writes `quorate_node_moving` for each node that has come from another shard, until it sends to this one.
//!
//! Its agent then reports the samples that the other shard has as missing, which `SamplesDropped` must not take for a
//! loss. The series exists before that, so no evaluation sees the one without the other.

use super::moved_nodes::Reader;
use quorate_api::grpc::cluster::Clusters;
use quorate_common::catalog;
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Member, NodeId};
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_db::Pool;
use quorate_ingest::samples::{InternalBatch, InternalWriter, Value};
use std::collections::HashMap;
use std::time::Duration;

const WRITE_EVERY: Duration = Duration::from_secs(5);
/// At a start, a node that another shard received data from this recently has moved, even if it has already connected.
const RECENT_MS: i64 = 600_000;

pub(super) async fn report(clusters: Clusters, pool: Pool, writer: InternalWriter, shutdown: Shutdown) {
    let mut auth_cache = clusters.registry.auth_cache();
    let mut before = auth_cache.borrow_and_update().clone();
    let mut moving = HashMap::<NodeId, WallTime>::new();
    let mut reader = Some(Reader::new(pool));
    let last_frame = |id| clusters.live.get(id).and_then(|row| row.facts().last_frame).map(|at| at.wall);

    let mut was_empty = true;
    loop {
        // A change of `[[shard]]` shows only in the other shards' schemas.
        if let Some(schemas) = &mut reader {
            let ids: Vec<NodeId> = before.members().iter().map(|member| member.id).collect();
            let frames = schemas.last_frames(&ids, &shutdown).await;
            let now = clusters.clock.now().wall;
            let moved = frames.iter().filter(|(id, frame)| has_moved(frame.at_ms, last_frame(**id), now));
            moving.extend(moved.map(|(id, _)| (*id, now)));
            reader = reader.filter(Reader::has_failed);
        }

        let current = auth_cache.borrow_and_update().clone();
        let now = clusters.clock.now().wall;
        let edited = current.members().iter().filter(|it| before.foreign_member(it.name.as_str()).is_some());
        moving.extend(edited.map(|member| (member.id, now)));

        let members: Vec<_> = current.members().iter().filter(|it| moving.contains_key(&it.id)).collect();
        let values: Vec<Value> = members.iter().copied().filter_map(value).collect();
        if !(std::mem::replace(&mut was_empty, values.is_empty()) && values.is_empty()) {
            writer.keep(InternalBatch { source: "moving nodes".into(), at: now, values });
        }

        let own = members.iter().filter_map(|member| Some((member.id, *moving.get(&member.id)?)));
        moving = own.filter(|(id, since)| last_frame(*id).is_none_or(|at| at <= *since)).collect();
        before = current;

        tokio::select! {
            () = shutdown.asked() => return,
            () = tokio::time::sleep(WRITE_EVERY) => {}
            changed = auth_cache.changed() => if changed.is_err() { return },
        }
    }
}

/// From the times of a node's last frame on another shard and on this one.
fn has_moved(other_ms: i64, own: Option<WallTime>, now: WallTime) -> bool {
    own.is_none_or(|own| own.as_millis() <= other_ms) || now.as_millis() - other_ms < RECENT_MS
}

fn value(member: &Member) -> Option<Value> {
    let labels = Labels::new([("cluster", &*member.cluster), ("node", member.name.as_str())]).ok()?;
    Some(Value { metric: catalog::NODE_MOVING.name.into(), labels, value: 1.0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_long_ago_does_not_count_after_a_restart() {
        let minute = |count: i64| WallTime(count * 60_000_000_000);
        let moved =
            |other, own: Option<i64>| has_moved(minute(other).as_millis(), own.map(minute), minute(100));
        assert_eq!(
            [moved(5, None), moved(5, Some(4)), moved(99, Some(100)), moved(5, Some(99))],
            [true, true, true, false]
        );
    }
}
