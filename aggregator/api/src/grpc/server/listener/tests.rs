//! Tests the gRPC listeners on real sockets: which clients are admitted, and the errors that others get.

use super::*;
use crate::grpc::cert_issuer::Issuer;
use crate::grpc::enrol::Enrolment;
use crate::grpc::server::auth::Gate;
use crate::grpc::server::auth::{AuthLayer, enforce};
use crate::grpc::server::denial_audit::Refusals;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::identity::Role;
use quorate_common::model::node::MemberRole;
use quorate_common::model::time::WallTime;
use quorate_common::secret::Secret;
use quorate_common::tls::{self, Credential};
use quorate_identity::ca::Authority;
use quorate_identity::init::{Initialised, Options as InitOptions, init};
use quorate_identity::key_usage;
use quorate_identity::registry::{Declaration, NewToken, Registry, Subject};
use quorate_proto::connect::{Options, channel};
use quorate_proto::v1::EnrolRequest;
use quorate_proto::v1::enrolment_service_client::EnrolmentServiceClient;
use rcgen::{CertificateParams, KeyPair};
use rustls::ClientConfig;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::{Code, Status};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

/// Both gRPC listeners, serving only enrolment and health checks.
struct World {
    dir: tempfile::TempDir,
    made: Initialised,
    registry: Registry,
    authority: Arc<Authority>,
    shutdown: Shutdown,
    /// The mTLS listener.
    listener: RunningListener,
    enrolment: RunningListener,
}

struct RunningListener {
    address: SocketAddr,
    counters: Arc<Counters>,
    connections: Arc<Connections>,
}

impl RunningListener {
    fn refused(&self, reason: &str) -> u64 {
        self.counters.refusals().counted(reason.parse().unwrap())
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.shutdown.ask();
    }
}

fn now() -> WallTime {
    SystemClock.now().wall
}

async fn listen(config: ServerConfig, limits: Limits) -> (Listener, RunningListener) {
    let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = tcp.local_addr().unwrap();
    // The sender can be dropped: the receiver keeps the last value.
    let (_, tls) = watch::channel(Arc::new(config));
    let listener = Listener::new("test", tcp, tls, limits);
    let (counters, connections) = (listener.counters(), listener.connections());
    (listener, RunningListener { address, counters, connections })
}

async fn start(limits: Limits) -> World {
    let dir = tempfile::tempdir().unwrap();
    let options = InitOptions {
        dir: dir.path().join("state"),
        name: "agg".into(),
        hosts: vec!["127.0.0.1".into()],
        trust_domain: "quorate".into(),
    };
    let made = init(&options, now()).await.unwrap();
    let authority = Arc::new(Authority::load(&made.paths.authority).unwrap());
    let registry = Registry::open(&made.paths.registry, "quorate").await.unwrap();
    let own = Credential::load(&made.paths.server_chain, &made.paths.server_key).unwrap();
    let roots = tls::load_certificates(&made.paths.admin_roots).unwrap();
    let shutdown = Shutdown::new();

    let (listener, enrolment) = listen(tls::enrolment_config(own.clone(), &roots).unwrap(), limits).await;
    let issuer = Issuer {
        authority: watch::channel(authority.clone()).1,
        aggregators: watch::channel(["127.0.0.1:7443".to_owned()].into()).1,
        enrolment: watch::channel(["127.0.0.1:7442".to_owned()].into()).1,
    };
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let refusals = Refusals::start(registry.clone(), clock.clone(), &shutdown);
    let service = Enrolment::new(registry.clone(), issuer, (clock.clone(), refusals.clone())).unwrap();
    let (incoming, stop) = (listener.start(&shutdown), shutdown.clone());
    let server = tonic::transport::Server::builder().add_service(service.into_server());
    tokio::spawn(async move { server.serve_with_incoming_shutdown(incoming, stop.asked()).await });

    let (listener, port) = listen(tls::server_config(own, &roots).unwrap(), limits).await;
    let (incoming, stop) = (listener.start(&shutdown), shutdown.clone());
    let (_, health) = tonic_health::server::health_reporter();
    let sightings = key_usage::start(registry.clone(), &shutdown);
    let gate = Gate { roster: registry.auth_cache(), sightings, clock, refusals };
    let layer = AuthLayer::new(gate.clone());
    let server = tonic::transport::Server::builder().layer(layer).add_service(health);
    tokio::spawn(async move { server.serve_with_incoming_shutdown(incoming, stop.asked()).await });
    let enforcer = enforce(port.connections.clone(), gate, shutdown.clone());
    tokio::spawn(enforcer);
    World { dir, made, registry, authority, shutdown, listener: port, enrolment }
}

