//! Lists targets: the agents of all declared nodes, and what they and the aggregator scrape.

use super::api::{JsonResponse, Prometheus};
use super::failure::invalid;
use super::parameter::Parameters;
use crate::http::envelope::{Failure, Success};
use crate::scheduler::Weight;
use axum::extract::State;
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Liveness, Member};
use quorate_common::model::time::WallTime;
use quorate_promql::labels::{LabelSet, NAME};
use quorate_proto::convert::{timestamp, wall_time};
use quorate_proto::v1::Target;
use quorate_query::host_job;
use quorate_query::selector::{JOB, seen};
use quorate_scrape::report::{DroppedTargets, TargetReport};
use quorate_tsdb::owner;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The most entries of one list. `scrapePool` narrows a larger one.
const TARGETS_MAX: usize = 100_000;
/// Go's zero time, for a node that has never reported.
const NEVER: &str = "0001-01-01T00:00:00Z";

/// A list of active targets.
#[derive(Default)]
pub(crate) struct Active {
    /// The agents, then what is scraped, by job and URL.
    pub targets: Vec<Target>,
    pub left_out: usize,
}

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

    let pool = parameters.get("scrapePool").map(str::to_owned);
    let own = api.clone();
    api.answer(Weight::Light, &parameters, move |_| {
        let is_pool = |name: &str| pool.as_deref().is_none_or(|pool| pool == name);
        let snapshot = own.snapshots.borrow().clone();
        let active = if shows_active {
            active(&own, TARGETS_MAX, |target| is_pool(&target.job))
        } else {
            Active::default()
        };
        let mut left_out = active.left_out;
        let active: Vec<Value> = active.targets.into_iter().map(to_json).collect();

        let mut dropped = Vec::new();
        let mut counts = BTreeMap::<String, usize>::new();
        own.scrapes.each(&snapshot, |_, report: &DroppedTargets| {
            let count = counts.entry(report.pool.clone()).or_default();
            *count = count.saturating_add(report.count);
            if shows_dropped && is_pool(&report.pool) {
                let room = TARGETS_MAX - dropped.len();
                left_out += report.discovered_labels.len().saturating_sub(room);
                let listed = report.discovered_labels.iter().take(room);
                dropped.extend(
                    listed.map(|labels| json!({"discoveredLabels": labels, "scrapePool": report.pool})),
                );
            }
        });

        let data = json!({"activeTargets": active, "droppedTargets": dropped, "droppedTargetCounts": counts});
        let mut response = Success::of(data);
        if left_out > 0 {
            response.warnings.push(left_out_warning(left_out));
        }
        Ok(response)
    })
    .await
}

fn left_out_warning(count: usize) -> String {
    format!("{count} targets are left out, because a list ends at {TARGETS_MAX}; narrow it with `scrapePool`")
}

/// `GET /api/v1/scrape_pools`. Scrapers report a job only through its targets, whether active, dropped or invalid.
pub(crate) async fn pools(
    State(api): State<Prometheus>,
    parameters: Parameters,
) -> Result<JsonResponse, Failure> {
    let own = api.clone();
    api.answer(Weight::Light, &parameters, move |_| {
        let snapshot = own.snapshots.borrow().clone();
        let mut pools = BTreeSet::from([JOB.to_owned()]);
        own.scrapes.each(&snapshot, |_, report: &TargetReport| {
            pools.insert(report.pool.clone());
        });
        own.scrapes.each(&snapshot, |_, report: &DroppedTargets| {
            pools.insert(report.pool.clone());
        });
        Ok(Success::of(json!({"scrapePools": pools})))
    })
    .await
}

/// The wanted targets, with at most `scraped_max` besides the agents. Those that are up are the first to be left out.
pub(crate) fn active(api: &Prometheus, scraped_max: usize, is_wanted: impl Fn(&Target) -> bool) -> Active {
    let snapshot = api.snapshots.borrow().clone();
    let mut wanted = 0;
    let mut up = Vec::new();
    let mut others = Vec::new();
    api.scrapes.each(&snapshot, |node, report: &TargetReport| {
        let target = scraped(node, report);
        if is_wanted(&target) {
            wanted += 1;
            let list = if target.state == "up" { &mut up } else { &mut others };
            list.push(target);

            // Those that are up get the room that the others leave.
            others.truncate(scraped_max);
            up.truncate(scraped_max - others.len());
        }
    });

    let mut listed = others;
    listed.append(&mut up);
    listed.sort_by(|a, b| (&a.job, &a.url).cmp(&(&b.job, &b.url)));

    let left_out = wanted - listed.len();
    let agents = snapshot.nodes.iter().map(|node| agent(api, node)).filter(&is_wanted);
    Active { targets: agents.chain(listed).collect(), left_out }
}

