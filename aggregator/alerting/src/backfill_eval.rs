//! Evaluates rules over backfilled data. A reconnecting agent sends the samples from its outage. Once it has finished,
//! that range is evaluated, and alerts that would have fired are stored as resolved. They appear in lists and
//! histories, but send no pages.
//!
//! ```text
//!   store ─ late frames ─► observer ── idle for 10 s ──► range ─► thread ─► past alerts ─► active alerts
//! ```
//!
//! Results that aggregate several nodes are skipped: they were evaluated live with the other nodes' data.

use crate::Change;
use crate::active_alerts::BackfilledAlert;
use crate::engine::terms;
use crate::eval::{ClusterContext, EvalContext, result_key, template_query};
use crate::health_series::DataSource;
use crate::node_labels;
use crate::render::{Expander, External};
use crate::state::{Event, Finding, Lifecycle, Moment, RuleTimings, step};
use crate::worker::{LIMITS, StopOnPanic, WorkerContext, data_source, isolate};
use quorate_common::model::node::{Member, NodeId};
use quorate_common::model::time::WallTime;
use quorate_promql::cell::is_absent;
use quorate_promql::{Budget, Data, Grid, Options, Series, Stop, evaluate};
use quorate_query::tsdb_source::TsdbSource;
use quorate_rules::{Condition, Kind, Rule};
use quorate_tsdb::{Arrival, Lane, Observer, Select};
use std::collections::{HashMap, HashSet};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc;

/// A backfill is complete after this long without a late frame.
const QUIET_MS: u64 = 10_000;
/// Timeout per rule.
const DEADLINE: Duration = Duration::from_secs(30);
/// Maximum steps. Longer ranges use a step above the rule's interval.
const STEPS_MAX: i64 = 10_000;

/// A node's backfilled time range, and the rules to evaluate over it.
#[derive(Clone, Debug)]
pub struct BackfillJob {
    /// The node.
    pub member: Member,
    /// The first and last timestamp.
    pub span: (WallTime, WallTime),
    /// The rules, each with its interval.
    pub rules: Arc<[(Arc<Rule>, u32)]>,
    /// The external URL and labels for templates.
    pub external: Arc<External>,
    /// The current cluster state.
    pub world: Arc<ClusterContext>,
}

/// Tracks backfills by node.
#[derive(Debug, Default)]
pub struct BackfillEval(HashMap<NodeId, NodeBackfill>);

#[derive(Debug, Default)]
struct NodeBackfill {
    observer: Arc<LateFrameObserver>,
    /// The late frame count at the last check, and the engine time at which it last changed.
    frames: u64,
    since_ms: u64,
}

#[derive(Debug, Default)]
struct LateFrameObserver(Mutex<Late>);

#[derive(Clone, Copy, Debug, Default)]
struct Late {
    frames: u64,
    span: Option<(WallTime, WallTime)>,
}

impl Observer for LateFrameObserver {
    fn hear(&self, arrival: &Arrival<'_>) {
        if arrival.lane == Lane::Late {
            let mut late = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            late.frames += 1;
            let (first, last) = late.span.unwrap_or((arrival.at, arrival.at));
            late.span = Some((first.min(arrival.at), last.max(arrival.at)));
        }
    }
}

impl BackfillEval {
    /// Subscribes to all nodes, and returns the next one with a completed backfill.
    pub fn next(
        &mut self,
        (world, store): (&ClusterContext, &dyn Select),
        own_ms: u64,
    ) -> Option<(Member, (WallTime, WallTime))> {
        if self.0.len() != world.members.len() {
            let there: HashSet<NodeId> = world.members.iter().map(|member| member.id).collect();
            self.0.retain(|node, _| there.contains(node));
        }

        for member in &world.members {
            self.0.entry(member.id).or_insert_with(|| {
                let followed = NodeBackfill::default();
                let observer: Arc<dyn Observer> = followed.observer.clone();
                // A store without observers has no late frames either.
                store.listen(member.id, &observer);
                followed
            });
        }

        let done = |member: &Member| {
            let span = self.0.get_mut(&member.id)?.done(own_ms)?;
            Some((member.clone(), span))
        };
        world.members.iter().find_map(done)
    }
}

impl NodeBackfill {
    fn done(&mut self, own_ms: u64) -> Option<(WallTime, WallTime)> {
        let mut late = self.observer.0.lock().unwrap_or_else(PoisonError::into_inner);
        if late.frames != self.frames {
            self.frames = late.frames;
            self.since_ms = own_ms;
        }
        let is_quiet = own_ms.saturating_sub(self.since_ms) >= QUIET_MS;
        if is_quiet { late.span.take() } else { None }
    }
}

/// Starts the thread that evaluates backfilled ranges in sequence.
///
/// # Errors
/// The thread cannot be spawned.
pub fn start(
    tools: &WorkerContext,
) -> io::Result<(mpsc::Sender<BackfillJob>, mpsc::Receiver<Vec<BackfilledAlert>>)> {
    let (stretches, mut queue) = mpsc::channel(1);
    let (found, pasts) = mpsc::channel(1);
    let tools = tools.clone();
    std::thread::Builder::new().name("rules-late".to_owned()).spawn(move || {
        let _stop = StopOnPanic(&tools.shutdown);
        while let Some(stretch) = queue.blocking_recv() {
            if found.blocking_send(evaluate_range(&stretch, &tools)).is_err() {
                return;
            }
        }
    })?;
    Ok((stretches, pasts))
}

