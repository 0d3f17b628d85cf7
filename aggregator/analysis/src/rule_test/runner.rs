//! Evaluates rules step by step on a test's synthetic series, with the engine's templates, keys and alert lifecycle.

use super::test_file::{RenderedAlert, Test};
use quorate_alerting::active_alerts::ActiveAlerts;
use quorate_alerting::engine::terms;
use quorate_alerting::eval::{Inputs, Rows, instant, keyed};
use quorate_alerting::render::Expander;
use quorate_alerting::state::{Event, Finding, Lifecycle, Moment};
use quorate_alerting::worker::{LIMITS, check_limit};
use quorate_alerting::{Alert, recording};
use quorate_common::catalog::FINDING;
use quorate_common::model::alert::AlertState;
use quorate_common::model::time::WallTime;
use quorate_promql::memory_source::MemorySource;
use quorate_promql::{Budget, Error, LabelSet, Options, Query, Source};
use quorate_rules::{Condition, Group, Kind, LogExpr, Rule};
use std::collections::{HashMap, HashSet};
use std::iter::Peekable;
use std::sync::Arc;

/// Maximum number of input samples that one test loads.
const SAMPLES_MAX: usize = 20_000_000;

type Samples<'a> = Peekable<Box<dyn Iterator<Item = (i64, f64)> + 'a>>;

/// The rules, series and alert state of one running test.
pub(crate) struct Runner<'a> {
    test: &'a Test,
    interval_ms: i64,
    memory: MemorySource,
    /// The samples that are still to come. As in promtool, an evaluation cannot see later ones.
    input: Vec<(&'a LabelSet, Samples<'a>)>,
    samples: usize,
    rules: Vec<RuleState<'a>>,
}

struct RuleState<'a> {
    group: &'a Group,
    rule: &'a Rule,
    alerts: ActiveAlerts,
    /// Its pending and firing alerts after the latest evaluation.
    active: Vec<Arc<Alert>>,
    /// The series that it produced in the latest evaluation.
    written: HashSet<LabelSet>,
}

