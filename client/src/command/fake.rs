//! A fake aggregator for tests: serves fixed responses over plain HTTP/2 on loopback and records requests.

mod admin;
mod alert;
mod cause;
mod cluster;
mod diagnostic;
mod event;
mod log;
mod notify;
mod promql;
mod query;
mod silence;
mod uptime;
mod user;

pub(crate) use cause::ranking;
pub(crate) use cluster::health;
pub(crate) use log::log_line;

use crate::conn::Connection;
use prost_types::Timestamp;
use quorate_common::atomic_file;
use quorate_common::tls::{self, Credential, certificates_from_pem};
use quorate_proto::v1::admin_service_server::AdminServiceServer;
use quorate_proto::v1::alert_service_server::AlertServiceServer;
use quorate_proto::v1::cause_service_server::CauseServiceServer;
use quorate_proto::v1::cluster_service_server::ClusterServiceServer;
use quorate_proto::v1::diagnostic_service_server::DiagnosticServiceServer;
use quorate_proto::v1::event_service_server::EventServiceServer;
use quorate_proto::v1::log_pattern_service_server::LogPatternServiceServer;
use quorate_proto::v1::log_service_server::LogServiceServer;
use quorate_proto::v1::notify_service_server::NotifyServiceServer;
use quorate_proto::v1::query_service_server::QueryServiceServer;
use quorate_proto::v1::rule_service_server::RuleServiceServer;
use quorate_proto::v1::silence_service_server::SilenceServiceServer;
use quorate_proto::v1::uptime_service_server::UptimeServiceServer;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio_rustls::TlsAcceptor;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::{Endpoint, Server};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

const NOW: i64 = 1_795_201_565;

/// The fake aggregator.
#[derive(Clone)]
pub(crate) struct Fake {
    /// Page size; 0 yields empty pages forever.
    pub page: usize,
    /// Whether watching is forbidden.
    pub refuse_watch: bool,
    /// Whether it is too old to have outages, events, causes and log patterns.
    pub is_old: bool,
    /// A node has samples only once this directory has a file with its name.
    pub samples_of: Option<PathBuf>,
    /// Number of backup parts to send before the stream ends.
    pub backup_parts: usize,
    /// Files that a backup reports as unreadable.
    pub backup_unread: Vec<String>,
    /// The recorded requests, in order.
    pub calls: Arc<Mutex<Vec<String>>>,
}

impl Default for Fake {
    fn default() -> Fake {
        let (backup_parts, backup_unread, calls) = (usize::MAX, Vec::new(), Arc::default());
        Fake {
            page: 1000,
            refuse_watch: false,
            is_old: false,
            samples_of: None,
            backup_parts,
            backup_unread,
            calls,
        }
    }
}

impl Fake {
    /// Serves for as long as the test runs.
    pub(crate) async fn serve(&self) -> Connection {
        let url = format!("http://{}", self.listen().await);
        let channel = Endpoint::from_shared(url).unwrap().connect().await.unwrap();
        Connection::over(channel, Duration::from_secs(10))
    }

    /// Serves with mutual TLS: roots, a client's certificate and its key are written as `ca.crt`,
    /// `admin.crt` and `admin.key`.
    pub(crate) async fn serve_tls(&self, dir: &Path) -> SocketAddr {
        in_front(self.listen().await, server_config(dir)).await
    }

    async fn listen(&self) -> SocketAddr {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = Server::builder()
            .add_service(ClusterServiceServer::new(self.clone()))
            .add_service(QueryServiceServer::new(self.clone()))
            .add_service(AdminServiceServer::new(self.clone()))
            .add_service(DiagnosticServiceServer::new(self.clone()))
            .add_service(AlertServiceServer::new(self.clone()))
            .add_service(RuleServiceServer::new(self.clone()))
            .add_service(SilenceServiceServer::new(self.clone()))
            .add_service(NotifyServiceServer::new(self.clone()))
            .add_service(LogServiceServer::new(self.clone()))
            .add_service(LogPatternServiceServer::new(self.clone()))
            .add_service(EventServiceServer::new(self.clone()))
            .add_service(CauseServiceServer::new(self.clone()))
            .add_service(UptimeServiceServer::new(self.clone()))
            .serve_with_incoming(TcpListenerStream::new(listener));
        drop(tokio::spawn(server));
        address
    }