fn to_json(target: Target) -> Value {
    json!({
        "discoveredLabels": BTreeMap::from_iter(target.discovered_labels),
        "labels": BTreeMap::from_iter(target.labels),
        "scrapePool": target.job,
        "scrapeUrl": target.url,
        "globalUrl": target.url,
        "lastError": target.last_error,
        "lastScrape": target.last_scrape.map_or_else(|| NEVER.to_owned(), |at| wall_time(&at).to_string()),
        "lastScrapeDuration": target.scrape_seconds.map_or(Value::from(0), Value::from),
        "health": target.state,
        "scrapeInterval": target.interval,
        "scrapeTimeout": target.timeout,
    })
}

/// A scrape target, with the labels that its series have in queries.
pub(super) fn scraped(node: Option<&NodeVerdict>, report: &TargetReport) -> Target {
    let labels = match node {
        Some(node) => on_node(&node.member, &report.labels),
        None => report.labels.clone(),
    };

    let (health, error) = match (node.filter(|node| health(node.liveness) != "up"), report.is_up) {
        (Some(node), _) => ("unknown", format!("the agent on {} is not up", node.member.name.as_str())),
        (None, None) => ("unknown", String::new()),
        (None, Some(is_up)) => (if is_up { "up" } else { "down" }, report.error.clone()),
    };

    let mut target = Target::default();
    target.job = report.pool.clone();
    target.url = report.url.clone();
    target.node = labels.get("node").cloned().unwrap_or_default();
    target.state = health.to_owned();
    target.last_error = error;
    target.last_scrape = report.scraped_at_ns.map(|at| timestamp(WallTime(at)));
    target.scrape_seconds = report.scraped_at_ns.map(|_| report.duration_s);
    target.interval = report.interval.clone();
    target.timeout = report.timeout.clone();
    target.scraper = if node.is_some() { "agent" } else { "aggregator" }.to_owned();
    target.labels.extend(labels);
    target.discovered_labels.extend(report.discovered_labels.clone());
    target
}

/// The labels that queries show for a node's series that has `own` labels.
fn on_node(member: &Member, own: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    // A target with invalid labels has no series.
    let Ok(labels) = Labels::new(own.clone()) else {
        let mut labels = own.clone();
        labels.insert("node".to_owned(), member.name.as_str().to_owned());
        return labels;
    };

    let series = owner::series("up".into(), labels);
    let labels = LabelSet::new(seen(member, &series)).without(NAME);
    labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

pub(super) fn agent(api: &Prometheus, node: &NodeVerdict) -> Target {
    let name = node.member.name.as_str();
    let health = health(node.liveness);
    let interval_ms = api.live.get(node.member.id).map_or(0, |row| row.facts().next_due_ms);
    let error = if health == "down" { node.reasons.join("; ") } else { String::new() };

    let mut target = Target::default();
    target.job = JOB.to_owned();
    target.node = name.to_owned();
    target.url = format!("{JOB}://{name}");
    target.state = health.to_owned();
    target.last_error = error;
    target.last_scrape = node.last_heard.map(timestamp);
    target.interval = format!("{interval_ms}ms");
    target.timeout = format!("{interval_ms}ms");
    target.labels.extend(on_node(&node.member, &BTreeMap::new()));
    target.discovered_labels =
        [("__address__".to_owned(), name.to_owned()), ("job".to_owned(), host_job::name().to_owned())].into();
    target
}

const fn health(liveness: Liveness) -> &'static str {
    match liveness {
        Liveness::Up | Liveness::Suspect => "up",
        Liveness::Down | Liveness::Left | Liveness::Isolated | Liveness::AgentDead => "down",
        Liveness::Unknown => "unknown",
    }
}
