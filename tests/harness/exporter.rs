//! An HTTP server on loopback that answers by request: it plays scrape targets, including broken ones, and
//! stores that receive pushes.

use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// The response to one request.
pub enum Reply {
    /// Status 200 with this body.
    Body(String),
    /// Status 200 with this content type and body.
    Typed(&'static str, Vec<u8>),
    /// This status, without a body.
    Status(u16),
    /// This status and body.
    Text(u16, &'static str),
    /// Status 429, with a `Retry-After` of this many seconds.
    Throttled(u64),
    /// No response.
    Hang,
    /// No response, and the connection closes.
    Close,
    /// Status 200, and this text over and over.
    Endless(String),
}

/// Chooses the response to a request's head and body.
pub type Handler = dyn Fn(&str, &[u8]) -> Reply + Send + Sync;

/// A running server, stopped on drop.
pub struct Exporter {
    /// Its address.
    pub address: SocketAddr,
    _task: JoinSet<()>,
}

impl Exporter {
    /// Starts a server. `reply` gets the path and the whole request head.
    pub async fn start(reply: impl Fn(&str, &str) -> Reply + Send + Sync + 'static) -> Exporter {
        Exporter::receiving(Arc::new(move |head, _| {
            reply(head.split([' ', '?']).nth(1).unwrap_or_default(), head)
        }))
        .await
    }

    /// Starts a server. `reply` gets the request's head and body.
    pub async fn receiving(reply: Arc<Handler>) -> Exporter {
        Exporter::on(TcpListener::bind("127.0.0.1:0").await.unwrap(), reply)
    }

    /// Like `receiving`, on a given listener.
    pub fn on(listener: TcpListener, reply: Arc<Handler>) -> Exporter {
        let (address, mut task) = (listener.local_addr().unwrap(), JoinSet::new());
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let reply = reply.clone();
                connections.spawn(async move { serve(stream, &*reply).await });
            }
        });
        Exporter { address, _task: task }
    }
}

async fn serve(stream: TcpStream, reply: &Handler) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = BufReader::new(stream);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head).await? == 0 {
                return Ok(());
            }
        }
        let length = |line: &str| line.to_ascii_lowercase().strip_prefix("content-length: ")?.parse().ok();
        let mut body = vec![0; head.lines().find_map(length).unwrap_or(0)];
        stream.read_exact(&mut body).await?;
        let (status, kind, body) = match reply(&head, &body) {
            Reply::Text(status, text) => (status, "text/plain", text.into()),
            Reply::Body(body) => (200, "text/plain", body.into_bytes()),
            Reply::Typed(kind, body) => (200, kind, body),
            Reply::Status(status) => (status, "text/plain", Vec::new()),
            Reply::Throttled(seconds) => {
                let head = format!("HTTP/1.1 429 X\r\nRetry-After: {seconds}\r\nContent-Length: 0\r\n\r\n");
                stream.write_all(head.as_bytes()).await?;
                continue;
            }
            Reply::Close => return Ok(()),
            Reply::Hang => return stream.read_line(&mut head).await.map(drop),
            Reply::Endless(text) => {
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
                loop {
                    stream.write_all(text.as_bytes()).await?;
                }
            }
        };
        let head =
            format!("HTTP/1.1 {status} X\r\nContent-Type: {kind}\r\nContent-Length: {}\r\n\r\n", body.len());
        stream.write_all(&[head.into_bytes(), body].concat()).await?;
    }
}
