//! Replicates records over one session, without I/O: first the whole set, then its changes.

use super::{Key, Map, Records, insert};
use std::sync::Arc;
use tokio::sync::watch;

/// A batch ends at this size, well below the message size limit.
const BATCH_BYTES: usize = 256 * 1024;
/// The size limit of one record, with its kind and ID.
const RECORD_BYTES_MAX: usize = 128 * 1024;
/// The size limit of one set.
const SET_BYTES_MAX: usize = 16 << 20;
/// Memory per record beyond its text.
const OVERHEAD_BYTES: usize = 128;

/// Changes to a set of records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordBatch {
    /// The changes.
    pub changes: Vec<RecordChange>,
    /// More changes follow at once.
    pub has_more: bool,
}

/// A record that was set or removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordChange {
    /// Its kind.
    pub kind: Arc<str>,
    /// Its ID.
    pub id: Arc<str>,
    /// Its content; `None` if it was removed.
    pub json: Option<Arc<str>>,
}

/// Turns a set of records into batches.
#[derive(Debug)]
pub struct RecordSender {
    source: watch::Receiver<Map>,
    sent: Map,
    /// The last batch had `has_more`, or there was none yet.
    is_incomplete: bool,
}

impl RecordSender {
    /// A sender for a new session.
    pub fn new(records: &Records) -> RecordSender {
        RecordSender { source: records.subscribe(), sent: Map::new(), is_incomplete: true }
    }

    /// Waits until there may be a batch. Cancel safe.
    pub async fn ready(&mut self) {
        if !self.is_incomplete && self.source.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// The changes since the last batch. The first batch exists even for an empty set.
    pub fn batch(&mut self) -> Option<RecordBatch> {
        let all = self.source.borrow_and_update();
        let is_new =
            |key: &Key, json: &Arc<str>| !self.sent.get(key).is_some_and(|sent| Arc::ptr_eq(sent, json));

        let removed = self.sent.keys().filter(|key| !all.contains_key(key)).map(|key| (key, None));
        let set = all.iter().filter(|(key, json)| is_new(key, json) && size(key, json) <= RECORD_BYTES_MAX);
        let mut batch = RecordBatch::default();
        let mut bytes = 0;
        for (key, json) in removed.chain(set.map(|(key, json)| (key, Some(json.clone())))) {
            if bytes >= BATCH_BYTES {
                batch.has_more = true;
                break;
            }
            bytes += size(key, json.as_deref().unwrap_or_default());
            batch.changes.push(RecordChange { kind: key.0.clone(), id: key.1.clone(), json });
        }

        for RecordChange { kind, id, json } in batch.changes.iter().cloned() {
            match json {
                Some(json) => self.sent.insert((kind, id), json),
                None => self.sent.remove(&(kind, id)),
            };
        }

        let was_incomplete = std::mem::replace(&mut self.is_incomplete, batch.has_more);
        (was_incomplete || !batch.changes.is_empty()).then_some(batch)
    }
}

/// Applies batches to a set of records.
#[derive(Debug)]
pub struct RecordReceiver {
    target: Records,
    /// The set so far, until it is complete. The previous session's records stay meanwhile, so a reconnect is unseen.
    initial: Option<Map>,
    bytes: usize,
}

impl RecordReceiver {
    /// A receiver for a new session.
    pub fn new(target: Records) -> RecordReceiver {
        RecordReceiver { target, initial: Some(Map::new()), bytes: 0 }
    }

    /// Applies a batch, and returns how many records were dropped for their size.
    pub fn apply(&mut self, RecordBatch { changes, has_more }: RecordBatch) -> usize {
        let mut dropped = 0;
        match &mut self.initial {
            Some(map) => dropped = apply(map, &mut self.bytes, changes),
            None => self.target.0.send_modify(|map| dropped = apply(map, &mut self.bytes, changes)),
        }

        if let Some(all) = self.initial.take_if(|_| !has_more) {
            self.target.0.send_modify(|map| {
                map.retain(|key, _| all.contains_key(key));
                for (key, json) in all {
                    insert(map, key, json);
                }
            });
        }
        dropped
    }
}

fn apply(map: &mut Map, bytes: &mut usize, changes: Vec<RecordChange>) -> usize {
    let mut dropped = 0;
    for RecordChange { kind, id, json } in changes {
        let key = (kind, id);
        *bytes = bytes.saturating_sub(map.remove(&key).map_or(0, |old| size(&key, &old)));
        let Some(json) = json else { continue };
        let more = size(&key, &json);
        if more > RECORD_BYTES_MAX || *bytes + more > SET_BYTES_MAX {
            dropped += 1;
        } else {
            *bytes += more;
            map.insert(key, json);
        }
    }
    dropped
}

fn size((kind, id): &Key, json: &str) -> usize {
    kind.len() + id.len() + json.len() + OVERHEAD_BYTES
}
