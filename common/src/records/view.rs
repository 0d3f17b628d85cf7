//! A typed view of the records of one kind, which decodes each record once.

use super::{Map, Record};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

/// The records of one kind, as of the last refresh.
#[derive(Debug)]
pub struct RecordView<T> {
    source: watch::Receiver<Map>,
    decoded: BTreeMap<Arc<str>, Decoded<T>>,
}

#[derive(Debug)]
struct Decoded<T> {
    json: Arc<str>,
    record: Result<T, String>,
}

impl<T: Record> RecordView<T> {
    pub(super) fn new(source: watch::Receiver<Map>) -> RecordView<T> {
        RecordView { source, decoded: BTreeMap::new() }
    }

    /// Catches up, and returns whether a record of this kind changed.
    pub fn refresh(&mut self) -> bool {
        if self.source.has_changed().is_ok_and(|has_changed| !has_changed) {
            return false;
        }

        let mut old = std::mem::take(&mut self.decoded);
        let mut is_changed = false;
        let all = self.source.borrow_and_update();
        let of_kind =
            all.range((T::KIND.into(), "".into())..).take_while(|((kind, _), _)| **kind == *T::KIND);
        for ((_, id), json) in of_kind {
            let decoded =
                old.remove(id).filter(|known| Arc::ptr_eq(&known.json, json)).unwrap_or_else(|| {
                    is_changed = true;
                    Decoded {
                        json: json.clone(),
                        record: serde_json::from_str(json).map_err(|error| error.to_string()),
                    }
                });
            self.decoded.insert(id.clone(), decoded);
        }

        is_changed || !old.is_empty()
    }

    /// Waits until a record of this kind changes, and catches up. Cancel safe.
    pub async fn changed(&mut self) {
        while !self.refresh() {
            if self.source.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
            self.source.mark_changed();
        }
    }

    /// One record.
    pub fn get(&self, id: &str) -> Option<&T> {
        self.decoded.get(id)?.record.as_ref().ok()
    }

    /// The valid records, by ID.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &T)> {
        self.decoded.iter().filter_map(|(id, decoded)| Some((&**id, decoded.record.as_ref().ok()?)))
    }

    /// The IDs of the records that could not be decoded, with the cause.
    pub fn invalid(&self) -> impl Iterator<Item = (&str, &str)> {
        self.decoded.iter().filter_map(|(id, decoded)| Some((&**id, decoded.record.as_ref().err()?.as_str())))
    }
}
