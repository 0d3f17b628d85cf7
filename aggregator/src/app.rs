//! Entry point of the aggregator: loads the configuration, builds every component and runs them.

mod alerting;
pub(crate) mod command;
mod configuration;
mod ha;
mod listeners;
mod monitoring;
mod process;
mod rollouts;
mod self_metrics;
mod services;
mod status;
mod stop;
mod storage;

#[cfg(test)]
pub(crate) use crate::app::ha::leader::{Fleet, reconnect_time};

use crate::app::alerting::alert;
use crate::app::alerting::causes;
use crate::app::alerting::evidence;
use crate::app::alerting::pages;
use crate::app::command::run::{open_listeners, start};
use crate::app::configuration::reload::{Reload, ReloadTargets};
use crate::app::ha::checkpoint;
use crate::app::ha::leader::Leader;
use crate::app::ha::leader::standby::{Compiled, Promotion};
use crate::app::ha::shards;
use crate::app::listeners::public_url::PublicUrl;
use crate::app::monitoring::checks;
use crate::app::monitoring::gap;
use crate::app::monitoring::health;
use crate::app::monitoring::maintenance;
use crate::app::monitoring::node_expiry;
use crate::app::monitoring::scrape;
use crate::app::monitoring::self_check;
use crate::app::self_metrics::cert_metrics;
use crate::app::self_metrics::churn_series;
use crate::app::self_metrics::config_series;
use crate::app::storage::clock;
use crate::app::storage::database;
use crate::app::storage::export;
use crate::app::storage::log_export;
use crate::app::storage::log_takeover;
use crate::app::storage::logs;
use crate::app::storage::remote_read;
use crate::app::storage::reserve;
use crate::app::storage::state::State;
use crate::cli::{CaCommand, Cli, Command, Import, Run};
use crate::config::AggregatorConfig;
use configuration::{ConfigSource, configure, made};
use listeners::{Listeners, Services};
use process::{runtime, write_ready};
use quorate_alerting::handle::Alerts;
use quorate_alerting::rule_manager::RuleManager;
use quorate_api::grpc::diagnostic::Configuration;
use quorate_api::settings::FileSettings;
use quorate_api::state_export::state_files::StateFiles;
use quorate_api::stops::Stops;
use quorate_common::clock::Clock;
use quorate_common::config::Loaded;
use quorate_common::lock::StateLock;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_common::systemd::{Notifier, Progress};
use quorate_common::telemetry::LogLevelHandle;
use quorate_db::Location;
use quorate_health::task;
use quorate_identity::registry::Registry;
use quorate_ingest::connections::Agents;
use quorate_limits::Limits;
use quorate_rules::RuleSet;
use services::Parts;
use std::sync::Arc;
use std::time::Duration;
use storage::History;
use tokio::signal::unix::Signal;
use tokio::sync::watch;

/// The health evaluator counts as hung if it has not run for this long.
const HANG_MIN: Duration = Duration::from_secs(10);

/// Runs the command given on the command line.
pub(crate) fn main(mut cli: Cli, wall: Arc<dyn Clock>) -> Result<(), Failure> {
    configuration::locate(&mut cli);
    match cli.command {
        None => start(&cli.run, wall),
        Some(Command::Run(run)) => start(&run, wall),
        Some(Command::CheckConfig { common }) => configuration::check(&common),
        Some(Command::TestRules { files }) => command::test_rules::run(&files),
        Some(Command::TestRoutes(flags)) => command::test_routes::run(&flags, wall.now().wall),
        Some(Command::Import(Import::Alertmanager(flags))) => command::import::alertmanager(&flags),
        Some(Command::Ca(CaCommand::Rotate(change))) => command::ca::change(&change),
        Some(Command::Ca(CaCommand::Export(flags))) => command::ca_bundle::export(&flags),
        Some(Command::Ca(CaCommand::Import(flags))) => command::ca_bundle::import(&flags, wall.now().wall),
        Some(Command::Restore(flags)) => command::restore::run(&flags),
        Some(Command::MigrateDatabase { common }) => command::migrate_database::run(&common),
        Some(Command::ResetClock { force, common }) => clock::reset(&common, force, &*wall),
        Some(Command::Init(flags)) => command::init::run(&flags, wall.now().wall),
        Some(Command::Doctor { json, common }) => command::doctor::run(&common, json, wall.now().wall),
    }
}

