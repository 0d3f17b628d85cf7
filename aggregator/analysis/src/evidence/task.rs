//! The evidence task: collects as the scheduler directs, stores the results and publishes summaries to the enricher.
//!
//! Its loop never blocks: requests and database writes run as separate tasks.

use super::collector::Inquiry;
use super::database::EvidenceStore;
use super::enricher::{Enricher, Lines};
use super::scheduler::{EvidenceSubject, EvidenceSummary, Scheduler};
use super::{EvidenceSnapshot, summary};
use quorate_alerting::database::{Database, DatabaseError};
use quorate_alerting::engine::AlertSnapshot;
use quorate_common::error::chain;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::Liveness;
use quorate_common::shutdown::Shutdown;
use quorate_rules::RuleSet;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Interval between deletions of orphaned evidence.
const EXPIRE_EVERY: Duration = Duration::from_secs(3600);
/// Timeout for pending writes at shutdown.
const STOP_WAIT: Duration = Duration::from_secs(2);

/// The task's inputs.
pub struct Inputs {
    /// The current alerts.
    pub shown: watch::Receiver<Arc<AlertSnapshot>>,
    /// Node health.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The evidence collector.
    pub inquiry: Inquiry,
}

/// The node, whether it was up, and its evidence.
type Answer = (Arc<str>, bool, Option<EvidenceSnapshot>);

/// The evidence task.
pub struct Owner {
    inputs: Inputs,
    store: EvidenceStore,
    scheduler: Scheduler,
    rules: watch::Receiver<Arc<RuleSet>>,
    lines: watch::Sender<Lines>,
    asked: JoinSet<Answer>,
    writes: JoinSet<Result<(), DatabaseError>>,
}

/// Loads stored summaries. Returns the page enricher and the task to run.
///
/// # Errors
/// The read fails or a row is invalid.
pub async fn open(database: Database, inputs: Inputs) -> Result<(Enricher, Owner), DatabaseError> {
    let store = EvidenceStore::new(database);
    let known = store.summaries().await?;
    let scheduler = Scheduler::new(known.iter().map(|(case, _)| case.clone()));
    let (lines, summaries) = watch::channel(Lines::new());
    let asked = JoinSet::new();
    let writes = JoinSet::new();
    let (_, rules) = watch::channel(Arc::default());
    let owner = Owner { inputs, store, scheduler, rules, lines, asked, writes };
    owner.publish(&known);
    Ok((Enricher { lines: summaries, clock: owner.inputs.inquiry.clock.clone() }, owner))
}

impl Owner {
    /// Sets the active rules, which identify the alerts of log rules.
    #[must_use]
    pub fn with_rules(self, rules: watch::Receiver<Arc<RuleSet>>) -> Owner {
        Owner { rules, ..self }
    }

    /// Collects evidence until shutdown.
    pub async fn run(mut self, shutdown: Shutdown) {
        let mut hour = tokio::time::interval(EXPIRE_EVERY);
        self.inputs.shown.mark_changed();

        loop {
            tokio::select! {
                () = shutdown.asked() => break,
                Ok(()) = self.inputs.shown.changed() => self.update(),
                Some(Ok(answer)) = self.asked.join_next() => self.take(answer),
                Some(written) = self.writes.join_next() => complain(written.unwrap_or(Ok(()))),
                _ = hour.tick() => {
                    let (store, now) = (self.store.clone(), self.inputs.inquiry.clock.now().wall);
                    self.writes.spawn(async move { store.expire(now).await });
                }
            }
            self.take_due();
        }

        let finish = async {
            while let Some(written) = self.writes.join_next().await {
                complain(written.unwrap_or(Ok(())));
            }
        };

        // Writes that miss the timeout are abandoned.
        drop(tokio::time::timeout(STOP_WAIT, finish).await);
    }

    fn update(&mut self) {
        let shown = self.inputs.shown.borrow_and_update().clone();
        self.lines.send_if_modified(|lines| {
            lines.retain(|id, _| shown.get(id).is_some());
            false
        });

        let snapshot = self.inputs.snapshots.borrow().clone();
        let is_up = |name: &str| snapshot.node(name).is_some_and(|node| node.liveness == Liveness::Up);

        // Earlier evidence would lack the lines that caused a log alert.
        let rules = self.rules.borrow().clone();
        let log_rules =
            rules.groups.iter().flat_map(|group| &group.rules).filter(|rule| rule.logql.is_some());
        let log_rules: HashSet<&Arc<str>> = log_rules.map(|rule| &rule.id).collect();
        for alert in shown.alerts.iter().filter(|alert| log_rules.contains(&alert.rule)) {
            self.scheduler.require_new(alert);
        }

        let now = self.inputs.inquiry.clock.now();
        for alert in &shown.alerts {
            self.scheduler.discard_older_than(alert, now);
        }

        let shared = self.scheduler.update(&shown.alerts, is_up, now.boot);
        if !shared.is_empty() {
            self.publish(&shared);
            let store = self.store.clone();
            let shared: Vec<_> = shared.into_iter().filter(|(_, summary)| !summary.key.is_empty()).collect();
            self.writes.spawn(async move { store.link(&shared).await });
        }
    }

    fn take_due(&mut self) {
        let nodes = self.scheduler.take_due();
        let snapshot = self.inputs.snapshots.borrow().clone();
        for name in nodes {
            let inquiry = self.inputs.inquiry.clone();
            let node = snapshot.node(&name).cloned();
            self.asked.spawn(async move {
                let Some(node) = node else { return (name, false, None) };
                let looked = inquiry.snapshot_without_logs(&node).await;
                let failed = |error| tracing::warn!(class = "failure", %error, "failed to collect evidence for an alert");
                (name, node.liveness == Liveness::Up, looked.map_err(failed).ok())
            });
        }
    }

    fn take(&mut self, (node, was_up, snapshot): Answer) {
        let key = snapshot.as_ref().map(|snapshot| format!("{node}/{}", snapshot.at.as_millis()));
        let lines = snapshot.as_ref().map(|snapshot| summary::lines(snapshot).join("\n"));
        let key = key.unwrap_or_default().into();
        let lines = lines.unwrap_or_default().into();
        let summary = EvidenceSummary { key, lines, was_up };
        let cases = self.scheduler.answered(&node, &summary, self.inputs.inquiry.clock.now().boot);
        let links: Vec<(EvidenceSubject, EvidenceSummary)> =
            cases.iter().map(|case| (case.clone(), summary.clone())).collect();
        self.publish(&links);

        if let Some(snapshot) = snapshot {
            let store = self.store.clone();
            let error_lines = self.inputs.inquiry.error_lines.clone();
            self.writes.spawn(async move {
                // A slow log search must not delay the rest of the evidence.
                store.keep(&summary, &snapshot, &cases).await?;
                let snapshot = error_lines.add_to(snapshot).await;
                if snapshot.error_lines.is_empty() {
                    Ok(())
                } else {
                    store.keep(&summary, &snapshot, &[]).await
                }
            });
        }
    }

    fn publish(&self, links: &[(EvidenceSubject, EvidenceSummary)]) {
        self.lines.send_modify(|lines| {
            for (case, summary) in links {
                let known = lines.get(&case.alert).map(|(occasion, _)| *occasion);
                // An alert may fire before the request from its pending state completes.
                if known.is_none_or(|known| known <= case.occasion) {
                    lines.insert(case.alert.clone(), (case.occasion, summary.clone()));
                }
            }
        });
    }
}

fn complain(written: Result<(), DatabaseError>) {
    if let Err(error) = written {
        tracing::error!(class = "failure", error = chain(&error), "failed to store alert evidence");
    }
}
