//! A peer: Prometheus or VictoriaMetrics with its defaults, on loopback, in its own directory. It is fed by
//! [`Remote`], queried over HTTP, measured from outside, and killed.

use super::remote::Remote;
use super::words::Word;
use super::writer::bytes_of;
use anyhow::{Context, ensure};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::session::AgentMessage;
use quorate_tests::connection::Connection;
use quorate_tests::measure::server::Place;
use quorate_tests::scraping::free_address;
use quorate_tests::{usage, victoria};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

/// Prometheus can take minutes to replay its WAL.
const READY_MAX: Duration = Duration::from_secs(600);
const SETTLED_MAX: Duration = Duration::from_secs(600);
const WRITTEN_AFTER: Duration = Duration::from_secs(15);
const LOOK_EVERY: Duration = Duration::from_millis(5);

/// The peer product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Make {
    /// 2.42 in Debian 12.
    Prometheus,
    /// The program that `VM` names, or else Debian's.
    VictoriaMetrics,
}

impl Make {
    pub const ALL: [Make; 2] = [Make::Prometheus, Make::VictoriaMetrics];

    /// How the results describe it.
    pub fn about(self) -> &'static str {
        static VICTORIA: LazyLock<String> = LazyLock::new(|| {
            println!("peer: {}, from `{}`", victoria::version(), victoria::program().display());
            format!("{}, defaults, the same samples by remote write, same run", victoria::version())
        });
        match self {
            Make::Prometheus => {
                "Prometheus 2.42 (Debian), defaults, the same samples by remote write, same run"
            }
            Make::VictoriaMetrics => &VICTORIA,
        }
    }
}

/// A running peer, killed on drop.
pub struct Rival {
    pub make: Make,
    child: Child,
    dir: Place,
    /// Where it listens.
    pub address: SocketAddr,
}

/// The cost of feeding a peer.
#[derive(Clone, Copy, Debug)]
pub struct Fed {
    /// Samples that were sent.
    pub samples: u64,
    /// CPU time for the first sample of every series.
    pub first: Duration,
    /// The number of those first samples.
    pub new: u64,
    /// CPU time for all other samples.
    pub rest: Duration,
}

impl Rival {
    /// Starts one; `None` if it is not installed.
    pub async fn start(make: Make) -> anyhow::Result<Option<Rival>> {
        Rival::start_in(make, Place::below(None, "")?).await
    }

    /// Like `start`, in a directory that may hold its data from an earlier run.
    pub async fn start_in(make: Make, dir: Place) -> anyhow::Result<Option<Rival>> {
        std::fs::write(dir.path().join("prometheus.yml"), "")?;
        let address = free_address();
        let configured = victoria::configured().filter(|_| make == Make::VictoriaMetrics);
        let child = match (spawn(make, dir.path(), address), configured) {
            (Err(error), Some(program)) => {
                return Err(error)
                    .context(format!("failed to run `{}`, which `VM` names", program.display()));
            }
            (Err(error), None) if error.kind() == ErrorKind::NotFound => {
                println!("skipping {make:?}, which is not installed");
                return Ok(None);
            }
            (child, _) => child?,
        };
        let rival = Rival { make, dir, address, child };
        rival.ready().await?;
        Ok(Some(rival))
    }

    /// Sends it the messages. Everything up to the last node's first frame is counted separately.
    pub fn feed(
        &self,
        nodes: usize,
        words: impl Iterator<Item = anyhow::Result<Word>>,
    ) -> anyhow::Result<Fed> {
        let mut remote = Remote::connect(self.address)?;
        let begin = self.cpu()?;
        let mut first = None;
        for word in words {
            let word = word?;
            remote.take(&word)?;
            let is_frame = matches!(word.1, AgentMessage::Frame(_));
            if first.is_none() && is_frame && word.0 + 1 == nodes {
                remote.flush()?;
                first = Some((self.cpu()?, remote.sent));
            }
        }
        remote.flush()?;
        let (between, new) = first.context("not every node sent a frame")?;
        Ok(Fed { samples: remote.sent, first: between - begin, new, rest: self.cpu()? - between })
    }

    /// Forces its data into its final format and returns the size: Prometheus writes its head as a block (snapshot),
    /// and VictoriaMetrics flushes and merges all parts.
    pub async fn settled_bytes(&self) -> anyhow::Result<u64> {
        match self.make {
            Make::Prometheus => {
                self.ask("POST", "/api/v1/admin/tsdb/snapshot?skip_head=false")?;
                bytes_of(&self.dir.path().join("data/snapshots"))
            }
            Make::VictoriaMetrics => {
                self.ask("GET", "/internal/force_flush")?;
                self.ask("GET", "/internal/force_merge")?;
                tokio::time::timeout(SETTLED_MAX, self.merged()).await.context("the merge timed out")??;
                bytes_of(&self.dir.path().join("data"))
            }
        }
    }

