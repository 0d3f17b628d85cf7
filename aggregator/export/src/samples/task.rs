//! The export loop. Each round takes the new writes, probes the remote store, and sends.
//!
//! The probe is an empty request on a connection of its own. While that connection stays open, the remote store has
//! not restarted, so what it accepted `flush_delay` ago is durable. During an outage, probes spare reading the store.

use super::limit_monitor::LimitMonitor;
use super::progress::{Progress, Round};
use super::reader::{Job, Outcome, Reader};
use super::sender::Sender;
use super::{Members, SampleExport};
use crate::{Backoff, Client, DestinationConfig, SendError, SendErrorKind, Stats, reason};
use futures_util::future::try_join_all;
use quorate_common::clock::Clock;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::{BootTime, WallTime};
use quorate_common::rng::SystemRng;
use quorate_tsdb::db::Db;
use quorate_tsdb::feed::{Feed, OwnerRanges};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc};
use tokio::task::{JoinHandle, spawn_blocking};

/// Concurrent requests: a million samples a second at a latency of 80 ms.
const SENDERS: usize = 8;
const SAVE_EVERY: Duration = Duration::from_secs(10);
/// How long an owner is retried while it cannot be read completely, or the registry does not list it. Expired nodes
/// are listed only some time after a start.
const PATIENCE: Duration = Duration::from_secs(30);
/// More closed connections in a row than this are not restarts, but a proxy that keeps no idle connection.
const INTERRUPTIONS_MAX: u32 = 2;

/// The export task.
pub struct Exporter {
    handle: SampleExport,
    destination: DestinationConfig,
    stats: Arc<Stats>,
    feed: Arc<Feed>,
    reader: Reader,
    prober: Sender,
    senders: Vec<Sender>,
    limits: LimitMonitor,
    progress: Progress,
    /// When the newest round began.
    taken_at: WallTime,
    interruptions: u32,
    /// Since when each owner has been retried.
    retried: HashMap<NodeId, BootTime>,
    saving: Option<(BootTime, JoinHandle<()>)>,
}

/// The samples to export.
pub struct Source {
    store: Arc<Db>,
    members: Members,
}

impl Source {
    /// The samples in `store`, labelled with the nodes that `members` finds.
    pub fn new(store: Arc<Db>, members: Members) -> Source {
        Source { store, members }
    }
}

impl Exporter {
    /// Attaches to a store before its first write, and loads the cursor. Blocks on the disk.
    ///
    /// # Errors
    /// The destination is invalid, or the store is in memory or has an exporter already.
    pub fn from_config(
        destination: &DestinationConfig,
        source: Source,
        clock: Arc<dyn Clock>,
        stats: Arc<Stats>,
    ) -> Result<Exporter, String> {
        let Source { store, members } = source;
        let rejected = Arc::default();
        let sender = || Sender::new(destination, stats.clone(), Arc::clone(&rejected));
        let prober = sender()?;
        let senders = (0..SENDERS).map(|_| sender()).collect::<Result<_, _>>()?;

        let history_ns =
            i64::try_from(destination.initial_backfill.duration().as_nanos()).unwrap_or(i64::MAX);
        let feed = store.follow(WallTime(clock.now().wall.0.saturating_sub(history_ns)));
        let external_labels = Arc::new(destination.external_labels.clone());
        Ok(Exporter {
            handle: SampleExport::default(),
            destination: destination.clone(),
            stats,
            feed: feed.ok_or("the sample store cannot be exported")?,
            reader: Reader { store, members, external_labels, clock, limits: None },
            limits: LimitMonitor::new(Client::from_config(destination, &[])?),
            prober,
            senders,
            progress: Progress::default(),
            taken_at: WallTime(0),
            interruptions: 0,
            retried: HashMap::new(),
            saving: None,
        })
    }

    /// A handle that waits for this exporter.
    pub fn handle(&self) -> SampleExport {
        self.handle.clone()
    }

