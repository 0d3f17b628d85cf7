//! The engine's event handlers: health changes, reloads, ticks, commands, finished evaluations and finished writes.

use super::remote::remote_maker;
use super::rules::{Rules, is_mass_loss, terms};
use super::{Check, Engine, EngineCommand, EngineRequest, QueuedRequest, RuleEvalStatus, Waiting};
use crate::Alert;
use crate::active_alerts::AlertContent;
use crate::active_alerts::BackfilledAlert;
use crate::backfill_eval::BackfillJob;
use crate::condition::ConditionEvaluator;
use crate::eval::{ClusterContext, EvalResult};
use crate::health_series::{DataSource, is_about_liveness};
use crate::history_gap::{Incomplete, PartialData};
use crate::node_labels;
use crate::request::AlertError;
use crate::state::{Event, Finding, Moment};
use crate::worker::{Job, Outcome, RuleOutput};
use quorate_common::error::chain;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::Liveness;
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use quorate_query::remote::Coverage;
use quorate_rules::Rule;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Interval for evaluating health rules without a health change, so that their timers advance.
const VERDICTS_EVERY_MS: u64 = 5_000;
/// Retry delay after a failed write.
const PAUSE_MS: u64 = 1_000;
/// Interval between deletions of expired alerts.
const EXPIRE_EVERY_MS: u64 = 3_600_000;

impl Engine {
    /// Handles a health snapshot. Only a new revision triggers an evaluation.
    pub(super) fn apply_health(&mut self) {
        let snapshot = self.inputs.snapshots.borrow_and_update().clone();
        let is_known = |world: &Arc<ClusterContext>| world.snapshot.revision == snapshot.revision;
        if snapshot.revision > 0 && !self.world.as_ref().is_some_and(is_known) {
            if self.world.as_ref().is_some_and(|before| has_node_returned(&before.snapshot, &snapshot)) {
                self.recheck_liveness_alerts();
            }
            self.world = Some(Arc::new(ClusterContext::new(snapshot)));
            self.health_evaluated_ms = None;
        }
    }

    /// Evaluates the groups with an alert on liveness without waiting for their interval. Maintenance often ends as
    /// soon as the node is back, and an alert such as `up == 0` must have resolved by then.
    fn recheck_liveness_alerts(&mut self) {
        let has_liveness_alert = |rule: &Arc<Rule>| {
            let mut names = rule.expr.selections().into_iter().filter_map(|(selection, _)| selection.name);
            !self.active.labels_of(&rule.id).is_empty() && names.any(|name| is_about_liveness(&name))
        };
        let groups = self.rules.groups.iter().enumerate();
        self.due
            .extend(groups.filter(|(_, group)| group.rules.iter().any(has_liveness_alert)).map(|(at, _)| at));
    }

    /// Handles a rule reload.
    pub(super) fn load(&mut self) {
        let set = self.inputs.rules.borrow_and_update().clone();
        let now = self.now();
        let rules = Rules::new(&set, self.rules.revision + 1, now.at);
        let before = std::mem::replace(&mut self.rules, rules);
        for maker in before.groups.iter().map(|group| &group.maker) {
            if !self.rules.groups.iter().any(|group| group.maker == *maker) {
                // Mark the removed group's series as stale.
                self.inputs.record.record(maker, now.at, Vec::new());
                if Coverage::of(&*self.inputs.store).is_some() {
                    self.inputs.record.record(&remote_maker(maker), now.at, Vec::new());
                }
            }
        }

        let rules = &self.rules;
        self.active.retain(&|id| rules.has(id), now);
        self.logs.catch_up().load(&rules.on_history, &self.active, now.at.as_millis());
        self.health_evaluated_ms = None;
        self.due.clear();
        self.prompt.clear();
        self.deferred.clear();

        // Release requests that wait for the replaced rules.
        for check in self.checks.drain(..) {
            check.answer.send(Ok(None)).ok();
        }
    }

    /// Handles a tick. `is_whole` says that the alert timers run too.
    pub(super) fn pass(&mut self, is_whole: bool) {
        let now = self.now();
        self.due.extend(self.rules.schedule.due(now.at.as_millis()));

        if is_whole {
            self.active.pass(now);
            if let Some(world) = &self.world {
                self.logs.catch_up().observe(&world.snapshot, now.at.as_millis());
            }
            let prompt = self.rules.groups.iter().enumerate().filter(|(_, group)| group.has_plain);
            self.prompt.extend(prompt.map(|(at, _)| at));
        }

        let age_ms = |then_ms: u64| now.own_ms.saturating_sub(then_ms);
        if self.health_evaluated_ms.is_some_and(|last| age_ms(last) >= VERDICTS_EVERY_MS) {
            self.health_evaluated_ms = None;
        }

        // The configured retention comes with the rules.
        let has_rules = self.rules.revision > 0;
        if has_rules && self.expired_ms.is_none_or(|last| age_ms(last) >= EXPIRE_EVERY_MS) {
            self.start_expiry(now);
        }
    }

