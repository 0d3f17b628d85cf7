//! The workload of scraped hosts: one host's whole dashboard, and alert expressions over all hosts.

mod data;
mod metrics;
mod queries;

use super::workload::{Case, Workload};

/// A browser's connections to one server.
const BROWSER_CONNECTIONS: usize = 6;
const GRAPH_MINUTES: i64 = 240;

pub fn workload() -> Workload {
    let dashboard = Case {
        name: "dashboard",
        queries: queries::dashboard(&data::instance(7)),
        minutes: Some(GRAPH_MINUTES),
        connections: BROWSER_CONNECTIONS,
        empty: 0,
    };
    let instant_rules = Case {
        name: "instant_rules",
        queries: queries::RULES.map(|(_, query)| query.to_owned()).into(),
        minutes: None,
        connections: 1,
        empty: queries::SILENT_RULES.len(),
    };

    let mut cases = vec![dashboard, instant_rules];
    for (name, query) in queries::RULES {
        let empty = usize::from(queries::SILENT_RULES.contains(&name));
        cases.push(Case { empty, ..Case::graph(name, GRAPH_MINUTES, query) });
    }
    Workload { part: "hosts", size_flag: "--fleet-hosts", write: data::write, cases }
}
