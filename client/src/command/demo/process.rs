//! Starts, monitors and stops the demo's child processes.
//!
//! Each has its own process group, so Ctrl-C reaches only the demo, which then stops the agents first. Each also exits
//! when its standard input closes, which happens if the demo is killed.

use super::store::Members;
use anyhow::{Context, anyhow, bail};
use futures_util::future::{FutureExt, join_all, select_all};
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::process::{Child, ChildStdin, Command};

/// After this time a program that was asked to stop is killed.
const STOP_MAX: Duration = Duration::from_secs(10);
/// Timeout for a program that should exit by itself.
const ONCE_MAX: Duration = Duration::from_secs(20);
const LOG_LINES: usize = 10;
const LOG_BYTES: i64 = 8192;
/// The client's environment variables, which must not affect child processes.
const OWN_VARIABLES: [&str; 6] =
    ["QUORATE_CONFIG", "QUORATE_ADDRESS", "QUORATE_CA", "QUORATE_CERT", "QUORATE_KEY", "QUORATE_TIMEOUT"];

/// Runs its arguments, and signals their process group when standard input closes.
const TETHER_SCRIPT: &str = r#"exec 3<&0; (read -r _ <&3; kill 0) & exec "$@" 3<&- </dev/null"#;

/// A command that is independent of the user's settings, and ends when it is dropped.
pub(crate) fn command(program: &Path) -> Command {
    let mut command = Command::new(program);
    for (variable, _) in std::env::vars_os() {
        let name = variable.to_string_lossy();
        if OWN_VARIABLES.contains(&&*name) || name.starts_with("ETCD_") {
            command.env_remove(&variable);
        }
    }
    command.kill_on_drop(true);
    command
}

/// A running child process.
#[derive(Debug)]
pub(crate) struct Program {
    name: String,
    pid: u32,
    child: Child,
    // Held outside of `child`, whose wait() would close it.
    _stdin: Option<ChildStdin>,
    log: PathBuf,
}

impl Program {
    /// Starts a program with its output going to `log`.
    pub(crate) fn start(name: &str, program: &Path, args: &[&OsStr], log: &Path) -> anyhow::Result<Program> {
        let out = File::create(log).with_context(|| format!("failed to create `{}`", log.display()))?;
        let mut child = command(program)
            .args(args)
            .stdin(Stdio::piped())
            .stdout(out.try_clone()?)
            .stderr(out)
            .process_group(0)
            .spawn()
            .map_err(|error| start_failure(program, error))?;
        let pid = child.id().context("program has no process ID")?;
        let stdin = child.stdin.take();
        Ok(Program { name: name.to_owned(), pid, child, _stdin: stdin, log: log.to_owned() })
    }

    /// Starts a program that would not notice the end of its standard input.
    pub(crate) fn start_tethered(
        name: &str,
        program: &Path,
        args: &[&OsStr],
        log: &Path,
    ) -> anyhow::Result<Program> {
        let shell = [OsStr::new("-c"), OsStr::new(TETHER_SCRIPT), OsStr::new("sh"), program.as_os_str()];
        Program::start(name, Path::new("/bin/sh"), &[&shell, args].concat(), log)
    }

    /// Runs a program to completion and fails unless it succeeds.
    pub(crate) async fn once(name: &str, program: &Path, args: &[&OsStr], log: &Path) -> anyhow::Result<()> {
        let mut running = Program::start(name, program, args, log)?;
        let Ok(ended) = tokio::time::timeout(ONCE_MAX, running.child.wait()).await else {
            bail!("{name} did not exit within {} s{}", ONCE_MAX.as_secs(), running.last_words());
        };
        let status = ended?;
        if status.success() { Ok(()) } else { Err(running.ended(status)) }
    }

    /// The process ID.
    pub(crate) fn pid(&self) -> u32 {
        self.pid
    }

