//! The servers under test: the aggregator and two Debian-packaged peers, with their defaults, on loopback.

use super::asked::Asked;
use crate::store::MAKES;
use crate::store::rival::{Bound, Make, spawn};
use anyhow::{Context, ensure};
use quorate_tests::measure::server::{Place, Server};
use quorate_tests::scraping::free_address;
use quorate_tests::usage;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A peer may have an hour of samples to read.
const READY_MAX: Duration = Duration::from_secs(300);
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The data has more series than the default limit per token.
const LIMITS: [(&str, &str); 1] = [("QUORATE_LIMITS__HTTP__SERIES_PER_TOKEN_MAX", "1000000")];

/// A server under test.
pub struct Host {
    pub about: &'static str,
    pub address: SocketAddr,
    /// Its bearer token; empty if it needs none.
    pub token: String,
    /// Its data directory.
    pub data: PathBuf,
    /// A marker file that identifies its data.
    mark: PathBuf,
    process: Process,
}

enum Process {
    Own(Box<Server>),
    Peer(Make, Bound, Place),
}

impl Host {
    /// Starts the aggregator, then the peers that are installed.
    pub async fn all(program: &Path, kept: Option<&Path>, is_alone: bool) -> anyhow::Result<Vec<Host>> {
        let mut hosts = vec![Host::own(program, kept).await?];
        for (make, about) in MAKES.into_iter().filter(|_| !is_alone) {
            hosts.extend(Host::peer(make, about, kept).await?);
        }
        Ok(hosts)
    }

    /// Starts the aggregator.
    pub async fn own(program: &Path, kept: Option<&Path>) -> anyhow::Result<Host> {
        let place = Place::below(kept, "quorate")?;
        let (mark, token) = (place.path().join("written"), place.path().join("token"));
        let data = place.path().join("state");
        let server = Server::start_in(place, program, None, &LIMITS).await?;
        if !token.try_exists()? {
            std::fs::write(&token, server.token("bench").await?)?;
        }
        let (address, token) = (server.http.parse()?, std::fs::read_to_string(&token)?);
        Ok(Host { about: "Quorate", address, token, data, mark, process: Process::Own(Box::new(server)) })
    }

    /// Starts a peer; `None` if it is not installed.
    pub async fn peer(make: Make, about: &'static str, kept: Option<&Path>) -> anyhow::Result<Option<Host>> {
        let place = Place::below(kept, &format!("{make:?}"))?;
        std::fs::write(place.path().join("prometheus.yml"), "")?;
        let address = free_address();
        let child = match spawn(make, place.path(), address) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            child => child?,
        };
        let (data, mark) = (place.path().join("data"), place.path().join("written"));
        let process = Process::Peer(make, Bound(child), place);
        let host = Host { about, address, token: String::new(), data, mark, process };
        let path = if make == Make::Prometheus { "/-/ready" } else { "/health" };
        let ready = async {
            let mut look = tokio::time::interval(LOOK_EVERY);
            loop {
                look.tick().await;
                if Asked::connect(&host).and_then(|mut asked| asked.ask(path)).is_ok() {
                    return;
                }
            }
        };
        tokio::time::timeout(READY_MAX, ready).await.with_context(|| format!("{make:?} is not ready"))?;
        Ok(Some(host))
    }

    /// Whether it is the aggregator.
    pub fn is_own(&self) -> bool {
        matches!(self.process, Process::Own(_))
    }

    /// CPU time since it started.
    pub fn cpu(&self) -> anyhow::Result<Duration> {
        match &self.process {
            Process::Own(server) => server.cpu(),
            Process::Peer(_, child, _) => usage::cpu(child.0.id()),
        }
    }

    /// Whether it has the data for this many nodes.
    pub fn has(&self, nodes: usize) -> bool {
        std::fs::read_to_string(&self.mark).is_ok_and(|text| text == nodes.to_string())
    }

    /// Marks the data as written.
    pub fn written(&self, nodes: usize) -> anyhow::Result<()> {
        Ok(std::fs::write(&self.mark, nodes.to_string())?)
    }

    /// Waits until the written data can be queried. VictoriaMetrics needs a moment or an explicit flush.
    pub async fn settle(&mut self) -> anyhow::Result<()> {
        match &self.process {
            Process::Peer(Make::VictoriaMetrics, ..) => {
                Asked::connect(self)?.ask("/internal/force_flush").map(drop)
            }
            Process::Peer(Make::Prometheus, ..) => Ok(()),
            // Closed windows are sealed in the background.
            Process::Own(server) => server.until_sealed(READY_MAX).await,
        }
    }

    /// Its resident bytes and CPU time.
    pub fn usage(&self) -> anyhow::Result<(u64, Duration)> {
        use quorate_tests::usage::{cpu, resident_bytes};
        match &self.process {
            Process::Own(server) => Ok((server.resident_bytes()?, server.cpu()?)),
            Process::Peer(_, child, _) => Ok((resident_bytes(child.0.id())?, cpu(child.0.id())?)),
        }
    }

    /// Stops it cleanly, so that its data can be reused.
    pub async fn stop(self) -> anyhow::Result<()> {
        match self.process {
            Process::Own(server) => server.stop().await,
            Process::Peer(_, mut child, _place) => {
                let pid = rustix::process::Pid::from_child(&child.0);
                rustix::process::kill_process(pid, rustix::process::Signal::TERM)?;
                let status = tokio::task::spawn_blocking(move || child.0.wait()).await??;
                ensure!(status.success(), "{} ended with {status}", self.about);
                Ok(())
            }
        }
    }
}
