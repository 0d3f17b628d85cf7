//! Dedicated threads for rule evaluation, so that a hung disk cannot block the async runtime. Health rules have their
//! own thread, which never reads the disk. Log rules have theirs too, because a scan can be long, and so do
//! rules that wait for the remote store.
//!
//! ```text
//!              ┌─ job ─► health rules ───┐
//!   engine ────┼─ job ─► stored series ──┼─► outcome ─► engine          one job at a time per thread
//!              └─ job ─► stored logs ────┘
//! ```

mod log_rule;
mod pool;

pub use pool::Workers;

use crate::active_alerts::AlertContent;
use crate::eval::{
    ClusterContext, EvalContext, EvalResult, Sources, WriterActivity, evaluate_named, mark_awaiting,
    template_query, with_kept_name, written,
};
use crate::fast_path::{FastPath, Prefetched};
use crate::health_series::DataSource;
use crate::history_gap::{HistoryGap, Incomplete, old_losses};
use crate::log_eval::Logs;
use crate::node_labels;
use crate::query_cache::QueryCache;
use crate::render::{Expander, External};
use quorate_common::clock::Clock;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_promql::labels::NAME;
use quorate_promql::{Budget, Error, LabelSet, Limits, Stop};
use quorate_query::remote::Extent;
use quorate_query::tsdb_source::TsdbSource;
use quorate_rules::{Kind, LogRule, Rule};
use quorate_tsdb::Select;
use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Timeout per rule.
const DEADLINE: Duration = Duration::from_secs(30);
/// Query limits per rule.
pub const LIMITS: Limits = Limits { samples_max: 20_000_000, series_max: 200_000, bytes_max: 256 << 20 };

/// Rules to evaluate together.
#[derive(Clone, Debug)]
pub struct Job {
    /// The revision of the rule set.
    pub revision: u64,
    /// The group's index; `None` for the health rules.
    pub group: Option<usize>,
    /// The rules, in order.
    pub rules: Arc<[Arc<Rule>]>,
    /// The cluster state.
    pub world: Arc<ClusterContext>,
    /// The evaluation time.
    pub at: WallTime,
    /// The query offset.
    pub offset_ms: u32,
    /// Maximum results per rule; 0 for no limit.
    pub limit: u32,
    /// The external URL and labels for templates.
    pub external: Arc<External>,
    /// State from earlier evaluations.
    pub held: Option<GroupEvalState>,
    /// Evaluate only the fast-path rules.
    pub is_prompt: bool,
}

/// A group's state from earlier evaluations.
#[derive(Clone, Debug)]
pub struct GroupEvalState {
    /// The fast-path state. Only one job uses it at a time.
    pub glance: Arc<Mutex<FastPath>>,
    /// The labels of each rule's alerts.
    pub known: Vec<Vec<LabelSet>>,
}

/// Options for evaluating a rule.
#[derive(Clone, Copy, Debug)]
pub struct EvalOptions<'a> {
    /// Maximum results; 0 for no limit.
    pub limit: u32,
    /// The external URL and labels for templates.
    pub external: &'a External,
}

/// The output of a rule.
#[derive(Debug)]
pub enum RuleOutput {
    /// Series to record.
    Series(Vec<(LabelSet, f64)>),
    /// The rendered alerts by result labels, and the evaluation result.
    Alerts(HashMap<LabelSet, AlertContent>, Box<EvalResult>),
}

/// A finished job.
#[derive(Debug)]
pub struct Outcome {
    /// The worker's index.
    pub worker: usize,
    /// The job.
    pub job: Job,
    /// Each rule's duration and output.
    pub found: Vec<(Duration, Result<RuleOutput, Error>)>,
}

/// A worker's dependencies.
#[derive(Clone)]
pub struct WorkerContext {
    /// Stored series.
    pub store: Arc<dyn Select>,
    /// For durations and timeouts.
    pub clock: Arc<dyn Clock>,
    /// Triggered if a thread panics.
    pub shutdown: Shutdown,
}

