//! Keyed records that agent and aggregator replicate to each other over the session: current state, not history.
//!
//! ```text
//!   agent                                          aggregator
//!   reported: check results, targets, components ─► the node's `reported`
//!   assigned ◄───────── central checks, limits ───  the node's `assigned`
//! ```
//!
//! A record is JSON, so the transport knows no record types, and each side ignores the kinds that it does not know.

mod fleet;
mod sync;
mod view;

pub use fleet::{FleetRecords, FleetView, NodeRecords};
pub use sync::{RecordBatch, RecordChange, RecordReceiver, RecordSender};
pub use view::RecordView;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

/// A type that is replicated. Give new fields a default, because the two sides may run different releases.
pub trait Record: Serialize + DeserializeOwned {
    /// The name of the type on the wire.
    const KIND: &'static str;
}

/// The aggregator's limits that an agent applies itself, so that the failing source can report the cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedLimits {
    /// The node's quota for application series.
    pub application_series_max: u32,
}

impl Record for AssignedLimits {
    const KIND: &'static str = "limits";
}

/// Kind and ID.
type Key = (Arc<str>, Arc<str>);
type Map = BTreeMap<Key, Arc<str>>;

/// A set of records, keyed by kind and ID. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Records(watch::Sender<Map>);

impl Records {
    /// Adds or replaces a record. Writing the same content again is not a change.
    pub fn set<T: Record>(&self, id: &str, record: &T) {
        let Some(json) = encode(record) else { return };
        self.0.send_if_modified(|map| insert(map, (T::KIND.into(), id.into()), json));
    }

    /// Removes a record.
    pub fn remove<T: Record>(&self, id: &str) {
        self.0.send_if_modified(|map| map.remove(&(T::KIND.into(), id.into())).is_some());
    }

    /// Replaces all records of a kind whose ID starts with `prefix`, which is prepended to the given IDs.
    pub fn replace<'a, T: Record + 'a>(
        &self,
        prefix: &str,
        records: impl IntoIterator<Item = (&'a str, &'a T)>,
    ) {
        let key = |id: &str| (Arc::from(T::KIND), Arc::from(format!("{prefix}{id}")));
        let new: Map =
            records.into_iter().filter_map(|(id, record)| Some((key(id), encode(record)?))).collect();
        self.0.send_if_modified(|map| {
            let before = map.len();
            map.retain(|key, _| *key.0 != *T::KIND || !key.1.starts_with(prefix) || new.contains_key(key));
            let is_smaller = map.len() < before;
            new.into_iter().fold(is_smaller, |is_changed, (key, json)| insert(map, key, json) | is_changed)
        });
    }

    /// A typed view, which is empty until its first refresh.
    pub fn view<T: Record>(&self) -> RecordView<T> {
        RecordView::new(self.subscribe())
    }

    fn subscribe(&self) -> watch::Receiver<Map> {
        let mut receiver = self.0.subscribe();
        receiver.mark_changed();
        receiver
    }
}

/// Keeps the old allocation if the content is equal, because readers detect changes by address.
fn insert(map: &mut Map, key: Key, json: Arc<str>) -> bool {
    let is_new = map.get(&key) != Some(&json);
    if is_new {
        map.insert(key, json);
    }
    is_new
}

fn encode<T: Record>(record: &T) -> Option<Arc<str>> {
    let json = serde_json::to_string(record);
    json.inspect_err(|error| tracing::error!(kind = T::KIND, %error, "failed to encode a record"))
        .ok()
        .map(Arc::from)
}

#[cfg(test)]
mod tests;
