//! Checks that a host answers an ICMP echo request.
//!
//! It uses a ping socket, which needs no capability, and a raw socket only where the kernel refuses that.

use super::{Failure, Run};
use crate::endpoint::Endpoint;
use crate::report::reason;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::rng::{Rng, SystemRng};
use quorate_fetch::{Dialer, Phase, Trace};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, ipproto, socket_with};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::UdpSocket;

/// One lost packet makes a run slow, not failed.
const RESEND_AFTER: Duration = Duration::from_secs(1);
const ADDRESSES_MAX: usize = 4;
const HEADER_BYTES: usize = 8;
/// The random payload tells this run's replies from others, which a raw socket also receives.
pub(crate) type Token = [u8; 24];

pub(crate) struct IcmpProbe {
    host: String,
    /// Whether to use only IPv4, or only IPv6.
    is_ipv4: Option<bool>,
}

impl IcmpProbe {
    pub(crate) fn new(url: &str) -> Result<IcmpProbe, String> {
        // The parser insists on a port.
        let Endpoint { url, host, .. } = Endpoint::parse(url, Some(1))?;
        if url.port().is_some() || url.path().len() > 1 || url.authority().contains('@') {
            return Err("ICMP has no port, path or user: write icmp://db.example.com".to_owned());
        }

        let is_ipv4 = match url.query() {
            None => None,
            Some("ip=4") => Some(true),
            Some("ip=6") => Some(false),
            Some(_) => return Err("the only parameter is `ip=4` or `ip=6`".to_owned()),
        };
        let probe = IcmpProbe { host, is_ipv4 };
        if probe.host.parse().is_ok_and(|ip| !probe.uses(ip)) {
            return Err(format!("the host is not an IPv{} address: remove `ip`", probe.version()));
        }
        Ok(probe)
    }

    pub(crate) async fn run(&mut self, run: &mut Run<'_>) -> Result<(), Failure> {
        set_duration(run, "rtt", Duration::ZERO);
        let mut sockets = self.sockets(run).await?.into_iter().peekable();
        run.trace.enter(Phase::Processing);

        let mut outcome = Err(run.trace.timed_out(RESEND_AFTER));
        while outcome.is_err()
            && let Some((address, socket)) = sockets.next()
        {
            run.trace.address = Some(address);
            // The last address gets the rest of the check's timeout.
            let patience = if sockets.peek().is_some() { RESEND_AFTER } else { Duration::MAX };
            if let Ok(ended) = tokio::time::timeout(patience, ping(&socket, address.is_ipv4())).await {
                outcome = ended.map_err(|error| failed(address, &error));
            }
        }

        outcome.map(|round_trip| set_duration(run, "rtt", round_trip))
    }

    /// A socket for each address that has a route, at least one. The others must not take a share of the timeout.
    async fn sockets(&self, run: &mut Run<'_>) -> Result<Vec<(SocketAddr, UdpSocket)>, Failure> {
        let addresses = run.dialer.resolve(&self.host, 0, &mut run.trace).await?;
        let addresses = addresses.into_iter().map(|address| SocketAddr::new(address.ip().to_canonical(), 0));
        run.trace.enter(Phase::Connect);

        let mut sockets = Vec::new();
        let mut failure = None;
        for address in addresses.filter(|it| self.uses(it.ip())).take(ADDRESSES_MAX) {
            match connect(address).await {
                Ok(socket) => sockets.push((address, socket)),
                Err(error) => failure = failure.or(Some(error)),
            }
        }

        if !sockets.is_empty() {
            return Ok(sockets);
        }
        if let Some(failure) = failure {
            return Err(failure);
        }

        // If the allow list has removed the family, its refusal says nothing about the host.
        let all = Dialer::default().resolve(&self.host, 0, &mut Trace::default()).await?;
        if let Some(address) = all.iter().find(|it| self.uses(it.ip())) {
            run.dialer.resolve(&address.ip().to_string(), 0, &mut run.trace).await?;
        }

        Err(Failure::new(reason::DNS, format!("`{}` has no IPv{} address", self.host, self.version())))
    }

    fn uses(&self, ip: IpAddr) -> bool {
        self.is_ipv4.is_none_or(|is_ipv4| is_ipv4 == ip.to_canonical().is_ipv4())
    }

