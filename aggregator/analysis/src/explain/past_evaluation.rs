//! Evaluates a rule as it was at a past time, for an explanation.

use super::condition::{Measured, parts};
use super::diagnosis::ConditionResult;
use super::unknown_reason::doubt;
use crate::plan::{PlanContext, RecordedData, rehearse_with_logs};
use quorate_alerting::condition::{ConditionEvaluator, is_mass_loss};
use quorate_alerting::database::Span;
use quorate_alerting::engine::terms;
use quorate_alerting::eval::{ClusterContext, EvalContext, WriterActivity, evaluate_expr, query, written};
use quorate_alerting::health_series::DataSource;
use quorate_alerting::log_eval;
use quorate_alerting::node_labels::completed;
use quorate_alerting::state::{Event, Finding, Lifecycle};
use quorate_alerting::state_history::{RuleVersion, Timeline};
use quorate_common::model::alert::AlertState;
use quorate_common::model::time::WallTime;
use quorate_logs::LogSource;
use quorate_promql::{Budget, LabelSet, Limits, Stop};
use quorate_rules::{Group, Origin, Rule, RuleSet};
use quorate_tsdb::Select;
use std::sync::Arc;

/// Evaluates a rule at the end of a past time range. Blocks.
pub(super) struct PastEvaluation<'a> {
    pub store: &'a dyn Select,
    pub logs: &'a dyn LogSource,
    pub timeline: &'a Timeline,
    pub span: Span,
    pub stop: &'a dyn Fn() -> Option<Stop>,
}

impl PastEvaluation<'_> {
    /// Returns the result, its labels and the cluster state.
    pub(crate) fn seen(
        &self,
        rule: Option<(Rule, RuleVersion)>,
        about: LabelSet,
    ) -> (ConditionResult, LabelSet, Option<Arc<ClusterContext>>) {
        let world = self.timeline.worlds(self.span.from).last().map(|(_, world)| world);
        let (Some((rule, words)), Some(world)) = (rule, world.clone()) else {
            return (ConditionResult::default(), about, world);
        };

        let at_ms = self.span.to.as_millis() - i64::from(words.offset_ms);
        let context = EvalContext { world: &world, store: self.store, at_ms, made: &[] };
        let result = match &rule.logql {
            Some(logql) => {
                log_eval::evaluate((logql, &[]), (self.logs, &world.snapshot), at_ms, &mut self.budget())
            }
            None => evaluate_expr(context, (&rule.expr, rule.recovery()), &mut self.budget()),
        };

        let mut evaluation = match result {
            Ok(evaluation) => evaluation,
            Err(error) => {
                let error = format!("evaluation failed: {}", quorate_common::error::chain(&error));
                return (ConditionResult { error, ..ConditionResult::default() }, about, Some(world));
            }
        };

        let (labels, value) = find_result(&evaluation.rows, &about, &world);
        evaluation.written = written((context, &rule.expr), (&evaluation, std::slice::from_ref(&labels)));

        let is_mass_loss = is_mass_loss(&rule.expr);
        let verdicts = ConditionEvaluator { sight: &evaluation, world: &world, is_mass_loss };
        let event = verdicts.of(
            &labels,
            value.map(|value| terms(&rule).deciding_value(value)),
            &Lifecycle::default(),
        );

        let is_lost = evaluation.written.get(&labels) == Some(&WriterActivity::Lost);
        let is_unknown = is_lost || matches!(event, Event::Seen(Finding::Unknown | Finding::Missing));
        let is_gone = matches!(event, Event::Gone(_));
        let doubt = if is_unknown {
            doubt(&evaluation, &world, &labels)
        } else if is_gone {
            format!("{} was not an enrolled node", labels.get("node"))
        } else {
            String::new()
        };
        let seen = ConditionResult {
            parts: self.measure(&rule, context, evaluation.ground, &labels),
            holds: (!is_unknown).then_some(value.is_some() && !is_gone),
            doubt,
            error: String::new(),
            pending: self.pending(rule, &words, &labels),
        };

        let labels = if about.iter().next().is_some() { about } else { labels };
        (seen, labels, Some(world))
    }

    fn budget(&self) -> Budget<'_> {
        Budget::new(Limits::default(), self.stop)
    }

    /// The comparisons of a rule, with their values for `labels`.
    fn measure(
        &self,
        rule: &Rule,
        context: EvalContext<'_>,
        source: DataSource,
        labels: &LabelSet,
    ) -> Vec<Measured> {
        let matching = |rows: Vec<(LabelSet, f64)>| -> Vec<_> {
            rows.into_iter().filter(|(own, _)| agree(own, labels)).collect()
        };
        if let Some(logql) = &rule.logql {
            return vec![Measured::of_logs(&logql.condition, |expr| {
                matching(expr.instant(self.logs, context.at_ms, &mut self.budget()).unwrap_or_default())
            })];
        }

        let measure = |text: &str| {
            let from = |source| query(context, source, text, &mut self.budget());
            // A plain number reads no health series, so a health rule's source refuses it.
            matching(from(source).or_else(|_| from(DataSource::History)).unwrap_or_default())
        };

        let measured =
            parts(&quorate_rules::condition_for(rule.expr.expr(), labels)).into_iter().map(|part| {
                let left = measure(&part.left);
                let right = measure(&part.right);
                Measured { part, left, right }
            });
        measured.collect()
    }

    /// Since when the alert was pending, if it was. Pending alerts leave no record, so the rule is replayed.
    fn pending(&self, rule: Rule, words: &RuleVersion, labels: &LabelSet) -> Option<WallTime> {
        let world = self.timeline.worlds(self.span.from).last()?.1;
        let stage = PlanContext {
            past: RecordedData { members: &world.members, store: self.store },
            timeline: self.timeline,
            silences: Arc::default(),
            terms: Arc::default(),
            stop: self.stop,
        };

        let origin = (&Origin::Call, words.interval_ms);
        let group =
            Group { offset_ms: words.offset_ms, ..Group::new(&words.group, origin, vec![Arc::new(rule)]) };
        let set = Arc::new(RuleSet { groups: vec![group], ..RuleSet::default() });
        let sides = rehearse_with_logs(&stage, self.logs, &[set], self.span, &mut |_| ()).ok()?;
        let alerts = sides.first()?.alerts();
        let pending = alerts.iter().filter(|alert| alert.state == AlertState::Pending);
        pending.filter(|alert| agree(&alert.labels, labels)).map(|alert| alert.since).next()
    }
}

/// Whether no label has different values in the two sets.
fn agree(one: &LabelSet, other: &LabelSet) -> bool {
    one.iter().all(|(name, value)| ["", value].contains(&other.get(name)))
}

/// The labels and value of the result that an alert is about. Without one, the labels that it would have.
fn find_result(
    rows: &[(LabelSet, f64)],
    alert: &LabelSet,
    world: &ClusterContext,
) -> (LabelSet, Option<f64>) {
    // The node may have been edited since, and its name identifies it.
    let node = world.snapshot.node(alert.get("node"));
    let is_editable = |name: &str| {
        node.is_some_and(|node| {
            ["cluster", "zone"].contains(&name) || node.member.labels().get(name).is_some()
        })
    };
    let stable = alert.only(|name| !is_editable(name));

    match rows.iter().find(|(labels, _)| agree(&completed(labels, &world.snapshot), &stable)) {
        Some((labels, value)) => (labels.clone(), Some(*value)),
        None => (stable.without("alertname").without("severity"), None),
    }
}
