//! Without views, a Patroni replica passes its check only while it could be promoted. The mock answers as 4.1 does.

use quorate_proto::v1::{MemberRole, QuorumStatus};
use quorate_tests::cluster::Cluster;
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::programs;
use quorate_tests::wait::eventually;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};

/// Serves a member's status. Its field `lag` is the mock's own.
async fn member(status: Arc<Mutex<Value>>) -> Exporter {
    Exporter::start(move |path, head| {
        let status = status.lock().unwrap().clone();
        let allowed = head.split_once("?lag=").and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
        let is_lagging = status["lag"].as_u64().unwrap_or(0) > allowed.unwrap_or(u64::MAX);
        let passes = match path {
            "/health" => true,
            _ if status["role"] == "primary" => true,
            "/read-only" => !is_lagging && status["tags"]["noloadbalance"] != true,
            _ => false,
        };
        if passes { Reply::Body(status.to_string()) } else { Reply::Status(503) }
    })
    .await
}

#[tokio::test]
async fn a_replica_that_cannot_be_promoted_has_no_vote() {
    let leader = json!({"state": "running", "role": "primary", "tags": {"nofailover": true}});
    let replica = Arc::new(Mutex::new(json!({"state": "running", "role": "replica"})));
    let members = [member(Arc::new(Mutex::new(leader))).await, member(replica.clone()).await];
    let config = format!(
        "[health.quorum.default]\npreset = 'patroni'\nfor = '1s'\ntimeout = '20s'\n\
         leader_url = 'http://{{address}}:{{port}}/primary'\n\
         addresses = {{ n1 = '{}', n2 = '{}' }}",
        members[0].address, members[1].address
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let mut agents = Vec::new();
    for name in ["n1", "n2"] {
        cluster.enrol(name, MemberRole::Voter, "").await;
        agents.push(cluster.start_agent(name));
    }
    for (fields, why) in [
        (json!({}), ""),
        (json!({"tags": {"nofailover": true}}), "the tag `nofailover`"),
        (json!({"tags": {"nofailover": false, "failover_priority": 0}, "lag": 1000}), ""),
        (json!({"tags": {"failover_priority": 0}}), "`failover_priority`"),
        (json!({"watchdog_failed": true}), "watchdog"),
        (json!({"tags": {"noloadbalance": true}, "replication_state": "streaming"}), ""),
        (json!({"tags": {"noloadbalance": true}, "patroni": {"version": "3.0.4"}}), "cannot be promoted"),
        (json!({"tags": {"noloadbalance": true}, "patroni": {"version": "3.0.2"}}), ""),
        (
            json!({"tags": {"noloadbalance": true}, "replication_state": "in archive recovery"}),
            "cannot be promoted",
        ),
        (json!({"tags": {"failover_priority": 2}}), ""),
        (json!({"lag": 19_000_000, "replication_state": "streaming"}), "lags by more than 1MiB"),
    ] {
        let mut status = fields.clone();
        status["state"] = "running".into();
        status["role"] = "replica".into();
        *replica.lock().unwrap() = status;
        let (quorum, state) = if why.is_empty() {
            (QuorumStatus::Available, "voting")
        } else {
            (QuorumStatus::AtRisk, "failing")
        };
        eventually(&fields.to_string(), async || {
            let request = quorate_proto::v1::GetHealthRequest::default();
            let all = cluster.cluster_service().get_health(request).await.unwrap().into_inner().clusters;
            let is_expected = all.iter().any(|health| {
                let states = health.votes.iter().map(|vote| &*vote.state);
                health.quorum_status() == quorum
                    && states.eq(["voting", state])
                    && health.votes[1].detail.contains(why)
            });
            is_expected.then_some(()).ok_or_else(|| format!("{all:?}"))
        })
        .await;
    }
}