    /// Runs until it is dropped, which is safe at any time.
    pub async fn run(mut self) {
        let mut backoff = Backoff::default();
        loop {
            let began = self.reader.clock.now().boot;
            let outcome = self.round().await;
            self.publish();
            self.save();

            match outcome {
                Ok(has_more) => {
                    backoff = Backoff::default();
                    let spent = self.reader.clock.now().boot.since(began);
                    let rest = self.destination.batch_send_deadline.duration().saturating_sub(spent);
                    tokio::select! {
                        () = tokio::time::sleep(if has_more { Duration::ZERO } else { rest }) => {}
                        () = self.handle.0.wake.notified() => {}
                        () = self.feed.filling() => {}
                    }
                }
                Err(error) => {
                    let delay = backoff.next(&error, &mut SystemRng);
                    tokio::time::sleep(delay).await;
                }
            }
        }
    }

    /// Returns whether there is a backlog to go on with at once.
    async fn round(&mut self) -> Result<bool, SendError> {
        let mut fresh = self.take();
        self.publish_lag();

        if self.probe().await? {
            // The rewound samples are older, so they go first.
            fresh.clear();
        }

        self.reader.limits = match self.prober.client.is_victoria_metrics() {
            true => Some(self.limits.limits(self.reader.clock.now().boot).await),
            false => None,
        };
        let mut backlog: Vec<_> =
            self.progress.unsent().filter(|(owner, _)| !fresh.contains_key(owner)).collect();

        // Oldest first, since remote stores accept only so much disorder.
        backlog.sort_by_key(|(owner, ranges)| (self.retried.contains_key(owner), ranges.start()));
        let backlog = backlog.into_iter().map(|(owner, ranges)| (owner, Job::Backlog(ranges.clone())));
        let jobs = fresh.into_iter().chain(backlog).collect();
        let sent = self.send(jobs).await;
        let outages = self.senders.iter_mut().map(|sender| std::mem::take(&mut sender.saw_outage));
        let saw_outage = outages.filter(|saw_outage| *saw_outage).count() > 0;
        let settled = sent.map(|outcome| self.settle(outcome));

        if saw_outage {
            self.progress.rewind();
        }

        settled.map(|()| self.progress.unsent().any(|(owner, _)| !self.retried.contains_key(&owner)))
    }

    /// Begins a round. Returns the samples of the owners that have nothing older to send.
    fn take(&mut self) -> BTreeMap<NodeId, Job> {
        let number = self.handle.0.round.fetch_add(1, Ordering::SeqCst) + 1;
        let since = std::mem::replace(&mut self.taken_at, self.reader.clock.now().wall);
        self.progress.begin(Round { number, since });
        let fresh = self.feed.take().into_iter().filter_map(|(owner, change)| {
            let is_only = self.progress.add(owner, &change.ranges);
            if !is_only {
                return None;
            }
            Some((owner, Job::Fresh(change.samples?)))
        });
        fresh.collect()
    }

    /// Confirms or rewinds what the remote store accepted earlier. Returns whether it rewound.
    async fn probe(&mut self) -> Result<bool, SendError> {
        let at = self.reader.clock.now().boot;
        let was_open = self.prober.client.is_open();
        let mut outcome = self.prober.probe().await;
        self.interruptions =
            if self.prober.client.was_interrupted() { self.interruptions.saturating_add(1) } else { 0 };

        if outcome.is_ok() && was_open && !self.prober.client.is_open() {
            // Servers limit the age of connections. Without an open one, a restart would go unnoticed.
            outcome = self.prober.probe().await;
        }

        let has_restarted = (1..=INTERRUPTIONS_MAX).contains(&self.interruptions)
            || outcome.as_ref().is_err_and(|error| error.kind == SendErrorKind::Unavailable);
        if has_restarted {
            self.progress.rewind();
            self.limits.invalidate();
        }

        match outcome {
            Err(error) if error.kind != SendErrorKind::Rejected => {
                self.stats.failed(&error);
                return Err(error);
            }
            _ => self.progress.confirm(at, self.destination.flush_delay.duration()),
        }
        Ok(has_restarted)
    }

