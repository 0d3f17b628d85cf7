//! The aggregator's real components, from health evaluation to the webhook, stepped in turn instead of run as tasks.
//!
//! The registry and the alerts are in SQLite, and the stores on disks in memory. A start loads them as the program does.

use super::agent::Agent;
use crate::scenario::{Name, TEAMS};
use futures_util::FutureExt;
use quorate_aggregator::config::AggregatorConfig;
use quorate_alerting::database::Database;
use quorate_alerting::engine::stepper::Stepper;
use quorate_alerting::engine::{self, Engine};
use quorate_alerting::handle::Alerts;
use quorate_alerting::log_eval::Logs;
use quorate_api::grpc::check::CheckHandler;
use quorate_checks::{Checks, ServiceTask};
use quorate_common::appender::{Appendable, Appender, SERIES_MAX, SeriesQuota, series};
use quorate_common::clock::Clock;
use quorate_common::disk::MemoryDisk;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::node::Member;
use quorate_common::records::{FleetRecords, Records};
use quorate_common::rng::{Rng, SeededRng};
use quorate_common::shutdown::Shutdown;
use quorate_health::{HealthEvaluator, previous_states};
use quorate_identity::auth_cache::AuthCache;
use quorate_identity::registry::Registry;
use quorate_ingest::samples::{Intake, LocalAppendable, Writer};
use quorate_logstore::{LogStore, Origin};
use quorate_notify::egress::Egress;
use quorate_notify::handle::Notify;
use quorate_notify::routing::RoutingConfig;
use quorate_notify::stored::Definitions;
use quorate_notify::task::{self, Owner, Settings};
use quorate_probe::CheckReport;
use quorate_proto::v1::ListServicesRequest;
use quorate_proto::v1::check_service_server::CheckService;
use quorate_query::remote::Coverage;
use quorate_rules::preset::{self, DefaultPresets};
use quorate_rules::{BuiltInRules, LabelThreshold, RuleSet};
use quorate_tsdb::db::Db;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// The interval of the aggregator's own series.
const GAUGES_EVERY: Duration = Duration::from_secs(15);

/// What outlasts the process.
#[derive(Default)]
pub struct Host {
    samples: MemoryDisk,
    logs: MemoryDisk,
    /// The last health snapshot of the previous leader.
    pub previous: Option<Arc<Snapshot>>,
}

pub struct Aggregator {
    pub registry: Registry,
    pub health: HealthEvaluator,
    pub store: Arc<Db>,
    pub checks: Checks,
    /// The results of the checks.
    pub reports: Records,
    pub alerts: Alerts,
    pub notify: Notify,
    /// `None` before the first reload.
    pub is_reload_good: Option<bool>,
    is_disk_full: bool,
    clock: Arc<dyn Clock>,
    disk: MemoryDisk,
    logs: Arc<LogStore>,
    members: watch::Receiver<Arc<AuthCache>>,
    snapshots: watch::Sender<Arc<Snapshot>>,
    in_maintenance: watch::Sender<Arc<BTreeSet<Arc<str>>>>,
    gauges: Box<dyn Appender>,
    services: ServiceTask,
    engine: Stepper,
    dispatcher: Owner,
}

impl Host {
    fn open_store(&self, config: &AggregatorConfig, clock: &Arc<dyn Clock>, is_takeover: bool) -> Arc<Db> {
        let dice = [0, 1].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
        let (store, _) = Db::open_on(
            Arc::new(self.samples.clone()),
            &config.state_dir,
            config.history,
            clock.clone(),
            dice,
        )
        .unwrap();
        if is_takeover {
            store.attach(Coverage { since: Some(clock.now().wall), remote: None });
        }
        Arc::new(store)
    }
}

