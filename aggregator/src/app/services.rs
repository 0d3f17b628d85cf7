//! Builds the services from components that are already open.

use super::Settings;
use super::listeners::web_pages::WebPages;
use super::listeners::{Listeners, Services};
use quorate_alerting::handle::Alerts;
use quorate_alerting::rule_manager::RuleManager;
use quorate_alerting::state_history::StateHistory;
use quorate_analysis::explain::Explainer;
use quorate_analysis::plan::planner::Planner;
use quorate_api::dto::alert_view::AlertView;
use quorate_api::grpc::admin::Admin;
use quorate_api::grpc::alert::AlertHandler;
use quorate_api::grpc::backup::Backups;
use quorate_api::grpc::check::CheckHandler;
use quorate_api::grpc::cluster::Clusters;
use quorate_api::grpc::login_link::Links;
use quorate_api::grpc::maintenance::MaintenanceHandler;
use quorate_api::grpc::notify::NotifyHandler;
use quorate_api::grpc::query::Queries;
use quorate_api::grpc::range::Ranges;
use quorate_api::grpc::rule::RuleHandler;
use quorate_api::grpc::watch::WatchHub;
use quorate_api::http::session::Sessions;
use quorate_api::quorums::Quorums;
use quorate_api::rollouts::Rollouts;
use quorate_api::stops::Stops;
use quorate_common::clock::Clock;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::stream::Observation;
use quorate_common::shutdown::Shutdown;
use quorate_common::systemd::Pulse;
use quorate_health::{HealthSnapshot, Stability, task};
use quorate_identity::init::StatePaths;
use quorate_identity::registry::Registry;
use quorate_ingest::connections::Agents;
use quorate_ingest::receive::service::Ingest;
use quorate_ingest::samples::{Intake, InternalWriter};
use quorate_limits::{Current, Refusals, Slots};
use quorate_notify::handle::Notify;
use quorate_tsdb::db::Db;
use quorate_tsdb::latest::Live;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// The components that services are built from.
pub(crate) struct Parts {
    /// Paths in the state directory.
    pub paths: StatePaths,
    /// The registry of nodes and users.
    pub registry: Registry,
    /// Agent sessions and requests.
    pub agents: Agents,
    /// The sample store.
    pub store: Arc<Db>,
    /// The log store.
    pub logs: Arc<quorate_logstore::LogStore>,
    /// The aggregator's own clock, for timestamps and evaluation.
    pub own: Arc<dyn Clock>,
    /// The wall clock, for the expiry of certificates and tokens.
    pub wall: Arc<dyn Clock>,
    /// Publishes health snapshots.
    pub verdicts: watch::Sender<Arc<Snapshot>>,
    /// Admission of samples that do not come from agents, and the writer of the aggregator's own series.
    pub written: (Arc<Intake>, InternalWriter),
    /// All alerts.
    pub alerts: Alerts,
    /// All rules.
    pub rules: RuleManager,
    /// Silences and receivers.
    pub notify: Notify,
    /// Stored receivers, routes and status page settings.
    pub stored: quorate_api::settings::StoredSettings,
    /// Declarations about stops.
    pub stops: Stops,
}

/// The health evaluator's inputs and output.
pub(crate) type HealthTask = (task::Inputs, watch::Sender<Arc<Snapshot>>);

