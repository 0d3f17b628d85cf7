//! A node's sampling rate rises on demand and reverts afterwards.

use quorate_proto::v1::{Liveness, MemberRole, QueryRecentRequest, SetRateRequest};
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::programs;
use quorate_tests::wait::{WAIT_MAX, eventually, require};

/// Intervals between the samples of a series that is in every frame, oldest first, in milliseconds.
async fn distances(cluster: &Cluster) -> Vec<i64> {
    let request = QueryRecentRequest { selector: "node_load1{node=\"n1\"}".into(), seconds: 300, limit: 1 };
    let answer = cluster.query_service().query_recent(request).await.unwrap().into_inner();
    let stamp = |sample: &quorate_proto::v1::Sample| {
        sample.timestamp.map(|at| at.seconds * 1000 + i64::from(at.nanos) / 1_000_000).unwrap()
    };
    let stamps: Vec<i64> = answer.series.iter().flat_map(|series| &series.samples).map(stamp).collect();
    stamps.windows(2).map(|pair| pair[1] - pair[0]).collect()
}

/// Polls until the intervals satisfy `holds`. The latest value must be present on every poll.
async fn until_distances(cluster: &Cluster, what: &str, holds: impl Fn(&[i64]) -> bool) {
    eventually(what, async || {
        let request = quorate_proto::v1::QueryLatestRequest { selector: "node_load1".into(), limit: 0 };
        let newest = cluster.query_service().query_latest(request).await.unwrap().into_inner();
        assert!(newest.series.iter().any(|series| series.sample.is_some()), "{what}: no newest value");
        require(distances(cluster).await, |distances| holds(distances))
    })
    .await;
}

#[tokio::test]
async fn sampling_rate_rises_on_demand_and_reverts() {
    let cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let _agent = cluster.start_agent_with("n1", &[("QUORATE_SAMPLE__INTERVAL_MS", "10000")]);
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    let since = now();

    let wrong = SetRateRequest { node: "n1".into(), interval_ms: 1, ..SetRateRequest::default() };
    let refused = cluster.admin_service().set_rate(wrong).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::InvalidArgument);
    let gpu = SetRateRequest { node: "n1".into(), collector: "gpu".into(), ..SetRateRequest::default() };
    let refused = cluster.admin_service().set_rate(gpu).await.unwrap_err();
    assert!(refused.message().contains("collector `gpu` is not running on this node"), "{refused}");

    let rate =
        SetRateRequest { node: "n1".into(), interval_ms: 1000, seconds: 10, ..SetRateRequest::default() };
    cluster.admin_service().set_rate(rate).await.unwrap();
    let fast = |distance: &&i64| (500..=1500).contains(*distance);
    until_distances(&cluster, "fast", |all| all.iter().filter(fast).count() >= 6).await;
    until_distances(&cluster, "slow again", |all| {
        let last_fast = all.iter().rposition(|distance| distance <= &1500).unwrap_or(0);
        all[last_fast..].iter().filter(|distance| **distance >= 9000).count() >= 2
    })
    .await;
    // Going back to a longer interval was announced in time.
    let record = cluster.recorder.record();
    for lost in [Liveness::Suspect, Liveness::Down] {
        record.assert_never(lost, &["n1"], since);
    }
}
