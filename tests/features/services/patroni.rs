//! A Patroni replica adds to the margin only while it could be promoted. The mock answers as Patroni 4.1 does.

use quorate_proto::v1::{MemberRole, QuorumStatus};
use quorate_tests::cluster::Cluster;
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::programs;
use quorate_tests::sink::{Sink, Turn, always, notified_alerts};
use quorate_tests::wait::eventually;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};

/// Serves a member's API. The fields `lag` and `is_cut_off` of the replica's status are the mock's own.
async fn member(name: &'static str, replica: Arc<Mutex<Value>>) -> Exporter {
    Exporter::start(move |path, _| {
        let mut status = replica.lock().unwrap().clone();
        let position = 1 << 30;
        if name == "n1" {
            let state = if status["is_cut_off"] == true { "catchup" } else { "streaming" };
            let replication = [json!({"application_name": "n2", "state": state, "sync_state": "async"})];
            status = json!({"role": "primary", "xlog": {"location": position}, "replication": replication});
        } else {
            let replayed = position - status["lag"].as_u64().unwrap_or(0);
            status["role"] = "replica".into();
            status["xlog"] = json!({"received_location": position, "replayed_location": replayed});
        }
        status["state"] = "running".into();
        status["patroni"] = json!({"version": "4.1.6", "name": name});
        let body = match path {
            "/patroni" => status,
            "/cluster" => {
                json!({"members": [{"name": "n1", "role": "leader"}, {"name": "n2", "role": "replica"}]})
            }
            "/config" => json!({"maximum_lag_on_failover": 2 << 20}),
            _ => return Reply::Status(503),
        };
        Reply::Body(body.to_string())
    })
    .await
}

#[tokio::test]
async fn a_replica_that_cannot_be_promoted_is_no_margin() {
    let replica = Arc::new(Mutex::new(json!({})));
    let members = [member("n1", replica.clone()).await, member("n2", replica.clone()).await];
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let config = format!(
        "[health.quorum.default]\npreset = 'patroni'\nfor = '1s'\ntimeout = '20s'\n\
         addresses = {{ n1 = '{}', n2 = '{}' }}\n{}",
        members[0].address,
        members[1].address,
        sink.receiver()
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let mut agents = Vec::new();
    for name in ["n1", "n2"] {
        cluster.enrol(name, MemberRole::Voter, "").await;
        agents.push(cluster.start_agent(name));
    }
    for (fields, why) in [
        (json!({}), ""),
        (json!({"tags": {"nofailover": true}}), "no replica can be promoted"),
        (json!({"tags": {"nofailover": false, "failover_priority": 0}, "lag": 1_500_000}), ""),
        (json!({"tags": {"failover_priority": 0}}), "no replica can be promoted"),
        (json!({"watchdog_failed": true}), "watchdog"),
        (json!({"tags": {"noloadbalance": true}}), ""),
        (json!({"is_cut_off": true}), "not replicating"),
        (json!({"tags": {"failover_priority": 2}}), ""),
        (json!({"lag": 19_000_000}), "lags by more than 2MiB"),
    ] {
        *replica.lock().unwrap() = fields.clone();
        let quorum = if why.is_empty() { QuorumStatus::Available } else { QuorumStatus::AtRisk };
        eventually(&fields.to_string(), async || {
            let request = quorate_proto::v1::GetHealthRequest::default();
            let all = cluster.cluster_service().get_health(request).await.unwrap().into_inner().clusters;
            let is_it =
                all.iter().any(|it| it.quorum_status() == quorum && it.reasons.concat().contains(why));
            is_it.then_some(()).ok_or_else(|| format!("{all:?}"))
        })
        .await;
    }
    let is_at_risk = |alert: &Value| alert["labels"]["alertname"] == "QuorumAtRisk";
    sink.until(|received| notified_alerts(received).iter().any(is_at_risk)).await;
}
