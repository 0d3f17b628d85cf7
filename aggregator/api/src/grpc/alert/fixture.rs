//! Test fixture for the alert and rule APIs: a running engine with a temporary database.

use crate::dto::alert_view::AlertView;
use crate::grpc::rule::RuleHandler;
use quorate_alerting::database::Database;
use quorate_alerting::engine::{Engine, Inputs};
use quorate_alerting::handle::AlertAuditEvent;
use quorate_alerting::rule_manager::RuleManager;
use quorate_alerting::state_history::StateHistory;
use quorate_analysis::explain::Explainer;
use quorate_analysis::plan::planner::Planner;
use quorate_common::clock::SystemClock;
use quorate_common::model::cluster::Snapshot;
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::Registry;
use quorate_limits::Slots;
use quorate_notify::database::PageStore;
use quorate_notify::handle::Notify;
use quorate_notify::task::Settings;
use quorate_rules::config::Config;
use quorate_rules::{RuleSet, parse};
use quorate_tsdb::db::Db;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// The file-based rules: one rule that is evaluated on every health change.
const RULES: &str = r#"
[[rule]]
name = "Gone"
expr = "quorate_node_up == 0"
severity = "error"
annotations = { summary = "{{ $labels.node }} is gone" }
"#;

/// The services under test.
pub(crate) struct Fixture {
    pub board: AlertView,
    pub rules: RuleHandler,
    pub archive: Explainer,
    shutdown: Shutdown,
    _held: (tempfile::TempDir, mpsc::Receiver<AlertAuditEvent>),
}

impl Fixture {
    /// Starts an engine that evaluates these health snapshots.
    pub(crate) async fn start(snapshots: watch::Receiver<Arc<Snapshot>>) -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        let registry = Registry::open(&dir.path().join("registry.db"), "quorate").await.unwrap();
        let groups = parse(Path::new("/etc/own.toml"), RULES, &Config::default()).unwrap();
        let files = watch::Sender::new(Arc::new(RuleSet { groups, ..RuleSet::default() }));
        let clock = Arc::new(SystemClock);
        let manager = RuleManager::open(registry.clone(), files.subscribe(), clock.clone()).await.unwrap();
        let (audit, lines) = mpsc::channel(99);
        // Make the engine process the current snapshot.
        let mut snapshot = snapshots.clone();
        snapshot.mark_changed();
        let inputs = Inputs {
            database: Database::open(&dir.path().join("alerts.db")).await.unwrap(),
            rules: manager.in_force(),
            snapshots: snapshot,
            store: Arc::new(Db::default()),
            clock: clock.clone(),
            record: Arc::new(()),
            audit,
        };
        let (history, pages) =
            (StateHistory::new(inputs.database.clone()), PageStore::new(inputs.database.clone()));
        let notify =
            Notify::new(pages, Settings::default(), Vec::new(), watch::Sender::default().subscribe());
        let (alerts, engine) = Engine::open(inputs).await.unwrap();
        let (shutdown, rules) = (Shutdown::new(), manager.in_force());
        let stop = shutdown.clone();
        shutdown.spawn("alerts", async move { engine.run(stop).await.unwrap() });
        let board = AlertView { alerts: alerts.clone(), rules, snapshots, registry, clock };
        let store = Arc::new(Db::default());
        let archive = Explainer {
            chronicle: history.clone(),
            alerts: alerts.clone(),
            silences: notify.silences(),
            store: store.clone(),
            clock: Arc::new(SystemClock),
        };
        let planner = Planner {
            book: manager.clone(),
            config: watch::Sender::default().subscribe(),
            chronicle: history,
            notify,
            store,
            clock: Arc::new(SystemClock),
            slots: Slots::default(),
            shutdown: shutdown.clone(),
        };
        let rules = RuleHandler { book: manager, alerts, planner };
        Fixture { board, rules, archive, shutdown, _held: (dir, lines) }
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.shutdown.ask();
    }
}
