//! The engine's work after each event: dispatching jobs, writing changes, publishing transitions and replying.

use super::{AlertSnapshot, Engine, Waiting};
use crate::database::DatabaseError;
use crate::health_series::DataSource;
use crate::recording::series;
use crate::request::AlertError;
use crate::state::Moment;
use crate::worker::{GroupEvalState, Job, Workers, reads_logs};
use crate::{Change, Transition};
use quorate_common::error::chain;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

/// Interval for recording the `ALERTS` series.
const RECORD_EVERY_MS: u64 = 15_000;
/// Maximum transitions logged individually at a time.
const LOGGED_MAX: usize = 20;
/// Timeout for the final write at shutdown.
const LAST_WITHIN: Duration = Duration::from_secs(2);

impl Engine {
    /// Assigns due jobs to idle workers.
    pub(super) fn give(&mut self, workers: &mut Workers) {
        let Some(world) = self.world.clone() else { return };
        let now = self.now();
        let revision = self.rules.revision;
        let first = Job {
            revision,
            group: None,
            rules: self.rules.on_verdicts.clone(),
            world,
            at: now.at,
            offset_ms: 0,
            limit: 0,
            external: self.rules.external.clone(),
            held: None,
            is_prompt: false,
        };

        if self.health_evaluated_ms.is_none() && workers.give(first.clone()) {
            self.health_evaluated_ms = Some(now.own_ms);
        }

        while let Some(at) = self.next_group(workers) {
            let is_prompt = !self.due.remove(&at);
            self.prompt.remove(&at);
            let Some(group) = self.rules.groups.get(at) else { continue };
            let known = group.rules.iter().map(|rule| self.active.labels_of(&rule.id)).collect();
            let held = Some(GroupEvalState { glance: group.glance.clone(), known });
            let rules = group.rules.clone();
            let mut offset_ms = group.offset_ms;
            let limit = group.limit;

            if reads_logs(&rules) {
                // Ranges as long as the interval must not leave lines between them.
                offset_ms = offset_ms.saturating_add(self.rules.schedule.jitter_ms(at, now.at.as_millis()));
            }

            workers.give(Job { group: Some(at), rules, offset_ms, limit, held, is_prompt, ..first.clone() });
        }
    }

    /// The next due group that an idle worker can take.
    fn next_group(&self, workers: &Workers) -> Option<usize> {
        let is_ready = |at: &usize, source| {
            let is_log_group = self.rules.groups.get(*at).is_some_and(|group| reads_logs(&group.rules));
            // Concurrent evaluations of one group would share its fast-path state.
            is_log_group == (source == DataSource::Logs) && workers.has_idle(source) && !workers.has(*at)
        };
        let on_series = self.due.iter().chain(&self.prompt).find(|at| is_ready(at, DataSource::History));
        // Slow log groups are always due, so the one that has waited longest goes first.
        let on_logs = self.due.iter().filter(|at| is_ready(at, DataSource::Logs));
        on_series.or_else(|| on_logs.min_by_key(|at| self.rules.evaluated_at(**at))).copied()
    }

    /// Starts writing pending changes and publishes them.
    pub(super) fn publish(&mut self) {
        let now = self.now();
        let transitions = self.active.journal.take_transitions();
        log(&transitions);
        self.start_write(now);

        // Publish the snapshot first: the dispatcher reads both, and must not take a new alert for a lapsed one.
        let have_alerts_changed = self.active.take_changed();
        let have_rules_changed = self.rules.take_changed();
        if have_alerts_changed || have_rules_changed {
            self.show();
        }
        let news = self.active.journal.news(now);
        self.news.send_if_modified(|old| {
            let is_new = *old != news;
            *old = news;
            is_new
        });

        let is_due = now.own_ms.saturating_sub(self.recorded_ms) >= RECORD_EVERY_MS;
        if is_due || !transitions.is_empty() {
            self.recorded_ms = now.own_ms;
            self.inputs.record.record("alerts", now.at, series(&self.shown.borrow().alerts));
        }

        self.answer_waiting(now);
    }

    /// Starts writing the pending changes, unless a write is in flight or has just failed.
    fn start_write(&mut self, now: Moment) {
        if self.write.is_some() || now.own_ms < self.paused_ms {
            return;
        }
        let Some(batch) = self.active.journal.take(now) else { return };

        let database = self.inputs.database.clone();
        let recent = self.recent.clone();
        self.write = Some(tokio::spawn(async move {
            database.write(&batch).await?;
            recent.push(&batch.transitions);
            Ok(())
        }));
    }

    /// Answers the requests whose change is durable, or has taken too long.
    fn answer_waiting(&mut self, now: Moment) {
        let journal = &self.active.journal;
        let is_over =
            |one: &mut Waiting| journal.has(one.change_count) || journal.is_overdue(one.since_ms, now);
        for one in self.waiting.extract_if(.., is_over) {
            let answer = if journal.has(one.change_count) { Ok(one.alert) } else { Err(AlertError::NotKept) };
            one.answer.send(answer).ok();
        }
    }

    pub(super) fn show(&mut self) {
        let alerts = self.active.alerts().cloned().collect();
        let rules = self.rules.evaluated.clone();
        let is_failing = self.active.journal.is_failing();
        let mut shown = AlertSnapshot::new(alerts, rules, is_failing);
        shown.late = (self.due.len(), self.rules.groups.len());
        shown.skipped = self.rules.skipped.clone();
        shown.lapsed = Arc::new(self.active.lapsed());
        let now = self.now();
        shown.damped = Arc::new(self.active.damped(now));
        self.shown.send_replace(Arc::new(shown));
    }

    /// Writes the remaining changes, with a timeout so that a hung disk cannot block shutdown.
    pub(super) async fn end(mut self) {
        let now = self.now();
        let last = async {
            if self.write.is_some() {
                let written = wait(&mut self.write).await;
                self.active.journal.settle(written.is_ok());
            }
            if let Some(batch) = self.active.journal.take(now) {
                self.inputs.database.write(&batch).await?;
            }
            Ok::<_, DatabaseError>(())
        };

        match tokio::time::timeout(LAST_WITHIN, last).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::error!(class = "failure", error = chain(&error), "failed to write alerts")
            }
            Err(_) => tracing::error!(class = "failure", "timed out writing alerts during shutdown"),
        }
    }
}

/// Waits for the write in flight. Never completes if there is none.
pub(super) async fn wait(write: &mut Option<JoinHandle<Result<(), DatabaseError>>>) -> Result<(), String> {
    match write {
        None => std::future::pending().await,
        Some(write) => match write.await {
            Ok(written) => written.map_err(|error| chain(&error)),
            Err(error) => Err(error.to_string()),
        },
    }
}

fn log(transitions: &[Transition]) {
    for Transition { change, alert, .. } in transitions.iter().take(LOGGED_MAX) {
        let id = &*alert.id;
        let labels = &alert.labels;
        let severity = alert.severity;
        let value = alert.value;
        match change {
            Change::Fired => tracing::warn!(class = "health", id, %labels, %severity, value, "alert fired"),
            Change::Resolved => tracing::info!(class = "health", id, %labels, %severity, "alert resolved"),
            Change::Acknowledged | Change::Lapsed => {
                tracing::info!(class = "action", id, %labels, "alert {change}")
            }
        }
    }
    if transitions.len() > LOGGED_MAX {
        tracing::warn!(class = "health", more = transitions.len() - LOGGED_MAX, "more alerts changed");
    }
}