    /// Deletes old alerts in the background.
    fn start_expiry(&mut self, now: Moment) {
        self.expired_ms = Some(now.own_ms);
        let kept = self.inputs.clock.retention(self.rules.alerts_kept);
        let kept_ns = i64::try_from(kept.as_nanos()).unwrap_or(i64::MAX);
        let before = WallTime(now.at.0.saturating_sub(kept_ns));

        let database = self.inputs.database.clone();
        drop(tokio::spawn(async move {
            if let Err(error) = database.expire(before).await {
                tracing::error!(class = "failure", error = chain(&error), "failed to delete old alerts");
            }
        }));
    }

    /// Starts evaluating a node's completed backfill, if the backfill worker has capacity.
    pub(super) fn look_back(&mut self, stretches: &mpsc::Sender<BackfillJob>) {
        let own_ms = self.now().own_ms;
        let (Some(world), Ok(permit)) = (&self.world, stretches.try_reserve()) else { return };
        if let Some((member, span)) = self.hindsight.next((world, &*self.inputs.store), own_ms) {
            let rules = self.rules.on_history.clone();
            let external = self.rules.external.clone();
            let world = world.clone();
            permit.send(BackfillJob { member, span, rules, external, world });
        }
    }

    /// Stores alerts found in backfilled data, without notifying.
    pub(super) fn remember(&mut self, pasts: Vec<BackfilledAlert>) {
        for past in pasts {
            if let Some(alert) = self.active.remember(&past) {
                tracing::info!(class = "health", id = &*alert.id, labels = %alert.labels, "alert detected late");
            }
        }
    }

    pub(super) fn answer(&mut self, QueuedRequest { request, on_behalf_of }: QueuedRequest) {
        let EngineRequest { ask, answer } = request;
        let now = self.now();
        let alert = match ask {
            EngineCommand::Say(alerts) => {
                self.apply_posted(alerts.into_iter().map(|(draft, event)| (draft, event, None)), now)
            }
            EngineCommand::Post(posted) => self.apply_posted(posted, now),
            EngineCommand::Change(id, event, ack) => {
                let is_by_user = !matches!(event, Event::Gone(_));
                Ok(self.active.change_on_behalf(&id, event, is_by_user.then_some(ack), on_behalf_of, now))
            }
            EngineCommand::Check => {
                self.due.extend(0..self.rules.groups.len());
                self.health_evaluated_ms = None;
                let groups = self.due.iter().copied().map(Some).chain([None]).collect();
                self.checks.push(Check { since: now.at, groups, answer });
                return;
            }
        };

        match alert {
            Ok(alert) => self.waiting.push(Waiting {
                change_count: self.active.journal.change_count(),
                since_ms: now.own_ms,
                alert,
                answer,
            }),
            Err(full) => drop(answer.send(Err(full))),
        }
    }

    /// Applies API alerts and returns the last one. Those over the limit are rejected; the rest still apply.
    fn apply_posted(
        &mut self,
        posted: impl IntoIterator<Item = (AlertContent, Event, Option<WallTime>)>,
        now: Moment,
    ) -> Result<Option<Arc<Alert>>, AlertError> {
        let mut alert = None;
        let mut refused = 0;
        let nodes = self.inputs.snapshots.borrow().clone();
        for (mut draft, event, start) in posted {
            if self.active.has_room(&draft.labels) {
                let labels = node_labels::completed(&draft.labels, &nodes);
                let key = std::mem::replace(&mut draft.labels, labels);
                alert = self.active.apply_posted_since(&key, &draft, start, event, now);
            } else {
                refused += 1;
            }
        }

        if refused > 0 { Err(AlertError::Full(refused)) } else { Ok(alert) }
    }

