//! Builds and runs the agent. The only module that depends on every pipeline stage.

mod address;
mod checks;
mod configuration;
mod containers;
mod damage;
mod discover;
mod edges;
mod empty_files;
mod logs;
mod receiver;
mod reload;
mod restarts;
mod scrape;
mod script_sources;
mod serving;
mod sources;
mod turns;

use crate::backfill::Backfiller;
use crate::cli::{Cli, Command, Common, OnceFormat, RolloutCommand, Run};
use crate::config::AgentConfig;
use crate::encode::TickBuilder;
use crate::renew::Renewer;
use crate::requests::RequestHandler;
use crate::send::{SendStatus, Sender};
use crate::session::AgentInfo;
use crate::spool::{Log, Spool, SpoolWorker};
use crate::{doctor, enrol, epoch, identity, once, recorder, sample};
use configuration::{apply, check, configure, configure_for_start};
use quorate_common::backoff::Backoff;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::config::{Environment, load_with_drop_ins};
use quorate_common::disk::SystemDisk;
use quorate_common::lock::StateLock;
use quorate_common::model::session::Epoch;
use quorate_common::program::{Failure, print};
use quorate_common::rng::SystemRng;
use quorate_common::service::Service;
use quorate_common::shutdown::Shutdown;
use quorate_common::systemd::{Notifier, Progress, Pulse};
use quorate_common::telemetry;
use quorate_common::{account, atomic_file, damaged};
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};

/// Deadline for a graceful shutdown.
const STOP_DEADLINE: Duration = Duration::from_secs(5);
/// Capacity of the queue to the encoder. Sampling skips a tick when it is full.
const ROUNDS_MAX: usize = 4;
/// Sampling or sending counts as hung when a round is this late. The sender consumes every round, connected or not, so
/// none of its steps may wait longer for the aggregator.
const HANG_MIN: Duration = Duration::from_secs(15);

/// Runs the subcommand given on the command line.
pub(crate) fn main(mut cli: Cli) -> Result<(), Failure> {
    locate_config(&mut cli);
    match cli.command {
        None => start(&cli.run),
        Some(Command::Run(run)) => start(&run),
        Some(Command::Doctor { json, common }) => examine(&common, json),
        Some(Command::CheckConfig { common }) => check(&common),
        Some(Command::Discover { verify: true, common, .. }) => discover::verify(&common),
        Some(Command::Discover { write, common, .. }) => discover::command(&common, write),
        Some(Command::SetAddress(flags)) => address::set(&flags),
        Some(Command::Rollout(command)) => turns::rollout(&command),
        Some(Command::Guard { args, flags }) => turns::guard(&args, &flags),
        Some(Command::Enroll { args, no_start, common }) => enroll(&args, no_start, &common),
    }
}

/// Fills in the default of `--config`, and makes fatal errors follow the log format.
fn locate_config(cli: &mut Cli) {
    let is_daemon = matches!(cli.command, None | Some(Command::Run(_)));
    let is_check = matches!(cli.command, Some(Command::CheckConfig { .. } | Command::Doctor { .. }));

    let common = match &mut cli.command {
        // `--once` works for any user, whatever state the service is in.
        None if cli.run.once => return,
        Some(Command::Run(run)) if run.once => return,
        None => &mut cli.run.common,
        Some(Command::Run(run)) => &mut run.common,
        Some(Command::SetAddress(flags)) => &mut flags.common,
        Some(Command::Rollout(RolloutCommand::Disable)) => return,
        Some(
            Command::Guard { flags, .. }
            | Command::Rollout(
                RolloutCommand::Enable { flags, .. }
                | RolloutCommand::Check(flags)
                | RolloutCommand::Run(flags),
            ),
        ) => &mut flags.common,
        Some(
            Command::Enroll { common, .. }
            | Command::Doctor { common, .. }
            | Command::CheckConfig { common }
            | Command::Discover { common, .. },
        ) => common,
    };

    common.config = match common.config.take() {
        None if is_check => Service::AGENT.default_config(),
        given => Service::AGENT.config(given.as_deref(), common.dir.as_deref()),
    };
    telemetry::format_fatal_errors("agent", common.config.as_deref(), common.log_format, is_daemon);
}

