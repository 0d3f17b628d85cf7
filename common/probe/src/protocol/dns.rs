//! Checks a name server's answer. The query goes over UDP, and again over TCP if the answer is truncated.

pub(crate) mod exchange;

use super::{Failure, Run, excerpt};
use crate::check::CheckConfig;
use crate::endpoint::{Endpoint, decode};
use crate::report::reason;
use exchange::{RESEND_AFTER, exchange};
use quorate_common::rng::{Rng, SystemRng};
use quorate_fetch::{Url, host_of};
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

pub(crate) const PORT: u16 = 53;
pub(crate) const RESOLV_CONF: &str = "/etc/resolv.conf";
const TYPES: [(&str, TYPE); 10] = [
    ("A", TYPE::A),
    ("AAAA", TYPE::AAAA),
    ("CAA", TYPE::CAA),
    ("CNAME", TYPE::CNAME),
    ("MX", TYPE::MX),
    ("NS", TYPE::NS),
    ("PTR", TYPE::PTR),
    ("SOA", TYPE::SOA),
    ("SRV", TYPE::SRV),
    ("TXT", TYPE::TXT),
];

pub(crate) struct DnsProbe {
    /// `None` for the system's name servers.
    server: Option<(String, u16)>,
    name: String,
    record_type: (&'static str, TYPE),
    /// The ID changes with each run.
    query: Vec<u8>,
    expected: Vec<String>,
    is_tcp: bool,
}

impl DnsProbe {
    pub(crate) fn new(text: &str, check: &CheckConfig) -> Result<DnsProbe, String> {
        let url = Url::parse(text).map_err(|error| error.to_string())?;
        let (server, name) = match decode(url.path().trim_start_matches('/')) {
            path if path.is_empty() && url.port().is_none() => (None, host_of(&url).to_owned()),
            path if host_of(&url).is_empty() => (None, path),
            path => (Some(Endpoint::parse(text, Some(PORT)).map(|server| (server.host, server.port))?), path),
        };
        let is_name = !name.is_empty() && name.is_ascii() && name.parse::<IpAddr>().is_err();
        let parsed = if is_name { Name::new(&name).ok() } else { None };
        let parsed = parsed
            .ok_or("expected a name to look up, as in dns:example.com or dns://10.0.0.53/example.com")?;

        let record_type = record_type(&url, check)?;
        let mut packet = Packet::new_query(0);
        packet.set_flags(PacketFlag::RECURSION_DESIRED);
        packet.questions.push(Question::new(parsed, record_type.1.into(), CLASS::IN.into(), false));

        let query = packet.build_bytes_vec().map_err(|error| error.to_string())?;
        Ok(DnsProbe {
            server,
            name,
            record_type,
            query,
            expected: check.dns.answers.clone(),
            is_tcp: check.dns.tcp,
        })
    }

    pub(crate) async fn run(&mut self, run: &mut Run<'_>) -> Result<(), Failure> {
        run.gauges.set("probe_dns_query_succeeded", 0.0);
        SystemRng.fill(&mut self.query[..2]);

        let mut servers = self.servers(run).await?.into_iter().peekable();
        while let Some(server) = servers.next() {
            // The last server gets the rest of the check's timeout.
            let patience = if servers.peek().is_some() { RESEND_AFTER } else { Duration::MAX };
            match tokio::time::timeout(patience, exchange(&self.query, server, self.is_tcp, &mut run.trace))
                .await
            {
                Ok(Ok(answer)) => return self.record(&answer, run),
                Ok(Err(failure)) if servers.peek().is_none() => return Err(failure),
                Ok(Err(_)) | Err(_) => {}
            }
        }

        Err(Failure::new(reason::CONFIG, format!("{RESOLV_CONF} lists no name server: put one in the URL")))
    }