impl<'a> Runner<'a> {
    /// Starts a test whose rules are evaluated every `interval_ms`.
    pub(crate) fn new(test: &'a Test, groups: &'a [Group], interval_ms: i64) -> Runner<'a> {
        let input = test.series.iter().map(|(labels, values)| {
            let samples = values.samples(test.start_ms, test.step_ms);
            (labels, (Box::new(samples) as Box<dyn Iterator<Item = _>>).peekable())
        });
        let state = |group: &'a Group, rule: &'a Rule| {
            let (alerts, active, written) = Default::default();
            RuleState { group, rule, alerts, active, written }
        };
        let rules =
            groups.iter().flat_map(|group| group.rules.iter().map(move |rule| state(group, rule))).collect();
        Runner {
            test,
            interval_ms,
            memory: MemorySource::default(),
            input: input.collect(),
            samples: 0,
            rules,
        }
    }

    /// Evaluates all rules once, `elapsed_ms` after the start.
    pub(crate) fn round(&mut self, elapsed_ms: i64) -> Result<(), String> {
        let at_ms = self.test.start_ms.saturating_add(elapsed_ms);
        self.load(at_ms)?;

        let now = Moment { own_ms: elapsed_ms.unsigned_abs(), at: WallTime(at_ms.saturating_mul(1_000_000)) };
        let mut rules = std::mem::take(&mut self.rules);
        for state in &mut rules {
            let at_ms = at_ms - i64::from(state.group.offset_ms);
            let series = self
                .evaluate(state, at_ms, now)
                .map_err(|error| format!("rule `{}`: {error}", state.rule.name))?;
            for (labels, value) in &series {
                self.memory.put(labels, at_ms, *value);
            }
            let written: HashSet<LabelSet> = series.into_iter().map(|(labels, _)| labels).collect();
            for labels in state.written.difference(&written) {
                self.memory.end(labels, at_ms);
            }
            state.written = written;
        }

        self.rules = rules;
        Ok(())
    }

    /// The firing alerts of this name.
    pub(crate) fn firing(&self, name: &str) -> Vec<RenderedAlert> {
        let alerts =
            self.rules.iter().filter(|state| *state.rule.name == *name).flat_map(|state| &state.active);
        let firing = alerts.filter(|alert| alert.state == AlertState::Firing);
        firing.map(|alert| (alert.labels.clone(), LabelSet::new(alert.annotations.iter().cloned()))).collect()
    }

    /// Runs an instant query.
    pub(crate) fn query(&self, text: &str, at_ms: i64) -> Result<Rows, String> {
        let query = Query::parse(text).map_err(|error| error.to_string())?;
        self.instant(&query, at_ms).map_err(|error| error.to_string())
    }

    fn load(&mut self, until_ms: i64) -> Result<(), String> {
        for (labels, samples) in &mut self.input {
            while let Some((at_ms, value)) = samples.next_if(|(at_ms, _)| *at_ms <= until_ms) {
                self.samples += 1;
                if self.samples > SAMPLES_MAX {
                    return Err(format!("more than {SAMPLES_MAX} samples before the last `eval_time`"));
                }
                self.memory.put(labels, at_ms, value);
            }
        }
        Ok(())
    }

    fn instant(&self, query: &Query, at_ms: i64) -> Result<Rows, Error> {
        let options = Options { subquery_step_ms: self.interval_ms, ..Options::instant(at_ms) };
        instant(&self.memory, query, options, &mut Budget::new(LIMITS, &|| None))
    }

    fn log_query(&self, expr: &LogExpr, at_ms: i64) -> Result<Rows, Error> {
        expr.instant(&self.test.logs, at_ms, &mut Budget::new(LIMITS, &|| None))
    }

    /// Evaluates a rule, and returns the series that it records: its results, or `ALERTS` and `ALERTS_FOR_STATE`.
    fn evaluate(&self, state: &mut RuleState<'_>, at_ms: i64, now: Moment) -> Result<Rows, Error> {
        let rule = state.rule;
        let rows = match &rule.logql {
            Some(logql) => self.log_query(&logql.condition, at_ms),
            None => self.instant(&rule.expr, at_ms),
        }?;
        check_limit(rows.len(), state.group.limit)?;

        let Kind::Alert(condition) = &rule.kind else {
            let mut expander = Expander::new(rule, &self.test.external);
            let query = |text: &str| self.query(text, at_ms);
            return rows.iter().map(|(labels, value)| expander.series((labels, *value), &query)).collect();
        };

        self.update_alerts(state, condition, &rows, at_ms, now)?;
        Ok(recording::series(&state.active))
    }

    /// The current series of a rule on findings. A finding recovers by ending, which no `recover` can express.
    fn finding_inputs(&self, rule: &Rule, at_ms: i64) -> Result<Option<Inputs>, Error> {
        let mut selections = rule.expr.selections();
        if !selections.iter().any(|(selection, _)| selection.metric() == Some(FINDING.name)) {
            return Ok(None);
        }

        selections.extend(rule.recovery().into_iter().flat_map(Query::selections));
        let mut inputs = Inputs::default();
        let from_ms = at_ms - Options::instant(at_ms).lookback_ms;
        for (selection, _) in &selections {
            let found = self.memory.select(selection, from_ms, at_ms, &mut Budget::new(LIMITS, &|| None))?;
            for (labels, samples) in &found {
                inputs.add((labels, samples), at_ms, at_ms);
            }
        }
        Ok(Some(inputs))
    }

    fn update_alerts(
        &self,
        state: &mut RuleState<'_>,
        condition: &Condition,
        rows: &Rows,
        at_ms: i64,
        now: Moment,
    ) -> Result<(), Error> {
        let rule = state.rule;
        let mut expander = Expander::new(rule, &self.test.external).with_nodes(&self.test.nodes);
        let query = |text: &str| self.query(text, at_ms);
        let mut contents = HashMap::new();
        for ((key, _), (labels, value)) in keyed(rows, rule.is_keyed_by_name())?.into_iter().zip(rows) {
            contents.insert(key, expander.alert(condition, (labels, *value), &query)?);
        }

        let holding: HashSet<LabelSet> = contents.values().map(|content| content.labels.clone()).collect();
        let log_recover = rule.logql.as_ref().and_then(|logql| logql.recover.as_ref());
        let recovered: Option<HashMap<LabelSet, f64>> = match (log_recover, rule.recovery()) {
            (Some(recover), _) => Some(self.log_query(&recover.operand, at_ms)?.into_iter().collect()),
            (None, Some(query)) => Some(keyed(&self.instant(query, at_ms)?, false)?.into_iter().collect()),
            (None, None) => None,
        };

        let is_clear = |key: &LabelSet| {
            recovered
                .as_ref()
                .map(|all| all.get(key).copied())
                .is_none_or(|value| log_recover.map_or(value.is_some(), |recover| recover.is_met(value)))
        };

        let inputs = self.finding_inputs(rule, at_ms)?;
        let has_ended = |key: &LabelSet| inputs.as_ref().is_some_and(|it| it.behind(key).next().is_none());
        let event = |key: &LabelSet, value: Option<f64>, _: &Lifecycle| {
            Event::Seen(match value {
                Some(value) if value.is_nan() => Finding::Missing,
                Some(_) => Finding::Holds,
                None if is_clear(key) || has_ended(key) => Finding::Clear,
                None => Finding::Between,
            })
        };
        state.alerts.apply_evaluation((&rule.id, terms(rule)), contents, &event, now);
        state.alerts.pass(now);
        state.alerts.journal = Default::default();

        // promtool has no flap damping, so an alert that only damping keeps open gets the state it would have without.
        let damped = if condition.recover.is_none() { state.alerts.lapsed() } else { HashSet::new() };
        let undamped = |alert: &Arc<Alert>| match alert.state {
            AlertState::Resolved => None,
            AlertState::Firing if damped.contains(&alert.id) => holding
                .contains(&alert.labels)
                .then(|| Arc::new(Alert { state: AlertState::Pending, ..Alert::clone(alert) })),
            _ => Some(alert.clone()),
        };
        state.active = state.alerts.alerts().filter_map(undamped).collect();
        Ok(())
    }
}
