//! `quorate-agent guard`: waits for the node's turn, runs a command, and waits for the proof of return.

use super::journal::Entry;
use super::settings::{Action, Reboot, Settings};
use super::steps::IN_TURN;
use super::{Host, RETRY_PAUSE, Worker, pause};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::config::environment_path;
use quorate_common::program::{FAILURE, Failure};
use quorate_common::quantity::Period;
use quorate_common::terminal::text::clean;
use quorate_proto::current::{GuardRequest, TurnStep};
use std::fs::{DirEntry, File};
use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::time::Duration;
use tonic::Code;

/// `EX_TEMPFAIL`: the command has not run.
const NO_TURN: u8 = 75;
const SHOW_PAUSE: Duration = Duration::from_millis(100);

/// Flags of `guard`.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct GuardArgs {
    /// Reboots after the command.
    #[arg(long, conflicts_with = "end")]
    reboot: bool,
    /// Returns when the turn has begun, so that the caller can do the work.
    #[arg(long, conflicts_with_all = ["end", "command", "reboot"])]
    begin: bool,
    /// Waits for the proof of return after `--begin`, or after a guard that has left its hooks open.
    #[arg(long, conflicts_with = "command")]
    end: bool,
    /// How long the node must then work without a new alert.
    #[arg(long, default_value = "30s", value_name = "DURATION")]
    soak: Period,
    /// The limit on each step, after which people are notified.
    #[arg(long, default_value = "20m", value_name = "DURATION")]
    step_timeout: Period,
    /// The longest wait for the turn.
    #[arg(long, default_value = "6h", value_name = "DURATION")]
    wait_timeout: Period,
    /// The command and its arguments.
    #[arg(last = true, required_unless_present_any = ["begin", "end", "reboot"])]
    command: Vec<String>,
}

struct Guard<'a> {
    worker: Worker<'a>,
    args: &'a GuardArgs,
    has_run: bool,
    last_line: String,
}

impl GuardArgs {
    /// Inside a turn, runs the command in place of this process. A guard there would wait for its own caller.
    pub(crate) fn pass_through(&self) -> Result<(), Failure> {
        if environment_path(IN_TURN).is_none() {
            return Ok(());
        }

        match self.command.split_first() {
            Some((program, arguments)) if !self.reboot => {
                let error = std::process::Command::new(program).args(arguments).exec();
                Err(Failure::Failed(format!("failed to run `{program}`: {error}")))
            }
            _ => Err(Failure::Failed("inside a turn, a guard can only run a command".to_owned())),
        }
    }

    fn action(&self) -> Action {
        // The caller of `--begin` may reboot too, so the same obstacles count.
        let reboot = if self.reboot || self.begin { Reboot::Always } else { Reboot::Never };
        Action { command: self.command.clone(), reboot }
    }
}

pub(crate) async fn guard(host: &Host, args: &GuardArgs) -> Result<(), Failure> {
    let settings = Settings::load(&host.settings).map_err(Failure::Configuration)?;
    if args.reboot && settings.hook.values().any(|hook| !hook.after.is_empty()) {
        let advice = "use `quorate rollout start reboot`, or `--begin` and `--end`";
        return Err(Failure::Failed(format!("`--reboot` cannot run this host's `after` hooks: {advice}")));
    }

    let (id, mut worker, _lock) =
        if args.end { take_up(host) } else { begin(host) }.map_err(Failure::Failed)?;
    let mut request = GuardRequest::default();
    request.id = id;
    request.soak = args.soak.duration().try_into().ok();
    request.timeout = args.step_timeout.duration().try_into().ok();
    worker.request.guard = Some(request);
    worker.request.switchovers = settings.switchover_kinds();

    let output = worker.journal.output.clone();
    let mut offset = 0;
    let show = async {
        loop {
            output.show_from(&mut offset).ok();
            tokio::time::sleep(SHOW_PAUSE).await;
        }
    };

    let mut guard = Guard { worker, args, has_run: args.end, last_line: String::new() };
    let result = tokio::select! {
        result = guard.run() => result,
        never = show => never,
    };
    output.show_from(&mut offset).ok();

    if !needs_end(&guard.worker.journal.entry) {
        guard.worker.journal.remove();
    }
    result
}

/// A guard's ID, its worker, and the lock that shows it to be running.
type Opened<'a> = (String, Worker<'a>, File);

fn begin(host: &Host) -> Result<Opened<'_>, String> {
    open(host, &format!("{:016x}", RandomState::new().hash_one(0)))
}

fn open<'a>(host: &'a Host, id: &str) -> Result<Opened<'a>, String> {
    let worker = Worker::open(host, &format!("guard-{id}"))?;
    let output = &worker.journal.output;
    let lock =
        output.writer().map_err(|error| format!("failed to open `{}`: {error}", output.path.display()))?;
    lock.try_lock().map_err(|error| format!("failed to lock `{}`: {error}", output.path.display()))?;
    Ok((id.to_owned(), worker, lock))
}

