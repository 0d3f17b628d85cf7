//! All dashboards, and changes to the stored ones.

use crate::dashboard::{Dashboard, Source, short_hash};
use crate::files::{BUILT_IN, ByUid, Config, Files};
use crate::model::ModelError;
use crate::storage;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::secret::Secret;
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::{DashboardRow, Registry, RegistryError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const STORED_MAX: usize = 2_000;
const STORED_BYTES_MAX: usize = 256 << 20;
/// How long a read waits for the database before it answers from memory.
const SYNC_TIMEOUT: Duration = Duration::from_secs(2);
/// How often other shards' changes are read while no request does it.
const SYNC_EVERY: Duration = Duration::from_secs(60);

/// Why a request about a dashboard failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DashboardError {
    /// The model is invalid or too large.
    #[error(transparent)]
    Model(#[from] ModelError),
    /// No dashboard has this UID.
    #[error("dashboard `{0:.80}` is not known")]
    NotFound(String),
    /// The change would lose another one, or cannot be made.
    #[error("{0}")]
    Conflict(String),
    /// It may work later.
    #[error("{0}")]
    Unavailable(String),
    /// The registry failed.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

/// The UID of a model that is stored.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Uid<'a> {
    /// Its own, or else a random one.
    OwnOrRandom,
    /// Its own, or else one from its title, so that a repeated import makes no copy.
    OwnOrTitle,
    /// This one, which must be its own if it has one.
    Only(&'a str),
}

/// What a new model may replace.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Expected<'a> {
    /// Nothing: the UID must be new.
    Absent,
    /// The stored dashboard with this version.
    Version(&'a str),
    /// Any stored dashboard.
    Any,
}

/// Handle to the dashboards. Clones share them.
#[derive(Clone)]
pub struct Catalog(Arc<Shared>);

struct Shared {
    registry: Registry,
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
    /// Held while reading the registry, so that an older read never replaces a newer one.
    syncing: tokio::sync::Mutex<()>,
    /// The same for the files.
    reading: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Default)]
struct State {
    /// A configuration whose files have not been read yet.
    unread: Option<Config>,
    files: Files,
    stored: ByUid,
    /// The stored dashboards that this release cannot read, each with its warning. They are read again once they change.
    invalid: BTreeMap<String, (DashboardRow, String)>,
}

impl Catalog {
    /// Begins to read the files. The stored dashboards are read on first use, or by [`Catalog::follow`].
    pub fn new(registry: Registry, clock: Arc<dyn Clock>, config: &Config) -> Catalog {
        let (state, syncing, reading) = Default::default();
        let catalog = Catalog(Arc::new(Shared { registry, clock, state, syncing, reading }));
        catalog.configure(config);
        catalog
    }

    /// Begins to read the files again. Requests wait for the result.
    pub fn configure(&self, config: &Config) {
        self.state().unread = Some(config.clone());
        drop(tokio::spawn(self.clone().read_files()));
    }

    /// Keeps the stored dashboards in memory until shutdown, for a time without the database.
    pub async fn follow(self, shutdown: Shutdown) {
        let poll = async {
            loop {
                // The registry's own task logs an outage.
                self.sync().await.ok();
                tokio::time::sleep(SYNC_EVERY).await;
            }
        };
        tokio::select! { () = shutdown.asked() => {}, () = poll => {} }
    }

    /// All dashboards by title, and warnings about those that are missing.
    pub async fn list(&self) -> (Vec<Arc<Dashboard>>, Vec<String>) {
        let mut warnings = Vec::from_iter(self.refresh().await);
        let state = self.state();
        let hidden = state.stored.keys().filter(|uid| state.files.dashboards.contains_key(*uid));
        warnings.extend(
            hidden.map(|uid| format!("a file hides the stored dashboard `{uid}`: delete one of them")),
        );
        warnings.extend(state.invalid.values().map(|(_, warning)| warning.clone()));
        warnings.extend(state.files.warnings.iter().cloned());

        let by_uid: ByUid =
            [&*BUILT_IN, &state.stored, &state.files.dashboards].into_iter().flat_map(Clone::clone).collect();
        let mut all: Vec<_> = by_uid.into_values().collect();
        all.sort_by_cached_key(|dashboard| dashboard.title.to_lowercase());
        (all, warnings)
    }

    /// One dashboard, and why it may be out of date.
    pub async fn get(&self, uid: &str) -> Result<(Arc<Dashboard>, Option<String>), DashboardError> {
        let warning = self.refresh().await;
        let state = self.state();
        let missing = || match state.invalid.get(uid) {
            Some((_, problem)) => DashboardError::Conflict(problem.clone()),
            None => {
                warning.clone().map_or(DashboardError::NotFound(uid.to_owned()), DashboardError::Unavailable)
            }
        };
        let dashboard = state.find(uid).ok_or_else(missing)?;
        let warning = if dashboard.source == Source::Stored { warning } else { None };
        Ok((dashboard.clone(), warning))
    }

    /// Stores a model.
    pub async fn put(
        &self,
        actor: &str,
        text: Vec<u8>,
        uid: Uid<'_>,
        expected: Expected<'_>,
    ) -> Result<Dashboard, DashboardError> {
        let default_uid = match uid {
            Uid::OwnOrRandom => short_hash(Secret::random(16).map_err(RegistryError::from)?.expose()),
            Uid::OwnOrTitle => String::new(),
            Uid::Only(uid) => uid.to_owned(),
        };
        let (mut new, model) = parse(text, default_uid).await?;
        if let Uid::Only(uid) = uid
            && uid != new.uid
        {
            return Err(ModelError::Invalid(format!(
                "the dashboard's `uid` is `{}`, not `{uid:.80}`",
                new.uid
            ))
            .into());
        }
        if self.0.registry.is_short_of_space() {
            let text = "the aggregator's disk is full: free some space and try again";
            return Err(DashboardError::Unavailable(text.to_owned()));
        }
        self.clone().read_files().await;
        if !self.has_all_stored().await? {
            self.sync().await?;
        }
        self.state().check_room(&new)?;
        let mut row = DashboardRow::default();
        row.uid = new.uid.clone();
        row.version = new.version.clone();
        row.changed = self.0.clock.now().wall;
        row.changed_by = actor.to_owned();
        storage::write_dashboard(&self.0.registry, &row, &new.title, &model, |old| {
            check(old, &new, expected)
        })
        .await?;

        // The next read of any dashboard repeats this if it fails.
        let _syncing = self.0.syncing.lock().await;
        self.read_stored(&new.uid).await.ok();
        new.changed = Some((row.changed, row.changed_by));
        Ok(new)
    }

    /// Deletes a stored dashboard, also one that a file hides.
    pub async fn delete(&self, actor: &str, uid: &str) -> Result<(), DashboardError> {
        match storage::delete_dashboard(&self.0.registry, actor, uid, self.0.clock.now().wall).await {
            Err(RegistryError::NotFound { .. }) => Err(match self.state().find(uid).map(|it| it.source) {
                Some(Source::BuiltIn) => DashboardError::Conflict(format!("dashboard `{uid}` is built in")),
                Some(Source::File) => {
                    DashboardError::Conflict(format!("dashboard `{uid}` is a file: remove it and reload"))
                }
                _ => DashboardError::NotFound(uid.to_owned()),
            }),
            deleted => {
                deleted?;
                self.state().forget(uid);
                Ok(())
            }
        }
    }

    /// Returns a warning if memory may be out of date.
    async fn refresh(&self) -> Option<String> {
        let both = async { tokio::join!(self.clone().read_files(), self.sync()) };
        let cause = match tokio::time::timeout(SYNC_TIMEOUT, both).await {
            Ok(((), synced)) => chain(&synced.err()?),
            Err(_) => "they were not read in time".to_owned(),
        };
        Some(format!("stored dashboards may be out of date: {cause}"))
    }

    /// Reads the files of a new configuration, off the threads that handle heartbeats.
    async fn read_files(self) {
        let reading = self.0.reading.clone().lock_owned().await;
        let Some(config) = self.state().unread.take() else { return };
        let read = tokio::task::spawn_blocking(move || {
            let previous = self.state().files.by_path.clone();
            let files = config.read(&previous);
            let _reading = reading;
            for warning in &files.warnings {
                tracing::warn!(class = "health", warning, "failed to read a dashboard file");
            }
            self.state().files = files;
        });
        read.await.ok();
    }

    /// Whether as many dashboards are in memory as are stored. Unlike a sync, it does not read a row for each.
    async fn has_all_stored(&self) -> Result<bool, RegistryError> {
        let count = quorate_db::query_scalar::<i64>("SELECT COUNT(*) FROM dashboards");
        let count = count.fetch_one(self.0.registry.shared_pool()).await?;
        let state = self.state();
        Ok(usize::try_from(count) == Ok(state.stored.len() + state.invalid.len()))
    }

    /// Reads the dashboards that have changed.
    async fn sync(&self) -> Result<(), RegistryError> {
        let _syncing = self.0.syncing.lock().await;
        let rows = storage::list_dashboards(&self.0.registry).await?;
        let uids: BTreeSet<&String> = rows.iter().map(|row| &row.uid).collect();
        self.state().stored.retain(|uid, _| uids.contains(uid));
        self.state().invalid.retain(|_, (row, _)| rows.contains(row));

        for row in &rows {
            let is_current = |held: &Arc<Dashboard>| {
                held.version == row.version && held.changed.as_ref().is_some_and(|(at, _)| *at == row.changed)
            };
            let is_invalid = self.state().invalid.contains_key(&row.uid);
            if is_invalid || self.state().stored.get(&row.uid).is_some_and(is_current) {
                continue;
            }
            self.read_stored(&row.uid).await?;
        }
        Ok(())
    }

    /// Reads one dashboard. The caller holds `syncing`.
    async fn read_stored(&self, uid: &str) -> Result<(), RegistryError> {
        if let Some((row, model)) = storage::read_dashboard(&self.0.registry, uid).await? {
            match parse(model.into_bytes(), row.uid.clone()).await {
                Ok((mut dashboard, _)) => {
                    dashboard.version = row.version;
                    dashboard.changed = Some((row.changed, row.changed_by));
                    let mut state = self.state();
                    state.invalid.remove(uid);
                    state.stored.insert(row.uid, Arc::new(dashboard));
                }
                Err(error) => {
                    tracing::error!(class = "failure", uid = row.uid, %error, "a stored dashboard is invalid");
                    let warning = format!(
                        "the stored dashboard `{}` is invalid, so replace or delete it: {error}",
                        row.uid
                    );
                    self.state().forget(&row.uid);
                    self.state().invalid.insert(row.uid.clone(), (row, warning));
                }
            }
        }
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// A stored dashboard precedes a built-in one, so that an upgrade hides none.
    fn find(&self, uid: &str) -> Option<Arc<Dashboard>> {
        self.files.dashboards.get(uid).or_else(|| self.stored.get(uid)).or_else(|| BUILT_IN.get(uid)).cloned()
    }

    fn forget(&mut self, uid: &str) {
        self.stored.remove(uid);
        self.invalid.remove(uid);
    }

    fn check_room(&self, new: &Dashboard) -> Result<(), DashboardError> {
        if let Some(other) = self.find(&new.uid).filter(|other| other.source != Source::Stored) {
            let what = if other.source == Source::File { "a file" } else { "built in" };
            let text =
                format!("dashboard `{}` is {what}, and read-only: save a copy with another `uid`", new.uid);
            return Err(DashboardError::Conflict(text));
        }

        let others = || self.stored.values().filter(|other| other.uid != new.uid);
        let bytes = others().map(|other| other.model_bytes).sum::<usize>() + new.model_bytes;
        if others().count() >= STORED_MAX || bytes > STORED_BYTES_MAX {
            let limit = format!("{STORED_MAX} dashboards or {} MiB", STORED_BYTES_MAX >> 20);
            return Err(DashboardError::Conflict(format!("the limit of {limit} is reached: delete some")));
        }
        Ok(())
    }
}

/// Whether `new` may replace `old`. An equal model loses nothing, so a request can be repeated.
fn check(old: Option<DashboardRow>, new: &Dashboard, expected: Expected<'_>) -> Result<(), DashboardError> {
    let Some(DashboardRow { uid, version, changed, changed_by, .. }) = old else {
        let is_edit = matches!(expected, Expected::Version(_));
        return if is_edit { Err(DashboardError::NotFound(new.uid.clone())) } else { Ok(()) };
    };
    match expected {
        _ if version == new.version => Ok(()),
        Expected::Absent => Err(DashboardError::Conflict(format!(
            "dashboard `{uid}` exists, last changed by {changed_by} at {changed}: set `overwrite` (`--overwrite`), or use another `uid`"
        ))),
        Expected::Version(edited) if edited != version => Err(DashboardError::Conflict(format!(
            "{changed_by} changed dashboard `{uid}` at {changed}, after you opened it"
        ))),
        Expected::Version(_) | Expected::Any => Ok(()),
    }
}

async fn parse(text: Vec<u8>, default_uid: String) -> Result<(Dashboard, String), DashboardError> {
    let parsed = tokio::task::spawn_blocking(move || Dashboard::parse(&text, &default_uid, Source::Stored));
    Ok(parsed.await.map_err(RegistryError::Stopped)??)
}

#[cfg(test)]
mod tests;
