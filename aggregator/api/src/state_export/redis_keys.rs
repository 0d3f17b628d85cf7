//! Exports the latest host statistics and node health to Redis as JSON, under `latest:{hostname}:{metric_type}` and
//! `health:{hostname}`, and the state of each service under `health:service:{name}`.
//!
//! Keys expire after a minute, so readers cannot mistake a stale value for a current one. Nothing
//! is queued while Redis is unreachable, because the next refresh has newer values.

use crate::dto::service::ServiceRecord;
use crate::rest::Rest;
use crate::rest::host_stats::HostStats;
use crate::rest::hostname::{hostname_of, resolve};
use crate::rest::node::Node;
use quorate_checks::Service;
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::node::Liveness;
use quorate_common::shutdown::Shutdown;
use quorate_notify::handle::Notify;
use quorate_notify::receiver::Receiver;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

/// Refresh interval.
const EVERY: Duration = Duration::from_secs(10);
/// Time to live of each key.
const LASTS: Duration = Duration::from_secs(60);

/// A named receiver that caches values.
type Place = (Arc<str>, Arc<dyn Receiver>);

/// Refreshes the values until shutdown.
pub async fn run(rest: Rest, notify: Notify, shutdown: Shutdown) {
    run_with_services(rest, notify, watch::channel(Arc::default()).1, shutdown).await;
}

/// Like [`run`], with a key for each of these services.
pub async fn run_with_services(
    rest: Rest,
    notify: Notify,
    services: watch::Receiver<Arc<[Service]>>,
    shutdown: Shutdown,
) {
    let mut period = tokio::time::interval(EVERY);
    period.set_missed_tick_behavior(MissedTickBehavior::Delay);

    let mut failing = BTreeSet::new();
    loop {
        tokio::select! {
            () = shutdown.asked() => return,
            _ = period.tick() => {}
        }
        let services = services.borrow().clone();
        let renewed = renew(&rest, &notify, &services, &mut failing);
        tokio::select! {
            () = shutdown.asked() => return,
            () = renewed => {}
        }
    }
}

async fn renew(rest: &Rest, notify: &Notify, services: &[Service], failing: &mut BTreeSet<Arc<str>>) {
    let settings = notify.settings().borrow().clone();
    let places: Vec<Place> =
        settings.receivers.into_iter().filter(|(_, one)| one.cache().is_some()).collect();
    if places.is_empty() {
        return;
    }

    let Ok(mut values) = rest.read(values).await else { return };
    let records = ServiceRecord::all(services).into_iter();
    values
        .extend(records.map(|record| (format!("health:service:{}", record.name), json!(record).to_string())));

    for (name, place) in places {
        let Some(cache) = place.cache() else { continue };
        match cache.keep(&values, LASTS).await {
            Ok(()) if failing.remove(&name) => {
                tracing::info!(class = "success", receiver = &*name, "Redis export recovered");
            }
            Ok(()) => {}
            Err(error) if failing.insert(name.clone()) => {
                tracing::warn!(class = "failure", receiver = &*name, %error, "Redis export failed");
            }
            Err(_) => {}
        }
    }
}

/// Returns all keys and their values. May block.
fn values(rest: &Rest) -> Vec<(String, String)> {
    let snapshot = rest.snapshot();
    let mut all = Vec::new();
    for node in &snapshot.nodes {
        // Fall back to the node name if the hostname is ambiguous.
        let hostname = hostname_of(node);
        let is_own = resolve(&snapshot, &hostname).is_ok_and(|found| found.member.id == node.member.id);
        let name = if is_own { hostname } else { node.member.name.to_string() };
        all.push((format!("health:{name}"), health(node)));
        if node.liveness == Liveness::Up {
            let figures = serde_json::to_value(HostStats::read(rest, node)).unwrap_or_default();
            all.extend(latest(&figures).map(|(figure, text)| (format!("latest:{name}:{figure}"), text)));
        }
    }
    all
}

fn health(node: &NodeVerdict) -> String {
    serde_json::to_value(Node::from(node)).unwrap_or_default().to_string()
}

/// Builds one record per numeric statistic.
fn latest(figures: &Value) -> impl Iterator<Item = (&String, String)> {
    let all = figures.as_object().into_iter().flatten().filter(|(_, value)| value.is_number());
    all.map(|(name, value)| {
        let record = json!({
            "node": figures["node"],
            "hostname": figures["hostname"],
            "metric_type": name,
            "value": value,
            "timestamp": figures["timestamp"],
        });
        (name, record.to_string())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exports_one_record_per_statistic() {
        let figures = json!({"node": "n1", "hostname": "web", "cpu_usage_percent": 7.5, "timestamp": "then"});
        let found: Vec<_> = latest(&figures).map(|(name, text)| (name.as_str(), text)).collect();
        let record = json!({"node": "n1", "hostname": "web", "metric_type": "cpu_usage_percent", "value": 7.5, "timestamp": "then"});
        assert_eq!(found.len(), 1);
        assert_eq!(
            (found[0].0, serde_json::from_str::<Value>(&found[0].1).unwrap()),
            ("cpu_usage_percent", record)
        );
    }
}