/// An aggregator that has bound its ports and is ready to run.
struct Aggregator {
    listeners: Listeners,
    services: Services,
    health_task: (task::Inputs, watch::Sender<Arc<Snapshot>>),
    settings: Settings,
    agents: std::pin::Pin<Box<dyn Future<Output = ()> + Send>>,
    history: History,
    export: Option<export::Export>,
    /// Handle to the alert engine, for the APIs.
    alerts: Alerts,
    alerting: alert::Alerting,
    paging: pages::NotifyTasks,
    clock: Arc<dyn Clock>,
    leader: Option<Leader>,
    _lock: StateLock,
}

/// Settings that a reload can change.
struct Settings {
    config: AggregatorConfig,
    log_level: LogLevelHandle,
    limits: watch::Sender<Arc<Limits>>,
    /// `Quorums` adds the stored quorum checks, and leaves out those of other shards.
    evaluate: watch::Sender<quorate_health::Config>,
    rules: watch::Sender<Arc<RuleSet>>,
    thresholds: watch::Sender<Vec<quorate_rules::LabelThreshold>>,
    /// Locations of rule files.
    rule_files: watch::Sender<quorate_rules::config::Config>,
    pages: FileSettings,
    shown: watch::Sender<Configuration>,
}

impl Settings {
    fn new(
        mut loaded: Loaded<AggregatorConfig>,
        compiled: Option<Compiled>,
        url: &PublicUrl,
        log_level: LogLevelHandle,
        now: WallTime,
    ) -> Result<Settings, Failure> {
        let dashboard = url.complete(&mut loaded.value);
        let compiled = compiled.map_or_else(|| made(&loaded, dashboard.as_ref()), Ok);
        let (rules, pages) = compiled.map_err(|error| Failure::configuration(&error))?;
        let rules = watch::Sender::new(rules);
        let Loaded { value: config, files, .. } = loaded;
        let pages = FileSettings::new(pages, &config.notify, &config.status_page, dashboard);
        tracing::info!(limits = %status::limits(&config.scaled_limits()), "limits");

        let limits = watch::Sender::new(Arc::new(config.scaled_limits()));
        let evaluate = watch::Sender::new(shards::own_evaluate(&config));
        let rule_files = watch::Sender::new(config.rules.for_rule_set());
        let shown = Configuration { revision: 1, since: now, files, ..Configuration::default() };
        let shown = watch::Sender::new(shown);
        let thresholds = watch::Sender::new(config.rules.threshold.clone());
        Ok(Settings { config, log_level, limits, evaluate, rules, thresholds, rule_files, pages, shown })
    }

    async fn open_rules(&self, registry: &Registry, wall: &Arc<dyn Clock>) -> Result<RuleManager, Failure> {
        let rules = RuleManager::open(registry.clone(), self.rules.subscribe(), wall.clone()).await;
        Ok(rules.map_err(|error| Failure::failed(&error))?.with_thresholds(self.thresholds.subscribe()).await)
    }

    async fn open_stops(
        &self,
        registry: &Registry,
        wall: &Arc<dyn Clock>,
        shutdown: &Shutdown,
    ) -> Result<Stops, Failure> {
        let stops = Stops::start(registry.clone(), &self.config.stops, wall.clone(), shutdown).await;
        stops.map_err(|error| Failure::failed(&error))
    }
}

