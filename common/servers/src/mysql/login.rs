//! The MySQL handshake. It always goes on to the server's verdict: a denied login does not count against the host.

use super::connection::{Connection, EOF, OK, Packets, not_mysql};
use super::password::{self, CACHING_SHA2, NATIVE, SHA256};
use crate::client::excerpt;
use crate::reason;
use quorate_common::net::Stream;
use quorate_fetch::{FetchError, SecretText, TlsOptions, Trace};
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::io::BufReader;
use tokio::net::TcpStream;

/// Not the name of a likely account, which denied logins could lock.
const ANONYMOUS_USER: &str = "quorate_check";
const CLIENT_LONG_PASSWORD: u32 = 1;
const CLIENT_PROTOCOL_41: u32 = 1 << 9;
const CLIENT_SSL: u32 = 1 << 11;
const CLIENT_SECURE_CONNECTION: u32 = 1 << 15;
const CLIENT_PLUGIN_AUTH: u32 = 1 << 19;
const UTF8MB4: u8 = 45;
const MORE_DATA: u8 = 1;
const FAST_AUTH_SUCCEEDED: u8 = 3;
const FULL_AUTH_NEEDED: u8 = 4;
const NONCE_BYTES: usize = 20;
const ROUNDS_MAX: usize = 12;

/// A server and its credentials.
pub(crate) struct Login {
    pub host: String,
    pub port: u16,
    pub tls: Option<TlsOptions>,
    pub username: Option<String>,
    pub password: SecretText,
}

struct Greeting {
    offers_tls: bool,
    nonce: Vec<u8>,
    plugin: &'static [u8],
}

/// One authentication.
struct Exchange<'a> {
    username: &'a str,
    password: &'a [u8],
    is_encrypted: bool,
    nonce: Vec<u8>,
    plugin: Vec<u8>,
}

impl Login {
    pub(super) async fn handshake(
        &self,
        stream: TcpStream,
        trace: &mut Trace,
    ) -> Result<Option<Connection>, FetchError> {
        let mut packets = Packets { stream, sequence: 0 };
        let greeting = Greeting::parse(&packets.receive_traced(trace).await?).ok_or_else(not_mysql)?;
        let tls = if greeting.offers_tls { self.tls.as_ref() } else { None };
        let lacks_tls = self.tls.is_some() && tls.is_none();

        let stream: Box<dyn Stream> = match tls {
            Some(tls) => {
                packets.send(&preamble(true)).await?;
                self.start_tls(tls, packets.stream, trace).await?
            }
            None => Box::new(packets.stream),
        };

        let username = if lacks_tls { None } else { self.username.as_deref() };
        let mut exchange = Exchange {
            username: username.unwrap_or(ANONYMOUS_USER),
            password: username.map_or(&[], |_| self.password.expose().as_bytes()),
            is_encrypted: tls.is_some(),
            nonce: greeting.nonce,
            plugin: greeting.plugin.to_vec(),
        };

        let mut packets = Packets { stream: BufReader::new(stream), sequence: packets.sequence };
        match exchange.run(&mut packets, trace).await.map(|()| Connection(packets)) {
            _ if lacks_tls => Err(FetchError::new(reason::TLS, "the server does not offer TLS")),
            Ok(connection) => Ok(username.map(|_| connection)),
            Err(failure) if failure.reason != reason::AUTH => Err(failure),
            Err(_) if username.is_none() => Ok(None),
            Err(failure) if [NATIVE, CACHING_SHA2, SHA256].contains(&&exchange.plugin[..]) => Err(failure),
            Err(_) => {
                let message = format!(
                    "the server asks for the plugin `{}`: use an account with mysql_native_password or \
                     caching_sha2_password",
                    excerpt(&exchange.plugin)
                );
                Err(FetchError::new(reason::AUTH, message))
            }
        }
    }

    /// Logs in over a Unix socket, where the server may identify the peer, and expects passwords as it does over TLS.
    pub(crate) async fn local_handshake(
        &self,
        stream: Box<dyn Stream>,
        trace: &mut Trace,
    ) -> Result<Connection, FetchError> {
        let mut packets = Packets { stream: BufReader::new(stream), sequence: 0 };
        let greeting = Greeting::parse(&packets.receive_traced(trace).await?).ok_or_else(not_mysql)?;
        let mut exchange = Exchange {
            username: self.username.as_deref().unwrap_or(ANONYMOUS_USER),
            password: self.password.expose().as_bytes(),
            is_encrypted: true,
            nonce: greeting.nonce,
            plugin: greeting.plugin.to_vec(),
        };
        exchange.run_after(preamble(false), &mut packets, trace).await.map(|()| Connection(packets))
    }

    async fn start_tls(
        &self,
        tls: &TlsOptions,
        stream: TcpStream,
        trace: &mut Trace,
    ) -> Result<Box<dyn Stream>, FetchError> {
        // A refusal is diagnosed over further connections, which would be unfinished handshakes too.
        let is_first = &AtomicBool::new(true);
        let prepare = |stream| async move {
            if is_first.swap(false, Ordering::Relaxed) {
                Ok(stream)
            } else {
                Err(finish_unused(stream).await)
            }
        };

        match tls.handshake_after(prepare, stream, &self.host, None, trace).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(failure) if [reason::CONNECTION_CLOSED, reason::PROTOCOL].contains(&failure.reason) => {
                Err(FetchError::new(reason::TLS, failure.message))
            }
            Err(failure) => Err(failure),
        }
    }
}

