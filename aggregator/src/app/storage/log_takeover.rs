//! Prepares the log store of a leader with a lease, and keeps it informed of the rules, the lease and absent nodes.

use super::blocking;
use crate::app::Settings;
use crate::app::alerting::alert;
use crate::app::ha::leader::{Fleet, Leader};
use crate::app::ha::shards;
use crate::app::listeners::Services;
use crate::config::AggregatorConfig;
use quorate_alerting::log_eval::{Logs, OFFSET_MS_MIN};
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_db::Schema;
use quorate_export::logs::{LogDestinationConfig, LokiReader};
use quorate_identity::registry::Registry;
use quorate_logstore::{LogStore, RemoteLogs, Term};
use quorate_rules::{Origin, RuleSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long agents need to find a leader that did not see its predecessor stop.
const RECONNECT_DEFAULT: Duration = Duration::from_secs(15);
/// Logs have a connection of their own, which follows the session.
const LOG_CONNECT: Duration = Duration::from_secs(2);
/// The stored time of a node's last frame may be this much too early.
const LAST_FRAME_LAG_NS: i64 = 60_000_000_000;
const RECORD_INTERVAL: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const QUERY_DEADLINE: Duration = Duration::from_secs(1);

/// Begins the store's term, and returns the logs as rules read them. No rules were evaluated during `outage`.
pub(in crate::app) async fn begin(
    settings: &Settings,
    store: &Arc<LogStore>,
    leader: Option<&Leader>,
    registry: &Registry,
    outage: Range<WallTime>,
) -> Result<Logs, Failure> {
    let Some(leader) = leader else { return Ok(alert::logs(store)) };
    let mut term = Term::default();
    term.shard = settings.config.ha.shard.clone();
    term.is_takeover = leader.is_takeover && leader.term > 1;
    term.reconnect_time = leader.reconnect_time(Fleet::Slow).unwrap_or(RECONNECT_DEFAULT) + LOG_CONNECT;
    term.exports = settings.config.export.logs.destination().is_enabled();
    term.remote = connect(settings)?;

    let installed = timeout(QUERY_DEADLINE, installed_ns(leader, registry, outage.end));
    term.installed_ns = installed.await.ok().flatten().unwrap_or(i64::MIN);

    let has_remote = term.remote.is_some();
    let own = store.clone();
    let for_rules = store.clone();
    let is_takeover = blocking(move || own.begin_term(term)).await?;
    let logs = alert::logs(store);
    Ok(if is_takeover {
        logs.after_takeover(outage, move || for_rules.is_awaiting_resends(), has_remote)
    } else {
        logs
    })
}

/// Spawns the tasks that keep the store informed.
pub(in crate::app) fn start(leader: &Leader, services: &Services, shutdown: &Shutdown) {
    let store = services.logs.clone();
    let mut rules = services.rules.book.in_force();
    spawn("log hold-back", shutdown, async move {
        loop {
            store.set_rule_range(longest_range(&rules.borrow_and_update()));
            if rules.changed().await.is_err() {
                return;
            }
        }
    });

    let store = services.logs.clone();
    let clock = services.clusters.clock.clone();
    let held = leader.held.clone();
    spawn("log term", shutdown, async move {
        loop {
            // The time before the pause, because a process that was frozen has not noticed its lost lease yet.
            let store = store.clone();
            let at = clock.now().wall;
            sleep(RECORD_INTERVAL).await;
            if *held.borrow() {
                blocking(move || store.record_leading(at.0)).await.ok();
            }
        }
    });

    let store = services.logs.clone();
    let snapshots = services.clusters.snapshots.clone();
    let began = services.clusters.clock.now().wall;
    if leader.is_takeover {
        spawn("log takeover", shutdown, async move {
            while store.is_awaiting_resends() {
                sleep(POLL_INTERVAL).await;
            }
            let nodes = unreachable(&snapshots.borrow(), began);
            while store.declare_unreachable(&nodes).await.is_err() {
                sleep(RECORD_INTERVAL).await;
            }
        });
    }
}

/// `[export.logs]` with the shard's label. An empty value selects the streams without it.
pub(super) fn destination(config: &AggregatorConfig) -> LogDestinationConfig {
    let mut destination = config.export.logs.clone();
    let mut labelled = config.clone();
    labelled.export.samples.external_labels = destination.external_labels;
    destination.external_labels = shards::external_labels(&labelled);
    destination
}

/// The base URL from which exported lines are read back, if they are.
pub(super) fn read_url(Settings { config, .. }: &Settings) -> Option<String> {
    let own = Some(config.remote_read_logs.url.expose()).filter(|url| !url.is_empty()).map(str::to_owned);
    if config.remote_read_logs.enabled {
        own.or_else(|| LokiReader::base_url(config.export.logs.url.expose()))
    } else {
        None
    }
}

fn connect(settings: &Settings) -> Result<Option<Arc<dyn RemoteLogs>>, Failure> {
    let config = &settings.config;
    let export = destination(config);
    let Some(url) = read_url(settings) else {
        if config.remote_read_logs.enabled && export.destination().is_enabled() {
            let advice = "set `remote_read_logs.url`, or `remote_read_logs.enabled = false`";
            tracing::warn!(
                class = "action",
                advice,
                "logs are not read back: `export.logs.url` does not have Loki's path"
            );
        }
        return Ok(None);
    };

    let reader = LokiReader::from_config(&export, &url, config.remote_read_logs.remote_timeout);
    Ok(Some(Arc::new(reader.map_err(Failure::Configuration)?)))
}

/// When the database was created. Tokens are older if it was migrated from SQLite.
async fn installed_ns(leader: &Leader, registry: &Registry, now: WallTime) -> Option<i64> {
    let mut connection = leader.postgres.connect(Schema::Leases).await.ok()?;
    let sql = "SELECT (extract(epoch FROM min(installed_on)) * 1e9)::BIGINT FROM quorate_ha._sqlx_migrations";
    let created_ns: i64 = sqlx::query_scalar(sql).fetch_one(&mut connection).await.ok()?;
    sqlx::Connection::close(connection).await.ok();
    Some(registry.list_tokens(now).await.ok()?.iter().map(|token| token.created.0).fold(created_ns, i64::min))
}

/// How far before an evaluation any log rule reads. Built-in rules do not count, or every agent would hold all its
/// lines for minutes.
fn longest_range(rules: &RuleSet) -> Duration {
    let ranges = rules.groups.iter().filter(|group| group.origin != Origin::Shipped).flat_map(|group| {
        let logs = group.rules.iter().filter_map(|rule| rule.logql.as_ref());
        logs.map(|rule| rule.lookback_ms().unsigned_abs() + u64::from(group.offset_ms.max(OFFSET_MS_MIN)))
    });
    Duration::from_millis(ranges.max().unwrap_or(0))
}

/// The nodes that have sent nothing since a time, each with the latest time at which it may have sent a line.
fn unreachable(snapshot: &Snapshot, since: WallTime) -> Vec<(String, i64)> {
    let nodes = snapshot.nodes.iter().filter(|node| !node.never_connected());
    let silent = nodes.filter(|node| node.last_heard.is_none_or(|at| at < since));
    silent
        .map(|node| {
            (
                node.member.name.to_string(),
                node.last_heard.unwrap_or(since).0.saturating_add(LAST_FRAME_LAG_NS),
            )
        })
        .collect()
}

/// Runs a task until shutdown. It may end earlier.
fn spawn(name: &'static str, shutdown: &Shutdown, task: impl Future<Output = ()> + Send + 'static) {
    let stop = shutdown.clone();
    shutdown.spawn(name, async move {
        tokio::select! { () = task => stop.asked().await, () = stop.asked() => {} }
    });
}