/// Opens the on-disk state and binds the ports, without accepting connections yet.
async fn build(
    loaded: Loaded<AggregatorConfig>,
    log_level: LogLevelHandle,
    wall: Arc<dyn Clock>,
    Promotion { leader, lock, listeners, compiled }: Promotion,
    shutdown: &Shutdown,
) -> Result<Aggregator, Failure> {
    let postgres = leader.as_ref().map(|leader| &leader.postgres);
    let State { paths, registry, lock } = State::open(&loaded.value, postgres, lock).await?;

    // Certificates and tokens use the wall clock. Samples, health and alerts use the aggregator's own clock.
    let (own, last) = clock::resume(&registry, wall.clone(), &paths, leader.as_ref()).await?;
    let clock: Arc<dyn Clock> = own.clone();
    let started = wall.now().wall;
    let bound = open_listeners(&loaded.value, &paths, listeners, started).await?;
    let settings = Settings::new(loaded, compiled, &bound.public_url, log_level, started)?;
    let history = History::open(&paths.history, &settings.config, own, last).await?;
    history.protect_node_ids(&registry).await;
    remote_read::attach(&settings, &history.store, leader.as_ref(), clock.now().wall)?;

    let export = export::start(&settings, &history.store, &registry, &clock, shutdown).await?;
    let checkpoints = checkpoint::resume(leader.as_ref(), &history.store, export.as_ref()).await?;
    let gaps = gap::open(&registry, history.store.clone(), clock.now().wall).await?;
    let (agents, agents_task) = Agents::new(history.store.clone(), gaps);
    let agents = agents.with_leadership(checkpoints.as_ref().map(|task| task.leadership()));

    let verdicts = watch::Sender::new(Arc::new(Snapshot::empty()));
    let store = history.store.clone();
    let (intake, writer) = history.writers(verdicts.subscribe())?;
    let outage = || last.unwrap_or(started)..clock.now().wall;
    let logs = log_takeover::begin(&settings, &history.logs, leader.as_ref(), &registry, outage()).await?;
    alert::follow_logs(&logs, &history.logs, outage(), clock.clone(), shutdown).await;

    let rules = settings.open_rules(&registry, &wall).await?.with_logs(logs);
    let sources = alert::Sources {
        rules: rules.in_force(),
        snapshots: verdicts.subscribe(),
        store: history.store.clone(),
        clock: clock.clone(),
        logs: rules.logs().clone(),
        record: Arc::new(alert::RuleWriter(writer.clone())),
    };
    let (alerts, alerting) = alert::open(&Location::new(postgres, &paths.alerts), sources).await?;
    let evidence = evidence::inputs(&alerts, verdicts.subscribe(), agents.clone(), store, clock.clone());
    let sources = pages::Sources { rules: rules.in_force(), evidence, registry: registry.clone() };
    let (notify, paging) = pages::open(&settings, leader.as_ref(), &alerts, sources).await?;
    let stops = settings.open_stops(&registry, &wall, shutdown).await?;
    let parts = Parts {
        paths,
        registry,
        agents,
        store: history.store.clone(),
        logs: history.logs.clone(),
        own: clock,
        wall: wall.clone(),
        verdicts,
        written: (intake, writer),
        alerts: alerts.clone(),
        rules,
        notify: notify.handle.clone(),
        stored: notify.stored.clone(),
        stops,
    };

    let (mut services, health_task) = checks::wire(parts, &bound, &settings, last, shutdown).await?;
    services.lease = leader.as_ref().map(Leader::status);
    rollouts::start(&services, shutdown).await?;
    let paging = paging.with_removals(&services);
    causes::start(&services, &notify.causes, (last, leader.is_some()), shutdown);

    if let Some(task) = checkpoints {
        task.start(&services, shutdown);
    }

    if let Some(export) = &export {
        export.report(&services, shutdown);
    }

    Ok(Aggregator {
        listeners: bound,
        services,
        health_task,
        settings,
        agents: Box::pin(agents_task),
        history,
        export,
        alerts,
        alerting,
        paging,
        clock: wall,
        leader,
        _lock: lock,
    })
}

/// Spawns the periodic tasks that maintain the registry. `wall` is the wall clock.
fn start_upkeep(services: &Services, config: &AggregatorConfig, wall: &Arc<dyn Clock>, shutdown: &Shutdown) {
    let registry = &services.registry;
    let clock = &services.clusters.clock;
    let gaps = services.ingest.agents.gaps();
    let live = services.ingest.live.clone();
    let gaps = gap::GapTask { gaps, registry: registry.clone(), live, clock: clock.clone() };
    shutdown.spawn("gaps", gaps.run(shutdown.clone()));
    shutdown
        .spawn("upkeep", maintenance::run(registry.clone(), wall.clone(), clock.clone(), shutdown.clone()));
    database::follow(services, shutdown);
    services.stored.start(services.web_pages.status_page.clone(), shutdown);
    alerting::settings_copy::start(&config.state_dir, services.stored.clone(), shutdown);
    storage::copier::start(services, shutdown);
    self_metrics::broken_settings::start(services, shutdown);
    self_metrics::damaged_files::start(&config.state_dir, services, shutdown);
    self_metrics::empty_files::start(services, shutdown);
    self_metrics::failing_rules::start(services, shutdown);
    logs::export_metrics(services, shutdown);
    remote_read::report(services, shutdown);

    let expiry = node_expiry::NodeExpiry::new(services, &config.history);
    shutdown.spawn("node expiry", expiry.run(shutdown.clone()));
    let writer = (services.internal_writer.clone(), Duration::from_secs(config.identity.node_leaf_s.into()));
    shutdown
        .spawn("certificates", cert_metrics::run(registry.clone(), writer, clock.clone(), shutdown.clone()));
}

