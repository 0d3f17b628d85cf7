//! Calls each method as each caller on both ports (about 800 calls) and checks every response.

use crate::roles::call::{Outcome, Way, call};
use crate::roles::callers::{Caller, Standing, all};
use crate::roles::permissions::{ENROLMENT, ROWS, Row, UNKNOWN};
use quorate_api::grpc::server::auth::{AuthLayer, Gate};
use quorate_api::grpc::server::denial_audit::Refusals;
use quorate_api::grpc::server::listener::Listener;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::identity::Role;
use quorate_common::shutdown::Shutdown;
use quorate_common::tls::{self, Credential, client_config, load_certificates, peer_identity};
use quorate_identity::key_usage;
use quorate_identity::registry::Registry;
use quorate_limits::ListenerLimits;
use quorate_proto::v1::{self, ListAuditRequest, RevokeNodeRequest};
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;

/// Kinds of denial that the aggregator audits at once; the rest are counted.
const AUDITED_MAX: usize = 32;
/// How often it checks for connections of unknown identities.
const LOOK_EVERY: Duration = Duration::from_secs(10);

fn way(address: &str, caller: &Caller, number: usize) -> Way {
    let from = Ipv4Addr::new(127, 0, 1, u8::try_from(number + 1).unwrap());
    Way { address: address.parse().unwrap(), from, tls: caller.tls.clone() }
}

/// The expected result on the gRPC port; `None` if the connection must fail.
fn expected(standing: &Standing, path: &str, row: Option<&Row>) -> Option<String> {
    Some(match (standing, row) {
        (Standing::Stranger(_), _) => return None,
        (Standing::Nobody(text), _) => text.clone(),
        (Standing::Role(_), None) => format!("Unimplemented no method `{path}`"),
        (Standing::Role(role), Some(row)) if row.roles.contains(role) => row.answer.to_owned(),
        (Standing::Role(role), Some(row)) => {
            let advice = match row.roles.first() {
                Some(lowest) => format!("it requires the {lowest} role"),
                None if path.contains("ShardService") => "it requires the aggregator role".to_owned(),
                None => "it is served on the enrolment port".to_owned(),
            };
            format!("PermissionDenied role {role} may not call {path}: {advice}")
        }
    })
}

fn paths() -> impl Iterator<Item = (&'static str, Option<&'static Row>)> {
    let rows = ROWS.iter().map(|row| (row.path, Some(row)));
    rows.chain(UNKNOWN.iter().map(|path| (*path, None)))
}

