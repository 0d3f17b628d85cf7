//! The receivers, routes and status page settings of the registry, merged with those of the configuration file.
//!
//! ```text
//!   reload ───────────────► file ────────┐
//!   API, other shards ────► definitions ─┴─► merge ─► dispatcher, status page
//! ```
//!
//! The definitions stay in memory, so notifications and reloads need no database. A merge holds neither the lock that
//! readers take nor a transaction.

mod merge;
mod service;
mod status_page;
mod storage;

pub use storage::read_definitions;

use crate::grpc::notify::blocking;
use merge::Merge;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::Registry;
use quorate_notify::NotifyConfig;
use quorate_notify::receiver::DashboardUrl;
use quorate_notify::stored::{Definitions, MergedSettings};
use quorate_notify::task::Settings;
use quorate_status_page::{Config as PageConfig, StatusPage};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tonic::Status;

/// The kind of the status page's definition, which has no name.
pub(crate) const STATUS_PAGE: &str = "status_page";
const POLL_EVERY: Duration = Duration::from_secs(1);

/// What the configuration file defines.
#[derive(Clone)]
pub struct FileSettings {
    settings: Settings,
    notify: NotifyConfig,
    status_page: PageConfig,
    dashboard: Option<DashboardUrl>,
}

/// Implements `SettingService`. Clones share state.
#[derive(Clone)]
pub struct StoredSettings {
    registry: Registry,
    clock: Arc<dyn Clock>,
    state: Arc<Mutex<State>>,
    /// Held from reading the table until the result is in effect, so that an older one never replaces a newer one.
    turn: Arc<tokio::sync::Mutex<()>>,
}

type Subscriber = Box<dyn Fn(&MergedSettings, &PageConfig) + Send>;

struct State {
    current: Arc<Merge>,
    subscribers: Vec<Subscriber>,
}

impl FileSettings {
    /// `settings` were built from `notify` and `dashboard`.
    pub fn new(
        settings: Settings,
        notify: &NotifyConfig,
        status_page: &PageConfig,
        dashboard: Option<DashboardUrl>,
    ) -> FileSettings {
        FileSettings { settings, notify: notify.clone(), status_page: status_page.clone(), dashboard }
    }
}

impl StoredSettings {
    /// Reads the registry. While that fails, `copy` is in effect.
    pub async fn open(
        registry: Registry,
        clock: Arc<dyn Clock>,
        file: FileSettings,
        copy: Definitions,
    ) -> StoredSettings {
        let definitions = read_definitions(registry.shared_pool()).await.unwrap_or_else(|error| {
            let error = chain(&error);
            tracing::error!(class = "failure", error, "failed to read the stored settings: using their copy");
            copy
        });
        let current = Arc::new(Merge::new(Arc::new(file), definitions, &Default::default()));
        current.log_problems();
        let state = State { current, subscribers: Vec::new() };
        StoredSettings { registry, clock, state: Arc::new(Mutex::new(state)), turn: Arc::default() }
    }

    /// The definitions in effect, with their secrets.
    pub fn definitions(&self) -> Definitions {
        self.current().definitions.clone()
    }

    /// The receivers and routes in effect.
    pub fn merged(&self) -> MergedSettings {
        self.current().merged.clone()
    }

    /// Calls `apply` for each later change, before its request returns.
    pub fn subscribe(&self, apply: impl Fn(&MergedSettings) + Send + 'static) {
        self.state().subscribers.push(Box::new(move |merged: &MergedSettings, _: &PageConfig| apply(merged)));
    }

    /// Applies a reloaded configuration.
    pub fn configure(&self, file: FileSettings) {
        let file = Arc::new(file);
        loop {
            let base = self.current();
            let merge = Merge::new(file.clone(), base.definitions.clone(), &base.reservations);
            let mut state = self.state();
            // Otherwise a change of the definitions came first.
            if Arc::ptr_eq(&state.current, &base) {
                return state.publish(merge);
            }
        }
    }

    /// Configures `page` from now on, and follows the changes of other shards.
    pub fn start(&self, page: StatusPage, shutdown: &Shutdown) {
        let mut state = self.state();
        page.configure(&state.current.status_page);
        state
            .subscribers
            .push(Box::new(move |_: &MergedSettings, config: &PageConfig| page.configure(config)));

        let own = self.clone();
        let stop = shutdown.clone();
        shutdown.spawn("stored settings", async move {
            tokio::select! {
                () = stop.asked() => {}
                () = own.follow() => {}
            }
        });
    }

    async fn follow(&self) {
        let revisions = self.registry.revisions();
        let mut seen = None;
        loop {
            tokio::time::sleep(POLL_EVERY).await;
            let revision = Some(revisions.borrow().checks);
            // The registry's own task logs an outage.
            if seen != revision && self.refresh().await.is_ok() {
                seen = revision;
            }
        }
    }

    async fn refresh(&self) -> Result<(), Status> {
        let _turn = self.turn.lock().await;
        let definitions = read_definitions(self.registry.shared_pool()).await.map_err(service::failed)?;
        self.set(definitions).await
    }

    /// Applies stored definitions. The caller holds `turn`.
    async fn set(&self, definitions: Definitions) -> Result<(), Status> {
        let base = self.current();
        if base.definitions == definitions {
            return Ok(());
        }
        let merge = blocking(move || Merge::new(base.file.clone(), definitions, &base.reservations)).await?;
        self.apply(merge).await
    }

    /// Puts a merge into effect, or repeats it if a reload came first. The caller holds `turn`.
    async fn apply(&self, mut merge: Merge) -> Result<(), Status> {
        loop {
            let file = {
                let mut state = self.state();
                if Arc::ptr_eq(&state.current.file, &merge.file) {
                    state.publish(merge);
                    return Ok(());
                }
                state.current.file.clone()
            };
            merge = blocking(move || Merge::new(file, merge.definitions, &merge.reservations)).await?;
        }
    }

    fn current(&self) -> Arc<Merge> {
        self.state().current.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn publish(&mut self, merge: Merge) {
        merge.log_problems();
        for apply in &self.subscribers {
            apply(&merge.merged, &merge.status_page);
        }
        self.current = Arc::new(merge);
    }
}
