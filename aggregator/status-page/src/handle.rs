//! Keeps the page's files up to date, and changes notices.
//!
//! The history and the notices are read by tasks of their own, so that a slow store or database cannot keep an outage
//! off the page.

use crate::announcement::Announcement;
use crate::config::{Config, is_origin};
use crate::files::{self, File, Files};
use crate::notice::NoticeEdit;
use crate::storage;
use crate::summary::{DAY_NS, Days, State, Summary, first_day};
use quorate_checks::{Checks, MaintenanceWindow, history};
use quorate_common::clock::Clock;
use quorate_common::model::time::{BootTime, WallTime};
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::{NoticeRow, Registry, RegistryError};
use quorate_tsdb::Select;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

const DRAW_EVERY: Duration = Duration::from_secs(1);
/// For the notices of other shards.
const NOTICES_EVERY: Duration = Duration::from_secs(5);
const HISTORY_EVERY: Duration = Duration::from_secs(60);
/// After a change of status, by which time its sample is stored.
const HISTORY_DELAY: Duration = Duration::from_secs(3);
/// How often all days are read instead of the last.
const ALL_DAYS_EVERY: Duration = Duration::from_secs(6 * 3_600);
/// After the remote store failed, which must not get that read at every change of status.
const ALL_DAYS_RETRY: Duration = Duration::from_secs(300);
/// How long the first drawing waits for the notices.
const NOTICES_WAIT: Duration = Duration::from_secs(2);

/// What the page is made from.
pub type Sources = (Checks, Arc<dyn Select>, Registry);

/// Handle to the status page. Clones share it.
#[derive(Clone)]
pub struct StatusPage(Arc<Shared>);

struct Shared {
    checks: Checks,
    store: Arc<dyn Select>,
    registry: Registry,
    clock: Arc<dyn Clock>,
    config: watch::Sender<Config>,
    states: watch::Sender<Vec<State>>,
    history: watch::Sender<HashMap<String, Days>>,
    history_failure: watch::Sender<Option<String>>,
    notices: watch::Sender<Vec<NoticeRow>>,
    /// Held while reading the notices, so that an older list never replaces a newer one.
    reading: tokio::sync::Mutex<()>,
    files: watch::Sender<Files>,
}

impl StatusPage {
    /// Starts its tasks, which rest while the page is off. `clock` is that of the samples.
    pub fn start(
        (checks, store, registry): Sources,
        clock: Arc<dyn Clock>,
        config: &Config,
        shutdown: &Shutdown,
    ) -> StatusPage {
        let page = StatusPage(Arc::new(Shared {
            checks,
            store,
            registry,
            clock,
            config: watch::Sender::new(config.clone()),
            states: watch::Sender::default(),
            history: watch::Sender::default(),
            history_failure: watch::Sender::default(),
            notices: watch::Sender::default(),
            reading: ().into(),
            files: watch::Sender::default(),
        }));

        let own = page.0.clone();
        let stop = shutdown.clone();
        shutdown.spawn("status page", async move {
            tokio::select! {
                () = stop.asked() => {}
                () = own.draw() => {}
                () = own.follow_history() => {}
                () = own.follow_notices() => {}
            }
        });
        page
    }

    /// Applies a reloaded configuration.
    pub fn configure(&self, config: &Config) {
        replace(&self.0.config, config.clone());
    }

    /// Whether the page is served.
    pub fn is_enabled(&self) -> bool {
        self.0.config.borrow().enabled
    }

    /// The file at a path below the page's address.
    pub fn file(&self, path: &str) -> Option<File> {
        self.is_enabled().then(|| self.0.files.borrow().get(path).cloned()).flatten()
    }

    /// The sites that may show the page in a frame.
    pub fn embed_origins(&self) -> Vec<String> {
        self.0.config.borrow().embed_origins.iter().filter(|origin| is_origin(origin)).cloned().collect()
    }

    /// Whether visitors see a maintenance window.
    pub fn announces(&self, window: &MaintenanceWindow) -> bool {
        let config = self.0.config.borrow();
        if !config.enabled {
            return false;
        }

        let shown = config.service.iter().filter_map(|service| self.0.checks.service(&service.name).ok());
        let mut services: Vec<_> = shown.collect();
        services.sort_by(|one, other| one.name.cmp(&other.name));
        Announcement::of(window, &config, &services, self.0.clock.now().wall).is_some()
    }

    /// What keeps visitors from seeing what operators expect.
    pub fn warnings(&self) -> Vec<String> {
        let config = self.0.config.borrow();
        if !config.enabled {
            let fix = "turn it on under Admin, Status page, or set `status_page.enabled`";
            return vec![format!("the status page is off: {fix}")];
        }
        let missing = config.service.iter().filter(|service| self.0.checks.service(&service.name).is_err());
        let warning =
            |name| format!("the status page shows `{name}` as unknown: this aggregator has no such service");
        let failure = self.0.history_failure.borrow().clone();
        let failure = failure.map(|cause| format!("the status page may lack history: {cause}"));
        missing.map(|service| warning(&service.name)).chain(failure).collect()
    }

    /// All notices, newest first.
    pub async fn notices(&self) -> Result<Vec<NoticeRow>, RegistryError> {
        self.0.read_notices().await
    }

    /// Changes the notice `id`, or publishes a new one.
    pub async fn put_notice(
        &self,
        actor: &str,
        id: Option<&str>,
        edit: NoticeEdit,
    ) -> Result<NoticeRow, RegistryError> {
        let now = self.0.clock.now().wall;
        let notice =
            storage::write_notice(&self.0.registry, actor, id, |notice| edit.apply(notice, now), now).await?;
        self.0.read_notices().await.ok();
        Ok(notice)
    }

