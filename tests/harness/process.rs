//! A child process that is tied to its owner by standard input, with its output captured in files.

use crate::wait::{WAIT_MAX, until};
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsStr;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use tokio::process::{Child, ChildStdin, Command};

/// Removed from the environment, so the developer's settings do not affect the programs under test.
const VARIABLES: [&str; 14] = [
    "LOG_LEVEL",
    "QUORATE_LOG__LEVEL",
    "QUORATE_LOG__FORMAT",
    "DATABASE_URL",
    "REDIS_URL",
    "QUORATE_CONFIG",
    "QUORATE_ADDRESS",
    "QUORATE_CA",
    "QUORATE_CERT",
    "QUORATE_KEY",
    "QUORATE_TIMEOUT",
    "NOTIFY_SOCKET",
    "WATCHDOG_USEC",
    "WATCHDOG_PID",
];

/// A running process. Dropping it kills it, even if it is stopped by a signal.
#[derive(Debug)]
pub struct Process {
    /// Its name in messages, and the stem of its output files.
    pub name: String,
    /// Its process ID.
    pub pid: u32,
    child: Child,
    stdin: Option<ChildStdin>,
    pub(crate) log: PathBuf,
}

/// The result of a finished process.
#[derive(Debug)]
pub struct Ended {
    /// Its exit code; `None` if a signal ended it.
    pub code: Option<i32>,
    /// What it wrote to standard output.
    pub stdout: String,
    /// What it wrote to standard error.
    pub stderr: String,
}

impl Process {
    /// Starts `program`, appending its stdout to `<name>.out` and its stderr to `<name>.log` in `dir`.
    pub fn start(dir: &Path, name: &str, program: &Path, args: &[&OsStr]) -> Process {
        Process::start_with(dir, name, program, args, &[])
    }

    /// Like `start`, with environment variables.
    pub fn start_with(
        dir: &Path,
        name: &str,
        program: &Path,
        args: &[&OsStr],
        variables: &[(&str, &str)],
    ) -> Process {
        let (out, log) = (dir.join(format!("{name}.out")), dir.join(format!("{name}.log")));
        let open = |path: &Path| File::options().append(true).create(true).open(path).unwrap();
        let mut command = Command::new(program);
        for variable in VARIABLES {
            command.env_remove(variable);
        }
        let child = command
            .args(args)
            .envs(variables.iter().copied())
            .stdin(Stdio::piped())
            .stdout(open(&out))
            .stderr(open(&log))
            .kill_on_drop(true)
            .spawn();
        let mut child = child.unwrap_or_else(|error| panic!("{name}: {}: {error}", program.display()));
        let (pid, stdin) = (child.id().unwrap(), child.stdin.take());
        Process { name: name.to_owned(), pid, child, stdin, log }
    }

    /// Runs `program` to completion.
    pub async fn run(dir: &Path, name: &str, program: &Path, args: &[&OsStr]) -> Ended {
        let mut process = Process::start(dir, name, program, args);
        let code = process.ended().await.code();
        let read = |path: PathBuf| String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned();
        let files = (dir.join(format!("{name}.out")), dir.join(format!("{name}.log")));
        let ended = Ended { code, stdout: read(files.0.clone()), stderr: read(files.1.clone()) };
        // The next process of this name begins with empty files.
        std::fs::remove_file(files.0).unwrap();
        std::fs::remove_file(files.1).unwrap();
        ended
    }

    /// Waits for it to exit.
    pub async fn ended(&mut self) -> ExitStatus {
        let ended = tokio::time::timeout(WAIT_MAX, self.child.wait()).await;
        ended.unwrap_or_else(|_| panic!("{} did not end within {WAIT_MAX:?}", self.name)).unwrap()
    }

    /// Asserts that it has not exited.
    pub fn assert_running(&mut self) {
        if let Some(status) = self.child.try_wait().unwrap() {
            panic!("{} ended with {status}", self.name);
        }
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(i32::try_from(self.pid).unwrap()).unwrap();
        kill_process(pid, signal).unwrap_or_else(|error| panic!("{}: {error}", self.name));
    }

    /// Sends SIGKILL, so there is no clean shutdown.
    pub fn kill(&self) {
        self.signal(Signal::KILL);
    }

    /// Sends SIGSTOP. Its sockets stay open.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
    }

    /// Sends SIGCONT.
    pub fn thaw(&self) {
        self.signal(Signal::CONT);
    }

    /// Sends SIGTERM and asserts a successful exit.
    pub async fn stop(mut self) {
        self.signal(Signal::TERM);
        let status = self.ended().await;
        assert!(status.success(), "{} ended with {status}", self.name);
    }

    /// Closes its standard input and asserts a successful exit.
    pub async fn release(mut self) {
        drop(self.stdin.take());
        let status = self.ended().await;
        assert!(status.success(), "{} ended with {status}", self.name);
    }

    /// Waits until its standard error contains `text`. On a timeout, dropping the process prints its log.
    pub async fn until_logged(&self, text: &str) {
        until(&format!("`{text}` in the log of {}", self.name), async || self.log().contains(text)).await;
    }

    /// What it wrote to standard error so far.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }
}

impl Drop for Process {
    #[allow(clippy::print_stdout, reason = "a failed test shows the logs of its processes")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<&str> = log.lines().collect();
            println!("── log of {}:", self.name);
            for line in &lines[lines.len().saturating_sub(60)..] {
                println!("{line}");
            }
        }
    }
}
