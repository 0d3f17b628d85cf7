//! Notifications that need neither the lease nor the database: `MonitoringStopped` while there is no leader, and the
//! resolved pages for what this aggregator notified from memory in an earlier term.
//!
//! ```text
//!   leader, cannot store ─► unstored-pages.json ─ next start ─┐
//!                                                             ├─► standby-pages.json ─► receivers
//!   standby, finds no leader ─► MonitoringStopped ────────────┘     resolved pages wait for a leader
//! ```
//!
//! The task outlives a promotion, so a new leader resolves what it sent as a standby.

mod crash_loop;
mod file;
mod queue;

pub use crash_loop::CrashLoopNotifier;

use crate::dispatcher::undefined;
use crate::incidents::RoutedAlert;
use crate::outbox::QueuedPage;
use crate::receiver::template::group::take_rest;
use crate::receiver::{DeliveryError, Notification, Receipt};
use crate::routing::RoutingConfig;
use crate::task::{SEND_WAIT, Settings, deliver};
use file::StateFile;
use futures_util::future::BoxFuture;
use queue::StandbyQueue;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::shutdown::Shutdown;
use quorate_db::{Postgres, Schema};
use quorate_promql::LabelSet;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const QUEUE_FILE: &str = "standby-pages.json";
const PREPARED_FILE: &str = "unstored-pages.json";
const TICK: Duration = Duration::from_millis(500);
/// How long a new leader needs to store the routed alerts that follow from its predecessor's last commits.
const REPLAY_WAIT: Duration = Duration::from_secs(2);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(4);
const IO_TIMEOUT: Duration = Duration::from_secs(2);

/// What an aggregator knows about its shard's leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum LeaderStatus {
    /// It has not looked for long enough, or is taking over.
    #[default]
    Unknown,
    /// This aggregator or another one leads.
    Present,
    /// It has found none for too long.
    Missing {
        /// Further labels of the alert.
        labels: LabelSet,
        /// The cause and the fix.
        description: String,
    },
}

/// Opens the receivers of the current configuration. They are closed after use, because an Alertmanager receiver would
/// repeat a resolved alert that the leader has fired again.
pub type SettingsSource = Arc<dyn Fn() -> Settings + Send + Sync>;

/// The leader's firing alerts, as labels by ID.
pub type OpenAlerts = BTreeMap<Arc<str>, LabelSet>;

/// What is known of the leader's alerts.
struct LeaderAlerts {
    open: OpenAlerts,
    /// The keys of their routed alerts, if the answer is from the database.
    cases: Option<BTreeSet<Arc<str>>>,
}

/// Asks the leader for its alerts. `None` if it does not answer.
pub type LeaderLookup = Box<dyn Fn() -> BoxFuture<'static, Option<OpenAlerts>> + Send + Sync>;

/// The task that sends the pages.
pub struct StandbyNotifier {
    sender: PageSender,
    postgres: Postgres,
    ask_leader: LeaderLookup,
}

/// Delivers a queue, and keeps it in a file.
struct PageSender {
    queue: StandbyQueue,
    file: StateFile,
    /// The routing that the running attempts began with.
    routing: Arc<RoutingConfig>,
    attempts: JoinSet<(u64, Result<Receipt, DeliveryError>)>,
}

impl StandbyNotifier {
    /// Loads the pages in the state directory. Call it before this process leads.
    pub async fn open(dir: &Path, postgres: Postgres, ask_leader: LeaderLookup) -> StandbyNotifier {
        let (file, stored) = StateFile::open(dir.join(QUEUE_FILE));
        let (mut prepared_file, prepared) = StateFile::open(dir.join(PREPARED_FILE));
        let mut sender = PageSender::new(StandbyQueue::new(stored, prepared), file);
        if sender.save().await {
            prepared_file.set(None::<()>).await;
        }
        StandbyNotifier { sender, postgres, ask_leader }
    }

    /// Sends pages until shutdown.
    pub async fn run(
        mut self,
        leader: watch::Receiver<LeaderStatus>,
        source: watch::Receiver<SettingsSource>,
        shutdown: Shutdown,
    ) {
        tokio::select! {
            () = self.follow(leader, source) => {}
            () = shutdown.asked() => {}
        }
        // An attempt without a recorded outcome is repeated after the restart.
        let finish = async {
            while let Some(Ok((number, answer))) = self.sender.attempts.join_next().await {
                self.sender.queue.answer(number, answer, &self.sender.routing, SystemClock.now().wall);
            }
        };
        timeout(IO_TIMEOUT, finish).await.ok();
        self.sender.save().await;
    }