    /// Applies a finished evaluation job. `is_remote` says that it had the deferred rules of a group.
    pub(super) fn take(&mut self, is_remote: bool, Outcome { job, found, .. }: Outcome) {
        if job.revision != self.rules.revision {
            return;
        }

        let now = self.now();
        let mut recorded = Vec::new();
        let mut deferred = Vec::new();
        for (rule, (took, found)) in job.rules.iter().zip(found) {
            let incomplete = found.as_ref().err().and_then(Incomplete::of);
            if incomplete == Some(&Incomplete::Deferred) {
                deferred.push(rule.clone());
                continue;
            }
            // The local history may have become sufficient while the remote store was slow.
            if is_remote && self.rules.evaluated.get(&rule.id).is_some_and(|status| status.at > job.at) {
                continue;
            }

            let is_skipped = incomplete.is_some();
            if !job.is_prompt {
                let error = found
                    .as_ref()
                    .err()
                    .map(|error| incomplete.map_or_else(|| chain(error), ToString::to_string));
                let error = error.map(Into::into).or_else(|| self.logs.catch_up().failure(rule));
                self.rules.set_skipped(rule, is_skipped);
                self.rules.note(rule, RuleEvalStatus { at: job.at, took, error });
            }

            match found {
                Ok(RuleOutput::Series(series)) => recorded.extend(series),
                Ok(RuleOutput::Alerts(drafts, evaluation)) => {
                    self.apply_results(&job, rule, drafts, *evaluation, now)
                }
                Err(_) if is_remote || is_skipped => self.mark_unknown(rule, now),
                Err(_) => {}
            }
        }
        if job.is_prompt {
            return;
        }

        if let Some(group) = job.group.and_then(|group| self.rules.groups.get(group)) {
            if is_remote {
                return self.inputs.record.record(&remote_maker(&group.maker), job.at, recorded);
            }
            self.inputs.record.record(&group.maker, job.at, recorded);
        }
        self.defer(&job, deferred);
        self.answer_checks(&job);
    }

    /// Updates a rule's alerts with the results of its evaluation.
    fn apply_results(
        &mut self,
        job: &Job,
        rule: &Arc<Rule>,
        mut drafts: HashMap<LabelSet, AlertContent>,
        mut evaluation: EvalResult,
        now: Moment,
    ) {
        let at_ms = job.at.as_millis() - i64::from(job.offset_ms);
        if self.mark_partial(rule, &mut evaluation, at_ms, now) {
            drafts.retain(|labels, _| self.active.was_holding(&rule.id, labels));
        }

        let timings = self.rules.timings(job, rule);
        // Use the current health state for rules on stored series: a node may have failed meanwhile.
        let world = if job.group.is_none() { &job.world } else { self.world.as_ref().unwrap_or(&job.world) };
        let verdicts = ConditionEvaluator { sight: &evaluation, world, is_mass_loss: is_mass_loss(rule) };
        self.active.late = self.logs.catch_up().late_keys(rule);
        verdicts.apply(&mut self.active, (&rule.id, timings), drafts, now);
    }

    /// Records that it is unknown whether the conditions of a rule's alerts hold.
    fn mark_unknown(&mut self, rule: &Rule, now: Moment) {
        let rule = (&rule.id, terms(rule));
        self.active.apply_evaluation(rule, HashMap::new(), &|_, _, _| Event::Seen(Finding::Unknown), now);
    }

    /// Answers the requests that waited only for this job.
    fn answer_checks(&mut self, job: &Job) {
        for check in self.checks.iter_mut().filter(|check| check.since <= job.at) {
            check.groups.remove(&job.group);
        }
        for check in self.checks.extract_if(.., |check| check.groups.is_empty()) {
            check.answer.send(Ok(None)).ok();
        }
    }

    /// Notes the data that a start or skipped time has left missing. Returns whether new results must be ignored.
    fn mark_partial(&self, rule: &Rule, evaluation: &mut EvalResult, at_ms: i64, now: Moment) -> bool {
        if evaluation.ground == DataSource::Verdicts {
            return false;
        }
        let partial = &mut evaluation.inputs.partial;
        if let Some(starting) = PartialData::after_start(rule, self.started, now) {
            *partial = Some(starting.with_takeover(partial.take()));
        }
        self.skipped.mark(rule, at_ms, partial)
    }

    /// Handles the result of a write.
    pub(super) fn settle(&mut self, written: Result<(), String>) {
        self.write = None;
        let was_failing = self.active.journal.is_failing();
        self.active.journal.settle(written.is_ok());
        if let Err(error) = written {
            self.paused_ms = self.now().own_ms + PAUSE_MS;
            if !was_failing {
                tracing::error!(class = "failure", error, "failed to write alerts, notifying from memory");
            }
        } else if was_failing {
            tracing::info!(class = "success", "alert writes recovered");
        }
    }
}

fn has_node_returned(before: &Snapshot, now: &Snapshot) -> bool {
    let out = before.nodes.iter().filter(|node| matches!(node.liveness, Liveness::Down | Liveness::Left));
    out.filter_map(|node| now.node(node.member.name.as_str())).any(|node| node.liveness == Liveness::Up)
}
