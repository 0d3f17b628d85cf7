//! Binds and serves the three listeners: gRPC with mutual TLS for enrolled callers, enrolment for callers without a
//! certificate, and HTTP with token authentication.

pub(crate) mod advertised;
pub(crate) mod certificate;
mod grpc_routes;
pub(crate) mod http_certificate;
pub(crate) mod ingest_routes;
pub(crate) mod live;
pub(crate) mod local_admin;
pub(crate) mod public_url;
pub(crate) mod web;
pub(crate) mod web_pages;

use super::alerting::evidence;
use crate::config::AggregatorConfig;
use advertised::Advertised;
use certificate::Certificate;
use grpc_routes::{OwnServices, api};
use public_url::PublicUrl;
use quorate_api::grpc::admin::Admin;
use quorate_api::grpc::alert::AlertHandler;
use quorate_api::grpc::cause::CauseHandler;
use quorate_api::grpc::cert_issuer::Issuer;
use quorate_api::grpc::check::CheckHandler;
use quorate_api::grpc::cluster::Clusters;
use quorate_api::grpc::diagnostic::{Configuration, Diagnostics, LeaseSource, ListenerInfo};
use quorate_api::grpc::enrol::Enrolment;
use quorate_api::grpc::maintenance::MaintenanceHandler;
use quorate_api::grpc::notify::NotifyHandler;
use quorate_api::grpc::query::Queries;
use quorate_api::grpc::renew::Renewal;
use quorate_api::grpc::rule::RuleHandler;
use quorate_api::grpc::server::auth::{Gate, enforce};
use quorate_api::grpc::server::call_limits::{Calls, Guard, GuardLayer};
use quorate_api::grpc::server::denial_audit;
use quorate_api::grpc::server::listener::{Listener, serve};
use quorate_api::grpc::server::unsent_replies::UnsentReplies;
use quorate_api::http::cross_site::Hosts;
use quorate_api::http::server as http_listener;
use quorate_api::http::session::Sessions;
use quorate_common::clock::Clock;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_common::tls::TlsError;
use quorate_identity::ca::{Authority, CaError};
use quorate_identity::init::StatePaths;
use quorate_identity::key_usage;
use quorate_identity::registry::Registry;
use quorate_ingest::receive::service::Ingest;
use quorate_ingest::samples::{Intake, InternalWriter};
use quorate_limits::{CallLimits, Current, Limits, Refusals};
use quorate_notify::handle::Status;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tonic::service::Routes;
use tower::Layer;

