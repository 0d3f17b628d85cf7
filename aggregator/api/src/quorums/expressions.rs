//! Evaluates the PromQL expressions that votes follow.

use super::Quorums;
use promql_parser::parser::value::ValueType;
use quorate_common::clock::Clock;
use quorate_health::{Config, ExpressionResult, QuorumCheck};
use quorate_promql::{Budget, Data, Limits, Options, Query, Stop, cell};
use quorate_query::tsdb_source::TsdbSource;
use quorate_tsdb::Select;
use std::sync::Arc;
use std::time::Duration;

const EVERY: Duration = Duration::from_secs(1);
/// For each expression, so that a slow one does not outdate the results of the others.
const TIMEOUT: Duration = Duration::from_secs(1);
const LIMITS: Limits = Limits { samples_max: 1_000_000, series_max: 50_000, bytes_max: 64 << 20 };
/// No service keeps its data below `/boot`, on a network mount or on a tiny one, which are often full.
const DATA_FILESYSTEMS: &str = r#"mountpoint!~"/boot(/.*)?",fstype!~"nfs.*|cifs|smb3|fuse.*""#;
/// Writes fail before the last block is used.
const FULL_FILESYSTEMS: &str = "(node_filesystem_avail_bytes{DATA} < 2^20
    or node_filesystem_files_free{DATA} == 0 and node_filesystem_files{DATA} > 0)
    and node_filesystem_readonly{DATA} == 0 and node_filesystem_size_bytes{DATA} > 2^24
    or quorate_filesystem_forced_readonly{DATA} == 1";
const WRONG_TYPE: &str = "it must return an instant vector or a scalar";
pub(super) const UNDECODABLE: &str = "this version cannot decode the stored quorum check: upgrade the aggregator, or repeat \
    `quorate quorum add` with `--replace`";

/// The invalid expressions of a configuration, each as its key and a message.
pub fn expression_problems(config: &Config) -> Vec<(String, String)> {
    let mut problems = Vec::new();
    for (name, check) in &config.quorum {
        let key = format!("evaluate.quorum.{name}");
        for text in check.expressions() {
            let problem = match Query::parse(text).map(|query| query.expr().value_type()) {
                Ok(ValueType::Vector | ValueType::Scalar) => continue,
                Ok(_) => WRONG_TYPE.to_owned(),
                Err(error) => error.to_string(),
            };
            problems.push((key.clone(), format!("`{key}`: the expression {text:?} is invalid: {problem}")));
        }
    }
    problems
}

/// A check whose result is always [`UNDECODABLE`]. No configuration can have its empty expression.
pub(super) fn placeholder(nodes: &[String]) -> QuorumCheck {
    serde_json::from_value(serde_json::json!({"nodes": nodes, "expr": ""})).unwrap_or_default()
}

impl Quorums {
    pub(super) async fn evaluate_expressions(&self, store: Arc<dyn Select>) {
        loop {
            for (name, check) in self.with_expressions() {
                let quorums = self.clone();
                let store = store.clone();
                tokio::task::spawn_blocking(move || quorums.evaluate(&name, &check, &*store)).await.ok();
            }
            tokio::time::sleep(EVERY).await;
        }
    }

    /// The nodes of these quorums that have a full filesystem, or one that has turned read-only.
    pub(crate) async fn full_nodes(&self, names: &[String]) -> Result<Vec<String>, String> {
        let snapshot = self.snapshots.borrow().clone();
        let mut nodes: Vec<&str> = Vec::new();
        for name in names {
            // This snapshot can be older than the one that named the quorum.
            let quorum = snapshot.service_quorums().find(|quorum| quorum.name == *name);
            let quorum = quorum.ok_or_else(|| format!("quorum {name} has not been evaluated yet"))?;
            nodes.extend(quorum.nodes.iter().map(String::as_str));
        }

        let matchers = format!("node=~{:?},{DATA_FILESYSTEMS}", nodes.join("|"));
        let text = FULL_FILESYSTEMS.replace("DATA", &matchers);

        let store = self.store.get().ok_or("the aggregator is starting")?.clone();
        let roster = self.roster();
        let clock = self.clock.clone();
        let rows = tokio::task::spawn_blocking(move || {
            let source = TsdbSource { members: roster.members(), store: &*store };
            result(&text, &source, Options::instant(clock.now().wall.as_millis()), &*clock)
        });
        Ok(rows.await.map_err(|error| error.to_string())??.into_iter().map(|(node, _)| node).collect())
    }

    fn with_expressions(&self) -> Vec<(String, QuorumCheck)> {
        let config = self.merged.borrow();
        let checks = config.quorum.iter().filter(|(_, check)| check.expressions().next().is_some());
        checks.map(|(name, check)| (name.clone(), check.clone())).collect()
    }

    fn evaluate(&self, name: &str, check: &QuorumCheck, store: &dyn Select) {
        let began = self.clock.now();
        let roster = self.roster();
        let source = TsdbSource { members: roster.members(), store };
        let lookback_ms = i64::try_from(check.period().as_millis()).unwrap_or(i64::MAX);
        let options = Options { lookback_ms, ..Options::instant(began.wall.as_millis()) };
        let results = check.expressions().map(|text| result(text, &source, options, &*self.clock));
        self.control.set_results(name, results.collect(), began.boot);
    }
}

fn result(text: &str, source: &TsdbSource<'_>, options: Options, clock: &dyn Clock) -> ExpressionResult {
    if text.is_empty() {
        return Err(UNDECODABLE.to_owned());
    }

    let deadline = clock.now().boot + TIMEOUT;
    let stop = || (clock.now().boot > deadline).then_some(Stop::Deadline);
    let answer = Query::parse(text)
        .and_then(|query| quorate_promql::evaluate(&query, source, options, &mut Budget::new(LIMITS, &stop)));
    let row = |node: &str, values: &[f64]| {
        values.first().filter(|value| !cell::is_absent(**value)).map(|value| (node.to_owned(), *value))
    };
    match answer.map_err(|error| error.to_string())?.data {
        Data::Scalar(values) => Ok(Vec::from_iter(row("", &values))),
        Data::Vector(all) => {
            Ok(all.iter().filter_map(|series| row(series.labels.get("node"), &series.values)).collect())
        }
        Data::Text(_) | Data::Ranges(_) => Err(WRONG_TYPE.to_owned()),
    }
}