fn start(run: &Run) -> Result<(), Failure> {
    let (config, unread) = configure_for_start(&run.common)?;
    if run.once {
        return print_once(&config, run.format);
    }

    let environment = Environment::capture();
    let log_level = telemetry::start(config.log, &environment).map_err(|error| Failure::failed(&error))?;
    let notifier = Notifier::from_environment(&environment).map_err(|error| Failure::failed(&error))?;

    // Before any other thread starts, so that all of them inherit the user.
    if let Some(owner) = Service::AGENT.account(&config.state_dir) {
        owner.enter()?;
    }

    telemetry::write_in_background(config.log, &environment).map_err(|error| Failure::failed(&error))?;
    let runtime = runtime()?;
    let result = runtime.block_on(async {
        let shutdown = Shutdown::new();

        // Install the handler first: by default SIGHUP terminates the process.
        let hangups = signal(SignalKind::hangup()).map_err(|error| Failure::failed(&error))?;
        let (publish, current) = watch::channel(Arc::new(config.clone()));
        let agent = build(config.clone(), current, &shutdown)
            .map_err(|failure| account::explain(failure, &config.state_dir))?;
        shutdown.spawn(
            "damaged files",
            damage::report(config.state_dir.clone(), agent.samples.clone(), shutdown.clone()),
        );

        let empty =
            empty_files::report(run.common.clone(), unread, publish.subscribe(), agent.samples.clone());
        shutdown.watch("empty files", empty);

        let reload = reload::Reload {
            common: run.common.clone(),
            config,
            publish,
            log_level,
            notifier: notifier.clone(),
            samples: agent.samples.clone(),
        };
        shutdown.spawn("reload", reload.run(hangups, shutdown.clone()));
        shutdown.ask_on_signal().map_err(|error| Failure::failed(&error))?;

        if run.stop_on_stdin_eof {
            shutdown.ask_on_stdin_eof().map_err(|error| Failure::failed(&error))?;
        }

        agent.run(notifier, shutdown).await
    });

    // Lets a write finish, but does not wait for a hung mount.
    runtime.shutdown_timeout(Duration::from_secs(5));
    result
}

/// Runs `doctor` as the agent's user, even if the configuration is invalid.
fn examine(common: &Common, json: bool) -> Result<(), Failure> {
    let environment = Environment::capture();
    let read = || {
        let loaded = load_with_drop_ins::<AgentConfig>("agent", common.config.as_deref(), &environment);
        let scrape = loaded.as_ref().ok().map(|loaded| loaded.value.scrape.resolved(loaded));
        let files = loaded.as_ref().map(|loaded| loaded.files.clone()).unwrap_or_default();
        let script_errors = loaded.as_ref().map(script_sources::errors).unwrap_or_default();
        let mut examined =
            doctor::Examination::new(loaded.map(|loaded| loaded.value), |config| apply(common, config));
        examined.errors.extend(script_errors);
        match scrape {
            Some(Ok(scrape)) => examined.config.scrape = scrape,
            Some(Err(error)) => examined.errors.extend(error.problems.iter().map(ToString::to_string)),
            None => {}
        }
        (examined, files)
    };

    if let Some(owner) = Service::AGENT.account(&read().0.config.state_dir) {
        owner.enter()?;
    }

    let (examined, files) = read();
    let runtime = runtime()?;
    let mut report = runtime.block_on(examined.run(&environment, &SystemClock));

    // A hung DNS lookup or mount must not delay the exit.
    runtime.shutdown_background();
    if examined.errors.is_empty() {
        let files = examined.config.scrape.jobs().describe_config(Service::AGENT, &files);
        let findings = report.findings.iter_mut().filter(|finding| finding.check == "configuration");
        for finding in findings {
            finding.text = files.join("; ");
        }
    }

    doctor::print_report(&report, json, &environment).map_err(|error| Failure::failed(&error))?;
    match report.flattened().exit_code() {
        0 => Ok(()),
        code => Err(Failure::Verdict(code)),
    }
}

fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(5)
        .build()
        .map_err(|error| Failure::failed(&error))
}

