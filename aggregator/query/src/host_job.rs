//! The `job` label of nodes' host series and of their `up`.
//!
//! It is applied when series are read, so a change covers all history. The default is reserved for nodes. Any other
//! value may also be the job of a node_exporter, so host series then carry `collected_by="quorate"` as well.

use crate::selector::JOB;
use quorate_common::model::node::NodeId;
use quorate_promql::LabelSet;
use quorate_tsdb::owner::Writer;
use std::sync::{LazyLock, OnceLock};

/// The label that marks host series if their job is not the default.
pub const COLLECTED_BY: &str = "collected_by";
/// Prometheus' name for a target's liveness.
const UP: &str = "up";

static CUSTOM: OnceLock<Box<str>> = OnceLock::new();

/// Sets the job for the life of the process. Call it once, before the first query.
pub fn set(job: &str) {
    if job != JOB {
        CUSTOM.get_or_init(|| job.into());
    }
}

/// The job of host series.
pub fn name() -> &'static str {
    CUSTOM.get().map_or(JOB, |job| job)
}

/// The labels that identify host series.
pub fn labels<'a>() -> impl Iterator<Item = (&'a str, &'a str)> {
    ["job", COLLECTED_BY].into_iter().filter_map(|name| Some((name, value_of(name)?)))
}

/// Whether these are the labels of a host series or of a node's `up`, rather than a target's.
pub fn is_host(labels: &LabelSet) -> bool {
    self::labels().all(|(name, value)| labels.get(name) == value)
}

/// The value of one of [`labels`].
pub(crate) fn value_of(label: &str) -> Option<&'static str> {
    match label {
        "job" => Some(name()),
        COLLECTED_BY => CUSTOM.get().map(|_| JOB),
        _ => None,
    }
}

/// Whether reads relabel a writer's metric. The aggregator always stores the nodes' `up` with the default job.
pub(crate) fn relabels(writer: NodeId, metric: &str) -> bool {
    metric == UP && is_relabelled(writer)
}

/// Whether reads relabel any metric of a writer.
pub(crate) fn is_relabelled(writer: NodeId) -> bool {
    static OWN: LazyLock<NodeId> = LazyLock::new(|| Writer::own().id());
    CUSTOM.get().is_some() && writer == *OWN
}