impl World {
    async fn token(&self, name: &str) -> NewToken {
        let declared = Declaration {
            cluster: "default".into(),
            role: MemberRole::Voter,
            zone: None,
            weight: 1,
            replace: false,
        };
        let subject = Subject::Node(name.into(), declared);
        self.registry.create_token("test", &subject, None, now()).await.unwrap()
    }

    /// Enrols on the enrolment port and returns a credential for the mTLS port.
    async fn enrol(&self, token: &NewToken, key: &KeyPair) -> Result<Credential, Status> {
        let pinned = tls::pinned_config(self.made.root_spki_sha256).unwrap();
        let address = self.enrolment.address.to_string();
        let channel = channel(&address, Arc::new(pinned), Options::CALL).await.unwrap();
        let request = EnrolRequest {
            token_id: token.id.clone(),
            token_secret: token.secret.expose().to_vec(),
            csr: CertificateParams::default().serialize_request(key).unwrap().der().to_vec(),
        };
        let answer = EnrolmentServiceClient::new(channel).enrol(request).await?.into_inner().issued.unwrap();
        let chain = tls::certificates_from_pem(answer.certificate_chain_pem.as_bytes(), "answer").unwrap();
        let key = key.serialize_der().try_into().unwrap();
        assert_eq!(answer.aggregators, ["127.0.0.1:7443"]);
        Ok(Credential { chain, key })
    }

    fn client(&self, own: Option<Credential>) -> Arc<ClientConfig> {
        let roots = tls::load_certificates(&self.made.paths.admin_roots).unwrap();
        Arc::new(tls::client_config(&roots, own).unwrap())
    }

    async fn health(
        &self,
        config: Arc<ClientConfig>,
    ) -> Result<HealthClient<tonic::transport::Channel>, String> {
        let channel = channel(&self.listener.address.to_string(), config, Options::AGENT).await;
        channel.map(HealthClient::new).map_err(|error| quorate_common::error::chain(&error))
    }

    /// Runs a health check as this client. Returns `ok`, or the error's code and message.
    async fn check(&self, config: Arc<ClientConfig>) -> String {
        let mut client = match self.health(config).await {
            Ok(client) => client,
            Err(error) => return error,
        };
        match client.check(HealthCheckRequest::default()).await {
            Ok(_) => "ok".to_owned(),
            Err(status) => format!("{:?} {}", status.code(), status.message()),
        }
    }
}

fn admin(world: &World) -> Credential {
    Credential::load(&world.made.paths.admin_chain, &world.made.paths.admin_key).unwrap()
}

async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    for _ in 0..1000 {
        if holds() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("{what} did not happen within 5 s");
}

#[tokio::test]
async fn enrolled_node_connects_with_agent_role_only() {
    let world = start(Limits::default()).await;
    let key = KeyPair::generate().unwrap();
    let token = world.token("n1").await;
    let credential = world.enrol(&token, &key).await.unwrap();
    let again = world.enrol(&token, &key).await.unwrap();
    assert_ne!(credential.chain[0], again.chain[0], "repeating gives another leaf for the same key");
    let refused =
        "PermissionDenied role agent may not call /grpc.health.v1.Health/Check: it requires the viewer role";
    assert_eq!(world.check(world.client(Some(credential))).await, refused);
    assert_eq!(world.check(world.client(Some(again))).await, refused);
    assert_eq!(world.check(world.client(Some(admin(&world)))).await, "ok");
    assert_eq!(world.registry.auth_cache().borrow().members().len(), 1);
    let address = world.listener.address.to_string();
    let channel = channel(&address, world.client(Some(admin(&world))), Options::CALL);
    let mut elsewhere = EnrolmentServiceClient::new(channel.await.unwrap());
    let status = elsewhere.enrol(EnrolRequest::default()).await.unwrap_err();
    assert_eq!(status.code(), Code::PermissionDenied, "enrolment is not served on the mTLS port");
}