fn state_files(config: &AggregatorConfig, services: &Services, shutdown: &Shutdown) {
    let files = StateFiles {
        dir: config.state_dir.clone(),
        snapshots: services.queries.snapshots.clone(),
        shown: services.alerts.board.alerts.shown(),
        clock: services.queries.clock.clone(),
    };
    shutdown.spawn(
        "state files",
        files.run_with_services(services.checks.checks().subscribe(), shutdown.clone()),
    );
}

impl Aggregator {
    async fn run(
        self,
        run: &Run,
        loading: ConfigSource,
        notifier: Notifier,
        hangups: Signal,
        shutdown: Shutdown,
    ) -> Result<(), Failure> {
        config_series::start(&self.services, self.settings.evaluate.subscribe(), &shutdown);
        let alerts = self.alerts.transitions().database().clone();
        let pools = [self.services.registry.write_pool(), alerts.write_pool()];
        let reserves = reserve::Reserves::begin(pools, &shutdown).await;
        let mut resets = clock::heal::start(&self, &loading, &shutdown);

        let (inputs, publish) = self.health_task;
        let progress = Progress::default().with("judge", &inputs.pulse, HANG_MIN);
        let snapshots = publish.subscribe();
        let leader = self.leader.as_ref();
        leader.inspect(|leader| leader.begin(&self.settings.config.state_dir, &self.services, &shutdown));
        health::start((inputs, publish), &self.alerting, leader, &self.services, &shutdown);
        self.alerting.begin(self.services.registry.clone(), &shutdown);
        shutdown.spawn("rules", self.services.rules.book.clone().run(shutdown.clone()));

        let checks = self.services.checks.checks().clone();
        let stored = self.services.stored.clone();
        state_files(&self.settings.config, &self.services, &shutdown);
        self.paging.begin(&shutdown);
        start_upkeep(&self.services, &self.settings.config, &self.clock, &shutdown);
        self_check::start(&self.services, self.history.store.clone(), &shutdown);
        churn_series::start(&self.services, self.history.store.clone(), &shutdown);
        leader.inspect(|leader| log_takeover::start(leader, &self.services, &shutdown));
        log_export::start(&self.settings, &self.services, &shutdown).await?;

        // Ends when the last handle is dropped, so shutdown does not wait for it.
        shutdown.watch("agents", self.agents);
        let ready = self.listeners.ready();
        let registry = self.services.registry.clone();
        let scrape = scrape::start(&self.services, &self.settings.config.scrape, &shutdown);
        let public_url = self.listeners.public_url.reloader(&self.services);

        let web_pages = self.services.web_pages.clone();
        let causes = self.services.causes.clone();
        let quorums = self.services.quorums.clone();
        let stops = self.services.stops.clone();
        let served = self.listeners.serve(self.services, &shutdown);
        let (certificate, advertised) = served.map_err(|error| Failure::failed(&error))?;

        let Settings { config, log_level, limits, rules, rule_files, shown, .. } = self.settings;
        let live = ReloadTargets {
            log_level,
            limits,
            quorums,
            stops,
            rules,
            thresholds: self.settings.thresholds,
            rule_files,
            stored,
            advertised,
            checks,
            scrape,
            logs: self.history.logs.clone(),
            public_url,
            web_pages,
            events: causes.causes().events().clone(),
        };

        let reporter = notifier.clone();
        let clock = self.clock;
        let reload = Reload { loading, config, live, shown, registry, certificate, notifier, clock };
        shutdown.spawn("reload", reload.run(hangups, shutdown.clone()));

        let shown = self.alerts.shown();
        let status = move || status::line(&snapshots.borrow(), shown.borrow().firing());
        shutdown.spawn("notify", reporter.clone().report(progress, status, shutdown.clone()));
        tracing::info!(class = "success", grpc = %ready.grpc, enrol = %ready.enrol, http = %ready.http, "aggregator is listening");

        if let Some(path) = &run.ready_file {
            write_ready(path, &ready)?;
        }

        shutdown.asked().await;
        let stop = stop::Stop { history: self.history, export: self.export, reserves, leader };
        stop.run(resets.try_recv().ok(), &reporter, &shutdown).await
    }
}
