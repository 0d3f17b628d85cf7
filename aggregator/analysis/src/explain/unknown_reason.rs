//! Describes why a condition was undetermined. Mirrors the cases in [`quorate_alerting::condition`].

use quorate_alerting::eval::{ClusterContext, EvalResult, WriterActivity, metric};
use quorate_alerting::health_series::DataSource;
use quorate_common::model::node::Liveness;
use quorate_promql::LabelSet;

/// The age, in sample intervals, beyond which a series is stale.
const AGE_MAX: f64 = 2.5;

/// The reason, in one line.
pub(crate) fn doubt(evaluation: &EvalResult, world: &ClusterContext, labels: &LabelSet) -> String {
    let node = world.snapshot.node(labels.get("node"));
    match node {
        Some(node) if node.is_departed() => {
            format!(
                "{} was {}, and an absent ephemeral node raises no alerts",
                node.member.name, node.liveness
            )
        }
        Some(node) if node.never_connected() => format!("{} had never connected", node.member.name),
        Some(node) if node.liveness == Liveness::Suspect || node.is_awaited() => {
            format!("{} was {}: its state was not confirmed yet", node.member.name, node.liveness)
        }
        Some(node) if node.liveness != Liveness::Up && evaluation.ground == DataSource::History => {
            format!("{} was {}: its metrics were unavailable", node.member.name, node.liveness)
        }
        Some(node) if node.liveness != Liveness::Up && evaluation.ground == DataSource::Logs => {
            format!("{} was {}: its logs may not have arrived", node.member.name, node.liveness)
        }
        _ => old(evaluation, labels),
    }
}

fn old(evaluation: &EvalResult, labels: &LabelSet) -> String {
    if evaluation.written.get(labels) == Some(&WriterActivity::Lost) {
        return "its series had no recent samples, because their writer had stopped sending or runs at a long \
                interval, like a slow scrape job: the alert is stale until samples resume or it is resolved manually"
            .to_owned();
    }

    if evaluation.rows.iter().any(|(own, value)| own == labels && value.is_nan()) {
        return "its result was NaN".to_owned();
    }

    let node = labels.get("node");
    let inputs = evaluation.inputs.by_node.iter().filter(|(of, _)| node.is_empty() || *of == node);
    let inputs = inputs.flat_map(|(_, inputs)| inputs).filter(|input| input.age > AGE_MAX);
    match inputs.max_by(|one, other| one.age.total_cmp(&other.age)) {
        Some(input) => {
            format!("the newest sample of `{}` was {:.0} intervals old", metric(input), input.age)
        }
        None if evaluation.ground == DataSource::Logs => "agents were still reconnecting".to_owned(),
        None => "the series it needs are on nodes that were not up".to_owned(),
    }
}
