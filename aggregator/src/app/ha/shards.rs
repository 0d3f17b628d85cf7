//! Wiring for a sharded fleet: the placement, the links to other shards, their metric, and nodes that move.

mod arrivals;
mod moved_nodes;

pub(crate) use moved_nodes::DepartedNodes;

use crate::app::listeners::Services;
use crate::config::AggregatorConfig;
use crate::config::ha::Ha;
use quorate_alerting::aggregates_health_state;
use quorate_api::grpc::cluster::Clusters;
use quorate_api::grpc::server::listener::Connections;
use quorate_api::shard::{PeerState, Shards, TlsSource};
use quorate_common::catalog;
use quorate_common::config::{Loaded, Problem};
use quorate_common::error::chain;
use quorate_common::model::identity::Role;
use quorate_common::model::label::Labels;
use quorate_common::model::node::NodeId;
use quorate_common::shutdown::Shutdown;
use quorate_common::tls::{self, Credential, TlsError};
use quorate_identity::ca::Authority;
use quorate_identity::init::StatePaths;
use quorate_identity::placement::Placement;
use quorate_ingest::samples::{InternalBatch, Value};
use quorate_promql::cell::STALE;
use quorate_query::remote::{SHARD_LABEL, reads_recent};
use quorate_rules::{Rule, RuleSet};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Shorter than for the aggregator's other series, because it adds to the time until `ShardDown` fires.
const METRIC_EVERY: Duration = Duration::from_secs(2);

/// The placement of a valid configuration; `None` without `[[shard]]`.
pub(crate) fn placement(config: &AggregatorConfig) -> Option<Arc<Placement>> {
    Placement::new(&config.shard, &config.ha.shard).ok().map(Arc::new)
}

/// The configured gRPC addresses of this shard's aggregators.
pub(crate) fn own_addresses(config: &AggregatorConfig) -> &[String] {
    let own = config.shard.iter().find(|shard| shard.name == config.ha.shard);
    own.map_or(&config.advertise.grpc, |shard| &shard.addresses)
}

/// The external labels of samples, with the shard's name. Its value is empty for the default shard, whose series
/// therefore stay the same when a fleet becomes sharded.
pub(crate) fn external_labels(config: &AggregatorConfig) -> BTreeMap<String, String> {
    let mut labels = config.export.samples.external_labels.clone();
    if config.ha.shard != Ha::default().shard {
        labels.entry(SHARD_LABEL.to_owned()).or_insert_with(|| config.ha.shard.clone());
    } else if !config.shard.is_empty() {
        labels.entry(SHARD_LABEL.to_owned()).or_default();
    }
    labels
}

/// A warning for each rule that a user may take for fleet-wide and that is not.
pub(crate) fn rule_warnings(config: &AggregatorConfig, rules: &RuleSet) -> Vec<String> {
    let local = rules
        .groups
        .iter()
        .flat_map(|group| &group.rules)
        .filter(|rule| config.remote_read.read_recent && aggregates_health_state(rule));

    let warning = |rule: &Arc<Rule>| {
        format!(
            "rule `{}` aggregates health state, so it sees only this shard despite `read_recent`: for all shards, \
             aggregate `up{{job=\"{}\"}}`",
            rule.name,
            quorate_query::host_job::name()
        )
    };
    local.map(warning).collect()
}

/// `[evaluate]` without the `quorum_need` of other shards' clusters, which would be reported as having no voters.
pub(crate) fn own_evaluate(config: &AggregatorConfig) -> quorate_health::Config {
    let mut evaluate = config.evaluate.clone();
    if let Some(placement) = placement(config) {
        evaluate.quorum_need.retain(|cluster, _| placement.owns(cluster));
    }
    evaluate
}

/// The problems of the `[[shard]]` sections.
pub(crate) fn problems(loaded: &Loaded<AggregatorConfig>) -> Vec<Problem> {
    let config = &loaded.value;
    if config.shard.is_empty() {
        return Vec::new();
    }
    let mut messages = Placement::new(&config.shard, &config.ha.shard).err().unwrap_or_default();
    if matches!(config.postgres(), Ok(None)) {
        let message = "`[[shard]]` needs PostgreSQL, where shards share the registry: set DATABASE_URL";
        messages.push(message.to_owned());
    }
    messages.iter().map(|message| loaded.problem("aggregator", "shard", message)).collect()
}

