//! Exports the series that the churn limit refuses, and the ended series in memory. Each exists only while above zero.

use crate::app::listeners::Services;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::memory;
use quorate_common::model::label::Labels;
use quorate_common::model::node::NodeId;
use quorate_common::shutdown::Shutdown;
use quorate_ingest::connections::KnownNode;
use quorate_ingest::samples::{InternalBatch, Value};
use quorate_tsdb::db::Db;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

/// The same interval as the aggregator's other series.
const EVERY: Duration = Duration::from_secs(15);

type Names<'a> = HashMap<NodeId, &'a str>;

/// Spawns a task that writes the series regularly.
pub(crate) fn start(services: &Services, store: Arc<Db>, shutdown: &Shutdown) {
    let writer = services.internal_writer.clone();
    let clock = services.clusters.clock.clone();
    let agents = services.ingest.agents.clone();
    let roster = services.registry.auth_cache();
    let stop = shutdown.clone();
    shutdown.spawn("churn series", async move {
        let mut previous: Vec<Value> = Vec::new();
        loop {
            tokio::select! {
                () = stop.asked() => return,
                () = tokio::time::sleep(EVERY) => {}
            }

            let known = agents.roll().await;
            let nodes = roster.borrow().clone();
            let names: Names<'_> = nodes.members().iter().map(|it| (it.id, it.name.as_str())).collect();
            let mut values = refused(&known, &names, &previous);
            values.extend(ended(&store.ended_series(), store.ended_series_bytes(), &names));

            if !(values.is_empty() && previous.is_empty()) {
                previous.clone_from(&values);
                writer.keep(InternalBatch { source: "churn".into(), at: clock.now().wall, values });
            }
        }
    });
}

/// Also logs each job that is not in `previous`.
fn refused(known: &[KnownNode], names: &Names<'_>, previous: &[Value]) -> Vec<Value> {
    let mut values = Vec::new();
    for node in known.iter().filter(|node| node.is_there) {
        let Some(&name) = names.get(&node.node) else { continue };
        for refusal in node.delivery.churn_refusals() {
            let job = &*refusal.job;
            let Ok(labels) = Labels::new([("node", name), ("source_job", job)]) else { continue };
            if previous.iter().all(|value| value.labels != labels) {
                let example: String = refusal.example.to_string().chars().take(300).collect();
                tracing::warn!(name, job, example, "job replaces its series too fast, dropping new ones");
            }
            values.push(gauge(&catalog::SERIES_CHURN_REFUSED, labels, refusal.series as usize));
        }
    }
    values
}

/// The series of writers are summed without a `node`.
fn ended(counts: &[(NodeId, usize)], bytes: usize, names: &Names<'_>) -> Vec<Value> {
    let mut by_node: BTreeMap<Option<&str>, usize> = BTreeMap::new();
    for (id, count) in counts {
        *by_node.entry(names.get(id).copied()).or_default() += count;
    }
    let values = by_node.into_iter().filter_map(|(name, count)| {
        Some(gauge(&catalog::ENDED_SERIES, Labels::new(name.map(|name| ("node", name))).ok()?, count))
    });
    let total: usize = counts.iter().map(|(_, count)| count).sum();
    let budget = memory::share(8, usize::MAX).saturating_mul(total) / bytes.max(1);
    let budget =
        (!counts.is_empty()).then(|| gauge(&catalog::ENDED_SERIES_BUDGET, Labels::default(), budget));
    values.chain(budget).collect()
}

fn gauge(def: &MetricDef, labels: Labels, count: usize) -> Value {
    Value { metric: def.name.into(), labels, value: count as f64 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_ended_series_by_node_and_sums_those_of_writers() {
        let names = Names::from([(NodeId(1), "a")]);
        let values = ended(&[(NodeId(-2), 1), (NodeId(-1), 2), (NodeId(1), 7)], 640, &names);
        let counts: Vec<_> = values[..2].iter().map(|it| (it.labels.get("node"), it.value)).collect();
        assert_eq!(counts, [(None, 3.0), (Some("a"), 7.0)]);
        assert_eq!(&*values[2].metric, catalog::ENDED_SERIES_BUDGET.name);
        assert!(ended(&[], 0, &names).is_empty());
    }
}
