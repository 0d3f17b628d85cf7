//! The handle to change events, and the task that detects and stores them.
//!
//! A detected event waits in memory until the registry has it, and is listed from there meanwhile.

mod change;
mod limiter;
mod quorum;
mod sign;
mod version;
mod watcher;

pub(crate) use change::{Change, ChangeKind};

use crate::lock;
use crate::storage;
use limiter::Limiter;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_common::terminal::text::clean;
use quorate_identity::registry::{Event, EventFilter, Registry, RegistryError};
use quorate_tsdb::Select;
use quorate_tsdb::latest::Live;
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use watcher::{Source, Watcher};

pub(crate) const REBOOT: &str = "reboot";
pub(crate) const KERNEL: &str = "kernel";
pub(crate) const RESTART: &str = "restart";
pub(crate) const OOM_KILL: &str = "oom_kill";
pub(crate) const VERSION: &str = "version";
pub(crate) const QUORUM_LEADER: &str = "quorum_leader";
pub(crate) const QUORUM_MEMBERS: &str = "quorum_members";
pub(crate) const QUORUM_MODE: &str = "quorum_mode";

const SWEEP_EVERY: Duration = Duration::from_secs(5);
const QUORUMS_EVERY: Duration = Duration::from_secs(1);
const UNSTORED_MAX: usize = 10_000;
const TEXT_CHARS_MAX: usize = 1000;
const NAME_CHARS_MAX: usize = 256;
const KIND_CHARS_MAX: usize = 32;
/// Allows for a client's clock.
const FUTURE_MAX_NS: i64 = 300_000_000_000;
const STOP_WAIT: Duration = Duration::from_secs(2);

/// A handle to the change events. Cheap to clone.
#[derive(Clone)]
pub struct Events(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub registry: Registry,
    pub store: Arc<dyn Select>,
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    pub clock: Arc<dyn Clock>,
    pub live: Arc<Live>,
    /// When the previous run ended, or else when this aggregator became the leader. Unset until the task runs.
    stopped: OnceLock<[Option<WallTime>; 2]>,
    watchers: Mutex<HashMap<NodeId, Watcher>>,
    limiter: Mutex<Limiter>,
    unstored: Mutex<Vec<Event>>,
}

impl Events {
    /// Detects changes in the series of `store`, whose latest values are in `live`.
    pub fn new(
        registry: Registry,
        store: Arc<dyn Select>,
        live: Arc<Live>,
        snapshots: watch::Receiver<Arc<Snapshot>>,
        clock: Arc<dyn Clock>,
    ) -> Events {
        let (stopped, watchers, limiter, unstored) = Default::default();
        Events(Arc::new(Shared {
            registry,
            store,
            snapshots,
            clock,
            live,
            stopped,
            watchers,
            limiter,
            unstored,
        }))
    }

    /// The time on the clock of the samples.
    pub fn now(&self) -> WallTime {
        self.0.clock.now().wall
    }

    /// Lists up to `limit` events, newest first.
    ///
    /// # Errors
    /// The registry cannot be read.
    pub async fn list(&self, filter: &EventFilter, limit: u32) -> Result<Vec<Event>, RegistryError> {
        self.list_before(filter, None, limit).await
    }

    /// As [`Events::list`], for the page that follows the event with the time and ID in `cursor`.
    ///
    /// # Errors
    /// The registry cannot be read.
    pub async fn list_before(
        &self,
        filter: &EventFilter,
        cursor: Option<(WallTime, &str)>,
        limit: u32,
    ) -> Result<Vec<Event>, RegistryError> {
        // First, so that an event that is stored meanwhile is seen twice rather than missed.
        let mut events = self.unstored(filter);
        if let Some((at, id)) = cursor {
            events.retain(|event| {
                (Reverse(event.at.as_millis()), event.id().as_str()) > (Reverse(at.as_millis()), id)
            });
        }
        events.extend(storage::list_events(&self.0.registry, filter, cursor, limit).await?);
        events.sort_by_cached_key(|event| (Reverse(event.at), event.id()));
        events.dedup();
        events.truncate(limit as usize);
        Ok(events)
    }