/// The alerts that the rules would have fired in a range.
pub fn evaluate_range(stretch: &BackfillJob, tools: &WorkerContext) -> Vec<BackfilledAlert> {
    let of_rule = |(rule, interval_ms): &(Arc<Rule>, u32)| {
        let Kind::Alert(condition) = &rule.kind else { return Vec::new() };
        if data_source(rule) != DataSource::History {
            return Vec::new();
        }
        let began = tools.clock.now().boot;
        let stop = || (tools.clock.now().boot.since(began) > DEADLINE).then_some(Stop::Deadline);
        let look = BackfillQuery { stretch, store: &*tools.store, stop: &stop };
        let series = look.series(rule, i64::from(*interval_ms));
        let of_node =
            series.into_iter().filter(|(_, one)| one.labels.get("node") == stretch.member.name.as_str());
        let mut expander = Expander::new(rule, &stretch.external).with_nodes(&stretch.world.snapshot);
        of_node.flat_map(|(grid, one)| look.pasts(rule, condition, grid, &one, &mut expander)).collect()
    };
    stretch.rules.iter().flat_map(|rule| isolate(|| Ok(of_rule(rule))).unwrap_or_default()).collect()
}

#[doc(hidden)]
pub fn judge(stretch: &BackfillJob, tools: &WorkerContext) -> Vec<BackfilledAlert> {
    evaluate_range(stretch, tools)
}

/// The evaluation of one rule over one range.
struct BackfillQuery<'a> {
    stretch: &'a BackfillJob,
    store: &'a dyn Select,
    stop: &'a dyn Fn() -> Option<Stop>,
}

impl BackfillQuery<'_> {
    /// A rule's results at every step. Empty on an error, which live evaluation reports.
    fn series(&self, rule: &Rule, interval_ms: i64) -> Vec<(Grid, Series)> {
        let (first, last) = self.stretch.span;

        // Start earlier by the `for` duration, since the condition may already have held.
        let before_ms = i64::try_from(terms(rule).for_ms).unwrap_or(i64::MAX);
        let from_ms = first.as_millis().saturating_sub(before_ms);
        let to_ms = last.as_millis();
        let step_ms = interval_ms.max(to_ms.saturating_sub(from_ms) / STEPS_MAX).max(1);
        let Some(grid) = Grid::range(from_ms, to_ms, step_ms) else { return Vec::new() };

        let source = TsdbSource { members: std::slice::from_ref(&self.stretch.member), store: self.store };
        let answer = evaluate(&rule.expr, &source, Options::range(grid), &mut Budget::new(LIMITS, self.stop));
        match answer.map(|answer| answer.data) {
            Ok(Data::Vector(series)) => series.into_iter().map(|one| (grid, one)).collect(),
            _ => Vec::new(),
        }
    }

    /// The alerts that a result series would have fired. Those still open are resolved at the end of the range.
    fn pasts(
        &self,
        rule: &Rule,
        condition: &Condition,
        grid: Grid,
        series: &Series,
        expander: &mut Expander<'_>,
    ) -> Vec<BackfilledAlert> {
        let snapshot = &self.stretch.world.snapshot;
        let (first, last) = self.stretch.span;
        let key = node_labels::key(&result_key(&series.labels, rule.is_keyed_by_name()), snapshot);
        let firings = lives(&terms(rule), grid, &series.values).into_iter();

        let past = |one: PastFiring| {
            let store = self.store;
            let at_ms = one.fired.as_millis();
            let context = EvalContext { world: &self.stretch.world, store, at_ms, made: &[] };
            let ask = |text: &str| {
                template_query(context, DataSource::History, text, &mut Budget::new(LIMITS, self.stop))
            };
            let draft = expander.alert(condition, (&series.labels, one.value), &ask).ok()?;
            let rule = rule.id.clone();
            let labels = key.clone();
            Some(BackfilledAlert { rule, labels, draft, began: one.began, ended: one.ended.unwrap_or(last) })
        };

        firings.filter(|one| one.fired >= first).map_while(past).collect()
    }
}

/// One firing of an alert.
#[derive(Clone, Copy, Debug, PartialEq)]
struct PastFiring {
    began: WallTime,
    fired: WallTime,
    ended: Option<WallTime>,
    value: f64,
}

/// Runs the alert lifecycle over a result series. The backfill is complete, so no result means recovery.
fn lives(terms: &RuleTimings, grid: Grid, values: &[f64]) -> Vec<PastFiring> {
    let mut life = Lifecycle::default();
    let mut firings = Vec::<PastFiring>::new();
    for (at_ms, value) in grid.times().zip(values) {
        let at = WallTime(at_ms.saturating_mul(1_000_000));
        let finding = match *value {
            value if is_absent(value) => Finding::Clear,
            value if terms.deciding_value(value).is_nan() => Finding::Missing,
            _ => Finding::Holds,
        };

        let now = Moment { own_ms: at_ms.cast_unsigned(), at };
        let change;
        (life, change) = step(&life, Event::Seen(finding), terms, now);

        match change {
            Some(Change::Fired) => {
                firings.push(PastFiring { began: life.began, fired: at, ended: None, value: *value });
            }
            Some(Change::Resolved) => {
                if let Some(last) = firings.last_mut() {
                    last.ended = Some(at);
                }
            }
            _ => {}
        }
    }
    firings
}

#[cfg(test)]
mod tests;