    /// Removes a notice.
    pub async fn delete_notice(&self, actor: &str, id: &str) -> Result<(), RegistryError> {
        storage::delete_notice(&self.0.registry, actor, id, self.0.clock.now().wall).await?;
        self.0.read_notices().await.ok();
        Ok(())
    }
}

impl Shared {
    async fn enabled(&self) -> Config {
        let mut config = self.config.subscribe();
        config.wait_for(|config| config.enabled).await.map(|config| config.clone()).unwrap_or_default()
    }

    async fn draw(&self) {
        let mut history = self.history.subscribe();
        let mut notices = self.notices.subscribe();
        let mut drawn = None;
        loop {
            if drawn.is_none() || !self.config.borrow().enabled {
                drawn = None;
                self.files.send_replace(Files::new());
                self.enabled().await;
                timeout(NOTICES_WAIT, self.read_notices()).await.ok();
            }

            let config = self.config.borrow().clone();
            let now = self.clock.now().wall;
            let services = self.checks.services();
            let state =
                |name: &str| services.iter().find(|it| it.name == name).map_or(State::Unknown, State::of);
            let states: Vec<State> = config.service.iter().map(|service| state(&service.name)).collect();
            replace(&self.states, states.clone());

            let has_news =
                [history.has_changed(), notices.has_changed()].into_iter().any(|it| it.unwrap_or(false));

            let mut maintenance: Vec<_> = self
                .checks
                .windows()
                .iter()
                .filter_map(|it| Announcement::of(it, &config, &services, now))
                .collect();
            maintenance.sort_by(|one, other| one.start.cmp(&other.start));

            let inputs = (config, states, maintenance, now.as_millis() / 60_000);
            if has_news || drawn.as_ref() != Some(&inputs) {
                let days = history.borrow_and_update().clone();
                let notices = notices.borrow_and_update().clone();
                let (config, states, maintenance, _) = drawn.insert(inputs).clone();
                let draw = move || {
                    files::of(&Summary {
                        maintenance,
                        ..Summary::new(&config, &states, &days, &notices, now)
                    })
                };
                if let Ok(files) = tokio::task::spawn_blocking(draw).await {
                    self.files.send_replace(files);
                }
            }
            sleep(DRAW_EVERY).await;
        }
    }

    async fn follow_history(&self) {
        let mut states = self.states.subscribe();

        // When each service's days are all read next, and why the last such read failed.
        let mut all_days_due = HashMap::<String, (BootTime, Option<String>)>::new();
        loop {
            let names: Vec<String> =
                self.enabled().await.service.into_iter().map(|service| service.name).collect();
            all_days_due.retain(|name, _| names.contains(name));
            self.history
                .send_if_modified(|history| history.extract_if(|name, _| !names.contains(name)).count() > 0);

            for name in names {
                let now = self.clock.now();
                if all_days_due.get(&name).is_some_and(|(due, _)| now.boot < *due) {
                    // Just after midnight, the day before is not complete yet.
                    let recent = now.wall.0 - DAY_NS / 24;
                    self.read_days(&name, WallTime(recent - recent.rem_euclid(DAY_NS)), now.wall).await;
                    continue;
                }
                let failure = self.read_days(&name, first_day(now.wall), now.wall).await;
                let wait = if failure.is_some() { ALL_DAYS_RETRY } else { ALL_DAYS_EVERY };
                all_days_due.insert(name, (now.boot + wait, failure));
            }

            self.history_failure.send_replace(all_days_due.values().find_map(|(_, failure)| failure.clone()));
            if timeout(HISTORY_EVERY, states.changed()).await.is_ok() {
                sleep(HISTORY_DELAY).await;
            }
        }
    }

    /// Publishes a service's days since `from`, and returns why the remote store was not read.
    async fn read_days(&self, name: &str, from: WallTime, now: WallTime) -> Option<String> {
        let store = self.store.clone();
        let own = name.to_owned();
        let (uptimes, failure) =
            history::blocking(move |budget| history::daily_uptime(&*store, &own, (from, now), budget))
                .await?;
        self.history.send_if_modified(|history| {
            let days = history.entry(name.to_owned()).or_default();
            let before = days.clone();
            for (day, uptime) in uptimes {
                // A remote store that fails must not erase what it returned before.
                if failure.is_none()
                    || days.get(&day).is_none_or(|(observed, ..)| *observed <= uptime.observed_seconds)
                {
                    days.insert(
                        day,
                        (uptime.observed_seconds, uptime.down_seconds, uptime.maintenance_seconds),
                    );
                }
            }

            days.retain(|day, _| *day >= first_day(now));
            *days != before
        });
        failure
    }

    async fn follow_notices(&self) {
        loop {
            self.enabled().await;
            // The last notices stay, and the registry's own task logs an outage.
            self.read_notices().await.ok();
            sleep(NOTICES_EVERY).await;
        }
    }

    async fn read_notices(&self) -> Result<Vec<NoticeRow>, RegistryError> {
        let _reading = self.reading.lock().await;
        let notices = storage::list_notices(&self.registry).await?;
        replace(&self.notices, notices.clone());
        Ok(notices)
    }
}

/// Wakes subscribers only if the value differs.
fn replace<T: PartialEq>(sender: &watch::Sender<T>, new: T) {
    sender.send_if_modified(|old| std::mem::replace(old, new) != *old);
}