    /// The event with this ID.
    ///
    /// # Errors
    /// It does not exist, or the registry cannot be read.
    pub async fn get(&self, id: &str) -> Result<Event, RegistryError> {
        let unstored = lock(&self.0.unstored).iter().find(|event| event.id() == id).cloned();
        match unstored {
            Some(event) => Ok(event),
            None => storage::read_event(&self.0.registry, id).await,
        }
    }

    pub(crate) fn unstored(&self, filter: &EventFilter) -> Vec<Event> {
        lock(&self.0.unstored).iter().filter(|event| filter.matches(event)).cloned().collect()
    }

    /// Validates and stores a user's event. Line breaks in its text become spaces.
    ///
    /// # Errors
    /// A field is invalid, or the write fails.
    pub async fn add(&self, event: Event) -> Result<Event, RegistryError> {
        let event = validated(event, self.now())?;
        storage::write_events(&self.0.registry, std::slice::from_ref(&event)).await?;
        Ok(event)
    }

    /// Removes an event.
    ///
    /// # Errors
    /// It does not exist, or the write fails.
    pub async fn delete(&self, actor: &str, id: &str) -> Result<(), RegistryError> {
        self.flush().await?;
        storage::delete_event(&self.0.registry, actor, id, self.now()).await
    }

    /// Records an event of the aggregator's own without waiting for the registry.
    pub fn record(&self, mut event: Event) {
        for name in [&mut event.node, &mut event.service, &mut event.rule] {
            *name = crate::text::cut(name, NAME_CHARS_MAX);
        }

        event.text = crate::text::cut(&event.text, TEXT_CHARS_MAX);
        let mut unstored = lock(&self.0.unstored);
        if unstored.len() < UNSTORED_MAX {
            unstored.push(event);
        } else {
            tracing::warn!(
                class = "failure",
                text = event.text,
                "dropped a change event: write queue is full"
            );
        }
    }

    /// Detects and stores changes until shutdown. Those since `stopped`, the end of the previous run, are found too,
    /// except by a leader: another one may have recorded them.
    pub async fn run(self, stopped: Option<WallTime>, is_leader: bool, shutdown: Shutdown) {
        self.0.stopped.get_or_init(|| if is_leader { [None, Some(self.now())] } else { [stopped, None] });
        shutdown.spawn("quorum events", self.clone().follow_quorums(shutdown.clone()));

        let mut is_failing = false;
        loop {
            let sweep = async {
                let events = self.clone();
                tokio::task::spawn_blocking(move || events.sweep(None)).await.ok();
                let written = self.flush().await;
                let was_failing = is_failing;
                is_failing = written.is_err();
                if !was_failing && let Err(error) = written {
                    tracing::error!(
                        class = "failure",
                        error = chain(&error),
                        "failed to store change events"
                    );
                }
                tokio::time::sleep(SWEEP_EVERY).await;
            };
            tokio::select! { () = sweep => {}, () = shutdown.asked() => break }
        }

        drop(tokio::time::timeout(STOP_WAIT, self.flush()).await);
    }

    async fn follow_quorums(self, shutdown: Shutdown) {
        let mut quorums = quorum::Quorums::default();
        while tokio::time::timeout(QUORUMS_EVERY, shutdown.asked()).await.is_err() {
            let snapshot = self.0.snapshots.borrow().clone();
            for event in quorums.poll(snapshot.service_quorums(), snapshot.at) {
                let admitted = lock(&self.0.limiter).admit(event);
                if let Some(event) = admitted {
                    self.record(event);
                }
            }
        }
    }

