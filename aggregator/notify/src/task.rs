//! The task that runs the dispatcher: feeds it transitions, writes its batches, and sends its pages.
//!
//! Disk and receiver I/O run in separate tasks, so that a slow one delays nothing else.

mod attempt;
mod follow_up;
mod partial;
mod retire;
mod status;
#[cfg(feature = "test-util")]
mod stepper;

pub(super) use attempt::{deliver, send};

use crate::database::PageStore;
use crate::dedup;
use crate::dispatcher::{Dispatcher, undefined};
use crate::eval_health::{is_on_time, is_progressing};
use crate::handle::{Notify, Status};
use crate::incidents::MovedNodes;
use crate::mute::MuteInputs;
use crate::muted_by;
use crate::outbox::QueuedPage;
use crate::page::Page;
use crate::receiver::{Delivery, DeliveryError, Notification, Receiver};
use crate::routing::RoutingConfig;
use crate::timers::later;
use partial::Partial;
use quorate_alerting::Transition;
use quorate_alerting::database::DatabaseError;
use quorate_alerting::engine::AlertSnapshot;
use quorate_alerting::transition_reader::{TransitionUpdate, Transitions};
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_rules::RuleSet;
use status::status;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The tick interval, which bounds how late a reminder is.
const EVERY: Duration = Duration::from_secs(1);
/// Upper bound for one delivery attempt. Each stage has its own shorter timeout, which this must not cut off.
pub const SEND_WAIT: Duration = Duration::from_secs(3600);
/// Transitions that stay unread for longer than this count as a stalled alerting path.
const UNREAD_MAX: Duration = Duration::from_secs(15);
/// Transitions per read.
const READ_MAX: u32 = 5_000;
/// How long shutdown waits for pages in flight.
const STOP_WAIT: Duration = Duration::from_secs(2);

/// The reloadable notification settings.
#[derive(Clone, Default)]
pub struct Settings {
    /// The routing config.
    pub terms: Arc<RoutingConfig>,
    /// Receivers by name.
    pub receivers: BTreeMap<Arc<str>, Arc<dyn Receiver>>,
}

/// The task's inputs.
pub struct Inputs {
    /// Alert transitions.
    pub transitions: Transitions,
    /// Nodes in maintenance.
    pub nodes: watch::Receiver<Arc<BTreeSet<Arc<str>>>>,
    /// The active rules and their evaluation status.
    pub judged: (watch::Receiver<Arc<RuleSet>>, watch::Receiver<Arc<AlertSnapshot>>),
    /// The time source.
    pub clock: Arc<dyn Clock>,
}

/// The result of a spawned I/O operation.
enum IoCompletion {
    Read(Result<Vec<Transition>, DatabaseError>),
    Written(Result<(), DatabaseError>),
    Answered(u64, Arc<Page>, Result<Delivery, DeliveryError>),
    Retried(u64, Result<Delivery, DeliveryError>),
}

/// The task that owns the dispatcher.
pub struct Owner {
    pager: Dispatcher,
    partial: Partial,
    pages: PageStore,
    inputs: Inputs,
    settings: watch::Receiver<Settings>,
    /// The settings before the next reload.
    applied: Settings,
    notify: Notify,
    status: watch::Sender<Arc<Status>>,
    news: TransitionUpdate,
    is_reading: bool,
    /// Since when transitions have been waiting to be read.
    unread: Option<WallTime>,
    /// The last batch failed to write.
    is_refused: bool,
    awaited: JoinSet<IoCompletion>,
    /// The resolved pages for alerts that are only in memory.
    prepared: Option<watch::Sender<Vec<QueuedPage>>>,
}

/// Loads the stored state. Returns the handle, and the task for the caller to run.
///
/// # Errors
/// A database error, or a row that cannot be decoded.
pub async fn open(settings: Settings, inputs: Inputs) -> Result<(Notify, Owner), DatabaseError> {
    let pages = PageStore::new(inputs.transitions.database().clone());
    let mut pager = wake(&pages, &settings.terms, &inputs).await?;
    let applied = settings.clone();
    let (status, shown) = watch::channel(Arc::default());
    let notify =
        Notify::new(pages.clone(), settings, pages.silences().await?, shown).with_clock(inputs.clock.clone());
    pager.set_windows(notify.windows().clone());

    let owner = Owner {
        pager,
        partial: Partial::default(),
        pages,
        inputs,
        settings: notify.settings(),
        applied,
        notify: notify.clone(),
        status,
        news: TransitionUpdate::default(),
        is_reading: false,
        unread: None,
        is_refused: false,
        awaited: JoinSet::new(),
        prepared: None,
    };
    Ok((notify, owner))
}