/// Why a listener could not be started.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ListenError {
    /// A certificate or key cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The CA cannot be loaded.
    #[error(transparent)]
    Authority(CaError),
    /// The server certificate has no Quorate identity.
    #[error("server certificate is not a valid Quorate certificate")]
    Name(#[source] quorate_common::tls::PeerError),
    /// An intermediate or a root has expired.
    #[error(
        "certificate {subject} expired at {at}: if the clock is right, put `ca/root.key` back and try again; \
         for a root, run `quorate-aggregator ca roll` unless one is in progress, \
         then `ca retire --force`"
    )]
    CaExpired {
        /// The certificate's subject.
        subject: String,
        /// Its expiry time.
        at: WallTime,
    },
    /// A server certificate has expired.
    #[error("certificate {subject} expired at {at}")]
    Expired {
        /// The certificate's subject.
        subject: String,
        /// Its expiry time.
        at: WallTime,
    },
    /// A certificate without its key, or a key without its certificate.
    #[error("`http.certificate` and `http.key` must be set together")]
    Half,
    /// The hosts to advertise cannot be read.
    #[error("failed to read `{}`", .0.display())]
    Hosts(PathBuf, #[source] std::io::Error),
    /// The address is in use, or binding it is not permitted.
    #[error("failed to listen on {0}")]
    Bind(SocketAddr, #[source] std::io::Error),
    /// The system's random number generator failed.
    #[error(transparent)]
    Randomness(quorate_common::secret::NoRandomness),
    /// Reflection could not be set up.
    #[error("failed to set up reflection")]
    Reflection(#[source] tonic_reflection::server::Error),
}

/// Listeners that are bound but not yet served.
pub(crate) struct Listeners {
    /// The addresses advertised to agents and users.
    pub advertised: Advertised,
    /// The URL of the web UI at startup.
    pub page: Arc<str>,
    /// Resolves that URL, also after a reload.
    pub public_url: PublicUrl,
    pub(super) grpc: (TcpListener, SocketAddr),
    pub(super) enrol: (TcpListener, SocketAddr),
    pub(super) http: (TcpListener, SocketAddr),
    pub(super) certificate: Certificate,
}

/// The services behind the listeners, and their shared state.
pub(crate) struct Services {
    /// Agent sessions.
    pub ingest: Ingest,
    /// State of clusters and nodes.
    pub clusters: Clusters,
    /// Sample queries.
    pub queries: Queries,
    /// Membership and access control.
    pub admin: Admin,
    /// Whether nodes are safe to stop.
    pub maintenance: MaintenanceHandler,
    /// Where the health task publishes its snapshots.
    pub health: tokio::sync::watch::Sender<Arc<quorate_health::HealthSnapshot>>,
    /// Quorum checks.
    pub quorums: quorate_api::quorums::Quorums,
    /// Declarations about stops.
    pub stops: quorate_api::stops::Stops,
    /// Rollouts, and the turns of guards.
    pub rollouts: quorate_api::rollouts::Rollouts,
    /// Alerts.
    pub alerts: AlertHandler,
    /// Change events and the causes of alerts.
    pub causes: CauseHandler,
    /// Rules.
    pub rules: RuleHandler,
    /// Silences and receivers.
    pub notify: NotifyHandler,
    /// Stored receivers, routes and status page settings.
    pub stored: quorate_api::settings::StoredSettings,
    /// Service checks.
    pub checks: CheckHandler,
    /// The log store.
    pub logs: Arc<quorate_logstore::LogStore>,
    /// Admission of samples that do not come from agents.
    pub intake: Arc<Intake>,
    /// Writes the aggregator's own series.
    pub internal_writer: InternalWriter,
    /// The state of the aggregator's own scrapes.
    pub scrape_reports: quorate_common::records::Records,
    /// The lease; `None` without PostgreSQL.
    pub lease: Option<LeaseSource>,
    /// The active limits.
    pub limits: Current,
    /// Counts and logs rejections.
    pub refusals: Refusals,
    /// The active configuration.
    pub configuration: watch::Receiver<Configuration>,
    /// Web login sessions.
    pub sessions: Sessions,
    /// Dashboards, logins and the status page.
    pub web_pages: web_pages::WebPages,
    /// The registry.
    pub registry: Registry,
    /// Notification status.
    pub pages: watch::Receiver<Arc<Status>>,
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
}

/// Contents of the ready file.
#[derive(Debug, serde::Serialize)]
pub(crate) struct Ready {
    /// Address of the gRPC port.
    pub grpc: SocketAddr,
    /// Address of the enrolment port.
    pub enrol: SocketAddr,
    /// Address of the HTTP port.
    pub http: SocketAddr,
    /// Process id.
    pub pid: u32,
}

impl Listeners {
    /// Loads certificates, and binds all ports or takes those of the `standby`.
    pub(crate) async fn open(
        config: &AggregatorConfig,
        paths: &StatePaths,
        standby: Option<Listeners>,
        now: WallTime,
    ) -> Result<Listeners, ListenError> {
        let certificate = Certificate::load(paths, config, now)?;
        let listen = &config.listen;
        let (grpc, enrol, http) = match standby {
            Some(Listeners { grpc, enrol, http, .. }) => (grpc, enrol, http),
            None => (bind(listen.grpc).await?, bind(listen.enrol).await?, bind(listen.http).await?),
        };

        let hosts = std::fs::read_to_string(&paths.hosts)
            .map_err(|error| ListenError::Hosts(paths.hosts.clone(), error))?;
        let hosts: Vec<String> = hosts.split_whitespace().map(str::to_owned).collect();
        let names: Vec<String> = config.http.hosts.iter().chain(&hosts).cloned().collect();
        let public_url = PublicUrl::new(&config.http, http.1, &names, certificate.http().is_some());

        let advertised = Advertised::new(hosts, (grpc.1.port(), enrol.1.port()));
        advertised.set(&config.advertise);
        let page = public_url.base(&config.http);
        Ok(Listeners { advertised, page, public_url, grpc, enrol, http, certificate })
    }

    /// Subscribes to the active CA.
    pub(crate) fn authority(&self) -> watch::Receiver<Arc<Authority>> {
        self.certificate.authority()
    }

    /// The name of this aggregator, from its certificate.
    pub(crate) fn name(&self) -> Arc<str> {
        self.certificate.name.clone()
    }

    /// The addresses that were bound.
    pub(crate) fn ready(&self) -> Ready {
        Ready { grpc: self.grpc.1, enrol: self.enrol.1, http: self.http.1, pid: std::process::id() }
    }

    /// Serves all listeners until shutdown. Returns the parts that a reload can change: the certificate and the
    /// advertised addresses.
    pub(crate) fn serve(
        self,
        mut services: Services,
        shutdown: &Shutdown,
    ) -> Result<(Certificate, Advertised), ListenError> {
        let under = |listener: Listener| listener.under(services.limits.clone(), services.refusals.clone());
        let limits = services.limits.borrow().door;
        let grpc = under(Listener::new("grpc", self.grpc.0, self.certificate.grpc(), limits));
        let enrol = under(Listener::new("enrol", self.enrol.0, self.certificate.enrol(), limits));
        let registry = services.registry.clone();
        let clock = services.clock.clone();

        let sightings = key_usage::start(registry.clone(), shutdown);
        let refused = denial_audit::Refusals::start(registry.clone(), clock.clone(), shutdown);
        let gate = Gate {
            roster: registry.auth_cache(),
            sightings,
            clock: clock.clone(),
            refusals: refused.clone(),
        };

        shutdown.spawn("refusals", services.refusals.clone().log_suppressed(shutdown.clone()));
        shutdown.spawn("enforce", enforce(grpc.connections(), gate.clone(), shutdown.clone()));
        let validities = self.certificate.validities();
        shutdown.spawn("certificates", certificate::warn(validities, clock.clone(), shutdown.clone()));

        let web = http_listener::HttpServerStats::new(services.refusals.clone());
        let served = ListenerInfo {
            name: "http",
            address: self.http.1,
            counters: web.counters.clone(),
            connections: web.connections.clone(),
        };

        let diagnostics = Diagnostics {
            name: self.certificate.name.clone(),
            started: services.clock.now().wall,
            configuration: services.configuration.clone(),
            certificates: self.certificate.validities(),
            doors: vec![
                listener_info("grpc", self.grpc.1, &grpc),
                listener_info("enrol", self.enrol.1, &enrol),
                served,
            ],
            limits: services.limits.clone(),
            refusals: services.refusals.clone(),
            snapshots: services.clusters.snapshots.clone(),
            store: services.admin.backups.store.clone(),
            inquiry: evidence::inquiry(&services),
            tracer: evidence::tracer(self.certificate.name.clone(), &services),
            // The aggregator's own clock, whose offset the status reports.
            clock: services.clusters.clock.clone(),
        };

        let port =
            http_listener::Port { tcp: self.http.0, address: self.http.1, tls: self.certificate.http() };
        let updates = live::updates(&services, shutdown);
        let (router, logs, memory) = web::router(&mut services, &diagnostics, &updates, &refused, shutdown);
        let shards =
            super::ha::shards::start(&services, self.certificate.authority(), grpc.connections(), shutdown);
        let shards = shards.map(|shards| (shards, router.clone()));
        let router = shards.as_ref().map_or(router, |(shards, local)| shards.http(local.clone()));
        let router = memory.clone().count_responses(router);
        http_listener::serve(port, router, http_gate(self.public_url.hosts, &services), &web, shutdown);

        let issuer = Issuer {
            authority: self.certificate.authority(),
            aggregators: self.advertised.grpc(),
            enrolment: self.advertised.enrol(),
        };

        if services.lease.is_some() {
            self.advertised.assign(&services, self.grpc.1, shutdown);
        }

        let enrolment = enrolment(&services, issuer.clone(), refused)?;
        let renewal = Arc::new(Renewal { registry, issuer, clock });
        let own = OwnServices { renewal, diagnostics, updates, logs };
        let stop = || shutdown.clone();
        shutdown.spawn("enrol", serve(enrol.start(shutdown), enrolment, stop()));

        let api = api(services, gate, UnsentReplies::new(memory), own, shards)?;
        shutdown.spawn("grpc", serve(grpc.start(shutdown), api, stop()));
        Ok((self.certificate, self.advertised))
    }
}

fn listener_info(name: &'static str, address: SocketAddr, listener: &Listener) -> ListenerInfo {
    ListenerInfo { name, address, counters: listener.counters(), connections: listener.connections() }
}

/// Builds access control for the HTTP listener.
fn http_gate(hosts: Hosts, services: &Services) -> http_listener::AuthContext {
    http_listener::AuthContext {
        registry: services.registry.clone(),
        sessions: services.sessions.clone(),
        hosts,
        limits: services.limits.clone(),
        refusals: services.refusals.clone(),
        clock: services.clock.clone(),
    }
}

fn guard(limits: CallLimits, calls: &Calls) -> GuardLayer {
    GuardLayer { limits, calls: calls.clone() }
}

/// Returns a function that builds the enrolment listener's service for given limits.
fn enrolment(
    services: &Services,
    issuer: Issuer,
    refused: denial_audit::Refusals,
) -> Result<impl Fn(&Limits) -> Guard<Routes> + use<>, ListenError> {
    let enrolment = Enrolment::new(services.registry.clone(), issuer, (services.clock.clone(), refused));
    let enrolment = enrolment.map_err(ListenError::Randomness)?.with_health(&services.clusters);
    let enrolment = Arc::new(enrolment.under(services.limits.clone()));
    let calls = Calls::default();
    Ok(move |limits: &Limits| {
        let routes = Routes::new(Enrolment::server(enrolment.clone())).prepare();
        guard(limits.call, &calls).layer(routes)
    })
}

async fn bind(address: SocketAddr) -> Result<(TcpListener, SocketAddr), ListenError> {
    let listener = TcpListener::bind(address).await.map_err(|error| ListenError::Bind(address, error))?;
    let bound = listener.local_addr().map_err(|error| ListenError::Bind(address, error))?;
    Ok((listener, bound))
}
