//! Sends one DNS query over UDP, and again over TCP if the answer is truncated.

use crate::protocol::Failure;
use crate::report::reason;
use quorate_fetch::{Dialer, Phase, Trace};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UdpSocket;

const HEADER_BYTES: usize = 12;
/// Queries do not announce EDNS, so answers have at most 512 bytes. Some servers send more anyway.
const DATAGRAM_BYTES_MAX: usize = 4096;
pub(super) const RESEND_AFTER: Duration = Duration::from_secs(1);

/// Returns the answer. It waits until it is cancelled.
pub(crate) async fn exchange(
    query: &[u8],
    server: SocketAddr,
    is_tcp: bool,
    trace: &mut Trace,
) -> Result<Vec<u8>, Failure> {
    let failed = |error: io::Error| Failure::io(&format!("query {server}"), &error);
    trace.address = Some(server);
    trace.enter(Phase::Processing);

    if !is_tcp {
        let answer = ask_udp(query, server).await.map_err(failed)?;
        let is_truncated = answer[2] & 0x02 != 0;
        if !is_truncated {
            return Ok(answer);
        }
    }

    // `server` has passed the allow list, possibly by its name.
    let mut stream = Dialer::default().connect(&server.ip().to_string(), server.port(), trace).await?;
    let length = u16::try_from(query.len()).unwrap_or(u16::MAX).to_be_bytes();
    stream.write_all(&[&length[..], query].concat()).await.map_err(failed)?;

    let mut answer = vec![0; stream.read_u16().await.map_err(failed)?.into()];
    stream.read_exact(&mut answer).await.map_err(failed)?;
    let foreign = || Failure::new(reason::PROTOCOL, "the reply is not an answer to the DNS query");
    is_answer(query, &answer).then_some(answer).ok_or_else(foreign)
}

async fn ask_udp(query: &[u8], server: SocketAddr) -> io::Result<Vec<u8>> {
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;

    let mut resend = tokio::time::interval(RESEND_AFTER);
    let mut answer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        tokio::select! {
            _ = resend.tick() => drop(socket.send(query).await?),
            length = socket.recv(&mut answer) => {
                let received = &answer[..length?];
                if is_answer(query, received) {
                    return Ok(received.to_vec());
                }
            }
        }
    }
}

fn is_answer(query: &[u8], bytes: &[u8]) -> bool {
    bytes.len() >= HEADER_BYTES && bytes[..2] == query[..2] && bytes[2] & 0x80 != 0
}
