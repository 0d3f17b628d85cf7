//! What a host does in each step of its turn.

use super::journal::Journal;
use super::settings::{Action, Reboot, Settings};
use super::{Host, RETRY_PAUSE};
use crate::config::AgentConfig;
use crate::edges::host_addresses;
use crate::epoch::boot_id_at;
use crate::upkeep::{Inspection, inspect, inspect_and_test, is_package_manager_busy};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::error::chain;
use quorate_common::model::time::BootTime;
use quorate_common::quantity::Period;
use quorate_proto::current::{PollTurnResponse, TurnStep};
use rustix::process::{Pid, Signal, kill_process_group};
use std::net::IpAddr;
use std::process::{ExitStatus, Stdio};
use tokio::process::{Child, Command};

/// Tells a guard that its node has its turn already.
pub(super) const IN_TURN: &str = "QUORATE_TURN";
/// If the checks at the start of a step take longer, it needs a new verdict.
const VERDICT_AGE_MAX: Period = Period::from_secs(30);
const REBOOT_TIMEOUT: Period = Period::from_secs(300);
/// Below the default timeout of a step, so that the failure names its cause.
const PACKAGE_LOCK_TIMEOUT: Period = Period::from_secs(900);
const ENVIRONMENT: [(&str, &str); 5] = [
    ("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"),
    ("HOME", "/root"),
    ("LC_ALL", "C.UTF-8"),
    ("DEBIAN_FRONTEND", "noninteractive"),
    ("NEEDRESTART_SUSPEND", "1"),
];

pub(super) struct Steps<'a> {
    pub host: &'a Host,
    pub node: &'a str,
    pub journal: &'a mut Journal,
}