    /// Waits for the process to exit. An unrequested exit is always an error.
    pub(crate) async fn died(&mut self) -> anyhow::Error {
        match self.child.wait().await {
            Ok(status) => self.ended(status),
            Err(error) => anyhow::Error::new(error).context(format!("failed to wait for {}", self.name)),
        }
    }

    /// Kills it, and waits for its end.
    pub(crate) async fn kill(&mut self) -> anyhow::Result<()> {
        self.child.kill().await.with_context(|| format!("failed to kill {}", self.name))
    }

    /// Asks it to stop, and fails unless it exits cleanly.
    async fn stop(&mut self) -> anyhow::Result<()> {
        let status = self.terminate().await?;
        if status.success() { Ok(()) } else { Err(self.ended(status)) }
    }

    /// Asks it to stop, and kills it if it does not.
    pub(crate) async fn terminate(&mut self) -> anyhow::Result<ExitStatus> {
        if let Some(status) = self.child.try_wait()? {
            return Err(self.ended(status));
        }

        let pid = i32::try_from(self.pid).ok().and_then(Pid::from_raw).context("process ID out of range")?;

        // The user may have left it suspended with SIGSTOP.
        for signal in [Signal::TERM, Signal::CONT] {
            kill_process(pid, signal).with_context(|| format!("failed to stop {}", self.name))?;
        }

        let Ok(ended) = tokio::time::timeout(STOP_MAX, self.child.wait()).await else {
            self.child.kill().await?;
            bail!("{} did not stop within {} s and was killed", self.name, STOP_MAX.as_secs());
        };
        Ok(ended?)
    }

    fn ended(&self, status: ExitStatus) -> anyhow::Error {
        anyhow!("{} ended with {status}{}", self.name, self.last_words())
    }

    /// The last lines of its log.
    fn last_words(&self) -> String {
        match tail(&self.log) {
            Ok(text) if !text.is_empty() => format!(": {text}"),
            _ => String::new(),
        }
    }
}

fn tail(path: &Path) -> std::io::Result<String> {
    let mut file = File::open(path)?;
    let length = i64::try_from(file.metadata()?.len()).unwrap_or(i64::MAX);
    file.seek(SeekFrom::End(-length.min(LOG_BYTES)))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    Ok(lines[lines.len().saturating_sub(LOG_LINES)..].join(" | "))
}

/// All programs of a demo.
#[derive(Debug, Default)]
pub(crate) struct Programs {
    /// At most one; started first, stopped last.
    pub aggregator: Option<Program>,
    /// Stopped first, all at once.
    pub agents: Vec<Program>,
    /// The hosts' side of rollouts.
    pub rollout_services: Vec<Program>,
    /// The service with a quorum.
    pub members: Option<Members>,
}

impl Programs {
    /// Waits until any of them ends. Never returns while there are none.
    pub(crate) async fn died(&mut self) -> anyhow::Error {
        let programs = self.aggregator.iter_mut().chain(&mut self.agents).chain(&mut self.rollout_services);
        let mut all = Vec::from_iter(programs.map(|program| program.died().boxed()));
        all.extend(self.members.as_mut().map(|members| members.died().boxed()));
        if all.is_empty() {
            return std::future::pending().await;
        }
        select_all(all).await.0
    }

    /// Stops all processes, agents first, and returns the first failure.
    pub(crate) async fn stop(&mut self) -> anyhow::Result<()> {
        let services = join_all(self.rollout_services.iter_mut().map(Program::kill)).await;
        self.rollout_services.clear();
        let members = match self.members.take() {
            Some(members) => members.stop().await,
            None => Ok(()),
        };

        let agents: anyhow::Result<()> =
            join_all(self.agents.iter_mut().map(Program::stop)).await.into_iter().collect();
        let aggregator = match &mut self.aggregator {
            Some(aggregator) => aggregator.stop().await,
            None => Ok(()),
        };
        agents.and(aggregator).and(members).and(services.into_iter().collect())
    }
}