#[tokio::test]
async fn enforces_permissions_for_every_method_and_caller() {
    let cluster = Cluster::start(programs!()).await;
    let callers = all(&cluster).await;
    let (mut wrong, mut calls, mut closed) = (Vec::new(), 0_u32, 0);
    let begin = SystemClock.now().boot;
    for (number, caller) in callers.iter().enumerate() {
        let way = way(&cluster.ports.grpc, caller, number);
        if let Standing::Stranger(alert) = caller.standing {
            assert_eq!(way.alert().await, alert, "{}", caller.name);
        }
        let shared = match caller.standing {
            Standing::Role(_) => Some(way.open().await.unwrap()),
            _ => None,
        };
        for (path, row) in paths() {
            let outcome = match &shared {
                Some(channel) => call(channel, path).await,
                None => way.call(path).await,
            };
            calls += 1;
            let expect = expected(&caller.standing, path, row);
            match (outcome, expect) {
                (Outcome::Answered(got), Some(expect)) if got == expect => {}
                (Outcome::Closed, None) => {}
                // An unknown identity may also be disconnected before the response; see below.
                (Outcome::Closed, Some(_)) if matches!(caller.standing, Standing::Nobody(_)) => closed += 1,
                (got, expect) => wrong.push(format!("{} {path}: {got:?}, expected {expect:?}", caller.name)),
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert_eq!(calls as usize, callers.len() * (ROWS.len() + UNKNOWN.len()));
    let looks = 1 + SystemClock.now().boot.since(begin).as_secs() / LOOK_EVERY.as_secs();
    assert!(closed <= looks, "{closed} connections were lost by {looks} looks of the aggregator");
    let lines = until_audited(&cluster).await;
    assert_eq!(lines.len(), AUDITED_MAX, "a flood of refusals is a bounded number of lines");
    let first = lines.last().unwrap();
    let reported = (first.actor.as_str(), first.subject.as_str(), first.detail.as_str());
    assert_eq!(reported, ("n1", "/quorate.v1.ClusterService/GetHealth", "role agent"));
}

/// Waits for all immediately audited denials and returns them.
async fn until_audited(cluster: &Cluster) -> Vec<v1::AuditLine> {
    eventually("the audited denials", async || {
        let refused = ListAuditRequest { action: "refused".into(), page_size: 1000, ..Default::default() };
        let lines = cluster.admin_service().list_audit(refused).await.unwrap().into_inner().lines;
        require(lines, |lines| lines.len() >= AUDITED_MAX)
    })
    .await
}

#[tokio::test]
async fn enrolment_port_serves_only_enrolment() {
    let cluster = Cluster::start(programs!()).await;
    for (number, caller) in all(&cluster).await.iter().enumerate() {
        let channel = way(&cluster.ports.enrol, caller, number).open().await.unwrap();
        for (path, _) in paths() {
            let served = ENROLMENT.iter().find(|(served, _)| *served == path);
            let expect = served.map_or("Unimplemented ", |(_, answer)| answer);
            let expect = Outcome::Answered(expect.to_owned());
            assert_eq!(call(&channel, path).await, expect, "{} {path}", caller.name);
        }
    }
}

#[tokio::test]
async fn revocation_closes_open_streams() {
    let cluster = Cluster::start(programs!()).await;
    let callers = all(&cluster).await;
    let agent = callers.iter().find(|caller| caller.name == "n1").unwrap();
    let way = way(&cluster.ports.grpc, agent, 0);
    let (first, session) = (way.open().await.unwrap(), "/quorate.v1.IngestService/Session");
    let answer = Outcome::Answered(ROWS[0].answer.to_owned());
    assert_eq!(call(&first, session).await, answer);
    cluster
        .admin_service()
        .revoke_node(RevokeNodeRequest { name: "n1".into(), reason: String::new() })
        .await
        .unwrap();
    // Either may come first: the per-call registry check or the closing of the connection.
    match call(&first, session).await {
        Outcome::Closed => {}
        Outcome::Answered(text) => assert!(text.starts_with("Unauthenticated node n1 revoked at "), "{text}"),
    }
}

/// The same without closing connections, which leaves only the per-call registry check.
#[tokio::test]
async fn identity_is_checked_on_every_call() {
    let cluster = Cluster::start(programs!()).await;
    let files = cluster.person("vera", v1::Role::Viewer).await;
    let (dir, state) = (tempfile::tempdir().unwrap(), cluster.dir().join("aggregator"));
    let registry = Registry::open(&dir.path().join("registry.db"), "quorate").await.unwrap();
    let vera = Credential::load(&files.cert, &files.key).unwrap();
    let key = peer_identity(&vera.chain).unwrap().spki_sha256;
    let put = async |role| {
        let now = SystemClock.now().wall;
        registry.put_user(("test", "put"), ("vera", role), &key, now).await.unwrap();
    };
    put(Role::Viewer).await;

    let own = Credential::load(&state.join("server.crt"), &state.join("server.key")).unwrap();
    let roots = load_certificates(&files.ca).unwrap();
    let (_config, config) = watch::channel(Arc::new(tls::server_config(own, &roots).unwrap()));
    let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = tcp.local_addr().unwrap();
    let (shutdown, clock): (_, Arc<dyn Clock>) = (Shutdown::new(), Arc::new(SystemClock));
    let incoming = Listener::new("grpc", tcp, config, ListenerLimits::default()).start(&shutdown);
    let refusals = Refusals::start(registry.clone(), clock.clone(), &shutdown);
    let (_, health) = tonic_health::server::health_reporter();
    let sightings = key_usage::start(registry.clone(), &shutdown);
    let gate = Gate { roster: registry.auth_cache(), sightings, clock, refusals };
    let mut server = tonic::transport::Server::builder().layer(AuthLayer::new(gate));
    let served = server.add_service(health).serve_with_incoming(incoming);
    let task = tokio::spawn(served);

    let tls = Arc::new(client_config(&roots, Some(vera)).unwrap());
    let channel = Way { address, from: Ipv4Addr::LOCALHOST, tls }.open().await.unwrap();
    let path = "/grpc.health.v1.Health/Check";
    let check = async |expect: String| {
        assert_eq!(call(&channel, path).await, Outcome::Answered(expect), "all on one connection");
    };
    check("Ok".to_owned()).await;
    let now = SystemClock.now().wall;
    registry.revoke_user("test", "vera", "", now).await.unwrap();
    check(format!("Unauthenticated viewer vera revoked at {now}")).await;
    put(Role::Viewer).await;
    check("Ok".to_owned()).await;
    put(Role::Operator).await;
    check("Unauthenticated viewer vera is not enrolled".to_owned()).await;
    task.abort();
    shutdown.ask();
}

#[test]
fn permission_table_covers_every_role() {
    let mut served: BTreeMap<&str, usize> = BTreeMap::new();
    ROWS.iter().flat_map(|row| row.roles).for_each(|role| *served.entry(role).or_default() += 1);
    let expect = [("admin", 126), ("agent", 9), ("operator", 108), ("viewer", 65)];
    assert_eq!(served, expect.into(), "count again after a change of the table");
}