/// Shuts the aggregator down if a worker panics: a partly dead engine that looks alive is worse than none.
pub struct StopOnPanic<'a>(pub &'a Shutdown);

impl Drop for StopOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.fail("rules");
        }
    }
}

/// Runs the evaluation of one rule and turns a panic into that rule's error. Rules are stored, so stopping the
/// aggregator instead would repeat after every restart.
pub(super) fn isolate<T>(evaluate: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(evaluate)).unwrap_or_else(|panic| {
        let message = panic.downcast_ref::<String>().map(String::as_str);
        let message = message.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("panic");
        Error::data(format!("internal error, please report it: {message:.200}"))
    })
}

/// Evaluates rules in order; later ones see what earlier ones record. For a fast-path job, `job.rules` is reduced to
/// the rules that were evaluated.
pub fn evaluate_group(job: &mut Job, tools: &WorkerContext) -> Vec<(Duration, Result<RuleOutput, Error>)> {
    run(job, tools, &Logs::default(), &HistoryGap::default())
}

#[doc(hidden)]
pub fn judge(job: &mut Job, tools: &WorkerContext) -> Vec<(Duration, Result<RuleOutput, Error>)> {
    evaluate_group(job, tools)
}

fn run(
    job: &mut Job,
    tools: &WorkerContext,
    logs: &Logs,
    gap: &HistoryGap,
) -> Vec<(Duration, Result<RuleOutput, Error>)> {
    let at_ms = job.at.as_millis() - i64::from(job.offset_ms);
    let world = job.world.clone();
    let store = &*tools.store;
    let began = tools.clock.now().boot;
    let is_late = || tools.clock.now().boot.since(began) > DEADLINE;

    let context = EvalContext { world: &world, store, at_ms, made: &[] };
    let (mut evaluations, prefetched) = evaluate_fast_path(job, context, &is_late);
    if job.is_prompt {
        let seen = job.rules.iter().zip(&evaluations).filter(|(_, evaluation)| evaluation.is_some());
        job.rules = seen.map(|(rule, _)| rule.clone()).collect();
        evaluations.retain(Option::is_some);
    }

    // The rules' samples are read together, so they share the duration.
    let count = u32::try_from(job.rules.len()).unwrap_or(u32::MAX);
    let share = tools.clock.now().boot.since(began) / count.max(1);

    let runner = RuleRunner { job, clock: &*tools.clock, logs, gap, prefetched: &prefetched };
    let mut made = Vec::new();
    let mut results = Vec::with_capacity(job.rules.len());
    for (place, rule) in job.rules.iter().enumerate() {
        let began = tools.clock.now().boot;
        let known = job.held.as_ref().and_then(|held| held.known.get(place));
        let known = known.map(Vec::as_slice).unwrap_or_default();
        let ready = evaluations.get_mut(place).and_then(Option::take);

        let found = runner.evaluate(rule, known, ready, EvalContext { made: &made, ..context });
        if let Ok(RuleOutput::Series(series)) = &found {
            made.extend(series.iter().cloned());
        }
        results.push((share + tools.clock.now().boot.since(began), found));
    }
    results
}

/// What the rules of one job are evaluated with.
struct RuleRunner<'a> {
    job: &'a Job,
    clock: &'a dyn Clock,
    logs: &'a Logs,
    gap: &'a HistoryGap,
    prefetched: &'a Prefetched,
}

