//! Checks that a new connection starts with TLS, and explains the mistake to a client that sends plain HTTP.

use super::Refusal;
use std::io::ErrorKind;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// First byte of every TLS connection: the record type of a handshake.
pub(super) const TLS_HANDSHAKE: u8 = 0x16;
/// How many bytes of a non-TLS connection are quoted in the log.
const QUOTED_BYTES: usize = 8;
/// How long and how much a rejected request is read. Closing with unread data resets the connection, which can discard
/// the response.
const DRAIN: (Duration, u64) = (Duration::from_millis(250), 1 << 20);

/// Waits for the first bytes without consuming them. A plain HTTP/1 request gets status 400 with `hint`.
pub(crate) async fn expect_tls(stream: &mut TcpStream, hint: &str) -> Result<(), Refusal> {
    let mut buffer = [0; QUOTED_BYTES];
    let first = match stream.peek(&mut buffer).await {
        Ok(length) => &buffer[..length],
        // HAProxy ends a TCP health check with a reset.
        Err(error) if error.kind() == ErrorKind::ConnectionReset => return Err(Refusal::Hung),
        Err(error) => return Err(Refusal::Socket(error)),
    };
    match first.first() {
        None => return Err(Refusal::Hung),
        Some(&TLS_HANDSHAKE) => return Ok(()),
        Some(_) if is_http1(first) => drop(tokio::time::timeout(DRAIN.0, reject(stream, hint)).await),
        Some(_) => {}
    }

    Err(Refusal::NotTls(first.to_vec()))
}

fn is_http1(first: &[u8]) -> bool {
    let methods = ["GET ", "HEAD ", "POST ", "PUT ", "PATCH ", "DELETE ", "OPTIONS "];
    methods.iter().any(|method| first.starts_with(method.as_bytes()))
}

async fn reject(stream: &mut TcpStream, hint: &str) -> std::io::Result<u64> {
    let response = format!(
        "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: {}\r\n\
         Connection: close\r\n\r\n{hint}\n",
        hint.len() + 1
    );
    stream.write_all(response.as_bytes()).await?;
    tokio::io::copy(&mut stream.take(DRAIN.1), &mut tokio::io::sink()).await
}
