//! Builds maps on demand, and keeps the present one. The last one of the past stays until that is renewed.

use super::Map;
use super::join::{Fleet, join};
use super::read::{Memo, Reader};
use crate::handle::Causes;
use crate::lock;
use quorate_common::model::time::WallTime;
use std::sync::{Arc, Mutex};

const FRESH_NS: i64 = 5_000_000_000;

#[derive(Default)]
pub(crate) struct MapCache {
    /// Never locked during a read.
    present: Mutex<Arc<Map>>,
    /// The time and memo of `present`. Locked during a read, so that concurrent callers share it.
    reading: Mutex<(Option<WallTime>, Memo)>,
    past: Mutex<Option<(WallTime, Arc<Map>)>>,
    /// Lets the APIs occupy only one blocking thread.
    asked: Arc<tokio::sync::Mutex<()>>,
}

impl Causes {
    /// The map at a time. Blocks. That of the present may be 5 s old.
    pub(crate) fn map_at(&self, at: WallTime) -> Arc<Map> {
        if self.events.now().0.saturating_sub(at.0) > FRESH_NS {
            let known = lock(&self.maps.past).clone().filter(|(known, _)| *known == at);
            let map = known.map_or_else(|| self.read_map(at, None).0, |(_, map)| map);
            *lock(&self.maps.past) = Some((at, map.clone()));
            return map;
        }

        let mut reading = lock(&self.maps.reading);
        let now = self.events.now();
        if reading.0.is_none_or(|read_at| !(0..FRESH_NS).contains(&(now.0 - read_at.0))) {
            let (map, memo) = self.read_map(now, Some(std::mem::take(&mut reading.1)));
            *reading = (Some(now), memo);
            let _past = lock(&self.maps.past).take();
            // A large map takes a while to drop, which must not happen under the lock.
            let _old = std::mem::replace(&mut *lock(&self.maps.present), map);
        }
        self.cached_map()
    }

    /// The latest map of the present; empty before the first. It neither reads nor waits for a read.
    pub(crate) fn cached_map(&self) -> Arc<Map> {
        lock(&self.maps.present).clone()
    }

    /// Runs `work` on the map of a time, or of the present, off the runtime.
    pub(crate) async fn with_map<T: Send + 'static>(
        &self,
        at: Option<WallTime>,
        work: impl FnOnce(&Map) -> T + Send + 'static,
    ) -> Option<T> {
        let turn = self.maps.asked.clone().lock_owned().await;
        let causes = self.clone();
        let read = move || {
            let _turn = turn;
            work(&causes.map_at(at.unwrap_or_else(|| causes.events.now())))
        };
        tokio::task::spawn_blocking(read).await.ok()
    }

    /// Only a read of the present has an `earlier` memo.
    fn read_map(&self, at: WallTime, earlier: Option<Memo>) -> (Arc<Map>, Memo) {
        let shared = &*self.events.0;
        let live = earlier.is_some().then_some(&*shared.live);
        let mut reader = Reader {
            store: &*shared.store,
            live,
            at,
            earlier: earlier.unwrap_or_default(),
            memo: Memo::default(),
        };

        let snapshot = shared.snapshots.borrow().clone();
        let fleet = Fleet {
            snapshot: &snapshot,
            services: &self.checks.services(),
            address_of: &|node| self.agents.get(node)?.address,
            previous: &self.cached_map(),
        };
        let mut map = join(&mut reader, &fleet);
        map.is_sharded = shared.registry.auth_cache().borrow().placement().is_some();
        (Arc::new(map), reader.memo)
    }
}
