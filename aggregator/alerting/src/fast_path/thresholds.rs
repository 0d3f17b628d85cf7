//! Evaluates per-node threshold rules such as `load > 5` directly on sample windows. Labels are built only for nodes
//! with results or existing alerts.

use super::node_state::{NodeState, Update, retain_members};
use super::plan::{Retention, Term};
use crate::eval::{EvalContext, EvalResult};
use crate::health_series::DataSource;
use quorate_common::memory;
use quorate_common::model::node::{Member, NodeId};
use quorate_promql::{LabelSet, Plain, Sample};
use quorate_query::selector::{Selector, owners, seen};
use quorate_rules::{Kind, Rule};
use quorate_tsdb::Select;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Maximum memory of a group's windows. Beyond that, its thresholds are evaluated like other rules. The limit is apart
/// from the leaf cache's, so that other rules cannot delay a threshold's alert.
const BYTES_MAX: usize = 512 << 20;

/// The threshold rules of a group.
#[derive(Debug, Default)]
pub(crate) struct Thresholds {
    /// In the order of their rules.
    thresholds: Vec<Threshold>,
    /// One for each threshold.
    terms: Vec<Term>,
    /// For each rule, whether its expressions qualify.
    is_plain: Vec<bool>,
    nodes: HashMap<NodeId, Node>,
    /// By rule, its alerts at the last search of all history, and whether a writer had series. A search may read files.
    searches: HashMap<usize, (HashSet<LabelSet>, bool)>,
}

/// One expression of a rule: its condition or its recovery condition.
#[derive(Debug)]
struct Threshold {
    /// The rule's index.
    rule: usize,
    is_recovery: bool,
    plain: Plain,
}

#[derive(Debug)]
struct Node {
    state: NodeState,
    /// Rules that select two series with identical labels, which happens when a metric's encoding changes.
    twins: Vec<usize>,
}

impl Thresholds {
    /// Finds the rules that qualify. `is_stored` says whether all samples of a metric come from the store.
    pub(crate) fn new(rules: &[Arc<Rule>], is_stored: &dyn Fn(&str) -> bool) -> Thresholds {
        let mut all = Thresholds::default();
        for (place, rule) in rules.iter().enumerate() {
            let queries = [(false, &rule.expr)].into_iter().chain(rule.recovery().map(|query| (true, query)));
            let own: Option<Vec<Threshold>> = queries
                .map(|(is_recovery, query)| {
                    let plain = Plain::of(query)?;
                    is_stored(plain.selection.name.as_deref()?).then_some(Threshold {
                        rule: place,
                        is_recovery,
                        plain,
                    })
                })
                .collect();

            let is_alert = matches!(rule.kind, Kind::Alert(_));
            let is_eligible = is_alert && rule.logql.is_none() && !rule.is_keyed_by_name();
            let own = if is_eligible { own } else { None };
            all.is_plain.push(own.is_some());
            all.thresholds.extend(own.into_iter().flatten());
        }

        let term = |Threshold { plain, .. }: &Threshold| Term {
            selector: Selector::from(plain.selection.clone()),
            retention: Retention::of(plain.look),
            is_active: true,
        };
        Thresholds { terms: all.thresholds.iter().map(term).collect(), ..all }
    }

    /// Whether any rule qualifies.
    pub(crate) fn has_any(&self) -> bool {
        self.is_plain.contains(&true)
    }

    /// For each rule, whether it qualifies and only nodes have the series that it selects, at `at_ms` or ever.
    pub(crate) fn is_prompt(&self, store: &dyn Select, at_ms: Option<i64>) -> Vec<bool> {
        let mut is_prompt = self.is_plain.clone();
        for writer in owners(&[], store) {
            for (threshold, term) in self.thresholds.iter().zip(&self.terms) {
                if let Some(is_prompt) = is_prompt.get_mut(threshold.rule).filter(|is_prompt| **is_prompt) {
                    *is_prompt = match at_ms {
                        Some(at_ms) => !term.selector.has_any_within(store, writer, term.scope(at_ms)),
                        None => !term.selector.has_any(store, writer),
                    };
                }
            }
        }
        is_prompt
    }