    /// Looks for changes in the series of other writers, and of one node or all. Blocks.
    pub(crate) fn sweep(&self, only: Option<&BTreeSet<&str>>) {
        let Shared { store, live, snapshots, stopped, watchers, limiter, .. } = &*self.0;
        let (Some(&[stopped, took_over]), snapshot) = (stopped.get(), snapshots.borrow().clone()) else {
            return;
        };

        let nodes = snapshot
            .nodes
            .iter()
            .filter(|node| only.is_none_or(|names| names.contains(node.member.name.as_str())));
        let nodes = nodes.map(|node| (node.member.id, Some(node)));
        let owners: Vec<_> = nodes.chain(store.writers().into_iter().map(|writer| (writer, None))).collect();
        for &(id, node) in &owners {
            let row = live.get(id);
            let now = self.now();
            let source = Source { store: &**store, id, node, row: row.as_deref(), took_over };
            let found = lock(watchers).entry(id).or_insert_with(|| Watcher::new(stopped)).poll(&source, now);
            let admitted: Vec<Event> = found.into_iter().filter_map(|it| lock(limiter).admit(it)).collect();
            for event in admitted {
                self.record(event);
            }
        }

        if only.is_none() {
            let known: HashSet<NodeId> = owners.iter().map(|(id, _)| *id).collect();
            lock(watchers).retain(|id, _| known.contains(id));
            lock(limiter).expire(self.now());
        }
    }

    async fn flush(&self) -> Result<(), RegistryError> {
        let events = lock(&self.0.unstored).clone();
        storage::write_events(&self.0.registry, &events).await?;
        let stored: HashSet<String> = events.iter().map(Event::id).collect();
        lock(&self.0.unstored).retain(|event| !stored.contains(&event.id()));
        Ok(())
    }
}

fn validated(mut event: Event, now: WallTime) -> Result<Event, RegistryError> {
    let invalid = |field, problem: String| Err(RegistryError::Invalid { field, problem });
    for (field, text, max) in [
        ("text", &mut event.text, TEXT_CHARS_MAX),
        ("node", &mut event.node, NAME_CHARS_MAX),
        ("service", &mut event.service, NAME_CHARS_MAX),
    ] {
        *text = clean(text.trim());
        if text.chars().count() > max {
            return invalid(field, format!("is longer than {max} characters: shorten it"));
        }
    }

    let is_word = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "_-".contains(c);
    if event.text.is_empty() {
        invalid("text", "is empty: say what changed, such as \"deployed 2.4\"".to_owned())
    } else if event.kind.len() > KIND_CHARS_MAX || !event.kind.chars().all(is_word) {
        invalid(
            "kind",
            format!(
                "must be one word in lower case, such as `deploy`: up to {KIND_CHARS_MAX} of a-z, 0-9, _ and -"
            ),
        )
    } else if event.at.0 < 0 || event.at.0.saturating_sub(now.0) > FUTURE_MAX_NS {
        invalid("time", format!("is {}, and must be between 1970 and now, {now}", event.at))
    } else {
        Ok(event)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_cursor_continues_among_events_of_one_millisecond_and_an_id_finds_its_event() {
        let dir = tempfile::tempdir().unwrap();
        let location = quorate_db::testing::location(&dir.path().join("registry.db")).await;
        let registry = Registry::open_at(&location, "quorate").await.unwrap();
        let mut all: Vec<Event> =
            (0..7).map(|n| Event::new(WallTime(n / 3 * 1_000_000), RESTART, n.to_string())).collect();
        storage::write_events(&registry, &all).await.unwrap();
        all.sort_by_key(|event| (Reverse(event.at), event.id()));
        let filter = EventFilter::default();
        for (index, event) in all.iter().enumerate() {
            let id = event.id();
            let rest = storage::list_events(&registry, &filter, Some((event.at, &id)), 9).await.unwrap();
            assert_eq!(rest, all[index + 1..]);
            assert_eq!(storage::read_event(&registry, &id).await.unwrap(), *event);
        }
        let unknown = storage::read_event(&registry, "0").await.unwrap_err();
        assert_eq!(unknown.to_string(), "event `0` is not known");
    }
}
