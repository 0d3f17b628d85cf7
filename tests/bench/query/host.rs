//! The servers under test: the aggregator and two peers, with their defaults, on loopback.

use super::asked::Asked;
use crate::store::rival::{Make, Rival};
use quorate_tests::measure::server::{Place, Server};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// There may be an hour of samples to seal.
const SEALED_MAX: Duration = Duration::from_secs(300);
/// The data has more series than the default limit per token.
const LIMITS: [(&str, &str); 1] = [("QUORATE_LIMITS__HTTP__SERIES_PER_TOKEN_MAX", "3000000")];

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
    Peer(Rival),
}

impl Host {
    /// Starts the aggregator, then the peers that are installed.
    pub async fn all(program: &Path, kept: Option<&Path>, is_alone: bool) -> anyhow::Result<Vec<Host>> {
        let mut hosts = vec![Host::own(program, kept).await?];
        for make in Make::ALL.into_iter().filter(|_| !is_alone) {
            hosts.extend(Host::peer(make, kept).await?);
        }
        Ok(hosts)
    }

    /// Starts the aggregator.
    pub async fn own(program: &Path, kept: Option<&Path>) -> anyhow::Result<Host> {
        let place = Place::below(kept, "quorate")?;
        let (mark, data) = (place.path().join("written"), place.path().join("state"));
        let server = Server::start_in(place, program, None, &LIMITS).await?;
        let (address, token) = (server.http.parse()?, server.kept_token().await?);
        Ok(Host { about: "Quorate", address, token, data, mark, process: Process::Own(Box::new(server)) })
    }

    /// Starts a peer; `None` if it is not installed.
    pub async fn peer(make: Make, kept: Option<&Path>) -> anyhow::Result<Option<Host>> {
        let place = Place::below(kept, &format!("{make:?}"))?;
        let (data, mark) = (place.path().join("data"), place.path().join("written"));
        let Some(rival) = Rival::start_in(make, place).await? else { return Ok(None) };
        let (about, address) = (make.about(), rival.address);
        Ok(Some(Host { about, address, token: String::new(), data, mark, process: Process::Peer(rival) }))
    }

    /// Whether it is the aggregator.
    pub fn is_own(&self) -> bool {
        matches!(self.process, Process::Own(_))
    }

    /// CPU time since it started.
    pub fn cpu(&self) -> anyhow::Result<Duration> {
        match &self.process {
            Process::Own(server) => server.cpu(),
            Process::Peer(rival) => rival.cpu(),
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
            Process::Peer(rival) if rival.make == Make::VictoriaMetrics => {
                Asked::connect(self)?.ask("/internal/force_flush").map(drop)
            }
            Process::Peer(_) => Ok(()),
            // Closed windows are sealed in the background.
            Process::Own(server) => server.until_sealed(SEALED_MAX).await,
        }
    }

    /// Resident memory.
    pub fn resident_bytes(&self) -> anyhow::Result<u64> {
        match &self.process {
            Process::Own(server) => server.resident_bytes(),
            Process::Peer(rival) => rival.resident_bytes(),
        }
    }

    /// Peak resident memory.
    pub fn peak_mib(&self) -> anyhow::Result<f64> {
        quorate_tests::usage::peak_mib(match &self.process {
            Process::Own(server) => server.process_id(),
            Process::Peer(rival) => rival.process_id(),
        })
    }

    /// Stops it cleanly, so that its data can be reused.
    pub async fn stop(self) -> anyhow::Result<()> {
        match self.process {
            Process::Own(server) => server.stop().await,
            Process::Peer(rival) => rival.stop().await,
        }
    }
}
