//! The handle that the APIs use: it reads services, changes API-created checks and records heartbeats.

mod error;
mod follow;

pub use error::CheckError;

use crate::api_checks::ApiChecks;
use crate::central::{self, Definition};
use crate::changes::Changes;
use crate::config::ApiConfig;
use crate::evaluator::RequiredDown;
use crate::heartbeat::{Heartbeat, JobRun};
use crate::published::Published;
use crate::removal::Removals;
use crate::requirement::RequiredService;
use crate::service::{Origin, Service};
use crate::state_store::StateStore;
use crate::window::MaintenanceWindow;
use crate::{bounded, storage};
use quorate_common::clock::Clock;
use quorate_common::model::time::BootTime;
use quorate_common::secret::Secret;
use quorate_common::tls::sha256;
use quorate_identity::registry::{NewCheck, Registry, RegistryError};
use quorate_probe::CheckConfig;
use quorate_probe::client::Refusals;
use quorate_promql::LabelSet;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

/// Starts the registry's entries for heartbeats.
pub(crate) const HEARTBEAT_PREFIX: &str = "heartbeat/";

const API_CHECKS_MAX: usize = 10_000;
/// Below the size limit of the record that assigns a check.
const DEFINITION_BYTES_MAX: usize = 100 * 1024;
/// How long a call waits for an evaluation or for the disk after its change has been applied.
const PATIENCE: Duration = Duration::from_secs(2);
const TOKEN_PREFIX: &str = "qhb_";
const TOKEN_BYTES: usize = 24;

/// A handle to the checks and services. Cheap to clone.
#[derive(Clone)]
pub struct Checks(pub(crate) Arc<Shared>);

/// What the handle and the task share.
pub(crate) struct Shared {
    pub registry: Registry,
    pub clock: Arc<dyn Clock>,
    pub store: StateStore,
    pub refusals: Refusals,
    pub defined: watch::Sender<Defined>,
    pub api_checks: ApiChecks,
    /// What the task has yet to apply. It changes together with `defined`.
    pub changes: Mutex<Changes>,
    /// The revision of `defined` that the published services reflect.
    pub evaluated: watch::Sender<u64>,
    pub services: Published<Service>,
    /// The services as of the last full evaluation.
    pub subscribers: watch::Sender<Arc<[Service]>>,
    pub required: Published<RequiredService>,
    pub required_down: watch::Sender<RequiredDown>,
    pub windows: watch::Sender<Arc<[MaintenanceWindow]>>,
    pub started: BootTime,
    pub heartbeats: Mutex<BTreeMap<String, Heartbeat>>,
    pub removals: Mutex<Removals>,
    /// The hash of each check's heartbeat token.
    pub tokens: Mutex<BTreeMap<String, [u8; 32]>>,
    /// Held from the validation of a change until it is applied.
    pub changing: tokio::sync::Mutex<()>,
}

/// All central checks.
#[derive(Debug, Default)]
pub(crate) struct Defined {
    pub revision: u64,
    pub configured: Vec<CheckConfig>,
    pub api_config: ApiConfig,
    /// By name. A configured check of the same name takes precedence.
    pub api: BTreeMap<String, CheckConfig>,
}

impl Defined {
    /// The active checks, by name.
    pub(crate) fn active(&self) -> impl Iterator<Item = (&CheckConfig, Origin)> {
        let api = self.api.values().map(|check| (check, Origin::Api));
        let all = api.chain(self.configured.iter().map(|check| (check, Origin::Config)));
        all.map(|entry| (&entry.0.name, entry)).collect::<BTreeMap<_, _>>().into_values()
    }

    /// The active check with this name.
    pub(crate) fn get(&self, name: &str) -> Option<(&CheckConfig, Origin)> {
        let configured = self.configured(name).map(|check| (check, Origin::Config));
        configured.or_else(|| Some((self.api.get(name)?, Origin::Api)))
    }

    fn configured(&self, name: &str) -> Option<&CheckConfig> {
        self.configured.iter().find(|check| check.name == name)
    }
}

impl Checks {
    /// Takes the refusals that the aggregator's collectors find, and fails its own checks of those servers.
    pub fn refusals(&self) -> Refusals {
        self.0.refusals.clone()
    }

    /// The required services, by name, including those that an agent is expected to report.
    pub fn required_services(&self) -> Arc<[RequiredService]> {
        self.0.required.all()
    }

    /// All services, by name.
    pub fn services(&self) -> Arc<[Service]> {
        self.0.services.all()
    }

    /// One service.
    ///
    /// # Errors
    /// No service has this name.
    pub fn service(&self, name: &str) -> Result<Service, CheckError> {
        self.0.services.get(name).ok_or_else(|| CheckError::NoService(shown(name)))
    }

