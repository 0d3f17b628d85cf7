//! Exports the required components and the quorum checks as series, which built-in rules join with the actual state.

use crate::app::listeners::Services;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::clock::Clock;
use quorate_common::model::label::Labels;
use quorate_common::shutdown::Shutdown;
use quorate_identity::auth_cache::AuthCache;
use quorate_ingest::samples::{InternalBatch, InternalWriter, Value};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The same interval as the aggregator's other series.
const EVERY: Duration = Duration::from_secs(15);

/// Spawns a task that writes the series regularly, and at once after a reload.
pub(crate) fn start(
    services: &Services,
    config: watch::Receiver<quorate_health::Config>,
    shutdown: &Shutdown,
) {
    let writer = services.internal_writer.clone();
    let clock = services.clusters.clock.clone();
    shutdown
        .spawn("config series", run(config, services.registry.auth_cache(), writer, clock, shutdown.clone()));
}

async fn run(
    mut config: watch::Receiver<quorate_health::Config>,
    roster: watch::Receiver<Arc<AuthCache>>,
    writer: InternalWriter,
    clock: Arc<dyn Clock>,
    shutdown: Shutdown,
) {
    let mut was_empty = true;
    loop {
        let nodes = roster.borrow().clone();
        let values = values(&config.borrow_and_update(), &nodes);
        if !(std::mem::replace(&mut was_empty, values.is_empty()) && values.is_empty()) {
            writer.keep(InternalBatch { source: "config".into(), at: clock.now().wall, values });
        }
        tokio::select! {
            () = shutdown.asked() => return,
            Ok(()) = config.changed() => {}
            () = tokio::time::sleep(EVERY) => {}
        }
    }
}

fn values(config: &quorate_health::Config, roster: &AuthCache) -> Vec<Value> {
    let value = |def: &MetricDef, label: (&str, &str)| {
        Some(Value { metric: def.name.into(), labels: Labels::new([label]).ok()?, value: 1.0 })
    };
    let components: BTreeSet<&String> = config.required_components.iter().collect();
    let components =
        components.into_iter().map(|name| value(&catalog::COMPONENT_REQUIRED, ("component", name)));
    let exists = |node: &String| roster.members().iter().any(|member| member.name.as_str() == node);

    // A check with `nodes` needs no voters. If none of them exists, it gets a series that matches no cluster.
    let labels = config.quorum.iter().filter_map(|(name, check)| match check.cluster(name) {
        Some(cluster) => Some(("cluster", cluster)),
        None => (!check.nodes().iter().any(exists)).then_some(("quorum", name.as_str())),
    });
    let checks =
        BTreeSet::from_iter(labels).into_iter().map(|label| value(&catalog::QUORUM_CHECK_CONFIGURED, label));
    components.chain(checks).flatten().collect()
}
