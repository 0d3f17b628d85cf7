//! Finds the log alerts whose lines may not have arrived, from the metrics of the log store and the agents.

use crate::eval::{EvalContext, EvalResult, WriterActivity, template_query};
use crate::health_series::DataSource;
use crate::log_eval::Logs;
use crate::worker::LogJob;
use quorate_common::model::label::Labels;
use quorate_promql::{Budget, LabelSet};
use quorate_rules::LogExpr;
use std::collections::HashSet;

/// A result is about one `source` of a node, a whole `node`, or without either, all lines. A busy agent always has a
/// small backlog, so a backlog must be large or must not shrink.
const DELAYS: &str = "max(quorate_log_store_failing) == 1 or max by (node, source) (
  quorate_agent_log_source_failing == 1
  or quorate_agent_log_unread_bytes > 2^18 and quorate_agent_log_unread_bytes offset 15s > 2^18
  or quorate_agent_log_spool_bytes > 2^20 and quorate_agent_log_spool_bytes offset 15s > 2^20
  or quorate_agent_log_spool_bytes >= (quorate_agent_log_spool_bytes offset 15s > 0)
    unless resets(quorate_agent_log_spool_bytes[15s]) > 0)";
/// A source belongs to an alert for this long after its last line.
const SOURCE_NS: i64 = 24 * 3_600 * 1_000_000_000;

/// Marks the writer of each such alert as lost. Reads nothing unless an alert has no result.
pub(crate) fn mark(
    result: &mut EvalResult,
    job: LogJob<'_>,
    context: EvalContext<'_>,
    logs: &Logs,
    budget: &mut Budget<'_>,
) {
    let present: HashSet<&LabelSet> = result.rows.iter().map(|(labels, _)| labels).collect();
    let absent: Vec<&LabelSet> = job.known.iter().filter(|alert| !present.contains(*alert)).collect();
    if absent.is_empty() {
        return;
    }

    let delays = template_query(context, DataSource::History, DELAYS, budget);
    let selectors: Vec<_> = job.logql.queries().flat_map(LogExpr::selectors).collect();
    let at_ns = context.at_ms.saturating_mul(1_000_000);
    for alert in absent {
        let reads = |source: &str| {
            let is_read = |stream: &Labels| {
                stream.get("job") == Some(source)
                    && alert.iter().all(|(name, value)| stream.get(name).is_none_or(|own| own == value))
                    && selectors.iter().any(|selector| selector.matches(stream))
            };
            let streams = logs.snapshot().streams(&is_read, at_ns.saturating_sub(SOURCE_NS)..at_ns);
            !streams.is_ok_and(|found| found.is_empty())
        };
        if !delays.as_ref().is_ok_and(|delays| is_prompt(alert, delays, reads)) {
            result.written.insert(alert.clone(), WriterActivity::Lost);
        }
    }
}

/// Whether no delay affects an alert. `reads` says whether it reads a source of its node.
fn is_prompt(alert: &LabelSet, delays: &[(LabelSet, f64)], reads: impl Fn(&str) -> bool) -> bool {
    !delays.iter().any(|(delay, _)| {
        let node = delay.get("node");
        let source = delay.get("source");
        let is_of_node = node.is_empty() || node == alert.get("node");
        is_of_node && (source.is_empty() || reads(source))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_promql::Query;
    use quorate_promql::labels::NAME;
    use quorate_promql::memory_source::MemorySource;

    #[test]
    fn only_a_delay_of_its_own_lines_holds_an_alert() {
        let (query, alert) = (Query::parse(DELAYS).unwrap(), LabelSet::new([("node", "a")]));
        for (metric, node, source, values, expect) in [
            ("quorate_log_store_failing", "", "", [0.0, 1.0], false),
            ("quorate_log_store_failing", "", "", [1.0, 0.0], true),
            ("quorate_agent_log_source_failing", "a", "nginx", [0.0, 1.0], false),
            ("quorate_agent_log_source_failing", "a", "other", [0.0, 1.0], true),
            ("quorate_agent_log_source_failing", "b", "nginx", [0.0, 1.0], true),
            ("quorate_agent_log_unread_bytes", "a", "nginx", [9e6, 8e6], false),
            ("quorate_agent_log_unread_bytes", "a", "nginx", [80.0, 80.0], true),
            ("quorate_agent_log_spool_bytes", "a", "", [9e6, 8e6], false),
            ("quorate_agent_log_spool_bytes", "a", "", [80.0, 90.0], false),
            ("quorate_agent_log_spool_bytes", "a", "", [0.0, 90.0], true),
        ] {
            let labels = LabelSet::new([(NAME, metric), ("node", node), ("source", source)]);
            let mut series = MemorySource::default();
            series.put(&labels, 15_000, values[0]);
            series.put(&labels, 30_000, values[1]);
            let delays = series.at(&query, 30_000).unwrap();
            assert_eq!(is_prompt(&alert, &delays, |name| name == "nginx"), expect, "{labels} {values:?}");
        }
    }
}