/// Starts the tasks; `None` without `[[shard]]`.
pub(crate) fn start(
    services: &Services,
    authority: watch::Receiver<Arc<Authority>>,
    connections: Arc<Connections>,
    shutdown: &Shutdown,
) -> Option<Arc<Shards>> {
    let paths = services.admin.backups.paths.clone();
    let tls: TlsSource = Arc::new(move || client_tls(&paths, &authority.borrow()).map_err(|it| chain(&it)));
    let clock = services.clusters.clock.clone();
    let writer = services.internal_writer.clone();
    let parts = (&services.registry, &services.notify.notify, services.checks.checks());

    let reads_fleet = reads_recent(&*services.queries.store);
    let shards = Shards::start(parts, reads_fleet, &tls, &clock, shutdown)?;
    shutdown.spawn("moved nodes", release_nodes(services.clusters.clone(), connections, shutdown.clone()));

    let pool = services.alerts.board.alerts.transitions().database().read_pool().clone();
    let arrivals =
        arrivals::report(services.clusters.clone(), pool.clone(), writer.clone(), shutdown.clone());
    shutdown.spawn("moving nodes", arrivals);
    shutdown.spawn(
        "moved outages",
        moved_nodes::adopt_outages(services.clusters.clone(), pool, shutdown.clone()),
    );

    let peers = shards.clone();
    let stop = shutdown.clone();
    shutdown.spawn("shard metrics", async move {
        while tokio::time::timeout(METRIC_EVERY, stop.asked()).await.is_err() {
            let values = peers.peers().flat_map(|peer| shard_up(&peer)).collect();
            writer.keep(InternalBatch { source: "shards".into(), at: clock.now().wall, values });
        }
    });
    Some(shards)
}

/// Reads the server certificate for each connection, because it is renewed while the aggregator runs.
pub(crate) fn client_tls(
    paths: &StatePaths,
    authority: &Authority,
) -> Result<Arc<rustls::ClientConfig>, TlsError> {
    let roots = tls::certificates_from_pem(authority.root_pem().as_bytes(), "ca")?;
    let own = Credential::load(&paths.server_chain, &paths.server_key)?;
    tls::client_config(&roots, Some(own)).map(Arc::new)
}

/// A shard's series with and without the label `config`. One of them is stale, which also ends a series that the
/// previous run wrote.
fn shard_up(peer: &PeerState<'_>) -> Vec<Value> {
    let series = |differs: bool| {
        let labels = [("shard", peer.name)].into_iter().chain(differs.then_some(("config", "differs")));
        let value =
            if differs == (peer.agrees == Some(false)) { peer.agrees.is_some().into() } else { STALE };
        Some(Value { metric: catalog::SHARD_UP.name.into(), labels: Labels::new(labels).ok()?, value })
    };
    [false, true].into_iter().filter_map(series).collect()
}

/// Drops the connections and state of nodes that leave this shard: by an edit, or by removal on another shard. An agent
/// that reconnects is redirected.
async fn release_nodes(clusters: Clusters, connections: Arc<Connections>, shutdown: Shutdown) {
    let mut auth_cache = clusters.registry.auth_cache();
    let mut before = auth_cache.borrow_and_update().clone();
    loop {
        tokio::select! {
            () = shutdown.asked() => return,
            changed = auth_cache.changed() => if changed.is_err() { return },
        }

        let now = auth_cache.borrow_and_update().clone();
        let kept: HashSet<NodeId> = now.members().iter().map(|member| member.id).collect();
        for member in before.members().iter().filter(|member| !kept.contains(&member.id)) {
            let name = member.name.as_str();
            if let Some(moved) = now.foreign_member(name) {
                let reason = format!("node {name} moved to cluster {} on another shard", moved.cluster);
                tracing::info!(class = "health", node = name, "node moved to another shard");
                for peer in connections.peers() {
                    let identity = peer.certificate.as_ref().map(|certificate| &certificate.identity);
                    if identity.is_some_and(|it| it.role == Role::Agent && *it.name == *name) {
                        peer.end(&reason);
                    }
                }
            }

            clusters.agents.end(member.id, true).await;
            clusters.live.forget(member.id);
        }
        before = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::config::{Environment, load};

    fn loaded(text: &str) -> Loaded<AggregatorConfig> {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("a.toml");
        let shards = "[[shard]]\nname = 'default'\naddresses = ['a:1']\n\
                      [[shard]]\nname = 'east'\naddresses = ['b:1']\nclusters = ['db']\n";
        std::fs::write(&file, [text, shards].concat()).unwrap();
        load("aggregator", Some(&file), &Environment::default()).unwrap()
    }

    #[test]
    fn needs_postgres_and_its_own_shard() {
        let problems = problems(&loaded("[ha]\nshard = 'west'\n"));
        let [missing, database] = &problems[..] else { panic!("{problems:?}") };
        assert!(missing.message.contains("no `[[shard]]` has that name"), "{missing}");
        assert!(database.message.contains("needs PostgreSQL"), "{database}");
    }

    #[test]
    fn labels_series_with_every_shard_but_the_default() {
        assert_eq!(external_labels(&loaded("[ha]\nshard = 'east'\n").value)[SHARD_LABEL], "east");
        assert_eq!(external_labels(&loaded("").value)[SHARD_LABEL], "");
        assert!(external_labels(&AggregatorConfig::default()).is_empty());
    }

    #[test]
    fn ignores_quorum_settings_of_other_shards() {
        let evaluate = own_evaluate(&loaded("[evaluate.quorum_need]\ndb = 2\nweb = 2\n").value);
        assert_eq!(evaluate.quorum_need.keys().collect::<Vec<_>>(), ["web"]);
    }
}