    /// Evaluates an answer.
    pub(crate) fn verify(&self, packet: &Packet<'_>) -> Result<(), Failure> {
        let name = &self.name;
        let (type_name, wanted) = self.record_type;

        let code = match packet.rcode() {
            RCODE::NoError => None,
            RCODE::NameError => Some("NXDOMAIN".to_owned()),
            RCODE::ServerFailure => Some("SERVFAIL".to_owned()),
            other => Some(format!("{other:?}").to_uppercase()),
        };
        if let Some(code) = code {
            return Err(Failure::new(reason::DNS_RCODE, format!("the server answered {code} for `{name}`")));
        }

        let records = packet.answers.iter().filter(|record| record.rdata.type_code() == wanted);
        let found: Vec<String> = records.filter_map(|record| present(&record.rdata)).collect();
        if found.is_empty() {
            return Err(Failure::new(reason::DNS_ANSWER, format!("`{name}` has no {type_name} record")));
        }

        match self
            .expected
            .iter()
            .find(|expected| !found.iter().any(|value| is_match(wanted, value, expected)))
        {
            Some(missing) => {
                let found = excerpt(found.join(", ").as_bytes());
                Err(Failure::new(
                    reason::DNS_ANSWER,
                    format!("`{name}` has {type_name} {found}, expected {missing}"),
                ))
            }
            None => Ok(()),
        }
    }

    fn record(&self, answer: &[u8], run: &mut Run<'_>) -> Result<(), Failure> {
        let packet = parse(answer)?;
        run.gauges.set("probe_dns_query_succeeded", 1.0);
        run.gauges.set("probe_dns_answer_rrs", packet.answers.len() as f64);
        run.gauges.set("probe_dns_authority_rrs", packet.name_servers.len() as f64);
        run.gauges.set("probe_dns_additional_rrs", packet.additional_records.len() as f64);
        if let Some(RData::SOA(soa)) = packet.answers.first().map(|record| &record.rdata) {
            run.gauges.set("probe_dns_serial", f64::from(soa.serial));
        }
        self.verify(&packet)
    }

    /// The allowed addresses of the server.
    async fn servers(&self, run: &mut Run<'_>) -> Result<Vec<SocketAddr>, Failure> {
        if let Some((host, port)) = &self.server {
            return run.dialer.resolve(host, *port, &mut run.trace).await;
        }
        let mut allowed = Vec::new();
        let mut refusal = None;
        for ip in name_servers(&std::fs::read_to_string(RESOLV_CONF).unwrap_or_default()) {
            match run.dialer.resolve(&ip.to_string(), PORT, &mut run.trace).await {
                Ok(addresses) => allowed.extend(addresses),
                Err(failure) => refusal = Some(failure),
            }
        }
        match refusal {
            Some(refusal) if allowed.is_empty() => Err(refusal),
            _ => Ok(allowed),
        }
    }
}

pub(crate) fn parse(answer: &[u8]) -> Result<Packet<'_>, Failure> {
    Packet::parse(answer)
        .map_err(|error| Failure::new(reason::PROTOCOL, format!("invalid DNS answer: {error}")))
}

fn record_type(url: &Url, check: &CheckConfig) -> Result<(&'static str, TYPE), String> {
    let mut name = check.dns.record_type.clone().unwrap_or_else(|| "A".to_owned());
    for (key, value) in url.query_pairs() {
        if !key.eq_ignore_ascii_case("type") {
            return Err("the only parameter is `type`".to_owned());
        }
        name = value.into_owned();
    }
    TYPES.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(&name)).ok_or_else(|| {
        let known = TYPES.map(|(name, _)| name).join(", ");
        format!("`{}` is not a supported record type: {known}", excerpt(name.as_bytes()))
    })
}

pub(crate) fn name_servers(resolv_conf: &str) -> Vec<IpAddr> {
    let server = |line: &str| line.trim().strip_prefix("nameserver")?.split_whitespace().next()?.parse().ok();
    resolv_conf.lines().filter_map(server).collect()
}

/// A record's value as `dig +short` prints it, without quotes and final dots.
fn present(data: &RData<'_>) -> Option<String> {
    Some(match data {
        RData::A(a) => Ipv4Addr::from(a.address).to_string(),
        RData::AAAA(a) => Ipv6Addr::from(a.address).to_string(),
        RData::CAA(caa) => format!("{} {} {}", caa.flag, caa.tag, String::from_utf8_lossy(&caa.value)),
        RData::CNAME(name) => name.0.to_string(),
        RData::MX(mx) => format!("{} {}", mx.preference, mx.exchange),
        RData::NS(name) => name.0.to_string(),
        RData::PTR(name) => name.0.to_string(),
        RData::SOA(soa) => soa.mname.to_string(),
        RData::SRV(srv) => format!("{} {} {} {}", srv.priority, srv.weight, srv.port, srv.target),
        RData::TXT(text) => String::try_from(text.clone()).unwrap_or_default(),
        _ => return None,
    })
}