fn start_failure(program: &Path, error: std::io::Error) -> anyhow::Error {
    let is_searched = program.components().count() == 1;
    let program = program.display();
    if is_searched && error.kind() == std::io::ErrorKind::NotFound {
        return anyhow::anyhow!("`{program}` is not on the PATH: install its package or tarball too");
    }
    anyhow::Error::new(error).context(format!("failed to start `{program}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(dir: &Path, name: &str, script: &str) -> Program {
        let args = [OsStr::new("-c"), OsStr::new(script)];
        Program::start(name, Path::new("/bin/sh"), &args, &dir.join(name)).unwrap()
    }

    /// A program that prints `up`, waits, and appends its name to `order` on SIGTERM.
    fn polite(dir: &Path, name: &str) -> Program {
        let script =
            format!("trap 'echo {name} >> order; exit 0' TERM; cd {}; echo up; read -r end", dir.display());
        shell(dir, name, &script)
    }

    async fn until_up(program: &Program) {
        let mut interval = tokio::time::interval(Duration::from_millis(10));
        while tail(&program.log).unwrap() != "up" {
            interval.tick().await;
        }
    }

    #[tokio::test]
    async fn agents_stop_before_the_aggregator() {
        let dir = tempfile::tempdir().unwrap();
        let aggregator = polite(dir.path(), "aggregator");
        let agents: Vec<_> = ["n1", "n2"].iter().map(|name| polite(dir.path(), name)).collect();
        for program in agents.iter().chain([&aggregator]) {
            until_up(program).await;
        }
        let mut programs = Programs { aggregator: Some(aggregator), agents, ..Programs::default() };
        programs.stop().await.unwrap();
        let order = std::fs::read_to_string(dir.path().join("order")).unwrap();
        assert_eq!(order.lines().last(), Some("aggregator"));
        assert_eq!(order.lines().count(), 3);
    }

    #[tokio::test]
    async fn program_exits_when_stdin_closes() {
        let dir = tempfile::tempdir().unwrap();
        let mut program = shell(dir.path(), "a", "read -r end; exit 0");
        program._stdin = None;
        let status =
            tokio::time::timeout(Duration::from_secs(10), program.child.wait()).await.unwrap().unwrap();
        assert!(status.success());
    }

    #[tokio::test]
    async fn tethered_program_ends_when_stdin_closes() {
        let dir = tempfile::tempdir().unwrap();
        let args = [OsStr::new("-c"), OsStr::new("echo up; exec sleep 600")];
        let mut program =
            Program::start_tethered("a", Path::new("sh"), &args, &dir.path().join("log")).unwrap();
        until_up(&program).await;

        program._stdin = None;
        assert!(program.died().await.to_string().contains("SIGTERM"));
    }

    #[tokio::test]
    async fn unexpected_exit_reports_log_tail() {
        let dir = tempfile::tempdir().unwrap();
        let alive = polite(dir.path(), "n1");
        let dying =
            shell(dir.path(), "n2", "for i in 1 2 3 4 5 6 7 8 9 10 11 12; do echo line $i; done; exit 7");
        let mut programs = Programs { agents: vec![alive, dying], ..Programs::default() };
        let error = programs.died().await.to_string();
        assert!(error.starts_with("n2 ended with exit status: 7: line 3 | line 4 |"), "{error}");
        assert!(error.ends_with("| line 12"), "{error}");
        assert!(programs.stop().await.is_err());
    }

    #[tokio::test]
    async fn reports_missing_executable() {
        let dir = tempfile::tempdir().unwrap();
        let error = Program::start("a", Path::new("/no/such"), &[], &dir.path().join("log")).unwrap_err();
        assert_eq!(
            format!("{error:#}"),
            "failed to start `/no/such`: No such file or directory (os error 2)"
        );

        let error = Program::start("a", Path::new("no-such"), &[], &dir.path().join("log")).unwrap_err();
        assert_eq!(error.to_string(), "`no-such` is not on the PATH: install its package or tarball too");
    }
}
