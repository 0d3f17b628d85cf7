//! Looks up records through the name servers and search domains of `/etc/resolv.conf`.

use crate::protocol::Failure;
use crate::protocol::dns::exchange::exchange;
use crate::protocol::dns::{PORT, RESOLV_CONF, name_servers, parse};
use crate::report::reason;
use quorate_common::rng::{Rng, SystemRng};
use quorate_fetch::Trace;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

/// How long one server may take. A lost datagram is sent again meanwhile.
const TIMEOUT: Duration = Duration::from_secs(3);

/// A type of record that names a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DnsType(TYPE);

/// The host in a record.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DnsRecord {
    /// An address, or a name without its final dot.
    pub host: String,
    /// Only an SRV record has one.
    pub port: Option<u16>,
}

impl DnsType {
    /// Parses `SRV`, `A`, `AAAA`, `MX` or `NS`.
    pub fn parse(name: &str) -> Option<DnsType> {
        let all =
            [("SRV", TYPE::SRV), ("A", TYPE::A), ("AAAA", TYPE::AAAA), ("MX", TYPE::MX), ("NS", TYPE::NS)];
        all.into_iter().find(|(known, _)| *known == name).map(|(_, kind)| DnsType(kind))
    }
}

/// The records of a name; none if it does not exist.
///
/// # Errors
/// The name may exist, but no server said so.
pub async fn look_up(name: &str, kind: DnsType) -> Result<Vec<DnsRecord>, Failure> {
    let settings = std::fs::read_to_string(RESOLV_CONF).unwrap_or_default();
    let servers = name_servers(&settings);
    let mut failure = None;
    for name in search_list(&settings, name) {
        match ask_any(&servers, &name, kind).await {
            Ok(Some(records)) => return Ok(records),
            Ok(None) => {}
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    failure.map_or(Ok(Vec::new()), Err)
}

/// The answer of the first server that has one; `None` if the name does not exist.
async fn ask_any(servers: &[IpAddr], name: &str, kind: DnsType) -> Result<Option<Vec<DnsRecord>>, Failure> {
    let mut packet = Packet::new_query(0);
    packet.set_flags(PacketFlag::RECURSION_DESIRED);

    let invalid = |error| Failure::new(reason::CONFIG, format!("invalid name: {error}"));
    packet.questions.push(Question::new(
        Name::new(name).map_err(invalid)?,
        kind.0.into(),
        CLASS::IN.into(),
        false,
    ));

    let mut query = packet.build_bytes_vec().map_err(invalid)?;
    let mut failure = Failure::new(reason::CONFIG, format!("{RESOLV_CONF} lists no name server"));
    for server in servers {
        SystemRng.fill(&mut query[..2]);
        let mut trace = Trace::default();
        let asked =
            tokio::time::timeout(TIMEOUT, exchange(&query, (*server, PORT).into(), false, &mut trace)).await;
        let silent = |_| Err(Failure::new(reason::TIMEOUT, format!("no answer from {server}")));
        match asked.unwrap_or_else(silent).and_then(|answer| records(&answer, kind)) {
            Ok(found) => return Ok(found),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

fn records(answer: &[u8], kind: DnsType) -> Result<Option<Vec<DnsRecord>>, Failure> {
    let packet = parse(answer)?;
    match packet.rcode() {
        RCODE::NoError => {}
        RCODE::NameError => return Ok(None),
        other => return Err(Failure::new(reason::DNS_RCODE, format!("the name server answered {other:?}"))),
    }

    let record = |data: &RData<'_>| {
        let (host, port) = match data {
            RData::SRV(srv) => (srv.target.to_string(), Some(srv.port)),
            RData::A(a) => (Ipv4Addr::from(a.address).to_string(), None),
            RData::AAAA(a) => (Ipv6Addr::from(a.address).to_string(), None),
            RData::MX(mx) => (mx.exchange.to_string(), None),
            RData::NS(name) => (name.0.to_string(), None),
            _ => return None,
        };
        // The root as the target says that there is no such service.
        (!host.is_empty()).then_some(DnsRecord { host, port })
    };

    let wanted = packet.answers.iter().map(|answer| &answer.rdata).filter(|data| data.type_code() == kind.0);
    Ok(Some(wanted.filter_map(record).collect()))
}

/// The names to try, in the order of resolv.conf(5).
fn search_list(settings: &str, name: &str) -> Vec<String> {
    if let Some(absolute) = name.strip_suffix('.') {
        return vec![absolute.to_owned()];
    }

    let mut names = Vec::new();
    let mut dots_min = 1;
    for mut words in settings.lines().map(str::split_whitespace) {
        match words.next() {
            Some("search" | "domain") => {
                let domains = words.map(|domain| domain.trim_end_matches('.')).filter(|it| !it.is_empty());
                names = domains.map(|domain| format!("{name}.{domain}")).collect();
            }
            Some("options") => {
                dots_min =
                    words.find_map(|word| word.strip_prefix("ndots:")?.parse().ok()).unwrap_or(dots_min);
            }
            _ => {}
        }
    }

    names.insert(if name.matches('.').count() >= dots_min { 0 } else { names.len() }, name.to_owned());
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_names_try_the_search_domains_first() {
        let settings = "domain old\nsearch a.test b.test. .\noptions rotate ndots:2\n";
        assert_eq!(search_list(settings, "x.y"), ["x.y.a.test", "x.y.b.test", "x.y"]);
        assert_eq!(search_list(settings, "x.y.z"), ["x.y.z", "x.y.z.a.test", "x.y.z.b.test"]);
        assert_eq!(search_list(settings, "x."), ["x"]);
        assert_eq!(search_list("", "x"), ["x"]);
    }
}
