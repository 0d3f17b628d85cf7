//! Debian's node_exporter, scraped each second over one connection with gzip, as Prometheus does it.

use crate::scraping::free_address;
use crate::wait::until_some;
use anyhow::{Context, ensure};
use std::io::ErrorKind;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

const PROGRAM: &str = "prometheus-node-exporter";
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// A running exporter, killed on drop.
pub struct Exporter {
    /// Its process ID.
    pub pid: u32,
    stream: TcpStream,
    request: String,
    _child: Child,
}

impl Exporter {
    /// Starts it with its defaults on a free port of loopback; `None` if it is not installed.
    pub async fn start() -> anyhow::Result<Option<Exporter>> {
        let address = free_address();
        let mut command = Command::new(PROGRAM);
        command.arg(format!("--web.listen-address={address}")).kill_on_drop(true);
        let child = match command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            child => child?,
        };
        let pid = child.id().context("node_exporter has ended")?;
        let stream = until_some("node_exporter", async || TcpStream::connect(address).await.ok()).await;
        stream.set_nodelay(true)?;
        let request = format!("GET /metrics HTTP/1.1\r\nHost: {address}\r\nAccept-Encoding: gzip\r\n\r\n");
        Ok(Some(Exporter { pid, stream, request, _child: child }))
    }

    /// Scrapes once and returns the response size.
    pub async fn scrape(&mut self) -> anyhow::Result<usize> {
        self.stream.write_all(self.request.as_bytes()).await?;
        let answer = tokio::time::timeout(ANSWER_MAX, self.answer()).await;
        let answer = answer.context("node_exporter does not answer")??;
        ensure!(answer.starts_with(b"HTTP/1.1 200 "), "node_exporter did not return 200");
        Ok(answer.len())
    }

    /// The response exceeds the Go server's buffer, so it is chunked and ends with an empty chunk.
    async fn answer(&mut self) -> anyhow::Result<Vec<u8>> {
        let mut answer = Vec::with_capacity(64 * 1024);
        while !answer.ends_with(b"\r\n0\r\n\r\n") {
            ensure!(self.stream.read_buf(&mut answer).await? > 0, "node_exporter closed the connection");
        }
        Ok(answer)
    }
}