impl RuleRunner<'_> {
    /// Evaluates a rule, allowing for missing history. `ready` is its result from the fast path, if it has one.
    fn evaluate(
        &self,
        rule: &Rule,
        known: &[LabelSet],
        mut ready: Option<EvalResult>,
        context: EvalContext<'_>,
    ) -> Result<RuleOutput, Error> {
        let is_log_rule = rule.logql.is_some();
        let mut attempt = |remote| self.attempt(rule, known, ready.take(), context, remote);
        let found = isolate(|| {
            let is_plain = self.job.group.is_none() || is_log_rule && self.logs.takeover().is_some();
            if is_plain { attempt(None) } else { self.gap.evaluate(rule, known, context, &mut attempt) }
        });

        if is_log_rule && found.as_ref().is_err_and(|error| Incomplete::of(error).is_some()) {
            self.gap.mark_unrecorded(rule, context.at_ms);
        }
        found
    }

    /// Evaluates a rule once, with a deadline of its own.
    fn attempt(
        &self,
        rule: &Rule,
        known: &[LabelSet],
        ready: Option<EvalResult>,
        context: EvalContext<'_>,
        remote: Option<Extent>,
    ) -> Result<RuleOutput, Error> {
        let began = self.clock.now().boot;
        let elapsed = || self.clock.now().boot.since(began);
        let stop = || (elapsed() > DEADLINE).then_some(Stop::Deadline);
        let options = EvalOptions { limit: self.job.limit, external: &self.job.external };

        if let Some(mut evaluation) = ready {
            node_labels::use_keys(&mut evaluation, &context.world.snapshot);
            return find(rule, NamedResult { evaluation, names: None }, context, options, &stop);
        }
        if let Some(logql) = &rule.logql {
            let job = LogJob { rule, logql, known, offset_ms: self.job.offset_ms };
            return log_rule::evaluate(job, context, self.logs, options, &elapsed);
        }
        let sources = Sources { context, prefetched: self.prefetched, remote };
        evaluate_prefetched(rule, known, sources, options, &stop)
    }
}

/// Evaluates the threshold rules and, unless the job is only for those, prefetches the series of the others.
fn evaluate_fast_path(
    job: &Job,
    context: EvalContext<'_>,
    is_late: &dyn Fn() -> bool,
) -> (Vec<Option<EvalResult>>, Prefetched) {
    let Some(held) = &job.held else { return Default::default() };
    let mut fast_path = held.glance.lock().unwrap_or_else(PoisonError::into_inner);
    let read = || {
        let mut evaluations = fast_path.evaluate(context, &held.known);
        mark_awaiting(context, &job.rules, &held.known, &mut evaluations);
        let prefetched = (!job.is_prompt).then(|| fast_path.prefetch(context, &evaluations, is_late));
        Ok((evaluations, prefetched.unwrap_or_default()))
    };

    isolate(read).unwrap_or_else(|error| {
        // Its state cannot be trusted. Evaluating each rule from the store also finds the one at fault.
        tracing::error!(class = "failure", %error, "fast path disabled for a rule group until rules are reloaded");
        *fast_path = FastPath::default();
        Default::default()
    })
}

/// Evaluates and renders one rule. `known` are the labels of its alerts.
///
/// # Errors
/// An expression fails, exceeds a limit or is stopped.
pub fn evaluate(
    rule: (&Rule, &[LabelSet]),
    context: EvalContext<'_>,
    options: EvalOptions<'_>,
    stop: &dyn Fn() -> Option<Stop>,
) -> Result<RuleOutput, Error> {
    evaluate_prefetched(
        rule.0,
        rule.1,
        Sources { context, prefetched: &Prefetched::default(), remote: None },
        options,
        stop,
    )
}

fn evaluate_prefetched(
    rule: &Rule,
    known: &[LabelSet],
    Sources { context, prefetched, remote }: Sources<'_>,
    options: EvalOptions<'_>,
    stop: &dyn Fn() -> Option<Stop>,
) -> Result<RuleOutput, Error> {
    let mut budget = Budget::new(LIMITS, stop);
    let (mut evaluation, names) = evaluate_named(
        Sources { context, prefetched, remote },
        &rule.expr,
        rule.recovery(),
        rule.is_keyed_by_name(),
        &mut budget,
    )?;

    if matches!(rule.kind, Kind::Alert(_)) {
        let stored = TsdbSource { members: &context.world.members, store: context.store };
        old_losses::subtract(rule, &stored, context.at_ms, &mut evaluation.rows, &mut budget);
        prefetched.add_inputs(rule, known, &mut evaluation);
        node_labels::use_keys(&mut evaluation, &context.world.snapshot);
    }

    evaluation.written = written((context, &rule.expr), (&evaluation, known));
    if remote.is_some() {
        // The writer of a series that only the remote store has is not known here, nor is its `node`.
        for labels in known.iter().filter(|labels| evaluation.inputs.behind(labels).next().is_some()) {
            evaluation.written.entry(labels.clone()).or_insert(WriterActivity::There);
        }
    }

    find(rule, NamedResult { evaluation, names: Some(&names) }, context, options, stop)
}

