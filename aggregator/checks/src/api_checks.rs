//! Parses each API-created check once, off the async workers, and holds its share of the budget for regular expressions.

use crate::central;
use crate::handle::{CheckError, lock};
use crate::storage;
use quorate_db as db;
use quorate_identity::registry::{Registry, RegistryError};
use quorate_probe::CheckConfig;
use quorate_regexp::Reservation;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::task::spawn_blocking;

/// The checks that have changed in the registry, by name. `None` is a removed or invalid one.
pub(crate) type ChangedChecks = Vec<(String, Option<CheckConfig>)>;

/// The stored checks that have been read.
#[derive(Default)]
pub(crate) struct ApiChecks {
    stored: Mutex<BTreeMap<String, StoredCheck>>,
    /// Concurrent requests would take all blocking threads.
    admitting: Arc<tokio::sync::Mutex<()>>,
}

struct StoredCheck {
    json: String,
    reservation: Reservation,
}

impl ApiChecks {
    /// Parses and validates a check from a request.
    pub(crate) async fn admit(
        &self,
        keys: Map<String, Value>,
    ) -> Result<(CheckConfig, Reservation), CheckError> {
        let name = keys.get("name").and_then(Value::as_str).unwrap_or_default();
        let replaced_bytes = lock(&self.stored).get(name).map_or(0, |stored| stored.reservation.bytes());
        let turn = self.admitting.clone().lock_owned().await;
        let admitted = spawn_blocking(move || {
            let _turn = turn;
            Reservation::admit(replaced_bytes, || central::parse(&keys))
        });
        let admitted = admitted.await.map_err(|_| CheckError::Stopped)?;

        let (check, reservation) =
            admitted.map_err(|error| CheckError::Invalid(format!("the check is refused: {error}")))?;
        Ok((check.map_err(CheckError::Invalid)?, reservation))
    }

    pub(crate) fn insert(&self, name: String, json: String, reservation: Reservation) {
        lock(&self.stored).insert(name, StoredCheck { json, reservation });
    }

    pub(crate) fn remove(&self, name: &str) {
        lock(&self.stored).remove(name);
    }

    /// Reads all checks, and returns those that have changed.
    pub(crate) async fn load_all(&self, registry: &Registry) -> Result<ChangedChecks, RegistryError> {
        let rows = storage::list_checks(registry).await?;
        let mut wanted: BTreeMap<_, _> = lock(&self.stored).keys().map(|name| (name.clone(), None)).collect();
        wanted.extend(rows.into_iter().map(|(name, json)| (name, Some(json))));
        self.update(wanted).await
    }

    /// Reads one check, and returns it if it has changed.
    pub(crate) async fn load(&self, registry: &Registry, name: &str) -> Result<ChangedChecks, RegistryError> {
        let row = db::query_scalar::<String>("SELECT definition FROM checks WHERE name = $1").bind(name);
        let json = row.fetch_optional(registry.shared_pool()).await?;
        self.update([(name.to_owned(), json)].into()).await
    }

    async fn update(
        &self,
        mut rows: BTreeMap<String, Option<String>>,
    ) -> Result<ChangedChecks, RegistryError> {
        {
            let known = lock(&self.stored);
            rows.retain(|name, json| known.get(name).map(|stored| &stored.json) != json.as_ref());
        }

        let mut changed = Vec::new();
        let mut stored = Vec::new();
        for (name, json) in rows {
            match json {
                Some(json) => stored.push((name, json)),
                None => changed.push((name, None)),
            }
        }
        let parse_all =
            move || stored.into_iter().map(|(name, json)| (parse(&name, json), name)).collect::<Vec<_>>();
        let parsed = spawn_blocking(parse_all).await.map_err(RegistryError::Stopped)?;

        let mut known = lock(&self.stored);
        for (removed, _) in &changed {
            known.remove(removed);
        }
        for ((check, stored), name) in parsed {
            known.insert(name.clone(), stored);
            changed.push((name, check));
        }
        Ok(changed)
    }
}

/// A check that this release cannot run stays stored, and can be replaced or deleted.
fn parse(name: &str, json: String) -> (Option<CheckConfig>, StoredCheck) {
    let (check, reservation) =
        Reservation::restore(|| central::parse(&serde_json::from_str(&json).ok()?).ok());
    if check.is_none() {
        tracing::error!(class = "failure", check = name, "a stored check is invalid: replace or remove it");
    }
    (check, StoredCheck { json, reservation })
}
