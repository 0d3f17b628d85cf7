//! The `run` command: sets up the process, stands by if there is a lease, then builds and runs the aggregator.

use crate::app::build;
use crate::app::configuration::{ConfigSource, configure};
use crate::app::ha::leader::standby::{Promotion, Standby};
use crate::app::listeners::Listeners;
use crate::app::listeners::{certificate, local_admin};
use crate::app::monitoring::crash_loop;
use crate::app::process::runtime;
use crate::app::storage::recover;
use crate::cli::Run;
use crate::config::AggregatorConfig;
use quorate_common::clock::Clock;
use quorate_common::config::{Environment, Loaded};
use quorate_common::model::time::WallTime;
use quorate_common::program::{Failure, raise_descriptors};
use quorate_common::service::Service;
use quorate_common::shutdown::Shutdown;
use quorate_common::systemd::Notifier;
use quorate_common::telemetry::LogLevelHandle;
use quorate_common::{account, telemetry};
use quorate_identity::init::StatePaths;
use std::sync::Arc;
use tokio::signal::unix::{SignalKind, signal};

/// Runs the aggregator until it stops.
pub(crate) fn start(run: &Run, wall: Arc<dyn Clock>) -> Result<(), Failure> {
    let loading = ConfigSource {
        common: run.common.clone(),
        listen: [run.listen_grpc, run.listen_enrol, run.listen_http],
    };

    // Before an upgrade can move the file. A restart reports any failure.
    crate::app::process::program().ok();
    let loaded = configure(&loading)?;
    quorate_query::host_job::set(&loaded.value.host_job);
    let environment = Environment::capture();
    let log_level =
        telemetry::start(loaded.value.log, &environment).map_err(|error| Failure::failed(&error))?;

    // Before any other thread starts, so that all of them inherit the user.
    if let Some(owner) = Service::AGGREGATOR.account(&loaded.value.state_dir) {
        owner.enter()?;
    }

    telemetry::write_in_background(loaded.value.log, &environment)
        .map_err(|error| Failure::failed(&error))?;

    // Each agent connection needs a file descriptor.
    let descriptors = raise_descriptors();
    tracing::info!(descriptors, "open file limit");
    loaded.value.set_memory_total();
    let notifier = Notifier::from_environment(&environment).map_err(|error| Failure::failed(&error))?;
    runtime()?.block_on(serve(run, loading, loaded, Reporting { log_level, notifier }, wall))
}

/// Where the process reports its state.
struct Reporting {
    log_level: LogLevelHandle,
    notifier: Notifier,
}

async fn serve(
    run: &Run,
    mut source: ConfigSource,
    mut loaded: Loaded<AggregatorConfig>,
    Reporting { log_level, notifier }: Reporting,
    wall: Arc<dyn Clock>,
) -> Result<(), Failure> {
    // By default, SIGHUP terminates the process. After a clock reset, a reload can arrive during startup.
    let mut hangups = signal(SignalKind::hangup()).map_err(|error| Failure::failed(&error))?;
    let shutdown = Shutdown::new();
    let dir = loaded.value.state_dir.clone();
    let explain = |failure| account::explain(recover::explain(failure, &dir), &dir);
    let mut promotion = Promotion::default();
    let postgres = loaded.value.postgres()?;
    let mut warning = crash_loop::start(&loaded, wall.now().wall, &shutdown).await;
    let stands_by = postgres.is_some();

    if let Some(postgres) = postgres {
        handle_stop_requests(run, &shutdown)?;
        let standby = Standby {
            source: &mut source,
            loaded: &mut loaded,
            ready_file: run.ready_file.as_deref(),
            hangups: &mut hangups,
            log_level: &log_level,
            notifier: &notifier,
            wall: &wall,
        };
        let promoted = standby.run(postgres, &shutdown).await.map_err(explain);
        let Some(promoted) = warning.before_exit(promoted).await? else { return Ok(()) };
        promotion = promoted;
    }

    let leader = promotion.leader.clone();
    let lead = async {
        let built = notifier.starting(build(loaded, log_level, wall, promotion, &shutdown)).await;
        let aggregator = built.map_err(explain)?;
        if !stands_by {
            handle_stop_requests(run, &shutdown)?;
        }
        aggregator.run(run, source, notifier.clone(), hangups, shutdown.clone()).await
    };
    let outcome = lead.await;

    // After a failed start too, so that a standby takes over at once.
    if let Some(leader) = leader {
        // A request to stop would record a failed run as a clean one.
        if outcome.is_ok() {
            shutdown.ask()
        } else {
            shutdown.fail("aggregator")
        }
        leader.release().await;
    }

    warning.before_exit(outcome).await
}

fn handle_stop_requests(run: &Run, shutdown: &Shutdown) -> Result<(), Failure> {
    shutdown.ask_on_signal().map_err(|error| Failure::failed(&error))?;
    if run.stop_on_stdin_eof {
        shutdown.ask_on_stdin_eof().map_err(|error| Failure::failed(&error))?;
    }
    Ok(())
}

/// Prepares the certificates and the ports. A `standby` has bound the ports, and configured the local CLI.
pub(crate) async fn open_listeners(
    config: &AggregatorConfig,
    paths: &StatePaths,
    standby: Option<Listeners>,
    now: WallTime,
) -> Result<Listeners, Failure> {
    if let Err(error) = quorate_identity::ca::repair::server_files(paths) {
        tracing::error!(
            class = "failure",
            error = quorate_common::error::chain(&error),
            "failed to repair `hosts`"
        );
    }

    certificate::prepare(paths, now);
    let is_new = standby.is_none();
    let listeners = Listeners::open(config, paths, standby, now).await;
    let listeners = listeners.map_err(|error| Failure::failed(&error))?;
    if is_new {
        local_admin::write_config(paths, listeners.ready().grpc);
    }
    Ok(listeners)
}