/// A record with several fields also matches by its last one, the host name.
fn is_match(kind: TYPE, value: &str, expected: &str) -> bool {
    let is_same = |value: &str, expected: &str| {
        value.trim_end_matches('.').eq_ignore_ascii_case(expected.trim_end_matches('.'))
    };
    let fields = zone_fields(expected);
    match kind {
        // The strings of one record are joined.
        TYPE::TXT => value == expected || expected.trim_start().starts_with('"') && value == fields.concat(),
        TYPE::A | TYPE::AAAA => value.parse::<IpAddr>() == fields.concat().parse(),
        _ => [expected, &fields.join(" ")].iter().any(|expected| {
            is_same(value, expected) || value.rsplit(' ').next().is_some_and(|last| is_same(last, expected))
        }),
    }
}

/// The fields of a value as in a zone file, without their quotes and escapes.
fn zone_fields(text: &str) -> Vec<String> {
    let mut fields = Vec::new();
    let mut field = Vec::new();
    let mut is_quoted = false;
    let mut rest = text.trim().as_bytes();
    while let Some(byte) = rest.split_off_first() {
        match byte {
            b'"' => is_quoted = !is_quoted,
            b' ' | b'\t' if !is_quoted => {
                fields.push(std::mem::take(&mut field));
                rest = rest.trim_ascii_start();
            }
            b'\\' => match rest.get(..3).and_then(|digits| str::from_utf8(digits).ok()?.parse::<u8>().ok()) {
                Some(code) => {
                    field.push(code);
                    rest = &rest[3..];
                }
                None => field.extend(rest.split_off_first()),
            },
            _ => field.push(*byte),
        }
    }

    fields.iter().chain([&field]).map(|field| String::from_utf8_lossy(field).into_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_name_the_server_and_the_query() {
        let parse = |url: &str| {
            let probe = DnsProbe::new(url, &CheckConfig::default()).ok()?;
            Some(format!("{:?} {} {}", probe.server, probe.name, probe.record_type.0))
        };
        for url in ["dns:example.com", "dns://example.com", "dns:///example.com"] {
            assert_eq!(parse(url).unwrap(), "None example.com A");
        }
        assert_eq!(parse("dns://[::1]/_a._tcp.x?type=srv").unwrap(), "Some((\"::1\", 53)) _a._tcp.x SRV");
        for url in ["dns:", "dns://10.0.0.53", "dns://ns:53", "dns:a?type=AXFR", "dns:a?class=IN"] {
            assert_eq!(parse(url), None, "{url}");
        }
    }

    #[test]
    fn answers_match_as_in_a_zone_file() {
        for (kind, value, expected, is_same) in [
            (TYPE::CAA, "0 issue ca.test", "0 issue ca.test", true),
            (TYPE::CAA, "0 issue ca.test; a=b", r#"0  issue "ca.test; a=b""#, true),
            (TYPE::CAA, "0 issue ca.test", r#"0 issuewild "ca.test""#, false),
            (TYPE::TXT, "v=spf1 -all", r#""v=spf1 -all""#, true),
            (TYPE::TXT, "v=DKIM1; p=abcd", r#""v=DKIM1\; p=ab" "cd""#, true),
            (TYPE::TXT, "say \"ä\"", r#""say \"\195\164\"""#, true),
            (TYPE::TXT, "\"a\"", "\"a\"", true),
            (TYPE::TXT, "ab", "a b", false),
            (TYPE::MX, "10 mail.test", "10\tMail.test.", true),
        ] {
            assert_eq!(is_match(kind, value, expected), is_same, "{expected}");
        }
    }

    #[test]
    fn reads_the_name_servers_of_resolv_conf() {
        let text =
            "# nameserver 10.0.0.1\r\nsearch x\r\n nameserver\t10.0.0.2 # a\r\nnameserver x\nnameserver ::1";
        assert_eq!(name_servers(text), ["10.0.0.2", "::1"].map(|ip| ip.parse::<IpAddr>().unwrap()));
    }
}
