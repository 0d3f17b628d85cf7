//! The dictionary operations that may read files of ended series. They read without the head's lock, for which
//! frames, rules and queries wait.

use super::archive::REMOVED;
use super::interner::Pool;
use super::spill::SpilledPage;
use super::{seconds, time};
use crate::SeriesId;
use crate::head::Head;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use std::cell::LazyCell;
use std::collections::HashSet;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Returns a series' ID. A new ID is passed to `log` under the lock, so that its record precedes its samples.
pub(crate) fn intern(
    head: &Mutex<Head>,
    spec: &SeriesSpec,
    now: WallTime,
    pool: &Pool,
    log: impl FnOnce(SeriesId),
) -> SeriesId {
    let mut earlier = None;
    loop {
        let mut guard = lock(head);
        let dictionary = &mut guard.dictionary;
        let point = match dictionary.table.search(spec) {
            Ok(id) => return id,
            Err(point) => point,
        };

        // Any change unshares the archive from the one that was searched.
        let current = earlier
            .take()
            .and_then(|(archive, found)| Arc::ptr_eq(&archive, &dictionary.archive).then_some(found));
        if current.is_none() && dictionary.archive.may_read(spec) {
            let archive = dictionary.archive.clone();
            drop(guard);
            let found = archive.find(spec);
            earlier = Some((archive, found));
            continue;
        }

        let archived = current.unwrap_or_else(|| dictionary.archive.find(spec));
        let (id, is_new) = dictionary.insert(point, pool.share(spec), archived, now);
        if is_new {
            log(id);
        }
        return id;
    }
}

/// A series' ID, if it has one.
pub(crate) fn id_of(head: &Mutex<Head>, spec: &SeriesSpec) -> Option<SeriesId> {
    let guard = lock(head);
    if let Ok(id) = guard.dictionary.table.search(spec) {
        return Some(id);
    }
    let archive = guard.dictionary.archive.clone();
    drop(guard);
    archive.find(spec).map(|(id, _)| id)
}

/// Advances the last-seen time of some series, wherever they are.
pub(crate) fn seen(head: &Mutex<Head>, ids: &[SeriesId], at: WallTime) {
    let view = lock(head).dictionary.view();
    let files = view.archive.files();
    let second = seconds(at);
    let is_ended = |id: &SeriesId| !files.is_empty() && view.table.place(*id).is_none();
    let ended: HashSet<SeriesId> = ids.iter().copied().filter(is_ended).collect();
    drop(view);
    for (file, _) in files.iter().filter(|(file, _)| ended.iter().any(|id| file.has_id(*id))) {
        if !revise(head, file, |id, seen| if ended.contains(&id) { seen.max(second) } else { seen }) {
            file.seen_min.fetch_max(second, Relaxed);
        }
    }
    lock(head).dictionary.seen(ids.iter().copied(), at);
}

/// Drops the series in files that were not seen since `before`, and have no samples in the head.
pub(crate) fn expire(head: &Mutex<Head>, before: WallTime) {
    let files = lock(head).dictionary.archive.files();
    let named = LazyCell::new(|| lock(head).named());
    for (file, _) in files.iter().filter(|(file, _)| time(file.seen_bounds.0) < before) {
        // Evaluated here, because `revise` takes the lock too.
        let kept = LazyCell::force(&named);
        revise(
            head,
            file,
            |id, seen| if time(seen) >= before || kept.contains(&id) { seen } else { REMOVED },
        );
    }
}

/// Returns the files with many changed rows to memory, where they are compacted.
pub(crate) fn load_outdated(head: &Mutex<Head>) {
    let files = lock(head).dictionary.archive.files();
    for (file, _) in files.iter().filter(|(_, is_outdated)| *is_outdated) {
        revise(head, file, |_, seen| seen);
    }
}

/// Maps the last-seen times of a file. Returns whether it was readable.
fn revise(head: &Mutex<Head>, file: &SpilledPage, map: impl Fn(SeriesId, u32) -> u32) -> bool {
    let Some(stored) = file.load(false) else { return false };
    Arc::make_mut(&mut lock(head).dictionary.archive).revise(file, &stored, map);
    true
}

fn lock(head: &Mutex<Head>) -> MutexGuard<'_, Head> {
    head.lock().unwrap_or_else(PoisonError::into_inner)
}
