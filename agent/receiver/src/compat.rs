//! The released halves of [`ReceiverConfig`], and the receiver that takes them.

#![allow(missing_docs, reason = "each item is documented under its current name")]

use crate::{ConfigError, LogQueue, Outputs, ReceiverConfig, ReceiverTask, SampleSink};
use quorate_common::appender::Appendable;
use quorate_common::clock::Clock;
use quorate_common::config_subset;
use quorate_common::quantity::{Period, Size};
use quorate_common::records::Records;
use quorate_common::shutdown::Shutdown;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config: ReceiverConfig {
        pub enabled: bool,
        pub listen: Vec<SocketAddr>,
        pub expected_components: Vec<String>,
        pub component_ttl: Period,
        pub stale_after: Period,
        pub series_max: u32,
        pub body_size_max: Size,
    }
}

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
    #[serde(default, deny_unknown_fields)]
    #[non_exhaustive]
    pub struct AddedConfig: ReceiverConfig {
        pub promote_resource_attributes: Vec<String>,
    }
}

#[doc(hidden)]
pub struct Receiver {
    pub config: watch::Receiver<Config>,
    pub state_file: PathBuf,
    pub hostname: String,
    pub samples: Arc<dyn Appendable>,
    pub pushed: Arc<dyn SampleSink>,
    pub reported: Records,
    pub clock: Arc<dyn Clock>,
}

impl Config {
    pub fn check(&self) -> Result<(), ConfigError> {
        ReceiverConfig::from(self.clone()).check()
    }
}

impl Receiver {
    pub async fn run(self, shutdown: Shutdown) -> io::Result<()> {
        self.run_with(watch::channel(AddedConfig::default()).1, LogQueue::default(), shutdown).await
    }

    /// `added` is read whenever `config` is updated.
    pub async fn run_with(
        self,
        added: watch::Receiver<AddedConfig>,
        logs: LogQueue,
        shutdown: Shutdown,
    ) -> io::Result<()> {
        let Receiver { mut config, state_file, hostname, samples, pushed, reported, clock } = self;
        let join = |config: &Config| added.borrow().clone().apply_to(config.clone().into());
        let (publish, joined) = watch::channel(join(&config.borrow_and_update()));
        let outputs = Outputs::new(samples, pushed, reported, logs);
        let task = ReceiverTask::new(joined, state_file, hostname, outputs, clock);
        let mut running = std::pin::pin!(task.run(shutdown));
        loop {
            tokio::select! {
                result = &mut running => return result,
                Ok(()) = config.changed() => drop(publish.send_replace(join(&config.borrow_and_update()))),
            }
        }
    }
}
