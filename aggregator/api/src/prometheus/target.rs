//! Lists targets: the agents of all declared nodes, and what they and the aggregator scrape.

use super::api::{JsonResponse, Prometheus};
use super::failure::invalid;
use super::parameter::Parameters;
use crate::http::envelope::{Failure, Success};
use crate::scheduler::Weight;
use axum::extract::State;
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::node::{Liveness, Member};
use quorate_common::model::time::WallTime;
use quorate_query::host_job;
use quorate_query::selector::JOB;
use quorate_scrape::report::{DroppedTargets, TargetReport};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The most entries of one list. `scrapePool` narrows a larger one.
const TARGETS_MAX: usize = 100_000;
/// Go's zero time, for a node that has never reported.
const NEVER: &str = "0001-01-01T00:00:00Z";

/// `GET /api/v1/targets`.
pub(crate) async fn list(
    State(api): State<Prometheus>,
    parameters: Parameters,
) -> Result<JsonResponse, Failure> {
    let (shows_active, shows_dropped) = match parameters.get("state").map(str::to_ascii_lowercase).as_deref()
    {
        None | Some("any") => (true, true),
        Some("active") => (true, false),
        Some("dropped") => (false, true),
        Some(other) => return Err(invalid("state", format_args!("not supported value {other:?}"))),
    };
    let (pool, own) = (parameters.get("scrapePool").map(str::to_owned), api.clone());
    api.answer(Weight::Light, &parameters, move |_| {
        let is_pool = |name: &str| pool.as_deref().is_none_or(|pool| pool == name);
        let snapshot = own.snapshots.borrow().clone();
        let active = if shows_active { active(&own, &snapshot, is_pool) } else { Vec::new() };
        let (mut dropped, mut counts) = (Vec::new(), BTreeMap::<String, usize>::new());
        own.scrapes.each(&snapshot, |_, report: &DroppedTargets| {
            let count = counts.entry(report.pool.clone()).or_default();
            *count = count.saturating_add(report.count);
            let listed = report.discovered_labels.iter().filter(|_| shows_dropped && is_pool(&report.pool));
            let listed = listed.take(TARGETS_MAX - dropped.len());
            dropped
                .extend(listed.map(|labels| json!({"discoveredLabels": labels, "scrapePool": report.pool})));
        });
        Ok(Success::of(
            json!({"activeTargets": active, "droppedTargets": dropped, "droppedTargetCounts": counts}),
        ))
    })
    .await
}

fn active(api: &Prometheus, snapshot: &Snapshot, is_pool: impl Fn(&str) -> bool) -> Vec<Value> {
    let nodes = snapshot.nodes.iter().filter(|_| is_pool(JOB));
    let mut active: Vec<Value> = nodes.map(|node| target(api, node)).collect();
    let agents = active.len();
    api.scrapes.each(snapshot, |node, report: &TargetReport| {
        if is_pool(&report.pool) && active.len() < TARGETS_MAX {
            active.push(scraped(node, report));
        }
    });
    active[agents..]
        .sort_by_cached_key(|target| (target["scrapePool"].to_string(), target["scrapeUrl"].to_string()));
    active
}

/// A scrape target, with the labels that its series have in queries.
fn scraped(node: Option<&NodeVerdict>, report: &TargetReport) -> Value {
    let mut labels = report.labels.clone();
    for (name, value) in node.into_iter().flat_map(|node| node_labels(&node.member)) {
        if let Some(own) = labels.insert(name.to_owned(), value.to_owned()) {
            labels.insert(format!("exported_{name}"), own);
        }
    }
    let (health, error) = match (node.filter(|node| health(node.liveness) != "up"), report.is_up) {
        (Some(node), _) => ("unknown", format!("the agent on {} is not up", node.member.name.as_str())),
        (None, None) => ("unknown", String::new()),
        (None, Some(is_up)) => (if is_up { "up" } else { "down" }, report.error.clone()),
    };
    json!({
        "discoveredLabels": report.discovered_labels,
        "labels": labels,
        "scrapePool": report.pool,
        "scrapeUrl": report.url,
        "globalUrl": report.url,
        "lastError": error,
        "lastScrape": report.scraped_at_ns.map_or_else(|| NEVER.to_owned(), |at| WallTime(at).to_string()),
        "lastScrapeDuration": report.duration_s,
        "health": health,
        "scrapeInterval": report.interval,
        "scrapeTimeout": report.timeout,
    })
}

fn node_labels(member: &Member) -> impl Iterator<Item = (&str, &str)> {
    member.labels().iter().chain([("cluster", &*member.cluster), ("node", member.name.as_str())])
}

fn target(api: &Prometheus, node: &NodeVerdict) -> Value {
    let name = node.member.name.as_str();
    let health = health(node.liveness);
    let interval_ms = api.live.get(node.member.id).map_or(0, |row| row.facts().next_due_ms);
    let error = if health == "down" { node.reasons.join("; ") } else { String::new() };
    let labels: BTreeMap<&str, &str> =
        node_labels(&node.member).chain([("instance", name)]).chain(host_job::labels()).collect();
    json!({
        "discoveredLabels": {"__address__": name, "job": host_job::name()},
        "labels": labels,
        "scrapePool": JOB,
        "scrapeUrl": format!("{JOB}://{name}"),
        "globalUrl": format!("{JOB}://{name}"),
        "lastError": error,
        "lastScrape": node.last_heard.map_or_else(|| NEVER.to_owned(), |at| at.to_string()),
        "lastScrapeDuration": 0,
        "health": health,
        "scrapeInterval": format!("{interval_ms}ms"),
        "scrapeTimeout": format!("{interval_ms}ms"),
    })
}

const fn health(liveness: Liveness) -> &'static str {
    match liveness {
        Liveness::Up | Liveness::Suspect => "up",
        Liveness::Down | Liveness::Left | Liveness::Isolated | Liveness::AgentDead => "down",
        Liveness::Unknown => "unknown",
    }
}