impl Parts {
    /// Builds the services, and the health evaluator's inputs and output.
    pub(crate) fn wire(
        self,
        listeners: &Listeners,
        settings: &Settings,
        checks: CheckHandler,
        quorums: Quorums,
        shutdown: &Shutdown,
    ) -> (Services, HealthTask) {
        let Parts { paths, registry, agents, store, own, wall, verdicts: publish, alerts, rules, .. } = self;
        let live = Arc::<Live>::default();
        let sessions = sessions(settings, &registry, &wall, shutdown);
        let (observations, inbox) = mpsc::channel(task::OBSERVATIONS_MAX);
        let inputs = health_inputs(settings, inbox, &registry, &live, &own);

        let limits = settings.limits.subscribe();
        let refusals = Refusals::new(own.clone());
        let ingest = Ingest {
            name: listeners.name(),
            limits: limits.clone(),
            refusals: refusals.clone(),
            live: live.clone(),
            store: store.clone(),
            agents: agents.clone(),
            observations,
            clock: own.clone(),
            shutdown: shutdown.clone(),
        };

        let clusters = Clusters {
            snapshots: publish.subscribe(),
            registry: registry.clone(),
            live: live.clone(),
            store: store.clone(),
            agents: agents.clone(),
            clock: own.clone(),
            readers: readers(&limits, &refusals, shutdown),
        };

        let board = board(&alerts, &rules, &publish.subscribe(), &registry, &own);
        let alerting = Alerting { alerts: &alerts, rules: &rules, notify: &self.notify };
        let (archive, planner) = past(alerting, &store, &own, settings, shutdown);
        let notify = NotifyHandler { notify: self.notify, registry: registry.clone(), clock: own.clone() };
        let causes = super::alerting::causes::handler(&clusters, &board, &checks, listeners.page.clone());
        let (health, evaluated) = watch::channel(Arc::default());
        let stability = track_stability(evaluated, own.clone(), shutdown);
        let maintenance = maintenance(&clusters, &checks, &quorums, settings, &wall, stability)
            .with_causes(causes.causes().clone())
            .with_stops(self.stops.clone());
        let services = Services {
            web_pages: web_pages(&clusters, &checks, settings, shutdown),
            rollouts: rollouts(&maintenance, &board, &wall),
            maintenance,
            stops: self.stops,
            health,
            causes,
            quorums,
            ingest,
            queries: queries(&clusters, Ranges::new(limits.clone(), shutdown.clone(), registry.clone())),
            alerts: AlertHandler { board, readers: clusters.readers.clone(), archive },
            clusters,
            admin: Admin {
                registry: registry.clone(),
                enrolment_addresses: listeners.advertised.enrol(),
                authority: listeners.authority(),
                links: Links { sessions: sessions.clone(), page: listeners.page.clone() },
                agents,
                live,
                store: store.clone(),
                backups: backups(paths, listeners, store, &limits, shutdown),
                limits: limits.clone(),
                clock: wall.clone(),
            },
            rules: RuleHandler { book: rules.with_fleet(publish.subscribe()), alerts, planner },
            pages: notify.notify.status(),
            notify,
            checks,
            logs: self.logs,
            stored: self.stored,
            intake: self.written.0,
            internal_writer: self.written.1,
            scrape_reports: Default::default(),
            lease: None,
            limits,
            refusals,
            configuration: settings.shown.subscribe(),
            sessions,
            registry,
            clock: wall,
        };

        (services, (inputs, publish))
    }
}

/// Loads the stored web sessions and starts their upkeep.
fn sessions(
    settings: &Settings,
    registry: &Registry,
    wall: &Arc<dyn Clock>,
    shutdown: &Shutdown,
) -> Sessions {
    let config = &settings.config;
    let sessions = Sessions::open(&config.state_dir, config.http.session_lifetime.duration(), wall.now());
    shutdown.spawn(
        "web sessions",
        sessions.clone().maintain(registry.auth_cache(), wall.clone(), shutdown.clone()),
    );
    sessions
}

/// Starts the task that follows how long nodes have been stable.
fn track_stability(
    snapshots: watch::Receiver<Arc<HealthSnapshot>>,
    clock: Arc<dyn Clock>,
    shutdown: &Shutdown,
) -> watch::Receiver<Stability> {
    let (publish, stability) = watch::channel(Stability::default());
    shutdown.spawn("stability", Stability::track(snapshots, clock, publish, shutdown.clone()));
    stability
}