fn print_once(config: &AgentConfig, format: OnceFormat) -> Result<(), Failure> {
    let format = match format {
        OnceFormat::Text => once::Format::Prometheus,
        OnceFormat::Json => once::Format::Json,
    };
    let mut out = std::io::stdout().lock();
    once::once_at(&config.sample, &config.path, Arc::new(SystemClock), format, &mut out)
        .map_err(|error| Failure::failed(&error))
}

/// Runs `enroll`, then starts the service.
fn enroll(args: &enrol::Args, no_start: bool, common: &Common) -> Result<(), Failure> {
    let (config, _) = configure_for_start(common)?;
    telemetry::start_quietly(config.log, &Environment::capture()).map_err(|error| Failure::failed(&error))?;

    // Before switching users: only root may be able to read the token file.
    let request = args.resolve().map_err(|error| Failure::failed(&error))?;
    let dir = &config.state_dir;
    let outcome = Service::AGENT.with_state(dir, || {
        runtime()?
            .block_on(enrol::ensure(&request, dir, &SystemClock))
            .map_err(|error| Failure::failed(&error))
    })?;
    if let enrol::Outcome::Enrolled(enrolled) = &outcome {
        tracing::info!(class = "success", node = enrolled.name, dir = %dir.display(), "enrolled");
    }

    print(&outcome.to_string());
    if !outcome.is_changed() {
        print(
            "Its name, cluster and labels are unchanged. To change the last two, use `quorate nodes edit`.",
        );
    }

    if !no_start && Service::AGENT.start(dir, outcome.is_changed())? {
        print("quorate-agent is running and enabled at boot.");
    } else {
        let command = Service::AGENT.start_command(dir, common.config.as_deref());
        print(&format!(
            "Start the agent, or restart it if it runs with an earlier identity:\n\n  {command}\n"
        ));
    }

    print("Next, on the aggregator's host: quorate status");
    Ok(())
}

/// An agent that is ready to run.
struct Agent {
    sender: Sender,
    backfiller: Option<Backfiller>,
    renewer: Renewer,
    progress: Progress,
    standing: watch::Receiver<SendStatus>,
    samples: sample::Inbox,
    _lock: StateLock,
}

/// Loads state but does not connect: start-up must not depend on the aggregator.
fn build(
    config: AgentConfig,
    current: watch::Receiver<Arc<AgentConfig>>,
    shutdown: &Shutdown,
) -> Result<Agent, Failure> {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let paths = enrol::paths(&config.state_dir);
    identity::look(&paths).map_err(|error| Failure::failed(&error))?;

    // Lock before changing anything in the directory.
    let lock = StateLock::take(&config.state_dir).map_err(|error| Failure::failed(&error))?;
    let renewer = renewer(&config, clock.clone())?;
    let epoch = damage::begin_epoch(&config.state_dir)?;
    let boot_id = epoch::boot_id_at(&config.path.procfs).map_err(|error| Failure::failed(&error))?;
    let facts = sample::host_facts_at(&config.path);
    let me = AgentInfo { epoch, boot_id, interval_ms: config.sample.interval_ms, facts };
    let worker = spool_worker(&config, (me.epoch, me.boot_id), shutdown);

    let (rounds, inbox) = mpsc::channel(ROUNDS_MAX);
    let pulse = Pulse::default();
    let (standing, shown) = watch::channel(SendStatus::default());
    let recorder = recorder::Shared::begin(config.recorder);
    let tap = recorder.clone().map(|shared| Box::new(shared) as _);
    let outlet = sample::Outlet { rounds, tap, budget: Some(config.budget) };

    let directories = sample::Directories { root: &config.path, state: Some(&config.state_dir) };
    let sampling = sample::start_in(&config.sample, &directories, clock.clone(), outlet, shutdown)
        .map_err(|error| Failure::failed(&error))?;
    let round_max = Duration::from_millis(config.sample.interval_ms.into()) + HANG_MIN;
    let progress =
        Progress::default().with("sampling", sampling.pulse(), round_max).with("sending", &pulse, round_max);

    let backfiller = worker.clone().map(|spool_worker| Backfiller {
        keeper: spool_worker,
        standing: shown.clone(),
        tls: renewer.identity.shown(),
        clock: clock.clone(),
        rng: Box::new(SystemRng),
        backoff: Backoff::default(),
    });

    shutdown
        .spawn("selection", reload::follow_selection(sampling.clone(), current.clone(), shutdown.clone()));
    let samples = sampling.inbox();
    let containers = sampling.containers.clone();

    let answerer = RequestHandler::new(
        renewer.identity.shown(),
        sampling,
        (recorder, config.evidence),
        shutdown.clone(),
    );
    let sources = sources::Sources::new(current, samples, &answerer, clock.clone());
    sources.start(containers, shutdown);
    logs::start(&sources, shown.clone(), &renewer.identity, shutdown);

    let sender = Sender {
        me,
        aggregators: renewer.aggregators.subscribe(),
        tls: renewer.identity.shown(),
        life: renewer.identity.lives(),
        expired: renewer.expired.clone(),
        rounds: inbox,
        answerer: answerer.with_paths(config.path),
        spool: Spool::new(config.spool).with_state_dir(&config.state_dir),
        keeper: worker,
        kept: 0,
        clock,
        rng: Box::new(SystemRng),
        cutter: TickBuilder::default(),
        backoff: Backoff::default(),
        was_live: false,
        pulse,
        standing,
    };

    Ok(Agent {
        sender,
        backfiller,
        renewer,
        progress,
        standing: shown,
        samples: sources.samples,
        _lock: lock,
    })
}