    /// Reads on one blocking thread, and sends concurrently.
    async fn send(&mut self, jobs: Vec<(NodeId, Job)>) -> Result<Outcome, SendError> {
        let (requests, queue) = mpsc::channel(1);
        let reader = self.reader.clone();
        let reading = spawn_blocking(move || reader.run(jobs, requests));
        let queue = Mutex::new(queue);
        let sent = try_join_all(self.senders.iter_mut().map(|sender| async {
            loop {
                let Some((batch, body)) = queue.lock().await.recv().await else {
                    return Ok::<(), SendError>(());
                };
                sender.deliver(&batch, body).await?;
            }
        }))
        .await;

        drop(queue);
        let read = match reading.await {
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            read => read.ok().flatten(),
        };
        sent.map(|_| read.unwrap_or_default())
    }

    /// Records what was sent, and gives up on what stays unreadable.
    fn settle(&mut self, Outcome { mut read, damaged, unknown, excess }: Outcome) {
        let now = self.reader.clock.now().boot;
        self.stats.dropped(reason::LABEL_LIMIT, excess.skipped);
        self.limits.report(&excess, now);

        for (owner, _) in &read {
            self.retried.remove(owner);
        }

        let mut gives_up = |owner: NodeId| now.since(*self.retried.entry(owner).or_insert(now)) >= PATIENCE;
        for (owner, last) in damaged.into_iter().filter(|(owner, _)| gives_up(*owner)) {
            tracing::warn!(class = "failure", owner = owner.0, until = %last, "export skipped unreadable history");
            // The number of samples is unknown.
            self.stats.dropped(reason::UNREADABLE, 1);
            read.push((owner, last));
        }

        // Queries do not show these either.
        let unknown: Vec<NodeId> = unknown.into_iter().filter(|owner| gives_up(*owner)).collect();
        for owner in unknown {
            let unsent = self.progress.unsent().find(|(other, _)| *other == owner);
            let samples = unsent.map_or(0, |(_, ranges)| self.reader.store.count_samples(owner, ranges));
            self.count_removed(samples);
            read.push((owner, WallTime(i64::MAX)));
        }

        self.progress.accept(&read, now);
    }

    fn count_removed(&self, samples: u64) {
        if samples > 0 {
            tracing::warn!(class = "failure", samples, "export skipped the samples of a removed node");
            self.stats.dropped(reason::NODE_REMOVED, samples);
        }
    }

    fn publish(&self) {
        self.publish_lag();
        self.stats.dropped(reason::RETENTION, self.feed.take_expired());
        self.count_removed(self.feed.take_forgotten());
        let mut unsent = OwnerRanges::default();
        for (owner, ranges) in self.progress.unsent() {
            unsent.add(owner, ranges);
        }
        self.feed.set_unsent(unsent);
        let watermarks = self.progress.watermarks();
        self.handle.0.watermarks.send_if_modified(|old| std::mem::replace(old, watermarks) != watermarks);
    }

    fn publish_lag(&self) {
        self.stats.set_waiting_since(self.progress.waiting_since().or(Some(self.taken_at)));
    }

    /// Saves the cursor when it is due, without waiting: a hung disk must not stop the export.
    fn save(&mut self) {
        let now = self.reader.clock.now();
        if self
            .saving
            .as_ref()
            .is_none_or(|(at, task)| now.boot.since(*at) >= SAVE_EVERY && task.is_finished())
        {
            self.feed.release(self.progress.pending());
            let feed = self.feed.clone();
            self.saving = Some((now.boot, spawn_blocking(move || feed.save(now.wall))));
        }
    }
}
