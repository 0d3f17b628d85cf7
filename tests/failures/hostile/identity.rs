//! Agents with a valid certificate that exceed their rights or limits, expire, or are revoked.

use crate::hostile::forge::{Leaf, Stolen, client};
use crate::hostile::good_agents::{Session, group};
use crate::hostile::raw::{Raw, from};
use crate::hostile::siege::Siege;
use quorate_common::model::session::{AgentMessage, Register};
use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use std::time::Duration;
use tonic::Code;

/// Timeout for anything that must end.
const ENDED_MAX: Duration = Duration::from_secs(60);

async fn end(session: &mut Session) -> (Code, String) {
    let status = tokio::time::timeout(ENDED_MAX, session.end()).await.expect("the stream has to end");
    (status.code(), status.message().to_owned())
}

async fn expires_while_streaming(siege: &Siege, stolen: &Stolen) {
    let files = siege.node("expiring").await;
    let leaf = Leaf { not_after: 4, ..Leaf::like(&files) };
    let mut session = Session::open(siege.grpc(), stolen.client(leaf), 600).await.unwrap();
    let (code, text) = end(&mut session).await;
    assert_eq!(code, Code::Unauthenticated, "{text}");
    assert!(text.starts_with("certificate expired at 2") && text.ends_with(", renew"), "{text}");
}

async fn revoked_while_streaming(siege: &Siege) {
    let files = siege.node("stolen").await;
    let mut session = Session::open(siege.grpc(), client(&files), 1100).await.unwrap();
    let (name, reason) = ("stolen".to_owned(), "lost".to_owned());
    siege.cluster.admin_service().revoke_node(v1::RevokeNodeRequest { name, reason }).await.unwrap();
    // Its certificate is valid for another day, so only the revocation can end the session.
    let ended = end(&mut session).await;
    assert_eq!(ended.0, Code::Unauthenticated, "{}", ended.1);
    assert!(ended.1.contains("revoked"), "{}", ended.1);
    let mut raw = Raw::open(from(11), siege.grpc(), &client(&files)).await.unwrap();
    let (code, text) = raw.call(1, "/quorate.v1.IngestService/Session", b"").await.status();
    assert!(code == 16 && text.starts_with("node stolen revoked at 2"), "{code} {text}");
}

async fn agent_calls_admin_methods(siege: &Siege) {
    let files = siege.node("curious").await;
    let mut raw = Raw::open(from(14), siege.grpc(), &client(&files)).await.unwrap();
    let methods = ["AdminService/RevokeNode", "QueryService/QueryLatest", "DiagnosticService/GetStatus"];
    for ((stream, method), role) in (1..).step_by(2).zip(methods).zip(["admin", "viewer", "viewer"]) {
        let path = format!("/quorate.v1.{method}");
        let expect = (7, format!("role agent may not call {path}: it requires the {role} role"));
        assert_eq!(raw.call(stream, &path, b"").await.status(), expect);
    }
    siege.until_refused("forbidden", 2).await;
}

/// No message has a field for the node name, so an agent cannot claim another's. The host name it can claim is only
/// displayed.
async fn agent_claims_another_name(siege: &Siege) {
    let files = siege.node("claimant").await;
    let mut session = Session::open(siege.grpc(), client(&files), 1500).await.unwrap();
    let frame = session.frame();
    session.outbox.send(frame).await.unwrap();
    siege.cluster.until_all("up", &["claimant"], v1::Liveness::Up, Duration::from_secs(10)).await;
    let node = siege.cluster.node("claimant").await;
    assert_eq!(node.delivery.unwrap().stored, crate::hostile::good_agents::SERIES as u64);
}

async fn two_hosts_with_one_certificate(siege: &Siege) {
    let files = siege.node("twin").await;
    let mut older = Session::open(siege.grpc(), client(&files), 1600).await.unwrap();
    for swap in 1..=4 {
        let newer = Session::open(siege.grpc(), client(&files), 1600 + swap).await.unwrap();
        let (code, text) = end(&mut older).await;
        assert_eq!(code, Code::Aborted, "{text}");
        assert!(text.starts_with("superseded by connection from 127.0.0.1:"), "{text}");
        assert_eq!(siege.refused("identity_flapping").await, u64::from(swap == 4), "swap {swap}");
        older = newer;
    }
    siege.until_refused("identity_flapping", 0).await;
    siege.until_logged("do two hosts share its credential?").await;
}

/// Series beyond the quota are decoded, dropped and counted, while the others continue. The session ends only at twice
/// the quota.
async fn series_flood(siege: &Siege) {
    let files = siege.node("explosive").await;
    let mut session = Session::open(siege.grpc(), client(&files), 4700).await.unwrap();
    let already = crate::hostile::good_agents::SERIES;
    let register = |session: &mut Session, at: u32| {
        let groups = vec![group(at + 1, already as u32 + at * 2000, 2000)];
        session.writer.write(AgentMessage::Register(Register { groups, retire: Vec::new() }))
    };
    for at in 0..11 {
        let message = register(&mut session, at);
        session.outbox.send(message).await.unwrap();
    }
    let frame = session.frame();
    session.outbox.send(frame).await.unwrap();
    let over = 11 * 2000 + already as u64 - 20_000;
    siege.until_counted("series", over).await;
    siege.cluster.until_all("up", &["explosive"], v1::Liveness::Up, Duration::from_secs(10)).await;
    let node = siege.cluster.node("explosive").await.delivery.unwrap();
    assert_eq!(node.stored, already as u64, "what was there goes on");
    for at in 11..20 {
        let message = register(&mut session, at);
        session.outbox.send(message).await.unwrap();
    }
    let (code, text) = end(&mut session).await;
    assert_eq!(code, Code::InvalidArgument, "{text}");
    assert!(text.starts_with("failed to decode the registration of group 20"), "{text}");
}

#[tokio::test]
async fn contains_misbehaving_authenticated_agents() {
    let siege = Siege::begin(50, &[]).await;
    let stolen = Stolen::of(&siege);
    tokio::join!(expires_while_streaming(&siege, &stolen), async {
        revoked_while_streaming(&siege).await;
        agent_calls_admin_methods(&siege).await;
        agent_claims_another_name(&siege).await;
        two_hosts_with_one_certificate(&siege).await;
        series_flood(&siege).await;
    });
    siege.end("identities").await;
}

#[tokio::test]
async fn revoked_node_stays_revoked() {
    let siege = Siege::begin(0, &[]).await;
    let files = siege.node("gone").await;
    let (name, reason) = ("gone".to_owned(), "lost".to_owned());
    siege.cluster.admin_service().revoke_node(v1::RevokeNodeRequest { name, reason }).await.unwrap();
    let cluster: Cluster = siege.release().await.restart_aggregator().await;
    let error = Session::open(&cluster.ports.grpc, client(&files), 1).await.err().unwrap();
    assert_eq!(error.code(), Code::Unauthenticated, "{error}");
    assert!(error.message().starts_with("node gone revoked at 2"), "{error}");
}
