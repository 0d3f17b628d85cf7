//! Starts the receiver when the configuration first enables it, and passes reloads on to it.

use super::sources::Sources;
use crate::config::AgentConfig;
use crate::sample;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_receiver::{Outputs, ReceiverTask};
use std::sync::Arc;
use tokio::sync::watch;

/// Validates `[receiver]`.
pub(super) fn validate(config: &AgentConfig) -> Result<(), Failure> {
    config.receiver.check().map_err(|error| Failure::configuration(&error))
}

/// Runs until shutdown.
pub(super) async fn run(sources: Sources, shutdown: Shutdown) {
    let Sources { mut config, samples, reported, clock, otlp_logs, .. } = sources;

    // These two need a restart, so a reload must not change them.
    let state_dir = config.borrow().state_dir.clone();
    let paths = config.borrow().path.clone();
    tokio::select! {
        true = async { config.wait_for(|config| config.receiver.enabled).await.is_ok() } => {}
        () = shutdown.asked() => return,
    }

    let (publish, current) = watch::channel(config.borrow_and_update().receiver.clone());
    let outputs = Outputs::new(Arc::new(samples.clone()), Arc::new(samples), reported, otlp_logs);
    let hostname = sample::host_facts_at(&paths).hostname;
    let receiver = ReceiverTask::new(current, state_dir.join("components.json"), hostname, outputs, clock);
    let mut running = std::pin::pin!(receiver.run(shutdown.clone()));
    let result = loop {
        tokio::select! {
            result = &mut running => break result,
            Ok(()) = config.changed() => drop(publish.send_replace(config.borrow_and_update().receiver.clone())),
        }
    };
    if let Err(error) = result {
        tracing::error!(class = "failure", %error, "the receiver failed");
        shutdown.fail("receiver");
    }
}