    fn version(&self) -> u8 {
        if self.is_ipv4 == Some(true) { 4 } else { 6 }
    }
}

pub(super) fn finish(run: &mut Run<'_>) {
    for (phase, name) in [(Phase::Resolve, "resolve"), (Phase::Connect, "setup")] {
        set_duration(run, name, run.trace.spent(phase));
    }
}

/// The sequence number, if the packet answers a request with this token.
pub(crate) fn sequence(packet: &[u8], is_ipv4: bool, token: &Token) -> Option<usize> {
    // A raw IPv4 socket also delivers the IP header, so the message is located from the end.
    let (header, payload) =
        packet[packet.len().checked_sub(HEADER_BYTES + token.len())?..].split_at(HEADER_BYTES);
    let is_reply = header[0] == if is_ipv4 { 0 } else { 129 };
    (is_reply && payload == token).then(|| u16::from_be_bytes([header[6], header[7]]).into())
}

/// The round-trip time of the first reply.
async fn ping(socket: &UdpSocket, is_ipv4: bool) -> io::Result<Duration> {
    let mut token = Token::default();
    let mut sent = Vec::new();
    let mut packet = [0; 128];
    SystemRng.fill(&mut token);

    let mut resend = tokio::time::interval(RESEND_AFTER);
    loop {
        tokio::select! {
            _ = resend.tick() => {
                let request = request(is_ipv4, sent.len() as u16, &token);
                sent.push(SystemClock.now().boot);
                socket.send(&request).await?;
            }
            length = socket.recv(&mut packet) => {
                let answered = sequence(&packet[..length?], is_ipv4, &token);
                if let Some(start) = answered.and_then(|index| sent.get(index)) {
                    return Ok(SystemClock.now().boot.since(*start));
                }
            }
        }
    }
}

async fn connect(address: SocketAddr) -> Result<UdpSocket, Failure> {
    let socket = open(address)?;
    socket.connect(address).await.map_err(|error| failed(address, &error))?;
    Ok(socket)
}

fn failed(address: SocketAddr, error: &io::Error) -> Failure {
    Failure::io(&format!("ping {}", address.ip()), error)
}

fn open(address: SocketAddr) -> Result<UdpSocket, Failure> {
    let (family, protocol) = match address {
        SocketAddr::V4(_) => (AddressFamily::INET, ipproto::ICMP),
        SocketAddr::V6(_) => (AddressFamily::INET6, ipproto::ICMPV6),
    };
    let open = |kind| socket_with(family, kind, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, Some(protocol));
    let failed = |error: io::Error| Failure::io("open an ICMP socket", &error);
    let message = match open(SocketType::DGRAM).or_else(|error| open(SocketType::RAW).map_err(|_| error)) {
        Ok(socket) => return UdpSocket::from_std(socket.into()).map_err(failed),
        Err(Errno::ACCESS | Errno::PERM) => {
            let group = rustix::process::getegid().as_raw();
            format!(
                "the kernel does not let group {group} send pings: include it in the sysctl \
                 `net.ipv4.ping_group_range`, as in `sysctl -w net.ipv4.ping_group_range=\"{group} {group}\"`"
            )
        }
        Err(Errno::AFNOSUPPORT | Errno::PROTONOSUPPORT) => {
            format!("the kernel has no ICMP sockets for {}: run the check on another host", address.ip())
        }
        Err(error) => return Err(failed(error.into())),
    };

    Err(Failure::new(reason::UNSUPPORTED, message))
}

fn request(is_ipv4: bool, sequence: u16, token: &Token) -> Vec<u8> {
    let kind = if is_ipv4 { 8 } else { 128 };
    let mut packet = [&[kind, 0, 0, 0][..], &token[..2], &sequence.to_be_bytes(), token].concat();
    // The kernel sets the checksum itself, except on a raw IPv4 socket.
    let sum: u32 = packet.chunks(2).map(|word| u32::from(word[0]) << 8 | u32::from(word[1])).sum();
    let folded = (sum & 0xffff) + (sum >> 16);
    packet[2..4].copy_from_slice(&(!(folded + (folded >> 16)) as u16).to_be_bytes());
    packet
}

fn set_duration(run: &mut Run<'_>, phase: &'static str, duration: Duration) {
    run.gauges.set_labelled("probe_icmp_duration_seconds", ("phase", phase), duration.as_secs_f64());
}
