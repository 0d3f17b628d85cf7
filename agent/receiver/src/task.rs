//! The receiver's thread: follows the configuration, accepts connections, and does the periodic work.

use crate::components::Components;
use crate::config::ReceiverConfig;
use crate::log_queue::LogQueue;
use crate::request::Handler;
use crate::server::Server;
use crate::state::State;
use crate::state_file::StateFile;
use crate::store::{SampleSink, SeriesStore};
use quorate_common::appender::{Appendable, Appender, SeriesList};
use quorate_common::clock::{self, Clock};
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::BootTime;
use quorate_common::records::Records;
use quorate_common::shutdown::Shutdown;
use quorate_component::ComponentTable;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::time::MissedTickBehavior;

const TICK: Duration = Duration::from_secs(1);
/// The interval of the health series while nothing changes.
const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// How long a shutdown waits for the state file.
const SAVE_TIMEOUT: Duration = Duration::from_secs(2);
/// The labels of colliding OTLP series, beside the state file.
const SPLITS_FILE: &str = "collisions.json";
/// That file can have megabytes.
const SAVE_SPLITS_EVERY: Duration = Duration::from_secs(15);

/// The receiver, ready to run.
pub struct ReceiverTask {
    config: watch::Receiver<ReceiverConfig>,
    state_file: PathBuf,
    hostname: String,
    outputs: Outputs,
    clock: Arc<dyn Clock>,
}

/// Where the receiver puts what it accepts.
pub struct Outputs {
    samples: Arc<dyn Appendable>,
    pushed: Arc<dyn SampleSink>,
    reported: Records,
    logs: LogQueue,
}

impl Outputs {
    /// `samples` takes the series that describe current state, and `pushed` those that applications push.
    pub fn new(
        samples: Arc<dyn Appendable>,
        pushed: Arc<dyn SampleSink>,
        reported: Records,
        logs: LogQueue,
    ) -> Outputs {
        Outputs { samples, pushed, reported, logs }
    }
}

impl ReceiverTask {
    /// `state_file` holds component state across restarts. `hostname` is the default `instance` of OTLP resources.
    pub fn new(
        config: watch::Receiver<ReceiverConfig>,
        state_file: PathBuf,
        hostname: String,
        outputs: Outputs,
        clock: Arc<dyn Clock>,
    ) -> ReceiverTask {
        ReceiverTask { config, state_file, hostname, outputs, clock }
    }

    /// Runs the receiver on a new thread until shutdown.
    ///
    /// # Errors
    /// The thread could not start, or it panicked.
    pub async fn run(self, shutdown: Shutdown) -> io::Result<()> {
        let (finish, finished) = oneshot::channel();
        std::thread::Builder::new().name("receiver".to_owned()).spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let result = runtime.map(|runtime| {
                runtime.block_on(Task::new(self).run(shutdown));
                runtime.shutdown_background();
            });
            finish.send(result).ok();
        })?;
        finished.await.unwrap_or_else(|_| Err(io::Error::other("its thread panicked")))
    }
}

struct Task {
    inputs: ReceiverTask,
    handler: Arc<Handler>,
    server: Server,
    file: StateFile,
    splits_file: StateFile,
    splits_saved: BootTime,
    /// `None` while the receiver is disabled.
    series: Option<HealthSeries>,
}

/// The series that describe current state, as last appended.
struct HealthSeries {
    appender: Box<dyn Appender>,
    list: SeriesList,
    values: Vec<f64>,
    at: BootTime,
    is_failing: bool,
}

impl Task {
    fn new(inputs: ReceiverTask) -> Task {
        let store = SeriesStore::new(inputs.outputs.pushed.clone(), 0);
        let state =
            State::new(store, Components::new(inputs.outputs.reported.clone()), inputs.hostname.clone());
        let handler = Arc::new(Handler::new(state, inputs.outputs.logs.clone(), inputs.clock.clone()));
        let server = Server::new(handler.clone());
        let file = StateFile::new(inputs.state_file.clone());
        let splits_file = StateFile::new(inputs.state_file.with_file_name(SPLITS_FILE));
        Task { inputs, handler, server, file, splits_file, splits_saved: BootTime(0), series: None }
    }

