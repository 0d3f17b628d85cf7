//! Two services in front of the sample service, which fail when it does: `gateway` → `checkout` → `shop`.

use super::service::{NAME, REQUEST_TIME_MAX, read_request};
use anyhow::Context;
use std::fmt::Write;
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// The service that is two hops from the sample service.
pub(crate) const OUTERMOST: &str = "gateway";

/// The running callers, which stop when dropped.
#[derive(Debug)]
pub(crate) struct Callers {
    /// An agent's instances and checks. It declares the dependencies, because all sockets belong to one process.
    pub agent_config: String,
    _tasks: JoinSet<()>,
}

impl Callers {
    /// Each listens on a free port. `upstream` is the sample service.
    pub(crate) async fn start(mut upstream: SocketAddr) -> anyhow::Result<Callers> {
        let mut agent_config = format!("\n[instance.{NAME}]\nports = [{}]\n", upstream.port());
        let mut tasks = JoinSet::new();
        for name in ["checkout", OUTERMOST] {
            let listener = TcpListener::bind("127.0.0.1:0")
                .await
                .with_context(|| format!("failed to start the sample service `{name}`"))?;
            let address = listener.local_addr()?;
            writeln!(
                agent_config,
                "\n[instance.{name}]\nports = [{}]\ndepends_on = [\"{upstream}\"]\n\n\
                 [[check]]\nname = \"{name}\"\nurl = \"http://{address}/health\"\ninterval = \"2s\"\nfor = \"4s\"",
                address.port()
            )?;

            tasks.spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    _ = tokio::time::timeout(REQUEST_TIME_MAX, serve(stream, upstream)).await;
                }
            });
            upstream = address;
        }

        Ok(Callers { agent_config, _tasks: tasks })
    }
}

async fn serve(mut stream: TcpStream, upstream: SocketAddr) -> io::Result<()> {
    read_request(&mut stream).await?;
    let status = if is_healthy(upstream).await.unwrap_or(false) { 200 } else { 502 };
    let response = format!("HTTP/1.1 {status} \r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
    stream.write_all(response.as_bytes()).await
}

async fn is_healthy(address: SocketAddr) -> io::Result<bool> {
    let mut stream = TcpStream::connect(address).await?;
    let mut response = String::new();
    stream.write_all(b"GET /health HTTP/1.0\r\n\r\n").await?;
    stream.read_to_string(&mut response).await?;
    Ok(response.starts_with("HTTP/1.1 200 "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::demo::service::{Fault, Service};

    #[tokio::test]
    async fn outermost_fails_with_the_sample_service() {
        let dir = tempfile::tempdir().unwrap();
        let service = Service::start(dir.path()).await.unwrap();
        let callers = Callers::start(service.address).await.unwrap();
        let config: toml::Table = toml::from_str(&callers.agent_config).unwrap();
        let port = config["instance"][OUTERMOST]["ports"][0].as_integer().unwrap();
        let address: SocketAddr = format!("127.0.0.1:{port}").parse().unwrap();
        assert!(is_healthy(address).await.unwrap());
        service.handle.set_fault(Some(Fault::MissingColumn));
        assert!(!is_healthy(address).await.unwrap());
    }
}
