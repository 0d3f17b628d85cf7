//! Graceful shutdown: one cancellation token for the whole program, and a deadline.
//!
//! ```text
//!   running ──signal──→ asked ──all tasks returned──→ stopped (exit 0)
//!      └───a part fails───→┘ └──deadline or 2nd signal──→ abandoned (exit 1; after a failure, too)
//! ```

use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A handle that signals shutdown to every task and tracks which are still running.
#[derive(Clone, Debug, Default)]
pub struct Shutdown {
    token: CancellationToken,
    tasks: TaskTracker,
    failed: Arc<OnceLock<&'static str>>,
}

impl Shutdown {
    /// Creates a handle in the running state.
    pub fn new() -> Shutdown {
        Shutdown::default()
    }

    /// Requests shutdown. Idempotent.
    pub fn ask(&self) {
        self.token.cancel();
        self.tasks.close();
    }

    /// Whether shutdown was requested.
    pub fn is_asked(&self) -> bool {
        self.token.is_cancelled()
    }

    /// Waits until shutdown is requested.
    pub async fn asked(&self) {
        self.token.cancelled().await;
    }

    /// Spawns a task that shutdown waits for.
    ///
    /// A panic in it stops the whole program: a partly dead process that looks alive is worse than one that exits.
    pub fn spawn<F>(&self, name: &'static str, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let stop = StopOnPanic { name, shutdown: self.clone(), done: false };
        // An async block stores a future that it captures and awaits twice, so box it.
        let task = Box::pin(task);
        drop(self.tasks.spawn(async move {
            let mut stop = stop;
            task.await;
            stop.done = true;
        }));
    }

    /// Spawns a task that shutdown does not wait for. A panic in it also stops the program.
    pub fn watch<F>(&self, name: &'static str, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let stop = StopOnPanic { name, shutdown: self.clone(), done: false };
        let task = Box::pin(task);
        drop(tokio::spawn(async move {
            let mut stop = stop;
            task.await;
            stop.done = true;
        }));
    }

    /// Requests shutdown because a component failed.
    pub fn fail(&self, part: &'static str) {
        // Only the first is remembered.
        self.failed.set(part).ok();
        self.ask();
    }

    /// The first component that failed. The program must then exit with an error, so that its supervisor restarts it.
    pub fn failed(&self) -> Option<&'static str> {
        self.failed.get().copied()
    }

    /// Waits until all tasks have returned; `false` if some had not by the deadline.
    pub async fn finished(&self, deadline: Duration) -> bool {
        self.tasks.close();
        tokio::time::timeout(deadline, self.tasks.wait()).await.is_ok()
    }

    /// Requests shutdown on SIGTERM or SIGINT. A second signal exits immediately.
    pub fn ask_on_signal(&self) -> std::io::Result<()> {
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let shutdown = self.clone();
        drop(tokio::spawn(async move {
            for round in 0.. {
                tokio::select! { _ = terminate.recv() => {}, _ = interrupt.recv() => {} }
                if round > 0 {
                    crate::telemetry::flush();
                    std::process::exit(1);
                }
                shutdown.ask();
            }
        }));
        Ok(())
    }
}

impl Shutdown {
    /// Requests shutdown when standard input closes, which means that the process holding the pipe has exited.
    pub fn ask_on_stdin_eof(&self) -> std::io::Result<()> {
        let shutdown = self.clone();
        let watch = move || {
            std::io::copy(&mut std::io::stdin().lock(), &mut std::io::sink()).ok();
            shutdown.ask();
        };
        std::thread::Builder::new().name("stdin".to_owned()).spawn(watch).map(drop)
    }
}

struct StopOnPanic {
    name: &'static str,
    shutdown: Shutdown,
    done: bool,
}

impl Drop for StopOnPanic {
    fn drop(&mut self) {
        if !self.done && std::thread::panicking() {
            tracing::error!(task = self.name, "task panicked, stopping");
            self.shutdown.fail(self.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn waits_for_its_tasks() {
        let shutdown = Shutdown::new();
        let inner = shutdown.clone();
        shutdown.spawn("test", async move { inner.asked().await });
        assert!(!shutdown.finished(Duration::from_millis(10)).await);
        shutdown.ask();
        assert!(shutdown.finished(Duration::from_secs(5)).await);
    }

    #[tokio::test]
    async fn a_panic_stops_the_program() {
        let shutdown = Shutdown::new();
        shutdown.spawn("test", async { panic!("expected by this test") });
        tokio::time::timeout(Duration::from_secs(5), shutdown.asked()).await.unwrap();
        assert_eq!(shutdown.failed(), Some("test"));
    }
}
