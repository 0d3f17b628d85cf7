//! Corrects the built-in rules on loss counters after a clock step or downtime. They take a counter without a sample
//! 15 minutes ago for a new one. PromQL cannot name the last sample before a gap of any length.

use crate::eval::{Rows, instant};
use promql_parser::parser::Expr;
use quorate_common::catalog;
use quorate_promql::{Budget, LabelSet, Options, Query, Source};
use quorate_rules::Rule;
use quorate_rules::built_in::{self, LossCounter};
use quorate_rules::config::Config;
use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

const OFFSET_MS: i64 = 900_000;
/// Several of the aggregator's own sample intervals.
const GAP_MS_MIN: i64 = 60_000;
/// The search for the start of a gap covers two years.
const DOUBLINGS: u32 = 20;

/// Reduces a rule's results to what was lost since the start of a gap. If that is unknown, they stay.
pub(crate) fn subtract(
    rule: &Rule,
    source: &dyn Source,
    at_ms: i64,
    rows: &mut Rows,
    budget: &mut Budget<'_>,
) {
    if !rows.is_empty()
        && let Some(growth) = growth(rule, source, at_ms, budget)
    {
        rows.retain_mut(|(labels, value)| {
            let Some(grown) = growth.get(&*labels) else { return true };
            *value = *grown;
            *grown > 0.0
        });
    }
}

/// How much each counter that outlived the gap has grown.
fn growth(
    rule: &Rule,
    source: &dyn Source,
    at_ms: i64,
    budget: &mut Budget<'_>,
) -> Option<HashMap<LabelSet, f64>> {
    let LossCounter { metric: counter, by, survives_restart, .. } =
        built_in::of(&rule.name).loss_counter.as_ref()?;
    let ago_s = (at_ms - gap_start_ms(source, at_ms - OFFSET_MS, budget)?) / 1_000;

    if !has_built_in_sum(rule) {
        return None;
    }

    let sum = format!("sum by ({})", by.join(", "));
    let before = |name: &str| format!("last_over_time({name}[5m] offset {ago_s}s)");
    let mut text = format!(
        "{sum} ({counter}) - {sum} ({}) >= 0 unless {sum} (resets({counter}[15m])) > 0",
        before(counter)
    );
    if !survives_restart {
        let start = catalog::START_TIME.name;
        text = format!("({text}) and on () ({start} == {})", before(start));
    }

    let rows = instant(source, &Query::parse(&text).ok()?, Options::instant(at_ms), budget).ok()?;
    Some(rows.into_iter().collect())
}

/// Whether a rule compares the same sum as its built-in namesake, with any threshold. A user's rule may have the name.
fn has_built_in_sum(rule: &Rule) -> bool {
    static BUILT_IN: LazyLock<Vec<Arc<Rule>>> = LazyLock::new(|| {
        let groups = quorate_rules::shipped(&Config::default()).unwrap_or_default();
        let rules = groups.iter().flat_map(|group| &group.rules);
        rules.filter(|rule| built_in::of(&rule.name).loss_counter.is_some()).cloned().collect()
    });
    let sum = first_operand(rule.expr.expr());
    BUILT_IN.iter().any(|own| own.name == rule.name && first_operand(own.expr.expr()) == sum)
}

fn first_operand(expr: &Expr) -> &Expr {
    match expr {
        Expr::Binary(binary) => first_operand(&binary.lhs),
        Expr::Paren(inner) => first_operand(&inner.expr),
        _ => expr,
    }
}

/// When the aggregator last stored its own series, if `at_ms` is in a gap of them.
fn gap_start_ms(source: &dyn Source, at_ms: i64, budget: &mut Budget<'_>) -> Option<i64> {
    let query = Query::parse(catalog::START_TIME.name).ok()?;
    let (selection, _) = query.selections().into_iter().next()?;
    let mut to_ms = at_ms;
    for doubling in 0..=DOUBLINGS {
        let from_ms = (at_ms - (GAP_MS_MIN << doubling)).max(0);
        if from_ms >= to_ms {
            break;
        }
        let series = source.select(&selection, from_ms, to_ms, budget).ok()?;
        let samples = series.iter().flat_map(|(_, samples)| samples);
        if let Some(last_ms) = samples.filter(|it| !it.value.is_nan()).map(|it| it.at_ms).max() {
            return (doubling > 0).then_some(last_ms);
        }
        to_ms = from_ms;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::worker::LIMITS;
    use quorate_promql::{Error, Sample, Selection, SourceSeries};

    const TIMES_MS: [i64; 2] = [1_000_000, 900_000_000];

    /// Metrics with one value on each side of a gap.
    struct Stored([(&'static str, [f64; 2]); 2]);

    impl Source for Stored {
        fn select(
            &self,
            selection: &Selection,
            from_ms: i64,
            to_ms: i64,
            _: &mut Budget<'_>,
        ) -> Result<Vec<SourceSeries>, Error> {
            let all = self.0.into_iter().map(|(name, values)| {
                let samples = TIMES_MS.into_iter().zip(values).map(|(at_ms, value)| Sample { at_ms, value });
                let samples: Vec<_> = samples.filter(|it| (from_ms..=to_ms).contains(&it.at_ms)).collect();
                (LabelSet::new([("__name__", name)]), samples)
            });
            Ok(all.filter(|(labels, samples)| selection.matches(labels) && !samples.is_empty()).collect())
        }
    }

    #[test]
    fn only_new_losses_fire_after_a_gap() {
        let groups = quorate_rules::shipped(&Config::default()).unwrap();
        for (name, counter, after_restart) in [
            ("SamplesDropped", catalog::SAMPLES_DROPPED.name, None),
            ("SamplesRefused", catalog::WRITE_REFUSED.name, Some(7.0)),
            ("LogLinesRejected", catalog::LOG_REJECTED.name, Some(7.0)),
            ("ExportDroppingData", catalog::EXPORT_DROPPED.name, Some(7.0)),
        ] {
            let rule = groups.iter().flat_map(|it| &it.rules).find(|it| &*it.name == name).unwrap();
            for (count, started, expect) in
                [(7.0, 1.0, None), (9.0, 1.0, Some(2.0)), (3.0, 2.0, Some(3.0)), (7.0, 2.0, after_restart)]
            {
                let source = Stored([(counter, [7.0, count]), (catalog::START_TIME.name, [1.0, started])]);
                let mut budget = Budget::new(LIMITS, &|| None);
                let mut rows =
                    instant(&source, &rule.expr, Options::instant(TIMES_MS[1]), &mut budget).unwrap();
                assert_eq!(rows.len(), 1, "{name}");
                subtract(rule, &source, TIMES_MS[1], &mut rows, &mut budget);
                assert_eq!(rows.first().map(|row| row.1), expect, "{name} {count} {started}");
            }
        }
    }

    #[test]
    fn recognises_a_rule_by_its_syntax_tree() {
        let groups = quorate_rules::shipped(&Config::default()).unwrap();
        let rule = groups.iter().flat_map(|it| &it.rules).find(|it| &*it.name == "SamplesRefused").unwrap();
        for (from, to, expect) in
            [("sum by (", "sum by(", true), ("> 0", "> 5", true), ("[15m]", "[1d]", false)]
        {
            let expr = Query::parse(&rule.text.replace(from, to)).unwrap();
            assert_eq!(has_built_in_sum(&Rule { expr, ..Rule::clone(rule) }), expect, "{to}");
        }
    }
}
