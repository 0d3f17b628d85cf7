//! What can be followed.

use quorate_common::words;

words! {
    /// A topic.
    Topic {
        /// How much of its resources each node uses.
        Performance = "performance",
        /// How clusters do.
        ClusterHealth = "cluster_health",
        /// Nodes that are not heard.
        NodeFailure = "node_failure",
        /// History that does not become durable.
        PersistenceFailure = "persistence_failure",
        /// Alerts that fire, are acknowledged, and are over.
        Alerts = "alerts",
        /// Alerts that others are told of, because nobody looked after them.
        Escalations = "escalations",
        /// What keeps nodes from being faster, when that changes.
        PerformanceAnalysis = "performance_analysis",
    }
}