    /// If the alert with these labels ended because its check was removed, a summary that says so.
    pub fn removal(&self, labels: &LabelSet) -> Option<String> {
        lock(&self.0.removals).summary(labels)
    }

    /// Subscribes to the services, which are evaluated every second.
    pub fn subscribe(&self) -> watch::Receiver<Arc<[Service]>> {
        self.0.subscribers.subscribe()
    }

    /// Subscribes to the required services that are down.
    pub fn required_down(&self) -> watch::Receiver<RequiredDown> {
        self.0.required_down.subscribe()
    }

    /// The central checks, by name.
    pub fn definitions(&self) -> Vec<Definition> {
        self.0.defined.borrow().active().map(|(check, origin)| Definition::new(check, origin)).collect()
    }

    /// The names of the checks in the configuration.
    pub fn configured_names(&self) -> std::collections::BTreeSet<String> {
        self.0.defined.borrow().configured.iter().map(|check| check.name.clone()).collect()
    }

    /// The names of central checks whose [`Definition`] hides credentials in a URL.
    pub fn with_url_credentials(&self) -> Vec<String> {
        let defined = self.0.defined.borrow();
        let redacted = defined.active().filter(|(check, _)| has_url_credentials(check));
        redacted.map(|(check, _)| check.name.clone()).collect()
    }

    /// Whether the [`Definition`] of this central check hides credentials in a URL.
    pub fn has_url_credentials(&self, name: &str) -> bool {
        self.0.defined.borrow().get(name).is_some_and(|(check, _)| has_url_credentials(check))
    }

    /// Applies the validated checks of a reload, and its limits on checks from the API.
    pub fn set_config(&self, checks: Vec<CheckConfig>, api: ApiConfig) {
        self.define(|defined, changes| {
            changes.is_all = true;
            defined.configured = checks;
            defined.api_config = api;
        });
    }

    /// Creates a check or, unless `is_new` is set, replaces it.
    ///
    /// # Errors
    /// The definition is invalid, the name is taken, or the registry fails.
    pub async fn put(
        &self,
        actor: &str,
        mut keys: Map<String, Value>,
        is_new: bool,
    ) -> Result<Definition, CheckError> {
        let name = keys.get("name").and_then(Value::as_str).unwrap_or_default();
        let old = self.0.defined.borrow().api.get(name).cloned();
        CheckConfig::keep_secrets(&mut keys, old.as_ref()).map_err(CheckError::Invalid)?;

        let json = Value::Object(keys.clone()).to_string();
        let actor = actor.to_owned();
        if json.len() > DEFINITION_BYTES_MAX {
            return Err(CheckError::Invalid(format!(
                "the check is larger than {DEFINITION_BYTES_MAX} bytes"
            )));
        }
        let (check, reservation) = self.0.api_checks.admit(keys).await?;
        self.change(check.name.clone(), |checks, name| async move {
            checks.ensure_room(&name, is_new)?;
            let definition = Definition::new(&check, Origin::Api);
            let redacted = Value::Object(definition.keys.clone()).to_string();
            let row = NewCheck { name: &name, definition: &json, redacted: &redacted };
            storage::write_check(&checks.0.registry, &actor, row, checks.0.clock.now().wall).await?;
            checks.0.api_checks.insert(name.clone(), json, reservation);
            checks.define_check(name, Some(check));
            Ok(definition)
        })
        .await
    }

    /// Deletes an API-created check.
    ///
    /// # Errors
    /// It does not exist, is from the configuration, or the registry fails.
    pub async fn delete(&self, actor: &str, name: &str) -> Result<(), CheckError> {
        let actor = actor.to_owned();
        self.change(name.to_owned(), |checks, name| async move {
            let deleted =
                storage::delete_check(&checks.0.registry, &actor, &name, checks.0.clock.now().wall).await;
            deleted.map_err(|error| match (error, checks.0.defined.borrow().configured(&name)) {
                (RegistryError::NotFound { .. }, Some(_)) => CheckError::ReadOnly(name.clone()),
                (RegistryError::NotFound { .. }, None) => CheckError::NoCheck(shown(&name)),
                (error, _) => error.into(),
            })?;
            lock(&checks.0.tokens).remove(&name);
            checks.0.api_checks.remove(&name);
            checks.define_check(name, None);
            Ok(())
        })
        .await
    }