/// Ends a connection with a login that has no credentials.
async fn finish_unused(stream: TcpStream) -> FetchError {
    let mut packets = Packets { stream, sequence: 0 };
    let Some(Greeting { nonce, plugin, .. }) =
        packets.receive().await.ok().as_deref().and_then(Greeting::parse)
    else {
        return not_mysql();
    };

    let mut exchange = Exchange {
        username: ANONYMOUS_USER,
        password: &[],
        is_encrypted: false,
        nonce,
        plugin: plugin.to_vec(),
    };
    exchange.run(&mut packets, &mut Trace::default()).await.err().unwrap_or_else(not_mysql)
}

impl Greeting {
    fn parse(packet: &[u8]) -> Option<Greeting> {
        let (_version, fields) = split_string(packet.strip_prefix(&[10])?)?;
        let capabilities = u16::from_le_bytes(*fields.get(13..)?.first_chunk()?);
        Some(Greeting {
            offers_tls: u32::from(capabilities) & CLIENT_SSL != 0,
            nonce: [fields.get(4..12)?, fields.get(31..43)?].concat(),
            plugin: if fields.get(44..)?.starts_with(CACHING_SHA2) { CACHING_SHA2 } else { NATIVE },
        })
    }
}

impl Exchange<'_> {
    async fn run(&mut self, packets: &mut Packets<impl Stream>, trace: &mut Trace) -> Result<(), FetchError> {
        self.run_after(preamble(self.is_encrypted), packets, trace).await
    }

    async fn run_after(
        &mut self,
        mut response: Vec<u8>,
        packets: &mut Packets<impl Stream>,
        trace: &mut Trace,
    ) -> Result<(), FetchError> {
        let proof = self.first_response();
        response.extend(self.username.bytes().chain([0, proof.len().to_le_bytes()[0]]));
        response.extend(proof.iter().chain(&self.plugin).chain(&[0]));
        packets.send(&response).await?;

        for _ in 0..ROUNDS_MAX {
            let response = match (&packets.receive_traced(trace).await?[..], &self.plugin[..]) {
                ([OK, ..], _) => return Ok(()),
                ([EOF, request @ ..], _) => {
                    let (plugin, nonce) = split_string(request).unwrap_or((b"mysql_old_password", &[]));
                    self.plugin = plugin.to_vec();
                    self.nonce = nonce.iter().copied().take(NONCE_BYTES).collect();
                    self.first_response()
                }
                ([MORE_DATA, FAST_AUTH_SUCCEEDED], CACHING_SHA2) => continue,
                ([MORE_DATA, FULL_AUTH_NEEDED], CACHING_SHA2) => self.password_or_key_request(2),
                ([MORE_DATA, key @ ..], CACHING_SHA2 | SHA256) => {
                    password::encrypt(self.password, &self.nonce, key).unwrap_or_else(|| vec![0])
                }
                (_, b"parsec") => vec![0; 96],
                _ => vec![0],
            };
            packets.send(&response).await?;
        }
        Err(not_mysql())
    }

    /// An unsupported plugin gets a wrong proof of the right length. Another length would be a handshake error.
    fn first_response(&self) -> Vec<u8> {
        match &self.plugin[..] {
            NATIVE | CACHING_SHA2 if self.password.is_empty() => Vec::new(),
            NATIVE => password::native(self.password, &self.nonce),
            CACHING_SHA2 => password::caching_sha2(self.password, &self.nonce),
            SHA256 => self.password_or_key_request(1),
            b"client_ed25519" => vec![0; 64],
            b"parsec" => Vec::new(),
            _ => vec![0],
        }
    }

    fn password_or_key_request(&self, request: u8) -> Vec<u8> {
        if self.is_encrypted || self.password.is_empty() {
            [self.password, &[0]].concat()
        } else {
            vec![request]
        }
    }
}

/// The start of the client's response. Sent alone, it asks for TLS.
fn preamble(uses_tls: bool) -> Vec<u8> {
    let basic = CLIENT_LONG_PASSWORD | CLIENT_PROTOCOL_41 | CLIENT_SECURE_CONNECTION | CLIENT_PLUGIN_AUTH;
    let capabilities = if uses_tls { basic | CLIENT_SSL } else { basic };
    let packet_bytes_max = 1_u32 << 24;
    [&capabilities.to_le_bytes()[..], &packet_bytes_max.to_le_bytes(), &[UTF8MB4], &[0; 23]].concat()
}

fn split_string(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    memchr::memchr(0, bytes).map(|end| (&bytes[..end], &bytes[end + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::rng::{Rng, SeededRng};

    #[test]
    fn an_arbitrary_greeting_has_a_whole_nonce_or_is_rejected() {
        let mut rng = SeededRng::new(1);
        let mut nonce_lengths = std::collections::BTreeSet::new();
        for length in (1..100).cycle().take(10_000) {
            let mut packet = vec![10; length];
            rng.fill(&mut packet[1..]);
            nonce_lengths.insert(Greeting::parse(&packet).map(|greeting| greeting.nonce.len()));
        }
        assert_eq!(nonce_lengths, [None, Some(NONCE_BYTES)].into());
    }
}
