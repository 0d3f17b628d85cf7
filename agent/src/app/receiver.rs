//! Starts the receiver when the configuration first enables it, and passes reloads on to it.

use super::sources::Sources;
use crate::config::FullConfig;
use crate::sample;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_receiver::Receiver;
use std::sync::Arc;
use tokio::sync::watch;

/// Validates `[receiver]`.
pub(super) fn validate(config: &FullConfig) -> Result<(), Failure> {
    config.receiver.check().map_err(|error| Failure::configuration(&error))
}

/// Runs until shutdown.
pub(super) async fn run(sources: Sources, shutdown: Shutdown) {
    let Sources { mut config, samples, reported, clock, otlp_logs, .. } = sources;
    // These two need a restart, so a reload must not change them.
    let (state_dir, paths) = (config.borrow().state_dir.clone(), config.borrow().path.clone());
    tokio::select! {
        true = async { config.wait_for(|config| config.receiver.enabled).await.is_ok() } => {}
        () = shutdown.asked() => return,
    }
    let (publish, current) = watch::channel(config.borrow_and_update().receiver.clone());
    let (publish_added, added) = watch::channel(config.borrow().added.receiver.clone());
    let receiver = Receiver {
        config: current,
        state_file: state_dir.join("components.json"),
        hostname: sample::host_facts_at(&paths).hostname,
        samples: Arc::new(samples.clone()),
        pushed: Arc::new(samples),
        reported,
        clock,
    };
    let mut running = std::pin::pin!(receiver.run_with(added, otlp_logs, shutdown.clone()));
    let result = loop {
        tokio::select! {
            result = &mut running => break result,
            Ok(()) = config.changed() => {
                let config = config.borrow_and_update();
                publish_added.send_replace(config.added.receiver.clone());
                publish.send_replace(config.receiver.clone());
            }
        }
    };
    if let Err(error) = result {
        tracing::error!(class = "failure", %error, "the receiver failed");
        shutdown.fail("receiver");
    }
}