    /// Records a run of a push check's job. It counts even if the disk fails.
    ///
    /// # Errors
    /// There is no such push check.
    pub async fn heartbeat(&self, name: &str, run: &JobRun) -> Result<(), CheckError> {
        self.ensure_push(name)?;
        self.ensure_here(name)?;
        {
            let mut heartbeats = lock(&self.0.heartbeats);
            let heartbeat = heartbeats.entry(name.to_owned()).or_default();
            heartbeat.receive(run, self.0.clock.now().wall);
            self.0.store.set(format!("{HEARTBEAT_PREFIX}{name}"), Some(&*heartbeat));
        }
        drop(tokio::time::timeout(PATIENCE, self.0.store.flush()).await);
        Ok(())
    }

    /// Creates a push check's heartbeat token, and revokes the previous one.
    ///
    /// # Errors
    /// There is no such push check, or the registry fails.
    pub async fn create_token(&self, actor: &str, name: &str) -> Result<String, CheckError> {
        let actor = actor.to_owned();
        self.change(name.to_owned(), |checks, name| async move {
            checks.ensure_push(&name)?;
            let secret = Secret::random(TOKEN_BYTES).map_err(RegistryError::from)?;
            let digits = secret.expose().iter().map(|byte| format!("{byte:02x}"));
            let token = format!("{TOKEN_PREFIX}{}", digits.collect::<String>());
            let hash = sha256(token.as_bytes());
            let now = checks.0.clock.now().wall;
            storage::write_heartbeat_token(&checks.0.registry, &actor, &name, &hash, now).await?;
            lock(&checks.0.tokens).insert(name, hash);
            Ok(token)
        })
        .await
    }

    /// Whether this is the heartbeat token of the check.
    pub fn accepts_token(&self, name: &str, token: &str) -> bool {
        // Comparing hashes reveals nothing about the token.
        let hash = sha256(token.as_bytes());
        lock(&self.0.tokens).get(name) == Some(&hash)
    }

    /// Runs one change at a time, to its end even if the caller disconnects, and waits until the services show it.
    async fn change<T: Send + 'static, F: Future<Output = Result<T, CheckError>> + Send + 'static>(
        &self,
        name: String,
        change: impl FnOnce(Checks, String) -> F,
    ) -> Result<T, CheckError> {
        let checks = self.clone();
        let change = change(self.clone(), name.clone());
        let task = tokio::spawn(async move {
            let _turn = checks.0.changing.lock().await;
            checks.refresh_check(&name).await?;
            change.await
        });
        let result = task.await.map_err(|_| CheckError::Stopped)??;
        self.await_evaluation().await;
        Ok(result)
    }

    pub(crate) async fn await_evaluation(&self) {
        let revision = self.0.defined.borrow().revision;
        let mut evaluated = self.0.evaluated.subscribe();
        drop(tokio::time::timeout(PATIENCE, evaluated.wait_for(|done| *done >= revision)).await);
    }

    /// Changes the definitions, and records what the task must apply.
    pub(crate) fn define(&self, change: impl FnOnce(&mut Defined, &mut Changes)) {
        self.0.defined.send_modify(|defined| {
            change(defined, &mut lock(&self.0.changes));
            defined.revision += 1;
        });
    }

    /// Sets or removes one API-created check.
    fn define_check(&self, name: String, check: Option<CheckConfig>) {
        self.define(|defined, changes| {
            match check {
                Some(check) => defined.api.insert(name.clone(), check),
                None => defined.api.remove(&name),
            };
            changes.checks.insert(name);
        });
    }

    fn ensure_room(&self, name: &str, is_new: bool) -> Result<(), CheckError> {
        let defined = self.0.defined.borrow();
        match defined.api.contains_key(name) {
            _ if defined.configured(name).is_some() => Err(CheckError::ReadOnly(name.to_owned())),
            true if is_new => Err(CheckError::Exists(name.to_owned())),
            false if defined.api.len() >= API_CHECKS_MAX => Err(CheckError::Full),
            _ => Ok(()),
        }
    }

    fn ensure_here(&self, name: &str) -> Result<(), CheckError> {
        let auth_cache = self.0.registry.auth_cache().borrow().clone();
        let defined = self.0.defined.borrow();
        let shard = defined.get(name).and_then(|(check, _)| central::other_shard(check, &auth_cache));
        shard.map_or(Ok(()), |shard| Err(CheckError::OtherShard(name.to_owned(), shard.to_owned())))
    }

    fn ensure_push(&self, name: &str) -> Result<(), CheckError> {
        let defined = self.0.defined.borrow();
        match defined.get(name).map(|(check, _)| check.is_push()) {
            Some(true) => Ok(()),
            Some(false) => Err(CheckError::NotPush(name.to_owned())),
            None => Err(CheckError::NoCheck(shown(name))),
        }
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn has_url_credentials(check: &CheckConfig) -> bool {
    check.endpoints() != check.all_urls().collect::<Vec<_>>()
}

fn shown(name: &str) -> String {
    bounded(name, 128)
}