/// A log rule and the labels of its open alerts.
#[derive(Clone, Copy)]
pub(crate) struct LogJob<'a> {
    pub rule: &'a Rule,
    pub logql: &'a LogRule,
    pub known: &'a [LabelSet],
    /// The query offset.
    pub offset_ms: u32,
}

/// An evaluation result and its metric names. The fast path has none.
struct NamedResult<'a> {
    evaluation: EvalResult,
    names: Option<&'a [String]>,
}

/// Renders an evaluation result as alerts or recorded series.
fn find(
    rule: &Rule,
    NamedResult { evaluation, names }: NamedResult<'_>,
    context: EvalContext<'_>,
    EvalOptions { limit, external }: EvalOptions<'_>,
    stop: &dyn Fn() -> Option<Stop>,
) -> Result<RuleOutput, Error> {
    check_limit(evaluation.rows.len(), limit)?;
    let cache = QueryCache::default();
    let ask = |text: &str| {
        cache.get_or_run(text, || {
            template_query(context, evaluation.ground, text, &mut Budget::new(LIMITS, stop))
        })
    };

    let named = |at: usize, key: &LabelSet| {
        let Some(names) = names else { return with_kept_name(key.clone(), &rule.expr) };
        let mut labels = key.clone();
        labels.set(NAME, names.get(at).map_or("", String::as_str));
        labels
    };
    let rows = evaluation.rows.iter().enumerate().map(|(at, (key, value))| (key, named(at, key), *value));

    let mut expander = Expander::new(rule, external).with_nodes(&context.world.snapshot);
    Ok(match &rule.kind {
        Kind::Record => {
            let series = rows.map(|(_, labels, value)| expander.series((&labels, value), &ask));
            RuleOutput::Series(series.collect::<Result<_, _>>()?)
        }
        Kind::Alert(condition) => {
            let drafts = rows.map(|(key, labels, value)| {
                Ok((key.clone(), expander.alert(condition, (&labels, value), &ask)?))
            });
            let drafts = drafts.collect::<Result<_, Error>>()?;
            RuleOutput::Alerts(drafts, Box::new(evaluation))
        }
    })
}

/// Checks a rule's result count against `limit`; 0 is no limit.
///
/// # Errors
/// The limit is exceeded.
pub fn check_limit(results: usize, limit: u32) -> Result<(), Error> {
    match limit {
        0 => Ok(()),
        limit if results <= limit as usize => Ok(()),
        _ => Error::data(format!("{results} results, limit {limit}")),
    }
}

/// The data source that a rule needs.
pub fn data_source(rule: &Rule) -> DataSource {
    match &rule.kind {
        _ if rule.logql.is_some() => DataSource::Logs,
        Kind::Record => DataSource::History,
        Kind::Alert(_) => DataSource::of([Some(&rule.expr), rule.recovery()].into_iter().flatten()),
    }
}

#[doc(hidden)]
pub fn ground(rule: &Rule) -> DataSource {
    data_source(rule)
}

/// Whether the rules of a job are log rules. A job never mixes them with others.
pub(crate) fn reads_logs(rules: &[Arc<Rule>]) -> bool {
    rules.first().is_some_and(|rule| rule.logql.is_some())
}

#[cfg(test)]
mod tests;