    /// Evaluates each rule; `None` for those that need the evaluator. `known` has the labels of each rule's alerts.
    pub(crate) fn evaluate(
        &mut self,
        context: EvalContext<'_>,
        known: &[Vec<LabelSet>],
    ) -> Vec<Option<EvalResult>> {
        let mut results = self.empty_results(context, known);
        if results.iter().all(Option::is_none) {
            self.nodes.clear();
            return results;
        }

        // By node, the rules that have alerts.
        let mut alerting: HashMap<&str, Vec<usize>> = HashMap::new();
        for (rule, labels) in known.iter().enumerate() {
            for labels in labels {
                alerting.entry(labels.get("node")).or_default().push(rule);
            }
        }

        retain_members(&mut self.nodes, &context.world.members);
        let mut bytes = 0;
        for member in &context.world.members {
            let Some(own_bytes) = self.update(member, context) else { return self.disable(results.len()) };
            bytes += own_bytes;
            let fits = bytes <= memory::share(16, BYTES_MAX);
            let node = if fits { self.nodes.get(&member.id) } else { None };
            let Some(node) = node else {
                tracing::warn!(
                    class = "failure",
                    bytes,
                    "fast path disabled for a rule group: too many series"
                );
                return self.disable(results.len());
            };

            for rule in &node.twins {
                if let Some(it) = results.get_mut(*rule) {
                    *it = None;
                }
            }

            let mut rules = alerting.get(member.name.as_str()).cloned().unwrap_or_default();
            self.find_matches(&node.state, context.at_ms, &mut rules);
            rules.sort_unstable();
            rules.dedup();

            for rule in rules {
                if let Some(Some(result)) = results.get_mut(rule) {
                    self.add_node(member, &node.state, rule, context, result);
                }
            }
        }
        results
    }

    /// Leaves all rules to the evaluator from now on.
    fn disable(&mut self, rule_count: usize) -> Vec<Option<EvalResult>> {
        *self = Thresholds { is_plain: vec![false; rule_count], ..Thresholds::default() };
        vec![None; rule_count]
    }

    /// Empty results for the rules that qualify, except those with alerts that have no node.
    fn empty_results(
        &mut self,
        context: EvalContext<'_>,
        known: &[Vec<LabelSet>],
    ) -> Vec<Option<EvalResult>> {
        let mut is_prompt = self.is_prompt(context.store, Some(context.at_ms));
        let mut before = std::mem::take(&mut self.searches);

        // An alert may come from a writer's series that stopped long ago. Only the evaluator holds such an alert.
        for (rule, (is_prompt, alerts)) in is_prompt.iter_mut().zip(known).enumerate() {
            if !*is_prompt || alerts.is_empty() {
                continue;
            }
            let has_writer = match before.remove(&rule) {
                Some((seen, has_writer)) if alerts.iter().all(|labels| seen.contains(labels)) => has_writer,
                _ => self.of_rule(rule).filter_map(|(place, _)| self.terms.get(place)).any(|term| {
                    owners(&[], context.store).any(|writer| term.selector.has_any(context.store, writer))
                }),
            };
            self.searches.insert(rule, (alerts.iter().cloned().collect(), has_writer));
            *is_prompt = !has_writer;
        }

        let result = |(rule, is_prompt): (usize, bool)| {
            let mut alerts = known.get(rule).into_iter().flatten();
            (is_prompt && alerts.all(|labels| !labels.get("node").is_empty())).then(|| {
                let (rows, inputs, written) = Default::default();
                let recovered = self.of_rule(rule).any(|(_, it)| it.is_recovery).then(HashSet::new);
                EvalResult { ground: DataSource::History, rows, recovered, inputs, written }
            })
        };
        is_prompt.into_iter().enumerate().map(result).collect()
    }

