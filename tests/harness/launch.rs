//! Starts an aggregator on reserved ports.

use crate::Programs;
use crate::cluster::{CONFIG, Ports};
use crate::process::Process;
use crate::wait::until_some;
use std::ffi::OsStr;
use std::path::Path;
use tokio::net::TcpSocket;

/// Reserves a port so that no other test gets it while the aggregator is down. The socket never listens, so the
/// aggregator can bind the port, and connections are refused when it is not running.
pub fn reserve(address: &str) -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(format!("{address}:0").parse().unwrap()).unwrap();
    socket
}

/// Starts the aggregator and waits until it listens.
pub async fn listen(
    programs: &Programs,
    dir: &Path,
    (grpc, enrol): (&str, &str),
    variables: &[(String, String)],
) -> (Process, Ports) {
    let (state, ready) = (dir.join("aggregator"), dir.join("ready.json"));
    // Remove the stale ready file of an earlier start.
    std::fs::remove_file(&ready).ok();
    let http = variables.iter().find(|(name, _)| name == "QUORATE_LISTEN__HTTP");
    let flags = [
        "run",
        "--stop-on-stdin-eof",
        "--listen-grpc",
        grpc,
        "--listen-enrol",
        enrol,
        "--listen-http",
        http.map_or("127.0.0.1:0", |(_, address)| address),
    ]
    .map(OsStr::new);
    let files = [OsStr::new("--dir"), state.as_ref(), "--ready-file".as_ref(), ready.as_ref()];
    let config = dir.join(CONFIG);
    let configured = [OsStr::new("--config"), config.as_ref()];
    let configured = if config.try_exists().unwrap() { &configured[..] } else { &[] };
    let args = [&flags[..], &files[..], configured].concat();
    let variables: Vec<_> = variables.iter().map(|(name, value)| (&**name, &**value)).collect();
    let mut aggregator = Process::start_with(dir, "aggregator", &programs.aggregator, &args, &variables);
    let written = until_some("the ready file", async || std::fs::read(&ready).ok());
    let ports = tokio::select! {
        text = written => serde_json::from_slice::<Ports>(&text).unwrap(),
        status = aggregator.ended() => panic!("the aggregator ended with {status}"),
    };
    assert_eq!(ports.pid, aggregator.pid);
    (aggregator, ports)
}