/// Opens the newest turn that its guard has left unfinished.
fn take_up(host: &Host) -> Result<Opened<'_>, String> {
    let mut files: Vec<DirEntry> = host.directory.read_dir().into_iter().flatten().flatten().collect();
    files.sort_by_cached_key(|file| file.metadata().and_then(|it| it.modified()).ok());

    let names: Vec<String> = files.iter().rev().flat_map(|file| file.file_name().into_string()).collect();
    let ids = names.iter().filter_map(|name| name.strip_prefix("guard-")?.strip_suffix(".json"));
    let found = ids.flat_map(|id| open(host, id)).find(|(_, worker, _)| needs_end(&worker.journal.entry));
    let (id, mut worker, lock) = found.ok_or("no turn has begun: run `quorate-agent guard --begin` first")?;

    let journal = &mut worker.journal;
    let is_with_caller = std::mem::take(&mut journal.entry.is_with_caller);
    if journal.is_running() {
        journal.end(if is_with_caller { Ok(()) } else { Err("its guard was interrupted".to_owned()) });
    }
    Ok((id, worker, lock))
}

fn needs_end(entry: &Entry) -> bool {
    entry.is_with_caller || !entry.open_hooks.is_empty()
}

impl Guard<'_> {
    async fn run(&mut self) -> Result<(), Failure> {
        let Err(why) = self.follow().await else { return Ok(()) };
        say(&why);
        if !self.has_run
            && let Err(error) = self.undo().await
        {
            say(&error);
        }
        if needs_end(&self.worker.journal.entry) {
            say(
                "the `after` hooks have not run: resume or cancel the rollout, and run `quorate-agent guard --end`",
            );
        }

        let code =
            if self.has_run { self.worker.journal.entry.exit_code.unwrap_or(FAILURE) } else { NO_TURN };
        Err(Failure::Verdict(code))
    }

    /// Also reports that, so that the node is released.
    async fn undo(&mut self) -> Result<(), String> {
        if self.worker.journal.entry.step_id.is_empty() {
            return Ok(());
        }

        self.worker.undo().await?;
        tokio::time::sleep(RETRY_PAUSE).await;
        drop(self.worker.poll().await);
        Ok(())
    }

    async fn follow(&mut self) -> Result<(), String> {
        let action = self.args.action();
        let mut waiting_since = SystemClock.now().boot;
        loop {
            let patience = if self.has_run { self.args.step_timeout } else { self.args.wait_timeout };
            if SystemClock.now().boot.since(waiting_since) > patience.duration() {
                return Err(format!("gave up after {patience}"));
            }

            let response = match self.worker.poll().await {
                Ok(response) => response,
                Err(status) => {
                    self.wait_after(&status).await?;
                    continue;
                }
            };

            match response.step() {
                TurnStep::Done => {
                    say("the node is back");
                    return Ok(());
                }
                TurnStep::Dropped => return self.undo().await.and(Err(response.detail)),
                TurnStep::Failed => return Err(format!("{}; see `quorate rollout status`", response.detail)),
                TurnStep::Idle => self.worker.undo().await?,
                TurnStep::Run if self.args.begin => {
                    self.worker.journal.entry.is_with_caller = true;
                    self.worker.journal.begin(&response)?;
                    drop(self.worker.poll().await);
                    return Ok(());
                }
                _ => {}
            }

            if self.worker.is_new(&response) {
                self.has_run |= response.step() == TurnStep::Run;
                self.worker.take(&response, Some(&action)).await;
            } else {
                self.explain(&response.detail);
                tokio::time::sleep(pause(&response)).await;
            }

            // During the turn, the aggregator keeps the time.
            if response.step() != TurnStep::Idle {
                waiting_since = SystemClock.now().boot;
            }
        }
    }

    /// Fails if waiting cannot help.
    async fn wait_after(&mut self, status: &tonic::Status) -> Result<(), String> {
        match status.code() {
            Code::Unimplemented => return Err("the aggregator has no rollouts: upgrade it".to_owned()),
            Code::InvalidArgument => return Err(status.message().to_owned()),
            _ => self.explain(status.message()),
        }
        tokio::time::sleep(RETRY_PAUSE).await;
        Ok(())
    }

    fn explain(&mut self, why: &str) {
        if !why.is_empty() && why != self.last_line {
            say(&format!("waiting: {why}"));
            why.clone_into(&mut self.last_line);
        }
    }
}

fn say(line: &str) {
    writeln!(std::io::stderr(), "quorate-agent: {}", clean(line)).ok();
}