#[tokio::test]
async fn only_the_right_secret_gets_a_reason_and_passes_the_limit() {
    let world = start(Limits::default()).await;
    let key = KeyPair::generate().unwrap();
    let good = world.token("n1").await;
    let with = |id: &str, secret: &[u8]| NewToken {
        id: id.into(),
        secret: Secret::new(secret.to_vec()),
        expires: good.expires,
    };
    let old = world.token("n2").await;
    world.registry.revoke_token("test", &old.id, now()).await.unwrap();
    world.enrol(&good, &key).await.unwrap();
    let other = KeyPair::generate().unwrap();
    let bad = [with("00", good.secret.expose()), with(&good.id, &[0; 32]), with(&good.id, b"")];
    for token in bad.iter().cycle().take(5) {
        let status = world.enrol(token, &other).await.err().unwrap();
        assert_eq!((status.code(), status.message()), (Code::Unauthenticated, "token was not accepted"));
    }
    let status = world.enrol(&bad[0], &other).await.err().unwrap();
    assert_eq!(status.code(), Code::ResourceExhausted, "the sixth failure within a minute");
    for (token, reason) in [(&old, "it was revoked"), (&good, "it was already used")] {
        let status = world.enrol(token, &other).await.err().unwrap();
        let expect = format!("token was not accepted: {reason}; create another with `quorate token create`");
        assert_eq!((status.code(), status.message()), (Code::Unauthenticated, &*expect));
    }
    world.enrol(&world.token("n3").await, &other).await.unwrap();
    assert_eq!(world.registry.auth_cache().borrow().members().len(), 2);
}

#[tokio::test]
async fn invalid_csr_is_reported_without_consuming_token() {
    let world = start(Limits::default()).await;
    let pinned = Arc::new(tls::pinned_config(world.made.root_spki_sha256).unwrap());
    let channel = channel(&world.enrolment.address.to_string(), pinned, Options::CALL).await.unwrap();
    let mut client = EnrolmentServiceClient::new(channel);
    let token = world.token("n1").await;
    for (csr, expect) in
        [(vec![0; 9000], "csr is larger"), (vec![1, 2, 3], "csr is not"), (vec![], "csr is not")]
    {
        let request =
            EnrolRequest { token_id: token.id.clone(), token_secret: token.secret.expose().to_vec(), csr };
        let status = client.enrol(request).await.unwrap_err();
        assert_eq!(status.code(), Code::InvalidArgument);
        assert!(status.message().starts_with(expect), "{}", status.message());
    }
    world.enrol(&token, &KeyPair::generate().unwrap()).await.unwrap();
}

#[tokio::test]
async fn client_requires_pinned_root_and_matching_name() {
    let world = start(Limits::default()).await;
    let check = async |hash: [u8; 32], host: &str, expect: &str| {
        let address = format!("{host}:{}", world.enrolment.address.port());
        let pinned = Arc::new(tls::pinned_config(hash).unwrap());
        let error = channel(&address, pinned, Options::CALL).await.unwrap_err();
        let text = quorate_common::error::chain(&error);
        assert!(text.contains(expect), "{text}");
    };
    check([7; 32], "127.0.0.1", "UnknownIssuer").await;
    // This reaches the listener on loopback, but is not in its certificate.
    check(world.made.root_spki_sha256, "0.0.0.0", "not valid for name").await;
    // Pinning the leaf instead of a root does not work.
    let own = Credential::load(&world.made.paths.server_chain, &world.made.paths.server_key).unwrap();
    check(tls::spki_sha256(&own.chain[0]).unwrap(), "127.0.0.1", "UnknownIssuer").await;
}