impl Steps<'_> {
    /// `own` is a guard's action, which runs in its caller's environment.
    pub(super) async fn take(
        &mut self,
        response: &PollTurnResponse,
        own: Option<&Action>,
    ) -> Result<(), String> {
        let settings = Settings::load(&self.host.settings)?;
        let action = own.or(settings.action.get(&response.action));
        let action = action.ok_or_else(|| format!("it has no action `{:.80}`", response.action));

        match response.step() {
            TurnStep::Prepare => self.prepare(&settings, action?, &response.successors).await,
            TurnStep::Run => self.run(action?, own.is_some()).await,
            TurnStep::Reboot => self.reboot(&settings, &response.successors).await,
            _ => self.finish().await,
        }
    }

    /// All that can be tried while the services still run.
    async fn prepare(
        &mut self,
        settings: &Settings,
        action: &Action,
        successors: &[String],
    ) -> Result<(), String> {
        self.journal.entry.boot_id = self.boot_id()?;
        self.journal.entry.wants_reboot = false;

        let began = SystemClock.now().boot;
        self.require_no_obstacle(action.reboot != Reboot::Never).await?;
        if is_outdated(began) {
            self.journal.give_back();
            return Ok(());
        }

        self.switch_over(settings, successors).await?;

        for (name, hook) in &settings.hook {
            if !hook.after.is_empty() {
                self.journal.entry.open_hooks.insert(name.clone());
                self.journal.save()?;
            }
            self.run_limited(&hook.before, hook.timeout)
                .await
                .map_err(|why| format!("hook {name}: {why}"))?;
        }

        self.journal.entry.may_run = true;
        Ok(())
    }

    async fn switch_over(&self, settings: &Settings, successors: &[String]) -> Result<(), String> {
        let own = host_addresses(&(self.host.agent_config)()?.path);
        let preferred: Vec<IpAddr> = successors.iter().flat_map(|address| address.parse()).collect();
        for (name, check) in &settings.switchover {
            // A member that a hook has stopped has no role.
            if !self.journal.entry.open_hooks.is_empty() && check.refuses_connection().await {
                self.journal.output.note(&format!("switchover {name}: the member is stopped"));
                continue;
            }

            let done = check
                .switch_over(&own, &preferred)
                .await
                .map_err(|why| format!("switchover {name}: {why}"))?;
            self.journal.output.note(&format!("switchover {name}: {done}"));
        }
        Ok(())
    }

    /// It has no timeout, because a killed package manager leaves more damage than a slow one.
    async fn run(&mut self, action: &Action, is_callers: bool) -> Result<(), String> {
        // That boot would pass for the one that the work needs.
        if self.boot_id()? != self.journal.entry.boot_id {
            return Err("the host has rebooted since its turn began".to_owned());
        }

        if let Some((program, arguments)) = action.command.split_first() {
            let command = if is_callers { Command::new(program) } else { isolated(program) };
            let status = self.spawn(command, arguments)?.wait().await.map_err(|error| error.to_string())?;
            self.journal.entry.exit_code =
                status.code().and_then(|code| u8::try_from(code).ok()).filter(|it| *it > 0);
            succeeded(status)?;
        }

        self.journal.entry.wants_reboot = match action.reboot {
            Reboot::Never => false,
            Reboot::IfNeeded => inspection(self.host, inspect).await?.due.needs_reboot() != Some(false),
            Reboot::Always => true,
        };
        Ok(())
    }

    async fn reboot(&mut self, settings: &Settings, successors: &[String]) -> Result<(), String> {
        if !self.journal.entry.wants_reboot {
            return Err("its action has not asked for a reboot".to_owned());
        }
        if self.boot_id()? != self.journal.entry.boot_id {
            return Ok(());
        }

        let began = SystemClock.now().boot;

        // An upgrade may have broken a configuration, or filled `/boot`.
        self.require_no_obstacle(true).await?;

        // A role may have come back during the work.
        self.switch_over(settings, successors).await?;

        if is_outdated(began) {
            self.journal.give_back();
            return Ok(());
        }

        match self.status_of(&settings.reboot_command, REBOOT_TIMEOUT).await? {
            // The shutdown itself may end the command.
            status if status.code().is_none() => Ok(()),
            status => succeeded(status),
        }
    }

    /// Runs the open `after` hooks, in reverse order.
    pub(super) async fn finish(&mut self) -> Result<(), String> {
        while let Some(name) = self.journal.entry.open_hooks.last().cloned() {
            if let Some(hook) = Settings::load(&self.host.settings)?.hook.get(&name) {
                self.run_limited(&hook.after, hook.timeout)
                    .await
                    .map_err(|why| format!("hook {name}: {why}"))?;
            }

            self.journal.entry.open_hooks.remove(&name);
            self.journal.save()?;
        }
        Ok(())
    }

    async fn require_no_obstacle(&self, may_reboot: bool) -> Result<(), String> {
        self.wait_for_package_manager().await?;

        let mut obstacles = inspection(self.host, inspect_and_test).await?.obstacles;
        obstacles.retain(|obstacle| may_reboot || !obstacle.needs_reboot);
        let Some((first, others)) = obstacles.split_first() else { return Ok(()) };

        for obstacle in others {
            self.journal.output.note(&obstacle.to_string());
        }
        Err(format!("it may not come back: {first}"))
    }

    async fn wait_for_package_manager(&self) -> Result<(), String> {
        let config = (self.host.agent_config)()?;
        if config.map.instances_only || !is_package_manager_busy(&config.path) {
            return Ok(());
        }

        self.journal.output.note("waiting for the package manager to end");
        let released = tokio::time::timeout(PACKAGE_LOCK_TIMEOUT.duration(), async {
            while is_package_manager_busy(&config.path) {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        });
        released.await.map_err(|_| {
            format!("the package manager still runs after {PACKAGE_LOCK_TIMEOUT}: find it with `lslocks`")
        })
    }

    fn boot_id(&self) -> Result<[u8; 16], String> {
        boot_id_at(&(self.host.agent_config)()?.path.procfs).map_err(|error| chain(&error))
    }

    async fn run_limited(&self, words: &[String], timeout: Period) -> Result<(), String> {
        succeeded(self.status_of(words, timeout).await?)
    }

    async fn status_of(&self, words: &[String], timeout: Period) -> Result<ExitStatus, String> {
        let Some((program, arguments)) = words.split_first() else { return Ok(ExitStatus::default()) };
        let mut child = self.spawn(isolated(program), arguments)?;
        if let Ok(status) = tokio::time::timeout(timeout.duration(), child.wait()).await {
            return status.map_err(|error| error.to_string());
        }

        if let Some(leader) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            kill_process_group(leader, Signal::KILL).ok();
        }
        Err(format!("`{program}` did not end within {timeout}"))
    }

    fn spawn(&self, mut command: Command, arguments: &[String]) -> Result<Child, String> {
        let output = &self.journal.output;
        let writer = || {
            output.writer().map_err(|error| format!("failed to open `{}`: {error}", output.path.display()))
        };

        command.args(arguments).stdout(writer()?).stderr(writer()?);
        command.envs([
            ("QUORATE_NODE", self.node),
            ("QUORATE_ACTION", &self.journal.entry.action),
            (IN_TURN, "1"),
        ]);
        command
            .spawn()
            .map_err(|error| format!("failed to run `{}`: {error}", command.as_std().get_program().display()))
    }
}

fn is_outdated(verdict: BootTime) -> bool {
    SystemClock.now().boot.since(verdict) > VERDICT_AGE_MAX.duration()
}

/// Inspects the host as it is now.
async fn inspection(host: &Host, read: fn(&AgentConfig) -> Inspection) -> Result<Inspection, String> {
    let config = (host.agent_config)()?;
    tokio::task::spawn_blocking(move || read(&config)).await.map_err(|error| error.to_string())
}

/// A command that is the same for the service and for any guard.
fn isolated(program: &str) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs(ENVIRONMENT).current_dir("/").stdin(Stdio::null()).process_group(0);
    command
}

fn succeeded(status: ExitStatus) -> Result<(), String> {
    match status.code() {
        Some(0) => Ok(()),
        Some(code) => Err(format!("the command exited with {code}")),
        None => Err(format!("the command ended by {status}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_closed_port_means_a_stopped_member() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let url = format!("patroni://{}", socket.local_addr().unwrap());
        let tables = serde_json::json!({"switchover": {"db": {"name": "db", "url": url}}});
        let settings: Settings = serde_json::from_value(tables).unwrap();
        assert!(settings.switchover["db"].refuses_connection().await);

        let _silent = socket.listen(1).unwrap();
        assert!(!settings.switchover["db"].refuses_connection().await);
    }
}