/// Restores the dispatcher and replays the transitions committed since its checkpoint.
async fn wake(
    pages: &PageStore,
    terms: &Arc<RoutingConfig>,
    inputs: &Inputs,
) -> Result<Dispatcher, DatabaseError> {
    let now = inputs.clock.now().wall;
    let mut pager = Dispatcher::new(pages.load().await?, terms.clone(), now);
    loop {
        let transitions = inputs.transitions.since(pager.seq(), READ_MAX).await?;
        if transitions.is_empty() {
            break;
        }
        pager.process(&transitions);
    }
    Ok(pager)
}

impl Owner {
    /// Holds back the resolved notifications for nodes that have moved to another shard, until it has seen them.
    #[must_use]
    pub fn with_moved_nodes(mut self, moved: Arc<dyn MovedNodes>) -> Owner {
        self.pager.set_moved_nodes(moved);
        self
    }

    /// Leaves the resolved pages for alerts that it cannot store in the state directory, for [`crate::standby`].
    #[must_use]
    pub fn with_state_dir(mut self, dir: PathBuf, shutdown: &Shutdown) -> Owner {
        let pages = self.prepared.insert(watch::Sender::default()).subscribe();
        shutdown.spawn("unstored pages", crate::standby::save_prepared(dir, pages));
        self
    }

    /// Sends notifications until shutdown.
    pub async fn run(mut self, shutdown: Shutdown) {
        let mut second = tokio::time::interval(EVERY);
        second.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        self.recall();

        while !shutdown.is_asked() {
            tokio::select! {
                () = shutdown.asked() => break,
                Some(news) = self.inputs.transitions.changed() => self.news = news,
                Some(done) = self.awaited.join_next() => self.done(done.ok()),
                Ok(()) = self.settings.changed() => self.set(),
                Ok(()) = self.inputs.nodes.changed() => {}
                _ = second.tick() => {}
            }
            self.listen();
            self.turn();
        }
        self.stop().await;
    }

    fn set(&mut self) {
        let settings = self.settings.borrow_and_update().clone();
        self.pager.set_terms(settings.terms.clone(), self.inputs.clock.now().wall);
        retire::removed(&self.applied, &settings);
        self.applied = settings;
        self.recall();
    }

    /// Restores the receivers' open alerts, which they lose on a restart or reload.
    fn recall(&self) {
        let cases = self.pager.parts().0.cases.all();
        for (name, receiver) in &self.settings.borrow().receivers {
            let open = cases.values().filter(|case| !case.is_over() && case.told.contains_key(name));
            receiver.recall(&open.map(|case| case.alert.clone()).collect::<Vec<_>>());
        }
    }

    /// Reads committed transitions. Uncommitted ones are processed only when there is nothing more to read.
    fn listen(&mut self) {
        if self.is_reading {
            return;
        }

        let seq = self.pager.seq();
        if seq < self.news.seq {
            let transitions = self.inputs.transitions.clone();
            let is_again = self.unread.is_some();
            self.unread.get_or_insert(self.inputs.clock.now().wall);
            self.is_reading = true;
            self.awaited.spawn(async move {
                pause(is_again).await;
                IoCompletion::Read(transitions.since_or_recent(seq, READ_MAX).await)
            });
            return;
        }

        // If the read got ahead of `news`, some of these may have been committed already.
        if seq == self.news.seq {
            self.pager.process_uncommitted(&self.news.unkept);
        }
    }

    fn done(&mut self, done: Option<IoCompletion>) {
        match done {
            Some(IoCompletion::Read(read)) => {
                self.is_reading = false;
                match read {
                    Ok(transitions) => {
                        self.unread = None;
                        self.pager.process(&transitions);
                    }
                    Err(error) => failed("read transitions", &error),
                }
            }
            Some(IoCompletion::Written(written)) => {
                self.is_refused = written.is_err();
                self.pager.settle(written.is_ok());
                if let Err(error) = written {
                    failed("write pages", &error);
                }
            }
            Some(IoCompletion::Answered(number, page, answer)) => self.answered(number, &page, answer),
            Some(IoCompletion::Retried(id, answer)) => {
                if let Err(refused) = &answer {
                    tracing::warn!(class = "failure", error = %refused, "retry for one recipient failed");
                }
                self.partial.retried(id, answer.err().as_ref(), self.inputs.clock.now().wall);
            }
            None => tracing::error!(class = "failure", "notification task ended unexpectedly"),
        }
    }

