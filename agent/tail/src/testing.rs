//! A collector on a temporary directory, with a clock that tests advance and a stand-in for the aggregator.

use crate::{Collector, Settings, Spool};
use quorate_common::appender::{Appendable, LatestSamples};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::disk::{Disk, MemoryDisk};
use quorate_common::model::label::Labels;
use quorate_common::model::time::{Now, WallTime};
use quorate_logs::{Batch, Gap, Level};
use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[derive(Debug)]
pub(crate) struct Stored {
    pub labels: Labels,
    pub at_ns: i64,
    pub level: Level,
    pub line: String,
    pub metadata: String,
}

pub(crate) struct Fixture {
    pub disk: MemoryDisk,
    pub stored: Vec<Stored>,
    pub gaps: Vec<Gap>,
    pub is_aggregator_up: bool,
    /// How long before each step the wall clock was read.
    pub lag_ns: i64,
    /// What the aggregator allows.
    pub linger: Duration,
    config: String,
    running: Option<(Collector, Arc<Mutex<Spool>>)>,
    /// The last batch that was delivered.
    pub sequence: u64,
    /// Added to the boot clock. The wall clock is real, like the times of files.
    skipped: Duration,
    directory: tempfile::TempDir,
}

impl Fixture {
    /// `DIR` in the configuration stands for the directory. The collector starts with the first step.
    pub(crate) fn new(config: &str) -> Fixture {
        Fixture {
            disk: MemoryDisk::default(),
            stored: Vec::new(),
            gaps: Vec::new(),
            is_aggregator_up: true,
            lag_ns: 0,
            linger: Duration::ZERO,
            config: config.to_owned(),
            running: None,
            sequence: 0,
            skipped: Duration::ZERO,
            directory: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn append(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        let mut file = OpenOptions::new().append(true).create(true).open(self.path(name)).unwrap();
        file.write_all(content.as_ref()).unwrap();
    }

    fn settings(&self) -> Settings {
        let text = self.config.replace("DIR", self.directory.path().to_str().unwrap());
        Settings::from_config(&toml::from_str(&text).unwrap()).unwrap()
    }

    pub(crate) fn reload(&mut self, config: &str) {
        config.clone_into(&mut self.config);
        let settings = self.settings();
        self.running.as_mut().unwrap().0.configure(settings);
    }

    /// Writes a checkpoint with these positions, before the first step.
    pub(crate) fn restore(&self, positions: &serde_json::Value) {
        let state = serde_json::json!({"id": 1, "sequence": 0, "acknowledged": 0, "drained_ns": 0, "positions": positions});
        self.disk.write_atomic(Path::new("/spool/checkpoint.json"), state.to_string().as_bytes()).unwrap();
    }

    /// Hands OTLP logs to the running collector.
    pub(crate) fn receive(&mut self, batch: &Batch) {
        let now = SystemClock.now();
        let now = Now { boot: now.boot + self.skipped, ..now };
        assert!(self.running.as_mut().unwrap().0.receive(batch, now, 0));
    }

    pub(crate) fn syslog_lines(&self) -> u64 {
        self.running.as_ref().unwrap().0.syslog_lines()
    }

    pub(crate) fn kill(&mut self) {
        self.running = None;
    }

    /// Advances the clock, takes one step and delivers the batches. Returns whether more is waiting.
    pub(crate) fn step(&mut self, advance: Duration) -> bool {
        self.skipped += advance;
        let now = SystemClock.now();
        let now = Now { boot: now.boot + self.skipped, wall: WallTime(now.wall.0 - self.lag_ns) };
        if self.running.is_none() {
            let spool = Spool::open(Arc::new(self.disk.clone()), Path::new("/spool"), now.wall.0).unwrap();
            let spool = Arc::new(Mutex::new(spool));
            self.running = Some((Collector::new(self.settings(), spool.clone(), now), spool));
        }
        let (collector, spool) = self.running.as_mut().unwrap();
        collector.set_linger(self.linger);
        let has_more = collector.step(now, Some(0)).is_zero();
        let mut spool = spool.lock().unwrap();
        while let Some(shipment) = spool.next(self.sequence, 0).unwrap().filter(|_| self.is_aggregator_up) {
            let batch = Batch::decode(&shipment.batch).unwrap();
            assert!(shipment.batch.len() < 2 << 20 && batch.bytes() < 3 << 20);
            for (stream, entry) in batch.entries() {
                let (labels, line) = (batch.streams()[stream].clone(), entry.line.to_owned());
                match Gap::is_stream(&labels) {
                    true => self.gaps.push(Gap::parse(&line).unwrap()),
                    false => {
                        let metadata =
                            entry.metadata.iter().map(|(name, value)| format!("{name}={value} ")).collect();
                        self.stored.push(Stored {
                            labels,
                            at_ns: entry.at_ns,
                            level: entry.level,
                            line,
                            metadata,
                        });
                    }
                }
            }
            self.sequence = shipment.sequence;
        }
        spool.acknowledge(self.sequence, 0);
        has_more
    }

    /// Runs until all timeouts for incomplete lines and lost files have passed.
    pub(crate) fn settle(&mut self) {
        for _ in 0..4 {
            self.step(Duration::from_secs(5));
            while self.step(Duration::ZERO) {}
        }
    }

    pub(crate) fn lines(&self) -> Vec<&str> {
        self.stored.iter().map(|stored| stored.line.as_str()).collect()
    }

    pub(crate) fn causes(&self) -> Vec<&str> {
        self.gaps.iter().map(|gap| gap.cause.as_str()).collect()
    }

    pub(crate) fn warnings(&self) -> Vec<&'static str> {
        self.running.as_ref().unwrap().0.warnings()
    }

    pub(crate) fn metric(&mut self, series: &str) -> f64 {
        let samples = LatestSamples::default();
        let mut appender = samples.appender(Duration::from_secs(1));
        self.running.as_mut().unwrap().0.report(&mut *appender);
        samples.all()[series]
    }
}

/// Lets real time pass, for the times of files. A channel may have left a wake-up that ends one park early.
pub(crate) fn pass(span: Duration) {
    let until = SystemClock.now().boot + span;
    while SystemClock.now().boot < until {
        std::thread::park_timeout(Duration::from_millis(4));
    }
}
