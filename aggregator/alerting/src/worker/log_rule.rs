//! Evaluates and renders one log rule, with the results that it had missed.

use super::{DEADLINE, EvalOptions, LIMITS, LogJob, NamedResult, RuleOutput, find};
use crate::eval::EvalContext;
use crate::log_catch_up::ReplayContext;
use crate::log_eval::{self, Logs};
use crate::{late_lines, node_labels};
use quorate_promql::{Budget, Error, Overrun, Stop};
use quorate_rules::Kind;
use std::time::Duration;

/// Timeout per replay. It is short, because the timely results wait for it.
const REPLAY_DEADLINE: Duration = Duration::from_secs(5);

pub(super) fn evaluate(
    job @ LogJob { rule, logql, known, offset_ms }: LogJob<'_>,
    context: EvalContext<'_>,
    logs: &Logs,
    options: EvalOptions<'_>,
    elapsed: &dyn Fn() -> Duration,
) -> Result<RuleOutput, Error> {
    let stop_at = |deadline: Duration| move || (elapsed() > deadline).then_some(Stop::Deadline);
    let stop = stop_at(DEADLINE);
    let nodes = &*context.world.snapshot;
    let mut budget = Budget::new(LIMITS, &stop);
    let result = match logs.takeover() {
        Some(takeover) => takeover.evaluate(&job, (logs, nodes), context.at_ms, &mut budget),
        None => log_eval::evaluate((logql, known), (&*logs.snapshot(), nodes), context.at_ms, &mut budget),
    };
    let mut result = match result {
        Err(Error::Overrun(Overrun::Stop(Stop::Deadline))) => Error::data(format!(
            "the log query took more than {DEADLINE:?}: select fewer streams, shorten the range or add a line filter"
        )),
        result => result,
    }?;

    if matches!(rule.kind, Kind::Alert(_)) {
        node_labels::use_keys(&mut result, nodes);
        late_lines::mark(&mut result, job, context, logs, &mut budget);
    }

    let replay_began = elapsed();
    let stop = stop_at(replay_began + REPLAY_DEADLINE);

    let late_results = logs.catch_up().replay(rule).map(|replay| {
        let context = ReplayContext { logs, nodes, at_ms: context.at_ms, offset_ms, limit: options.limit };
        replay.extend(&mut result, &context, &mut Budget::new(LIMITS, &stop))
    });
    let stop = stop_at(DEADLINE + elapsed().saturating_sub(replay_began));
    let mut output =
        find(rule, NamedResult { evaluation: result, names: Some(&[]) }, context, options, &stop)?;
    for (labels, late) in late_results.into_iter().flatten() {
        if let RuleOutput::Alerts(drafts, _) = &mut output
            && let Some(draft) = drafts.get_mut(&labels)
        {
            late.mark(draft);
        }
    }
    Ok(output)
}