fn maintenance(
    clusters: &Clusters,
    checks: &CheckHandler,
    quorums: &Quorums,
    settings: &Settings,
    wall: &Arc<dyn Clock>,
    stability: watch::Receiver<Stability>,
) -> MaintenanceHandler {
    MaintenanceHandler::new(
        clusters.registry.clone(),
        checks.checks().clone(),
        stability,
        settings.evaluate.subscribe(),
        wall.clone(),
    )
    .with_quorums(quorums.clone())
}

fn rollouts(maintenance: &MaintenanceHandler, board: &AlertView, wall: &Arc<dyn Clock>) -> Rollouts {
    let AlertView { registry, alerts, clock, .. } = board.clone();
    Rollouts::new(registry, maintenance.clone(), alerts, clock, wall.clone())
}

fn web_pages(
    clusters: &Clusters,
    checks: &CheckHandler,
    settings: &Settings,
    shutdown: &Shutdown,
) -> WebPages {
    let Clusters { store, registry, clock, .. } = clusters.clone();
    WebPages::start((checks.checks().clone(), store, registry), &clock, &settings.config, shutdown)
}

fn queries(clusters: &Clusters, ranges: Ranges) -> Queries {
    let Clusters { snapshots, live, store, agents, clock, .. } = clusters.clone();
    Queries { snapshots, live, store, agents, clock, ranges }
}

fn readers(limits: &Current, refusals: &Refusals, shutdown: &Shutdown) -> WatchHub {
    let limits = limits.clone();
    let refusals = refusals.clone();
    let shutdown = shutdown.clone();
    WatchHub { limits, slots: Slots::default(), refusals, shutdown }
}

/// The health evaluator's inputs.
fn health_inputs(
    settings: &Settings,
    observations: mpsc::Receiver<Observation>,
    registry: &Registry,
    live: &Arc<Live>,
    clock: &Arc<dyn Clock>,
) -> task::Inputs {
    let config = settings.evaluate.subscribe();
    let auth_cache = registry.auth_cache();
    let live = live.clone();
    let clock = clock.clone();
    let pulse = Pulse::default();
    task::Inputs { config, observations, roster: auth_cache, live, clock, pulse }
}

fn board(
    alerts: &Alerts,
    rules: &RuleManager,
    snapshots: &watch::Receiver<Arc<Snapshot>>,
    registry: &Registry,
    clock: &Arc<dyn Clock>,
) -> AlertView {
    let alerts = alerts.clone();
    let rules = rules.in_force();
    let snapshots = snapshots.clone();
    AlertView { alerts, rules, snapshots, registry: registry.clone(), clock: clock.clone() }
}

fn backups(
    paths: StatePaths,
    listeners: &Listeners,
    store: Arc<Db>,
    limits: &Current,
    shutdown: &Shutdown,
) -> Backups {
    let name = listeners.name();
    let limits = limits.clone();
    let shutdown = shutdown.clone();
    Backups { paths, name, store, limits, slots: Slots::default(), shutdown }
}

/// The components whose history is explained and replayed.
struct Alerting<'a> {
    alerts: &'a Alerts,
    rules: &'a RuleManager,
    notify: &'a Notify,
}

/// Builds the backends of `explain` and `plan`, which both read history.
fn past(
    Alerting { alerts, rules, notify }: Alerting<'_>,
    store: &Arc<Db>,
    clock: &Arc<dyn Clock>,
    settings: &Settings,
    shutdown: &Shutdown,
) -> (Explainer, Planner) {
    let history = StateHistory::new(alerts.transitions().database().clone());
    let archive = Explainer {
        chronicle: history.clone(),
        alerts: alerts.clone(),
        silences: notify.silences(),
        store: store.clone(),
        clock: clock.clone(),
    };

    let planner = Planner {
        book: rules.clone(),
        config: settings.rule_files.subscribe(),
        chronicle: history,
        notify: notify.clone(),
        store: store.clone(),
        clock: clock.clone(),
        slots: Slots::default(),
        shutdown: shutdown.clone(),
    };
    (archive, planner)
}