    async fn run(mut self, shutdown: Shutdown) {
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.configure().await;

        loop {
            tokio::select! {
                () = shutdown.asked() => break,
                Ok(()) = self.inputs.config.changed() => self.configure().await,
                _ = tick.tick(), if self.series.is_some() => self.tick().await,
                () = self.server.accept() => {}
            }
        }

        self.server.listen(&[]).await;

        // Dropping the appender would mark the health series as stale, which resolves their alerts.
        std::mem::forget(self.series.take());
        self.save_now().await;
    }

    async fn configure(&mut self) {
        let config = self.inputs.config.borrow_and_update().clone();
        let now = self.handler.now();
        self.server.listen(if config.enabled { &config.listen } else { &[] }).await;

        if !config.enabled {
            self.save_now().await;
            self.series = None;
        }

        let mut state = self.handler.state();
        if !config.enabled {
            state.components.table = ComponentTable::default();
            state.expire(Duration::ZERO, self.handler.now());
        } else if self.series.is_none() {
            state.components.table = ComponentTable::restore(self.file.load(), now);
            state.streams.splits.restore(self.splits_file.load(), now.boot);
            self.series = Some(HealthSeries::new(self.inputs.outputs.samples.appender(SAMPLE_EVERY)));
        }

        state.store.set_limit(config.series_max as usize);
        state.components.table.expect(&config.expected_components, config.component_ttl.duration(), now);
        state.components.publish();
        state.config = config;
    }

    async fn tick(&mut self) {
        let config = self.handler.state().config.clone();
        let now = self.handler.now();
        self.server.listen(&config.listen).await;
        self.server.close_idle(now.boot);
        self.handler.state().expire(config.stale_after.duration(), now);

        if let Some(series) = &mut self.series {
            let samples = self.handler.state().samples();
            series.append(samples.into_iter().chain(self.server.samples()).unzip(), now.boot);
        }

        if self.file.is_idle() {
            self.save_components().await;
        }

        if self.splits_file.is_idle() && now.boot.since(self.splits_saved) >= SAVE_SPLITS_EVERY {
            self.splits_saved = now.boot;
            self.save_splits().await;
        }

        self.inputs.outputs.pushed.set_cpu(clock::worked());
    }

    async fn save_now(&mut self) {
        // A disabled receiver has an empty table, which must not replace the file.
        if !self.handler.state().config.enabled {
            return;
        }
        let saved = async {
            self.save_components().await;
            self.save_splits().await;
            self.file.finish().await;
            self.splits_file.finish().await;
        };
        tokio::time::timeout(SAVE_TIMEOUT, saved).await.ok();
    }

    async fn save_components(&mut self) {
        self.file.finish().await;
        let table = &mut self.handler.state().components.table;
        self.file.save(table.take_unsaved(), || table.saved());
    }

    async fn save_splits(&mut self) {
        self.splits_file.finish().await;
        let splits = &mut self.handler.state().streams.splits;
        self.splits_file.save(splits.take_unsaved(), || splits.saved());
    }
}

impl HealthSeries {
    fn new(appender: Box<dyn Appender>) -> HealthSeries {
        HealthSeries {
            appender,
            list: SeriesList::default(),
            values: Vec::new(),
            at: BootTime(0),
            is_failing: false,
        }
    }

    /// Appends the samples if they have changed or are due.
    fn append(&mut self, (list, values): (Vec<SeriesSpec>, Vec<f64>), now: BootTime) {
        if *self.list != list {
            self.list = list.into();
        } else if self.values == values && now.since(self.at) + TICK / 2 < SAMPLE_EVERY {
            return;
        }
        let result = self.appender.append(&self.list, &values);
        if !self.is_failing
            && let Err(error) = &result
        {
            tracing::error!(class = "failure", %error, "failed to store the health of components");
        }
        self.values = values;
        self.at = now;
        self.is_failing = result.is_err();
    }
}
