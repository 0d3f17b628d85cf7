//! Simulates one rule set, with its alerts and pages, over time.
//!
//! ```text
//!   group evaluations ─┐                              ┌─ transitions ─► dispatcher ─► pages ─┐
//!   health changes ────┼─ in order ─► active alerts ──┤                                      ├─► outcome
//!   timers ────────────┘                              └──────────────────────────────────────┘
//! ```
//!
//! Health rules are evaluated on each health change, fast-path rules every second, and all others on their group's real
//! schedule.

use super::clock::Clock;
use super::order::{in_order, is_record};
use super::outcome::Log;
use super::range_eval::{Courses, Outcome, PlanSource, RangeEval, RuleRange, courses};
use super::{MS, NO_LOGS, PlanContext};
use quorate_alerting::Alert;
use quorate_alerting::active_alerts::ActiveAlerts;
use quorate_alerting::condition::ConditionEvaluator;
use quorate_alerting::engine::rules::{Rules, is_mass_loss, terms};
use quorate_alerting::eval::{ClusterContext, EvalContext, template_query, with_kept_name, written};
use quorate_alerting::health_series::DataSource;
use quorate_alerting::render::Expander;
use quorate_alerting::state::Lifecycle;
use quorate_alerting::worker::{EvalOptions, RuleOutput, check_limit, evaluate};
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::time::WallTime;
use quorate_logs::LogSource;
use quorate_notify::dispatcher::Dispatcher;
use quorate_notify::mute::MuteInputs;
use quorate_notify::receiver::Receipt;
use quorate_notify::routing::RoutingConfig;
use quorate_promql::memory_source::MemorySource;
use quorate_promql::{Budget, Error, Grid, LabelSet, Limits, Stop};
use quorate_rules::{Kind, Rule, RuleSet};
use std::cell::OnceCell;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// Timer resolution shortly after a transition, and otherwise.
const LIVELY_MS: i64 = 1_000;
const CALM_MS: i64 = 5_000;
/// How long the finer resolution lasts.
const LASTS_MS: i64 = 60_000;
/// The evaluation interval of fast-path rules.
const PROMPT_MS: i64 = 1_000;

/// A time range, with the cluster state at its start and after each change.
#[derive(Clone, Copy, Debug)]
pub struct TimeSlice<'a> {
    /// The start in milliseconds, inclusive.
    pub from: i64,
    /// The end, exclusive.
    pub to: i64,
    /// The cluster states. The first may predate the start.
    pub worlds: &'a [(WallTime, Arc<ClusterContext>)],
}

/// The simulation of one rule set.
pub struct Simulation<'a> {
    stage: &'a PlanContext<'a>,
    logs: &'a dyn LogSource,
    clock: Clock,
    rules: Rules,
    /// Recording rules with their group indexes, in dependency order.
    records: Vec<(usize, Arc<Rule>)>,
    /// Their metric names and output.
    made: (HashSet<Arc<str>>, MemorySource),
    active: ActiveAlerts,
    pager: Dispatcher,
    log: Log,
    world: Arc<ClusterContext>,
    quiet: MuteInputs,
    at_ms: i64,
    lively_ms: i64,
}

/// A rule with its results over a time range.
struct EvaluatedRule {
    rule: Arc<Rule>,
    /// The query offset.
    offset_ms: i64,
    /// Maximum results; 0 for no limit.
    limit: u32,
    outcome: Arc<Outcome>,
}

/// A simulation event.
enum Event<'s> {
    /// Node health changed.
    World(&'s Arc<ClusterContext>),
    /// A rule is evaluated.
    Round(&'s EvaluatedRule, &'s RangeEval, usize),
}

impl<'a> Simulation<'a> {
    /// Starts a simulation of `set` at `from`, without alerts.
    pub fn new(stage: &'a PlanContext<'a>, set: &RuleSet, from: i64) -> Simulation<'a> {
        let at = WallTime(from.saturating_mul(MS));
        let rules = Rules::new(set, 1, at);
        let records = in_order(&rules);
        let mut terms = RoutingConfig::clone(&stage.terms);