/// Starts the disk spool, unless it is disabled.
fn spool_worker(config: &AgentConfig, me: (Epoch, [u8; 16]), shutdown: &Shutdown) -> Option<SpoolWorker> {
    let size_max = config.spool.size_max.bytes();
    let directory = config.state_dir.join("spool");
    if let Err(error) = enrol::discard_stale_spool(&config.state_dir, &directory) {
        tracing::warn!(class = "failure", %error, "failed to remove the spool of an earlier enrolment");
    }

    let open = move || -> std::io::Result<Log> {
        atomic_file::create_directory(&directory)?;
        let mut log = Log::open(Arc::new(SystemDisk), &directory, size_max, me, Box::new(SystemRng))?;
        if !log.verify() {
            damaged::mark(&directory);
        }
        Ok(log)
    };
    (size_max > 0).then(|| SpoolWorker::start_in(Some(config.state_dir.join("spool")), open, shutdown))
}

fn renewer(config: &AgentConfig, clock: Arc<dyn Clock>) -> Result<Renewer, Failure> {
    let paths = enrol::paths(&config.state_dir);
    let identity = damage::load_identity(paths)?;
    let is_configured = !config.aggregators.is_empty();
    let aggregators = match is_configured {
        true => config.aggregators.clone(),
        false => damage::read_aggregators(&identity.paths)?,
    };
    let aggregators = watch::Sender::new(aggregators.into());
    let expired = Arc::default();
    Ok(Renewer { identity, aggregators, is_configured, expired, clock, rng: Box::new(SystemRng) })
}

impl Agent {
    async fn run(self, notifier: Notifier, shutdown: Shutdown) -> Result<(), Failure> {
        let Agent { sender, backfiller, renewer, progress, standing, _lock, .. } = self;
        tracing::info!(
            class = "success",
            aggregators = sender.aggregators.borrow().join(", "),
            "agent started"
        );

        let session = standing.clone();
        let assigned = sender.answerer.records.1.clone();
        let peer = move || session.borrow().peer.clone();
        shutdown.spawn("renew", renewer.run_following(peer, assigned, shutdown.clone()));
        shutdown.spawn("send", sender.run(shutdown.clone()));

        if let Some(backfiller) = backfiller {
            shutdown.spawn("backfill", backfiller.run(shutdown.clone()));
        }

        let status = move || standing.borrow().to_string();
        shutdown.spawn("notify", notifier.clone().report(progress, status, shutdown.clone()));
        shutdown.asked().await;
        tracing::info!(class = "action", "stopping");
        let finished = notifier.stopping(shutdown.finished(STOP_DEADLINE)).await;

        if let Some(part) = shutdown.failed() {
            return Err(Failure::Failed(format!("`{part}` failed, see above")));
        }

        if finished {
            Ok(())
        } else {
            Err(Failure::Failed(format!("some tasks were still running after {} s", STOP_DEADLINE.as_secs())))
        }
    }
}