    async fn follow(
        &mut self,
        mut leader: watch::Receiver<LeaderStatus>,
        mut source: watch::Receiver<SettingsSource>,
    ) {
        let mut opened: Option<Settings> = None;
        loop {
            if self.sender.queue.is_empty() && !matches!(*leader.borrow(), LeaderStatus::Missing { .. }) {
                opened = None;
                if leader.wait_for(|status| matches!(status, LeaderStatus::Missing { .. })).await.is_err() {
                    return;
                }
            }

            if source.borrow().has_changed() {
                opened = None;
            }

            let settings = opened.get_or_insert_with(|| source.borrow_and_update()());
            let status = leader.borrow().clone();
            if status == LeaderStatus::Present && self.sender.queue.has_prepared() {
                sleep(REPLAY_WAIT).await;
                let open = match stored_alerts(&self.postgres).await {
                    None => (self.ask_leader)().await.map(|open| LeaderAlerts { open, cases: None }),
                    stored => stored,
                };
                if let Some(open) = &open {
                    self.sender.queue.withdraw(open, &settings.terms, SystemClock.now().wall);
                }
            }

            self.sender.turn(&status, settings).await;
        }
    }
}

impl PageSender {
    fn new(queue: StandbyQueue, file: StateFile) -> PageSender {
        PageSender { queue, file, routing: Arc::default(), attempts: JoinSet::new() }
    }

    /// Starts the attempts that are due, and waits for one to end or for the next tick.
    async fn turn(&mut self, leader: &LeaderStatus, settings: &Settings) {
        let now = SystemClock.now().wall;
        self.routing = settings.terms.clone();
        self.queue.advance(leader, &settings.terms, now);
        self.save().await;

        for (number, mut page) in self.queue.send(&settings.terms, now) {
            let protocol = settings.terms.protocol(&page.receiver);
            let rest = take_rest(&mut page, protocol);
            let receiver = settings.receivers.get(&page.receiver).cloned();
            self.attempts.spawn(async move {
                let Some(receiver) = receiver else { return (number, Err(undefined(&page.receiver))) };
                let notification = Notification { rest: &rest, ..Notification::new(&page, SEND_WAIT) };
                let delivery = deliver(&*receiver, notification).await;
                let receiver = &*page.receiver;
                let kind = page.kind.as_str();
                match &delivery {
                    Ok(delivery) => {
                        for (recipient, error) in &delivery.rejected {
                            tracing::warn!(class = "failure", receiver, recipient, %error, "delivery failed");
                        }
                        tracing::info!(class = "success", receiver, kind, "notified without the database")
                    }
                    Err(error) => tracing::warn!(class = "failure", receiver, %error, "delivery failed"),
                }

                (number, delivery.map(|delivery| delivery.receipt))
            });
        }

        tokio::select! {
            Some(Ok((number, answer))) = self.attempts.join_next() => {
                self.queue.answer(number, answer, &settings.terms, SystemClock.now().wall);
                self.save().await;
            }
            () = sleep(TICK) => {}
        }
    }

    /// Returns whether the file is up to date.
    async fn save(&mut self) -> bool {
        let stored = (!self.queue.is_empty()).then(|| self.queue.stored());
        // A hung disk must not hold back a page.
        timeout(IO_TIMEOUT, self.file.set(stored)).await.unwrap_or(false)
    }
}

/// Saves the pages that a leader prepares for the next start, until the sender is dropped.
pub(crate) async fn save_prepared(dir: impl AsRef<Path>, mut pages: watch::Receiver<Vec<QueuedPage>>) {
    let (mut file, _) = StateFile::open::<Vec<QueuedPage>>(dir.as_ref().join(PREPARED_FILE));
    while pages.changed().await.is_ok() {
        let pages = pages.borrow_and_update().clone();
        file.set((!pages.is_empty()).then_some(pages)).await;
    }
}

/// The stored routed alerts that fire. A commit whose confirmation was lost may have added some.
async fn stored_alerts(postgres: &Postgres) -> Option<LeaderAlerts> {
    let lookup = async {
        let mut connection = postgres.connect(Schema::Shard).await.ok()?;
        let rows = sqlx::query_as::<_, (String, String)>("SELECT key, body FROM page_cases");
        rows.fetch_all(&mut connection).await.ok()
    };

    let mut open = OpenAlerts::new();
    let mut cases = BTreeSet::new();
    for (key, body) in timeout(LOOKUP_TIMEOUT, lookup).await.ok()?? {
        if let Some(case) = serde_json::from_str::<RoutedAlert>(&body).ok().filter(|case| !case.is_over()) {
            open.insert(case.alert.id.clone(), case.alert.labels.clone());
            cases.insert(key.into());
        }
    }

    Some(LeaderAlerts { open, cases: Some(cases) })
}