    /// The recorded requests, in order.
    pub(crate) fn calls(&self) -> Vec<String> {
        self.calls.lock().unwrap().clone()
    }

    fn refuse_if_old(&self) -> Result<(), Status> {
        if self.is_old { Err(Status::unimplemented("")) } else { Ok(()) }
    }

    fn note(&self, call: String) {
        self.calls.lock().unwrap().push(call);
    }
}

/// Runs a TLS-terminating proxy in front of a plain server.
pub(crate) async fn in_front(plain: SocketAddr, config: rustls::ServerConfig) -> SocketAddr {
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let acceptor = acceptor.clone();
            drop(tokio::spawn(async move {
                let mut inner = tokio::net::TcpStream::connect(plain).await?;
                let mut outer = acceptor.accept(stream).await?;
                tokio::io::copy_bidirectional(&mut outer, &mut inner).await
            }));
        }
    }));
    address
}

/// Creates a CA and returns its issuer and PEM certificate.
pub(crate) fn authority() -> (Issuer<'static, KeyPair>, String) {
    let key = KeyPair::generate().unwrap();
    let mut ca = CertificateParams::new(Vec::new()).unwrap();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let pem = ca.self_signed(&key).unwrap().pem();
    (Issuer::new(ca, key), pem)
}

/// A certificate for host names, with its key, as PEM.
fn leaf(ca: &Issuer<'_, KeyPair>, names: &[&str]) -> (String, String) {
    let key = KeyPair::generate().unwrap();
    let names: Vec<String> = names.iter().map(ToString::to_string).collect();
    (CertificateParams::new(names).unwrap().signed_by(&key, ca).unwrap().pem(), key.serialize_pem())
}

/// The credential of a server on loopback.
pub(crate) fn server_credential(ca: &Issuer<'_, KeyPair>) -> Credential {
    let (chain, key) = leaf(ca, &["127.0.0.1"]);
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
    Credential { chain: certificates_from_pem(chain.as_bytes(), "fake").unwrap(), key }
}

fn server_config(dir: &Path) -> rustls::ServerConfig {
    let (ca, ca_pem) = authority();
    let (client, client_key) = leaf(&ca, &[]);
    atomic_file::create_directory(dir).unwrap();
    for (name, text) in [("ca.crt", &ca_pem), ("admin.crt", &client), ("admin.key", &client_key)] {
        atomic_file::create(&dir.join(name), text.as_bytes(), atomic_file::PRIVATE).unwrap();
    }
    let roots = certificates_from_pem(ca_pem.as_bytes(), "fake").unwrap();
    tls::server_config(server_credential(&ca), &roots).unwrap()
}

fn at(seconds_ago: i64) -> Option<Timestamp> {
    Some(Timestamp { seconds: NOW - seconds_ago, nanos: 0 })
}

/// The seconds from now to a time.
fn offset(time: Option<Timestamp>) -> Option<i64> {
    time.map(|time| time.seconds - NOW)
}

fn invalid(field: &str, problem: &str) -> Status {
    let details = ErrorDetails::with_bad_request_violation(field, problem);
    Status::with_error_details(Code::InvalidArgument, "bad request", details)
}

/// What the CLI makes of [`health`]. The fake has the frozen `ClusterService`, as an older aggregator does.
pub(crate) fn health_report() -> crate::view::HealthReport {
    quorate_proto::current::recode::<quorate_proto::current::GetHealthResponse>(&health()).into()
}
