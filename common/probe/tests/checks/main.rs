//! Checks against mock servers. The tests with real servers and programs are in `tests/features/services`.

#![allow(clippy::unwrap_used, reason = "tests report failure by panicking")]

mod browser;
mod chain;
mod definition;
mod error_page;
mod http;
mod mail;
mod members;
mod runner;
mod tls;

use quorate_probe::{CheckConfig, CheckReport};
use std::net::SocketAddr;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::net::{TcpListener, TcpStream};

/// A check whose thresholds are out of reach on a loaded machine, unless `options` sets them.
fn check(url: &str, options: &str) -> CheckConfig {
    let mut table: toml::Table =
        format!("name = 'api'\nurl = '{url}'\ndegraded_after = '1m'\ndown_after = '1m'").parse().unwrap();
    table.extend(options.parse::<toml::Table>().unwrap());
    table.try_into().unwrap()
}

async fn run(url: &str, options: &str) -> CheckReport {
    check(url, options).run_once().await.unwrap().remove(0)
}

/// `UP`, or the state, reason and message.
async fn outcome(url: &str, options: &str) -> String {
    let CheckReport { state, reason, message, .. } = run(url, options).await;
    format!("{} {reason}: {message}", state.unwrap().as_str()).trim_end_matches([' ', ':']).to_owned()
}

/// Handles each connection in its own task.
async fn serve<F: Future<Output: Send> + Send + 'static>(
    handle: impl Fn(TcpStream) -> F + Send + 'static,
) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(handle(stream));
        }
    });
    address
}

async fn read_request(stream: &mut (impl AsyncRead + Unpin)) -> std::io::Result<String> {
    let mut request = String::new();
    while !request.ends_with("\r\n\r\n") {
        request.push(stream.read_u8().await?.into());
    }
    let length = request.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    for _ in 0..length.unwrap_or(0) {
        request.push(stream.read_u8().await?.into());
    }
    Ok(request)
}