    async fn merged(&self) -> anyhow::Result<()> {
        let mut look = tokio::time::interval(Duration::from_millis(500));
        loop {
            // The first tick is immediate, and a merge starts shortly after it is requested.
            look.tick().await;
            look.tick().await;
            if self.metric("vm_active_force_merges")? == 0.0 {
                return Ok(());
            }
        }
    }

    /// Kills and restarts it. Returns the time until `query` yields `expect`.
    pub async fn restart(&mut self, query: &str, expect: &str) -> anyhow::Result<Duration> {
        // VictoriaMetrics flushes every five seconds, and silently loses unflushed data.
        if self.make == Make::VictoriaMetrics {
            tokio::time::sleep(WRITTEN_AFTER).await;
        }
        self.child.kill()?;
        self.child.wait()?;
        let begin = SystemClock.now().boot;
        self.child = spawn(self.make, self.dir.path(), self.address)?;
        self.ready().await?;
        let answer = self.ask("GET", query)?;
        let took = SystemClock.now().boot.since(begin);
        ensure!(answer.contains(expect), "after a restart {query} gives {answer}, not {expect}");
        Ok(took)
    }

    /// Writes these files and makes it reload its configuration.
    pub fn reload(&self, files: &[(&str, &str)]) -> anyhow::Result<()> {
        for (name, text) in files {
            std::fs::write(self.dir.path().join(name), text)?;
        }
        Ok(kill_process(Pid::from_child(&self.child), Signal::HUP)?)
    }

    /// Stops it cleanly, so that its data can be reused.
    pub async fn stop(mut self) -> anyhow::Result<()> {
        kill_process(Pid::from_child(&self.child), Signal::TERM)?;
        let make = self.make;
        let status = tokio::task::spawn_blocking(move || self.child.wait()).await??;
        ensure!(status.success(), "{make:?} ended with {status}");
        Ok(())
    }

    async fn ready(&self) -> anyhow::Result<()> {
        let path = if self.make == Make::Prometheus { "/-/ready" } else { "/health" };
        let ready = async {
            let mut look = tokio::time::interval(LOOK_EVERY);
            loop {
                look.tick().await;
                if self.ask("GET", path).is_ok() {
                    return;
                }
            }
        };
        tokio::time::timeout(READY_MAX, ready).await.with_context(|| format!("{:?} is not ready", self.make))
    }

    /// Sends a request without a body, which must succeed.
    fn ask(&self, method: &str, path: &str) -> anyhow::Result<String> {
        let mut connection = Connection::open(self.address, "")?;
        let (status, body) =
            if method == "GET" { connection.get(path)? } else { connection.post(path, "", &[])? };
        let body = String::from_utf8(body)?;
        ensure!(status / 100 == 2, "{path} returned {status}: {body}");
        Ok(body)
    }

    /// The sum of its own series that start with `prefix`.
    pub fn metric(&self, prefix: &str) -> anyhow::Result<f64> {
        let page = self.ask("GET", "/metrics")?;
        let lines = page.lines().filter(|line| line.starts_with(prefix));
        Ok(lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum())
    }

    /// CPU time since it started.
    pub fn cpu(&self) -> anyhow::Result<Duration> {
        usage::cpu(self.child.id())
    }

    /// Its process ID.
    pub fn process_id(&self) -> u32 {
        self.child.id()
    }

    /// Resident memory.
    pub fn resident_bytes(&self) -> anyhow::Result<u64> {
        usage::resident_bytes(self.child.id())
    }
}

impl Drop for Rival {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}

/// Starts a peer on a data directory.
fn spawn(make: Make, dir: &Path, address: SocketAddr) -> std::io::Result<Child> {
    let data = dir.join("data");
    let mut command;
    match make {
        Make::Prometheus => {
            command = Command::new("prometheus");
            command
                .arg(format!("--config.file={}", dir.join("prometheus.yml").display()))
                .arg(format!("--storage.tsdb.path={}", data.display()))
                .arg(format!("--web.listen-address={address}"))
                .args(["--web.enable-remote-write-receiver", "--web.enable-admin-api"]);
        }
        Make::VictoriaMetrics => {
            command = Command::new(victoria::program());
            command
                .arg(format!("-storageDataPath={}", data.display()))
                .arg(format!("-httpListenAddr={address}"));
        }
    }
    let log = File::options().create(true).append(true).open(dir.join("log"))?;
    command.current_dir(dir).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()
}