#[tokio::test]
async fn rejects_missing_foreign_and_expired_certificates() {
    let world = start(Limits::default()).await;
    let without = world.check(world.client(None)).await;
    assert_ne!(without, "ok");
    until("a refusal", || world.listener.refused("tls") >= 1).await;
    // The same names, issued by another CA.
    let foreign = Authority::create(&world.dir.path().join("foreign"), "quorate", now()).unwrap();
    let issued = foreign.issue_client(&foreign.identity(Role::Admin, "admin"), now()).unwrap();
    let seen = world.listener.refused("tls");
    assert_ne!(world.check(world.client(Some(credential(&issued)))).await, "ok");
    until("a refusal", || world.listener.refused("tls") > seen).await;
    // Issued by this CA, but long expired.
    let old = WallTime(now().0 - 200 * 86_400 * 1_000_000_000);
    let issued = world.authority.issue_client(&world.authority.identity(Role::Admin, "admin"), old).unwrap();
    let seen = world.listener.refused("tls");
    assert_ne!(world.check(world.client(Some(credential(&issued)))).await, "ok");
    until("a refusal", || world.listener.refused("tls") > seen).await;
    // Issued by this CA and valid, but not in the registry.
    let issued = world.authority.issue_client(&world.authority.identity(Role::Admin, "eve"), now()).unwrap();
    let denied = world.check(world.client(Some(credential(&issued)))).await;
    assert_eq!(denied, "Unauthenticated admin eve is not enrolled");
    let mut client = world.health(world.client(Some(credential(&issued)))).await.unwrap();
    let status = client.check(HealthCheckRequest::default()).await.unwrap_err();
    assert!(String::from_utf8_lossy(status.details()).contains("NOT_ENROLLED"), "{status:?}");
}

fn credential(issued: &quorate_identity::ca::Issued) -> Credential {
    use rustls::pki_types::{PrivateKeyDer, pem::PemObject};
    let chain = tls::certificates_from_pem(issued.chain_pem.as_bytes(), "test").unwrap();
    Credential { chain, key: PrivateKeyDer::from_pem_slice(issued.key_pem.as_bytes()).unwrap() }
}

#[tokio::test]
async fn revocation_ends_open_stream_and_rejects_later_calls() {
    let world = start(Limits::default()).await;
    let config = world.client(Some(admin(&world)));
    let mut client = world.health(config.clone()).await.unwrap();
    let mut stream = client.watch(HealthCheckRequest::default()).await.unwrap().into_inner();
    stream.message().await.unwrap().expect("the first state");
    let at = now();
    world.registry.revoke_user("test", "admin", "lost", at).await.unwrap();
    let ended = tokio::time::timeout(Duration::from_secs(5), stream.message()).await;
    assert!(ended.expect("within 5 s").is_err(), "must end with an error");
    assert_eq!(world.check(config).await, format!("Unauthenticated admin admin revoked at {}", millis(at)));
    until("the connections to close", || world.listener.connections.count() == 0).await;
}

fn millis(at: WallTime) -> WallTime {
    WallTime(at.as_millis() * 1_000_000)
}