        // Canary pages are not alerts, so leave them out.
        terms.canaries.clear();
        Simulation {
            stage,
            logs: &NO_LOGS,
            clock: Clock::new(&stage.timeline.pauses),
            rules,
            made: (records.iter().map(|(_, rule)| rule.name.clone()).collect(), MemorySource::default()),
            records,
            active: ActiveAlerts::default(),
            pager: Dispatcher::new(Default::default(), Arc::new(terms), at),
            log: Log::default(),
            world: Arc::new(ClusterContext::new(Arc::new(Snapshot::empty()))),
            quiet: MuteInputs::for_replay(&stage.silences),
            at_ms: from,
            lively_ms: from,
        }
    }

    pub(super) fn with_logs(self, logs: &'a dyn LogSource) -> Simulation<'a> {
        Simulation { logs, ..self }
    }

    /// The outcome from `from` on.
    pub fn into_log(self, from: WallTime) -> Log {
        self.log.since(from)
    }

    /// The current alerts, including pending ones.
    pub fn alerts(&self) -> Vec<Arc<Alert>> {
        self.active.alerts().cloned().collect()
    }

    /// Simulates the next time range.
    ///
    /// # Errors
    /// The plan is stopped.
    pub fn play(&mut self, stretch: &TimeSlice<'_>, known: &mut Courses) -> Result<(), Stop> {
        self.record(stretch, known)?;
        let played = self.courses(stretch, known)?;
        let mut events: Vec<(i64, Event<'_>)> = Vec::new();
        events.extend(stretch.worlds.iter().map(|(at, world)| (at.as_millis(), Event::World(world))));

        for played in &played {
            for course in played.outcome.iter().flatten() {
                let event =
                    |(at, round): (i64, usize)| (at + played.offset_ms, Event::Round(played, course, round));
                events.extend(course.rounds().map(event));
            }
        }

        events.sort_by_key(|(at, _)| *at);
        for moment in events.chunk_by(|one, next| one.0 == next.0) {
            // Most per-second evaluations are idle.
            if moment.iter().all(|(_, event)| self.is_idle(event)) {
                continue;
            }

            let at_ms = moment.first().map_or(stretch.from, |(at, _)| *at).max(stretch.from);
            self.wait(at_ms)?;

            for (_, event) in moment {
                match event {
                    Event::World(world) => self.apply_health(world, at_ms)?,
                    Event::Round(played, course, round) => {
                        self.apply_evaluation(played, course, *round, at_ms)
                    }
                }
            }
            self.dispatch(at_ms);
        }
        self.wait(stretch.to)
    }

    /// Whether an event has no effect: there is no result, and no alert to resolve.
    fn is_idle(&self, event: &Event<'_>) -> bool {
        let Event::Round(played, course, round) = event else { return false };
        !course.holds(*round) && self.active.labels_of(&played.rule.id).is_empty()
    }

    /// Evaluates the recording rules.
    fn record(&mut self, stretch: &TimeSlice<'_>, known: &mut Courses) -> Result<(), Stop> {
        for (group, rule) in self.records.clone() {
            let Some((grid, offset_ms)) = self.grid(group, i64::MAX, stretch) else { continue };
            let outcome = self.course(&rule, grid, known)?;
            let limit = self.limit(group);
            for course in outcome.iter().flatten() {
                self.keep(&rule, offset_ms, limit, course);
            }
        }
        Ok(())
    }

    fn keep(&mut self, rule: &Rule, offset_ms: i64, limit: u32, course: &RangeEval) {
        let mut before: HashSet<LabelSet> = HashSet::new();
        for (at_ms, round) in course.rounds() {
            let none = |_: &str| {
                Err("template queries are not supported in recording rules during a plan".to_owned())
            };

            let rows = self.rows(rule, course, round, limit).unwrap_or_default();
            let external = self.rules.external.clone();
            let mut expander = Expander::new(rule, &external);
            let series = rows.iter().map(|(labels, value)| expander.series((labels, *value), &none));
            let series: Result<HashMap<LabelSet, f64>, Error> = series.collect();
            let series = series.map_err(|error| self.fail(rule, &error)).unwrap_or_default();
            for (labels, value) in &series {
                self.made.1.put(labels, at_ms + offset_ms, *value);
            }

            for ended in before.iter().filter(|labels| !series.contains_key(*labels)) {
                self.made.1.end(ended, at_ms + offset_ms);
            }

            before = series.into_keys().collect();
        }
    }

    /// Evaluates the alerting rules that read stored series.
    fn courses(&mut self, stretch: &TimeSlice<'_>, known: &mut Courses) -> Result<Vec<EvaluatedRule>, Stop> {
        let mut played = Vec::new();
        for at in 0..self.rules.groups.len() {
            let Some(group) = self.rules.groups.get(at) else { continue };
            let rules = group.rules.clone();
            let limit = group.limit;
            let is_prompt = group.is_prompt(self.stage.past.store);
            for (rule, is_prompt) in rules.iter().zip(is_prompt).filter(|(rule, _)| !is_record(rule)) {
                let most_ms = if is_prompt { PROMPT_MS } else { i64::MAX };
                let Some((grid, offset_ms)) = self.grid(at, most_ms, stretch) else { continue };
                let outcome = self.course(rule, grid, known)?;
                played.push(EvaluatedRule { rule: rule.clone(), offset_ms, limit, outcome });
            }
        }
        Ok(played)
    }

    fn limit(&self, group: usize) -> u32 {
        self.rules.groups.get(group).map_or(0, |group| group.limit)
    }

    /// The results of an evaluation; `None` if they exceed the limit.
    fn rows(
        &mut self,
        rule: &Rule,
        course: &RangeEval,
        round: usize,
        limit: u32,
    ) -> Option<Vec<(LabelSet, f64)>> {
        let rows = course.at(round);
        let checked = check_limit(rows.len(), limit).map_err(|error| self.fail(rule, &error));
        checked.ok().map(|()| rows)
    }

    /// Records a rule's first evaluation error.
    fn fail(&mut self, rule: &Rule, error: &Error) {
        self.log.errors.entry(rule.id.clone()).or_insert_with(|| quorate_common::error::chain(error));
    }

    /// A group's query times in a range, at most `most_ms` apart, and its query offset.
    fn grid(&self, group: usize, most_ms: i64, stretch: &TimeSlice<'_>) -> Option<(Grid, i64)> {
        let (next, interval) = self.rules.schedule.rounds().nth(group)?;
        let interval = interval.min(most_ms);
        let offset_ms = i64::from(self.rules.groups.get(group)?.offset_ms);
        // The first evaluation at or after the start.
        let first = next - (next - stretch.from).div_euclid(interval) * interval;
        let grid = Grid::range(first - offset_ms, stretch.to - 1 - offset_ms, interval)?;
        Some((grid, offset_ms))
    }

    fn course(&mut self, rule: &Rule, grid: Grid, known: &mut Courses) -> Result<Arc<Outcome>, Stop> {
        let is_open = self.active.alerts().any(|alert| alert.rule == rule.id);
        let source =
            PlanSource { past: self.stage.past, logs: self.logs, made: (&self.made.0, &self.made.1) };
        let outcome = courses(source, RuleRange { rule, grid, is_open }, known, self.stage.stop)?;
        if let Err(error) = &*outcome {
            self.fail(rule, error);
        }
        Ok(outcome)
    }

    /// Applies a health change.
    fn apply_health(&mut self, world: &Arc<ClusterContext>, at_ms: i64) -> Result<(), Stop> {
        let nodes = world.members.iter().filter(|member| member.maintenance.is_some());
        let nodes: BTreeSet<Arc<str>> = nodes.map(|member| member.name.as_str().into()).collect();
        self.world = world.clone();
        self.quiet.nodes = Arc::new(nodes);
        self.evaluate_health_rules(at_ms)
    }

    /// Evaluates the health rules.
    fn evaluate_health_rules(&mut self, at_ms: i64) -> Result<(), Stop> {
        if let Some(stop) = (self.stage.stop)() {
            return Err(stop);
        }

        let Some(now) = self.clock.moment(at_ms) else { return Ok(()) };
        let world = self.world.clone();
        let rules = self.rules.on_verdicts.clone();
        let external = self.rules.external.clone();
        let options = EvalOptions { limit: 0, external: &external };

        let context = EvalContext { world: &world, store: self.stage.past.store, at_ms, made: &[] };
        for rule in rules.iter() {
            match evaluate((rule, &[]), context, options, self.stage.stop) {
                Ok(RuleOutput::Alerts(drafts, evaluation)) => {
                    let verdicts = ConditionEvaluator {
                        sight: &evaluation,
                        world: &world,
                        is_mass_loss: is_mass_loss(rule),
                    };
                    verdicts.apply(&mut self.active, (&rule.id, terms(rule)), drafts, now);
                }
                Ok(RuleOutput::Series(_)) => {}
                Err(error) => self.fail(rule, &error),
            }
        }
        Ok(())
    }

    /// Applies one evaluation of a rule.
    fn apply_evaluation(&mut self, played: &EvaluatedRule, course: &RangeEval, round: usize, at_ms: i64) {
        let rule = &*played.rule;
        let (Kind::Alert(condition), Some(now)) = (&rule.kind, self.clock.moment(at_ms)) else { return };
        let Some(rows) = self.rows(rule, course, round, played.limit) else { return };
        let world = self.world.clone();
        let context = EvalContext { world: &world, store: self.stage.past.store, at_ms, made: &[] };

        let stop = self.stage.stop;
        let external = self.rules.external.clone();
        let ask = |text: &str| {
            template_query(context, DataSource::History, text, &mut Budget::new(Limits::default(), stop))
        };

        let mut expander = Expander::new(rule, &external).with_nodes(&world.snapshot);
        let drafts = rows.iter().map(|(key, value)| {
            let labels = with_kept_name(key.clone(), &rule.expr);
            Ok((key.clone(), expander.alert(condition, (&labels, *value), &ask)?))
        });
        let drafts = match drafts.collect::<Result<_, Error>>() {
            Ok(drafts) => drafts,
            Err(error) => return self.fail(rule, &error),
        };

        let evaluation = OnceCell::new();
        let known = self.active.labels_of(&rule.id);
        let all = known.iter().chain(rows.iter().map(|(labels, _)| labels));
        let nodes: HashSet<&str> = all.map(|labels| labels.get("node")).collect();
        let matters = |node: &str| nodes.contains("") || nodes.contains(node);
        let look = || {
            if let Some(logql) = &rule.logql {
                return course.log_result(round, logql, &known);
            }
            let mut evaluation = course.result_at(round, context, &rule.expr, &matters);
            evaluation.written = written((context, &rule.expr), (&evaluation, &known));
            evaluation
        };

        let verdict = |labels: &LabelSet, value: Option<f64>, life: &Lifecycle| {
            let evaluation = evaluation.get_or_init(look);
            ConditionEvaluator { sight: evaluation, world: &world, is_mass_loss: false }
                .of(labels, value, life)
        };
        self.active.apply_evaluation((&rule.id, terms(rule)), drafts, &verdict, now);
    }

    /// Advances the clock and runs due timers.
    fn wait(&mut self, until_ms: i64) -> Result<(), Stop> {
        while self.at_ms < until_ms && self.is_awake() {
            let step = if self.at_ms < self.lively_ms + LASTS_MS { LIVELY_MS } else { CALM_MS };
            let before_ms = self.at_ms;
            self.at_ms = until_ms.min(before_ms + step);
            if before_ms.div_euclid(CALM_MS) != self.at_ms.div_euclid(CALM_MS) {
                self.evaluate_health_rules(self.at_ms)?;
            }
            if self.at_ms < until_ms {
                self.dispatch(self.at_ms);
            }
        }

        self.at_ms = until_ms;
        Ok(())
    }

    /// Whether any timer may be pending.
    fn is_awake(&self) -> bool {
        let (incidents, outbox) = self.pager.parts();
        let is_on_verdicts = |id: &str| self.rules.on_verdicts.iter().any(|rule| *rule.id == *id);
        !incidents.cases.all().is_empty()
            || outbox.waiting().next().is_some()
            || self.active.alerts().any(|alert| alert.resolved.is_none() && is_on_verdicts(&alert.rule))
    }

    /// Passes transitions to the dispatcher and records its pages.
    fn dispatch(&mut self, at_ms: i64) {
        let Some(now) = self.clock.moment(at_ms) else { return };
        self.active.pass(now);

        if let Some(batch) = self.active.journal.take(now) {
            self.active.journal.settle(true);
            if !batch.transitions.is_empty() {
                self.lively_ms = at_ms;
            }
            for transition in &batch.transitions {
                self.log.record(transition);
            }
            self.pager.process(&batch.transitions);
        }

        self.pager.set_lapsed(Arc::new(self.active.lapsed()));
        self.pager.set_damped(Arc::new(self.active.damped(now)));

        loop {
            self.pager.advance(self.quiet.drop_ended(now.at), now.at);
            self.pager.take();
            self.pager.settle(true);
            let pages = self.pager.send(now.at);
            if pages.is_empty() {
                return;
            }
            for (number, page) in pages {
                self.log.get(&page, now.at);
                self.pager.answer(number, Ok(Receipt::default()), now.at);
            }
        }
    }
}
