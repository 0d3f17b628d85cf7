//! Speaks JSON-RPC to `quorate mcp`.

use crate::credentials::Files;
use crate::wait::WAIT_MAX;
use serde_json::{Value, json};
use std::path::Path;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

/// A running `quorate mcp`. Dropping it kills it.
#[derive(Debug)]
pub struct Session {
    server: Child,
    replies: Lines<BufReader<ChildStdout>>,
    requests: u64,
}

impl Session {
    /// Starts the server, and completes the handshake.
    pub async fn start(client: &Path, addresses: &str, files: &Files) -> Session {
        let mut command = Command::new(client);
        command.args(["mcp", "--address", addresses]);
        command.arg("--ca").arg(&files.ca).arg("--cert").arg(&files.cert).arg("--key").arg(&files.key);
        let mut server =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let replies = BufReader::new(server.stdout.take().unwrap()).lines();
        let mut session = Session { server, replies, requests: 0 };

        let info = json!({"name": "test", "version": "1"});
        let hello = json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": info});
        let greeting = session.request("initialize", hello).await;
        assert!(greeting["result"]["instructions"].is_string(), "{greeting}");
        session.send(json!({"jsonrpc": "2.0", "method": "notifications/initialized"})).await;
        session
    }

    async fn send(&mut self, message: Value) {
        self.server.stdin.as_mut().unwrap().write_all(format!("{message}\n").as_bytes()).await.unwrap();
    }

    /// The next line on stdout must be the response.
    pub async fn request(&mut self, method: &str, params: Value) -> Value {
        self.requests += 1;
        self.send(json!({"jsonrpc": "2.0", "id": self.requests, "method": method, "params": params})).await;
        let line = timeout(WAIT_MAX, self.replies.next_line()).await.unwrap().unwrap().unwrap();
        let response: Value = serde_json::from_str(&line).unwrap();
        assert_eq!(response["id"], self.requests, "{response}");
        response
    }

    /// Returns the JSON of a tool's reply.
    pub async fn call(&mut self, tool: &str, arguments: Value) -> Value {
        let response = self.request("tools/call", json!({"name": tool, "arguments": arguments})).await;
        let text = response["result"]["content"][0]["text"].as_str().unwrap();
        assert!(text.len() <= 40_000, "{tool}: {} bytes", text.len());
        let reply: Value = serde_json::from_str(text).unwrap();
        assert_eq!(response["result"]["isError"], reply.get("result").is_none(), "{response}");
        reply
    }

    /// Closes stdin. The server must succeed without further output.
    pub async fn close(mut self) {
        drop(self.server.stdin.take());
        assert!(timeout(WAIT_MAX, self.server.wait()).await.unwrap().unwrap().success());
        assert_eq!(self.replies.next_line().await.unwrap(), None);
    }
}
