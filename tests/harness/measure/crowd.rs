//! Simulates a busy host: many idle processes and one that burns a second of CPU time.
//!
//! All of them wait on a pipe held by this process, so they exit with it however it ends.

use crate::usage;
use anyhow::{Context, ensure};
use std::io::{PipeWriter, pipe};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};

/// The argument that runs this program as a burner.
pub const BURN: &str = "burn";
/// The byte that a burner writes when it is done.
pub const BURNT: u8 = b'.';
/// On a busy machine, one second of CPU time takes longer than a second.
pub const BURN_MAX: Duration = Duration::from_secs(60);

/// Idle processes, which exit when this is dropped.
pub struct Crowd {
    children: Vec<Child>,
    _hold: PipeWriter,
}

impl Crowd {
    /// Starts `count` processes.
    pub fn start(count: usize) -> anyhow::Result<Crowd> {
        let (wait, hold) = pipe()?;
        let one = || {
            let mut command = Command::new("cat");
            command.stdin(wait.try_clone()?).stdout(Stdio::null()).kill_on_drop(true).spawn()
        };
        let children = std::iter::repeat_with(one).take(count).collect::<Result<_, _>>();
        Ok(Crowd { children: children.context("failed to start `cat`")?, _hold: hold })
    }

    /// Fails unless all are still running.
    pub fn check(&mut self) -> anyhow::Result<()> {
        for child in &mut self.children {
            ensure!(child.try_wait()?.is_none(), "an idle process has ended");
        }
        Ok(())
    }
}

/// A process that has used a second of CPU time and is still running.
pub struct Burnt {
    /// Its process ID.
    pub pid: u32,
    /// Its CPU time, according to the kernel.
    pub cpu: Duration,
    child: Child,
}

impl Burnt {
    /// Runs `program`, this executable, as a burner and waits for the burst to finish.
    pub async fn watch(program: &Path) -> anyhow::Result<Burnt> {
        let (stdin, stdout) = (Stdio::piped(), Stdio::piped());
        let mut child =
            Command::new(program).arg(BURN).stdin(stdin).stdout(stdout).kill_on_drop(true).spawn()?;
        let pid = child.id().context("the burner has ended")?;
        let mut reported = [0];
        let mut stdout = child.stdout.take().context("the burner has no stdout")?;
        tokio::time::timeout(BURN_MAX, stdout.read_exact(&mut reported))
            .await
            .context("the burner timed out")??;
        ensure!(reported == [BURNT], "the burner wrote {reported:?}");
        Ok(Burnt { pid, cpu: usage::cpu(pid)?, child })
    }

    /// Lets it exit.
    pub async fn end(mut self) -> anyhow::Result<()> {
        drop(self.child.stdin.take());
        let status = self.child.wait().await?;
        ensure!(status.success(), "the burner ended with {status}");
        Ok(())
    }
}