impl Aggregator {
    /// `takeover` is the time that agents have to find a new leader.
    pub async fn start(
        config: &AggregatorConfig,
        stored: &Definitions,
        host: &Host,
        clock: Arc<dyn Clock>,
        takeover: Option<Duration>,
    ) -> Aggregator {
        let store = host.open_store(config, &clock, takeover.is_some());
        let (disk, dir) = (host.logs.clone(), &config.state_dir);
        let registry = Registry::open(&dir.join("registry.db"), "test").await.unwrap();
        let logs = Arc::new(LogStore::open(Arc::new(disk.clone()), dir, config.logs, clock.clone()).unwrap());
        let previous =
            host.previous.as_ref().map(|snapshot| previous_states(snapshot, [])).unwrap_or_default();
        let health = HealthEvaluator::new(config.evaluate.clone(), clock.now())
            .resume(previous)
            .after_takeover(takeover);
        let (snapshots, in_maintenance) =
            (watch::Sender::new(Arc::new(Snapshot::empty())), watch::Sender::default());
        let rules = watch::channel(Arc::new(rules(&config.rules.clone().into()))).1;
        let inputs = engine::Inputs {
            database: Database::open(&dir.join("alerts.db")).await.unwrap(),
            rules: rules.clone(),
            snapshots: snapshots.subscribe(),
            store: store.clone(),
            clock: clock.clone(),
            record: Arc::new(()),
            audit: mpsc::channel(1).0,
        };
        let readable = logs.clone();
        let (alerts, engine) =
            Engine::open_with_logs(inputs, Logs::new(move || readable.snapshot())).await.unwrap();
        let (transitions, nodes, rule_status) =
            (alerts.transitions(), in_maintenance.subscribe(), (rules, alerts.shown()));
        let inputs = task::Inputs { transitions, nodes, judged: rule_status, clock: clock.clone() };
        let (notify, dispatcher) = task::open(notify_settings(&config.notify, stored), inputs).await.unwrap();
        let (intake, reports) = (Arc::new(Intake::new(store.clone())), Records::default());
        let quota = Arc::new(SeriesQuota::new(SERIES_MAX as usize, "the limit"));
        let gauges = LocalAppendable::new(Writer::own().name(), intake.clone(), quota, clock.clone())
            .appender(GAUGES_EVERY);
        let inputs = quorate_checks::Inputs {
            settings: Default::default(),
            registry: registry.clone(),
            records: FleetRecords::default(),
            snapshots: snapshots.subscribe(),
            intake,
            clock: clock.clone(),
            stopped: host.previous.as_ref().map(|snapshot| snapshot.at),
        };
        let (checks, mut services) = ServiceTask::open(inputs).await.unwrap();
        services.simulate(&reports);
        let mut members = registry.auth_cache();
        members.mark_changed();
        Aggregator {
            registry,
            health,
            store,
            checks,
            reports,
            alerts,
            notify,
            is_reload_good: None,
            is_disk_full: false,
            clock,
            disk,
            logs,
            members,
            snapshots,
            in_maintenance,
            gauges,
            services,
            engine: Stepper::new(engine).unwrap(),
            dispatcher,
        }
    }

    /// Returns the last health snapshot.
    pub async fn stop(self, is_crash: bool) -> Arc<Snapshot> {
        // Stands for the markers that the self-scrape of the next run writes.
        drop(self.gauges);
        if is_crash {
            // Dropping it would end its series, which a killed process cannot do.
            std::mem::forget(self.services);
        } else {
            let shutdown = Shutdown::new();
            shutdown.ask();
            self.services.run(shutdown).await;
        }
        self.store.commit().unwrap();
        self.logs.close();
        self.snapshots.borrow().clone()
    }

    pub fn member(&self, node: Name) -> Member {
        self.members.borrow().members().iter().find(|member| member.name.as_str() == node).unwrap().clone()
    }

    pub fn endpoints(&self) -> impl Iterator<Item = &(String, CheckReport)> {
        self.services.endpoints()
    }

    pub fn set_disk_full(&mut self, is_full: bool) {
        self.is_disk_full = is_full;
        self.disk.limit(is_full.then_some(0));
    }