    fn of_rule(&self, rule: usize) -> impl Iterator<Item = (usize, &Threshold)> {
        let first = self.thresholds.partition_point(|threshold| threshold.rule < rule);
        self.thresholds.iter().enumerate().skip(first).take_while(move |(_, it)| it.rule == rule)
    }

    /// Updates a node's windows and returns their size; `None` if the store does not support observers.
    fn update(&mut self, member: &Member, context: EvalContext<'_>) -> Option<usize> {
        let new = || Node { state: NodeState::new(member.clone()), twins: Vec::new() };
        let node = self.nodes.entry(member.id).or_insert_with(new);
        if node.state.update(&self.terms, member, context.store, context.at_ms)? == Update::Reloaded {
            let all = self.thresholds.iter().zip(&self.terms);
            let twins = all.filter(|(_, term)| has_twins(term, member, context));
            node.twins = twins.map(|(threshold, _)| threshold.rule).collect();
        }
        Some(node.state.bytes())
    }

    /// Appends the rule of each condition and series that has a result.
    fn find_matches(&self, node: &NodeState, at_ms: i64, rules: &mut Vec<usize>) {
        for (part, window) in node.parts() {
            let mut back_ms = part.retention.back_ms;
            let mut view = window.view((at_ms.saturating_sub(back_ms), at_ms));
            for pick in &part.picks {
                let Some(Threshold { rule, is_recovery: false, plain }) = self.thresholds.get(pick.term)
                else {
                    continue;
                };
                let own_ms = self.terms.get(pick.term).map_or(back_ms, |term| term.retention.back_ms);
                if std::mem::replace(&mut back_ms, own_ms) != own_ms {
                    view = window.view((at_ms.saturating_sub(own_ms), at_ms));
                }
                if plain.result(view.reduce(pick.column, plain.look)).is_some() {
                    rules.push(*rule);
                }
            }
        }
    }

    /// Adds a rule's results and inputs on a node, with full labels.
    fn add_node(
        &self,
        member: &Member,
        node: &NodeState,
        rule: usize,
        context: EvalContext<'_>,
        result: &mut EvalResult,
    ) {
        for (place, threshold) in self.of_rule(rule) {
            let Some(term) = self.terms.get(place) else { continue };
            let specs: HashMap<_, _> =
                term.select(context.store, member, context.at_ms).into_iter().collect();
            for (part, window) in node.parts() {
                let view = window.view((context.at_ms.saturating_sub(term.retention.back_ms), context.at_ms));
                let from = part.picks.partition_point(|pick| pick.term < place);
                for pick in part.picks.iter().skip(from).take_while(|pick| pick.term == place) {
                    let Some(spec) = part.columns.get(pick.column).and_then(|it| specs.get(&it.id)) else {
                        continue;
                    };
                    let labels = LabelSet::new(seen(member, spec));
                    threshold.add(result, &labels, &view.to_vec(pick.column), context.at_ms);
                }
            }
        }
    }
}

impl Threshold {
    /// Adds a series as an input, and its result if it has one.
    fn add(&self, result: &mut EvalResult, labels: &LabelSet, samples: &[Sample], at_ms: i64) {
        if let Some(value) = self.plain.result(self.plain.see(samples, at_ms)) {
            let labels = labels.ignore(&[]);
            match &mut result.recovered {
                Some(recovered) if self.is_recovery => drop(recovered.insert(labels)),
                _ => result.rows.push((labels, value)),
            }
        }
        result.inputs.add((labels, samples), at_ms, at_ms);
    }
}

fn has_twins(term: &Term, member: &Member, context: EvalContext<'_>) -> bool {
    let found = term.select(context.store, member, context.at_ms);
    if found.len() <= 1 {
        return false;
    }

    let mut labels = HashSet::new();
    found.iter().any(|(_, spec)| !labels.insert(LabelSet::new(seen(member, spec))))
}