#[tokio::test]
async fn distinguishes_non_tls_from_slow_clients() {
    let limits = Limits { handshake_deadline_ms: 1000, preface_deadline_ms: 100, ..Limits::default() };
    let world = start(limits).await;
    let connect = || tokio::net::TcpStream::connect(world.listener.address);
    let mut plain = connect().await.unwrap();
    plain.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
    closed(&mut plain).await;
    assert_eq!(world.listener.refused("not_tls"), 1);
    let mut silent = connect().await.unwrap();
    closed(&mut silent).await;
    assert_eq!(world.listener.refused("handshake_timeout"), 1);
    let mut slow = connect().await.unwrap();
    slow.write_all(&[first_bytes::TLS_HANDSHAKE, 3, 1]).await.unwrap();
    closed(&mut slow).await;
    assert_eq!(world.listener.refused("handshake_timeout"), 2);
    drop(connect().await.unwrap());
    until("a hang-up", || world.listener.refused("closed") == 1).await;
    // TLS, and then nothing.
    let tls = tokio_rustls::TlsConnector::from(world.client(Some(admin(&world))));
    let name = rustls::pki_types::ServerName::try_from("127.0.0.1").unwrap();
    let mut mute = tls.connect(name, connect().await.unwrap()).await.unwrap();
    mute.write_all(b"PRI * HTTP/2.0").await.unwrap();
    let mut bytes = Vec::new();
    let end = tokio::time::timeout(Duration::from_secs(5), mute.read_to_end(&mut bytes)).await;
    assert!(end.is_ok(), "closed at the deadline");
    until("the preface to be missed", || world.listener.refused("preface_timeout") == 1).await;
    until("all to be closed", || world.listener.connections.count() == 0).await;
}

async fn closed(stream: &mut tokio::net::TcpStream) {
    let mut bytes = Vec::new();
    let end = tokio::time::timeout(Duration::from_secs(5), stream.read_to_end(&mut bytes)).await;
    // A reset is a close too.
    assert!(end.is_ok(), "the server did not close");
}

#[tokio::test]
async fn limits_only_unauthenticated_connections_per_address() {
    let limits = Limits {
        unproven_per_address_max: 2,
        admission_wait_ms: 50,
        handshake_deadline_ms: 60_000,
        ..Limits::default()
    };
    let world = start(limits).await;
    let connect = || tokio::net::TcpStream::connect(world.listener.address);
    let (_first, second) = (connect().await.unwrap(), connect().await.unwrap());
    until("both to be accepted", || world.listener.counters.accepted() == 2).await;
    let mut third = connect().await.unwrap();
    closed(&mut third).await;
    assert_eq!(world.listener.refused("address"), 1);
    drop(second);
    until("the hang-up to be seen", || world.listener.refused("closed") == 1).await;
    // One permit is free, and is released as soon as a certificate is verified, so ten connections can use it.
    let config = world.client(Some(admin(&world)));
    let mut open = Vec::new();
    for _ in 0..10 {
        let mut client = world.health(config.clone()).await.unwrap();
        client.check(HealthCheckRequest::default()).await.unwrap();
        open.push(client);
    }
    assert_eq!(world.listener.connections.count(), 10);
}

#[tokio::test]
async fn new_certificate_applies_to_next_connection_and_limit_is_enforced() {
    let world = start(Limits::default()).await;
    let roots = tls::load_certificates(&world.made.paths.admin_roots).unwrap();
    let configure = |name: &str| {
        let issued = world.authority.issue_server(name, &["127.0.0.1".to_owned()], now()).unwrap();
        Arc::new(tls::enrolment_config(credential(&issued), &roots).unwrap())
    };
    let (config, receiver) = watch::channel(configure("first"));
    let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = tcp.local_addr().unwrap();
    let listener = Listener::new("test", tcp, receiver, Limits { connections_max: 2, ..Limits::default() });
    let counters = listener.counters();
    let _incoming = listener.start(&world.shutdown);
    let connector = tokio_rustls::TlsConnector::from(world.client(None));
    let greet = async || {
        let server = rustls::pki_types::ServerName::try_from("127.0.0.1").unwrap();
        let tcp = tokio::net::TcpStream::connect(address).await.unwrap();
        let stream = connector.connect(server, tcp).await?;
        let peer = peer_identity(stream.get_ref().1.peer_certificates().unwrap()).unwrap();
        std::io::Result::Ok((stream, peer.identity.name.to_string()))
    };
    let (_first, name) = greet().await.unwrap();
    assert_eq!(name, "first");
    config.send_replace(configure("second"));
    let (_second, name) = greet().await.unwrap();
    assert_eq!(name, "second");
    assert!(greet().await.is_err(), "connection limit reached");
    let refused = counters.refusals().counted(Reason::Connections);
    assert_eq!((refused, counters.opened(), counters.accepted()), (1, 2, 3));
}