    /// Stores an agent's batches in order and removes them from its spool. From the first failure on, they are held.
    pub async fn receive_logs(&self, spool: &mut VecDeque<(Vec<u8>, Origin)>) {
        while let Some((batch, origin)) = spool.front()
            && self.logs.append_encoded(batch.clone(), origin.clone()).await.is_ok()
        {
            spool.pop_front();
        }
        for (batch, origin) in spool {
            self.logs.hold(batch, origin.clone());
        }
    }

    /// Evaluates health.
    pub fn sweep(&mut self, agents: &[Agent]) {
        if self.members.has_changed().unwrap() {
            let cache = self.members.borrow_and_update().clone();
            self.health.declare(cache.members());
            let members = cache.members().iter().filter(|member| member.maintenance.is_some());
            self.in_maintenance.send_replace(Arc::new(members.map(|it| it.name.as_str().into()).collect()));
        }
        let facts = |id| agents.iter().find(|agent| agent.id == id).map(|agent| agent.facts.clone());
        self.snapshots.send_replace(Arc::new(self.health.sweep(&facts, self.clock.now())));
    }

    /// Evaluates services and rules, and notifies.
    pub async fn step(&mut self) {
        if self.clock.now().wall.as_millis() % GAUGES_EVERY.as_millis() as i64 == 0 {
            self.write_gauges();
        }
        self.services.step().await;
        self.engine.step().await;
        self.dispatcher.step().await;
    }

    /// Steps, without advancing the clock, until a request has its response.
    pub async fn serve<T>(&mut self, request: impl Future<Output = T>) -> T {
        let mut request = std::pin::pin!(request);
        loop {
            if let Some(response) = request.as_mut().now_or_never() {
                return response;
            }
            self.services.apply_changes();
            self.engine.step().await;
            tokio::task::yield_now().await;
        }
    }

    pub async fn uptime(&self) -> BTreeMap<String, f64> {
        let handler =
            CheckHandler::new(self.checks.clone(), self.store.clone(), self.clock.clone(), "".into());
        let listed =
            handler.list_services(tonic::Request::new(ListServicesRequest::default())).await.unwrap();
        listed.into_inner().services.into_iter().filter_map(|it| Some((it.name, it.uptime_24h?))).collect()
    }

    fn write_gauges(&mut self) {
        let reload = self.is_reload_good.map(|is_good| ("quorate_config_last_reload_success", is_good));
        let gauges = || [("quorate_history_commit_failing", self.is_disk_full)].into_iter().chain(reload);
        let list = gauges().map(|(name, _)| series(name.into(), Labels::default())).collect();
        self.gauges.append(&list, &gauges().map(|(_, value)| f64::from(value)).collect::<Vec<_>>()).unwrap();
    }
}

/// The rules of a new installation.
fn rules(config: &quorate_rules::config::Config) -> RuleSet {
    let mut rules = quorate_rules::load(config).unwrap();
    preset::select(&mut rules.groups, config, DefaultPresets::Core);
    // An edit of the label changes a node's threshold while its alert fires.
    let of_team =
        LabelThreshold::new("CpuUsageHigh", [("team".to_owned(), TEAMS[0].to_owned())].into(), 82.0);
    assert!(BuiltInRules::new(config).apply(&mut rules, &[of_team]).is_empty());
    rules
}

pub fn notify_settings(config: &quorate_notify::NotifyConfig, stored: &Definitions) -> Settings {
    let egress = Arc::new(Egress::new(&config.egress).unwrap());
    let open = |(name, config): (&String, &quorate_notify::receiver::ReceiverConfig)| {
        (name.as_str().into(), config.open(name, &egress, None).unwrap())
    };
    let of_file = Settings {
        terms: Arc::new(RoutingConfig::from_config(config).unwrap()),
        receivers: config.receiver.iter().map(open).collect(),
    };
    stored.add_to(of_file, config, None).settings
}