    fn answered(&mut self, number: u64, page: &Arc<Page>, answer: Result<Delivery, DeliveryError>) {
        let now = self.inputs.clock.now().wall;
        match &answer {
            Ok(Delivery { rejected, .. }) => {
                for (to, refused) in rejected {
                    tracing::warn!(class = "failure", page = number, %to, error = %refused, "recipient rejected");
                }
                self.partial.delivered(page, rejected, now);
            }
            Err(refused) => {
                tracing::warn!(class = "failure", page = number, error = %refused, "delivery failed")
            }
        }

        self.notify.record_attempt(&page.receiver, answer.as_ref().err());
        self.pager.answer(number, answer.map(|delivery| delivery.receipt), now);
    }

    /// One delivery attempt through the page's receiver as currently configured.
    fn attempt(
        &self,
        page: Arc<Page>,
        only: Option<String>,
    ) -> impl Future<Output = Result<Delivery, DeliveryError>> + use<> {
        let receiver = self.settings.borrow().receivers.get(&page.receiver).cloned();
        let rest = self.pager.rest_of_group(&page);
        async move {
            let receiver = receiver.ok_or_else(|| undefined(&page.receiver))?;
            let plain = Notification::new(&page, SEND_WAIT);
            deliver(&*receiver, Notification { rest: &rest, only: only.as_deref(), ..plain }).await
        }
    }

    /// Creates due pages, starts writing them, and sends those that are ready.
    fn turn(&mut self) {
        let now = self.inputs.clock.now().wall;
        let silences = self.notify.silences().borrow().clone();
        let nodes = self.inputs.nodes.borrow_and_update().clone();
        let (rules, shown) = &self.inputs.judged;
        let is_unread = self.unread.is_some_and(|since| later(since, UNREAD_MAX) <= now);
        self.pager.is_blind = is_unread || !is_on_time(&rules.borrow(), &shown.borrow(), now);

        let is_evaluating = !is_unread && is_progressing(&rules.borrow(), &shown.borrow(), now);
        self.pager.follow_self_check(self.notify.self_check(), is_evaluating);
        self.pager.follow_engine(&shown.borrow(), now);
        self.pager.follow_templates(&self.applied.terms.templates.failing(now), now);
        self.pager.advance(&MuteInputs { silences, nodes }, now);
        self.notify.inhibited.send_replace(Arc::new(dedup::inhibited(self.pager.parts().0)));
        self.notify.muted_by.send_replace(muted_by::find(&self.pager, now));
        self.write();

        for (number, page) in self.pager.send(now) {
            let page = Arc::new(page);
            let attempt = self.attempt(page.clone(), None);
            self.awaited.spawn(async move { IoCompletion::Answered(number, page, attempt.await) });
        }

        for (id, page, recipient) in self.partial.due(now) {
            let attempt = self.attempt(page, Some(recipient));
            self.awaited.spawn(async move { IoCompletion::Retried(id, attempt.await) });
        }

        if let Some(prepared) = &self.prepared {
            let pages = self.pager.unstored_resolutions();
            prepared.send_if_modified(|old| std::mem::replace(old, pages) != *old);
        }

        let status = Arc::new(self.partial.add_to(status(&self.pager, now)));
        self.status.send_if_modified(|shown| {
            let differs = *shown != status;
            *shown = status;
            differs
        });
    }

    fn write(&mut self) {
        if let Some(batch) = self.pager.take() {
            let pages = self.pages.clone();
            let is_again = self.is_refused;
            self.awaited.spawn(async move {
                pause(is_again).await;
                IoCompletion::Written(pages.write(&batch).await)
            });
        }
    }

    /// Waits for the outcome of pages in flight, so that they are not sent twice.
    async fn stop(mut self) {
        self.write();
        let finish = async {
            while let Some(done) = self.awaited.join_next().await {
                self.done(done.ok());
                self.write();
            }
        };
        if tokio::time::timeout(STOP_WAIT, finish).await.is_err() {
            tracing::warn!(class = "action", "notifications in flight at shutdown will be resent");
        }

        for (page, to) in self.partial.waiting() {
            tracing::warn!(
                class = "failure",
                page = &*page.key,
                to,
                "retry for one recipient dropped at shutdown"
            );
        }
    }
}

/// Delays a retry: a disk operation that just failed would fail again.
async fn pause(is_again: bool) {
    if is_again {
        tokio::time::sleep(EVERY).await;
    }
}

fn failed(what: &'static str, error: &DatabaseError) {
    tracing::error!(class = "failure", error = chain(error), "failed to {what}");
}

#[cfg(test)]
mod tests;
