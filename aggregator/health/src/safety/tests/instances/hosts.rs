//! Reads the notation of the tables: `@maintenance; shop:8000 client=9 | shop:8000`.
//!
//! `|` separates the hosts `n1`, `n2`, …, and `;` their services. The address `2:80` is `10.0.0.2:80`, on `n2`.
//! A part that starts with `@` describes the host.

use crate::EndpointCheck;
use quorate_common::model::time::WallTime;
use quorate_probe::host_services::{
    GateOutcome, GateReport, HostService, HostServices, Pool, ServiceClient, ServicesRequest,
};
use quorate_servers::redundancy::Replication;
use std::net::{IpAddr, SocketAddr};

pub(super) struct Host {
    number: String,
    /// The words for its node, such as `down`.
    pub state: String,
    pub is_reported: bool,
    /// Whether the services that follow have been watched only briefly.
    is_new: bool,
    pub report: HostServices,
    pub checks: Vec<EndpointCheck>,
}

/// The request of every decision.
pub(super) fn request() -> ServicesRequest {
    let mut request = ServicesRequest::default();
    request.epoch = 1;
    request.number = 5;
    request.gates_number = 5;
    request
}

pub(super) fn address(text: &str) -> SocketAddr {
    format!("10.0.0.{text}").parse().unwrap()
}

fn ip(number: &str) -> IpAddr {
    format!("10.0.0.{number}").parse().unwrap()
}

impl Host {
    pub(super) fn parse(number: i64, text: &str) -> Host {
        let number = number.to_string();
        let mut report = HostServices::default();
        report.request = request();
        report.addresses.insert(ip(&number));
        report.sees_short_connections = true;

        let mut host = Host {
            number,
            state: String::new(),
            is_reported: true,
            is_new: false,
            report,
            checks: Vec::new(),
        };
        for part in text.split(';').map(str::trim).filter(|part| !part.is_empty()) {
            match part.strip_prefix('@') {
                Some(word) => host.apply(word),
                None => host.add_service(part),
            }
        }
        host
    }

    fn apply(&mut self, word: &str) {
        let report = &mut self.report;
        match word.split_once('=').unwrap_or((word, "")) {
            ("old", _) => self.is_reported = false,
            ("stale", _) => report.request.number -= 1,
            ("other_epoch", _) => report.request.epoch += 1,
            ("gates_not_run", _) => report.request.gates_number -= 1,
            ("new", _) => self.is_new = true,
            ("misses_connections", _) => report.sees_short_connections = false,
            ("unseen", why) => report.unseen.push(why.to_owned()),
            ("lost", name) => report.just_lost.extend([name.to_owned()]),
            ("holds", number) => report.addresses.extend([ip(number)]),
            ("gate", outcome) => report.gates.push(ceph_gate(outcome)),
            _ => self.state = word.to_owned(),
        }
    }

    /// `NAME[:PORT,…] WORD…`. The name is also that of its unit and its program.
    fn add_service(&mut self, text: &str) {
        let mut words = text.split_whitespace();
        let head = words.next().unwrap();
        let (name, ports) = head.split_once(':').unwrap_or((head, ""));
        let ports: Vec<u16> = ports.split_terminator(',').map(|port| port.parse().unwrap()).collect();

        let mut service = HostService::default();
        service.name = name.to_owned();
        service.supervisor = name.to_owned();
        service.program = name.to_owned();
        service.is_watched_long = !self.is_new;
        service.listeners = ports.iter().map(|port| SocketAddr::from(([0, 0, 0, 0], *port))).collect();

        let own = SocketAddr::new(ip(&self.number), ports.first().copied().unwrap_or_default());
        for word in words {
            match word.split_once('=').unwrap_or((word, "")) {
                ("check", result) => self.checks.push(check(own, result)),
                ("check_of", host) => {
                    self.checks.push(EndpointCheck { host: host.to_owned(), ..check(own, "down") })
                }
                (key, value) => describe(&mut service, own, key, value),
            }
        }
        self.report.services.push(service);
    }
}

fn describe(service: &mut HostService, own: SocketAddr, key: &str, value: &str) {
    let values = value.split_terminator(',');
    match key {
        "program" => service.program = value.to_owned(),
        "halted" => service.is_halted = true,
        "isolated" => service.is_isolated = true,
        "no_unit" => service.supervisor.clear(),
        "member" => service.member_of = value.to_owned(),
        "problem" => service.problem = Some(value.to_owned()),
        "udp" => service.udp_ports.extend(values.map(|port| port.parse::<u16>().unwrap())),
        "client" => service.clients.extend(values.map(|text| client(text, own, true))),
        "past_client" => service.clients.extend(values.map(|text| client(text, own, false))),
        "crowded" => service.crowded.extend([own]),
        "server" => service.servers.extend(values.map(address)),
        "more_servers" => service.has_more_servers = true,
        "unread_pools" => service.has_unread_pools = true,
        "conditional" => service.is_takeover_conditional = true,
        "floats" => service.floating = Some(values.map(ip).collect()),
        "pool" => service.pools.push(pool(value)),
        "failing" => service.pools.last_mut().unwrap().failing.extend(values.map(address)),
        "passing" => service.pools.last_mut().unwrap().passing.extend(values.map(address)),
        "primary_needs" => {
            let mut role = Replication::default();
            role.is_primary = true;
            role.replicas_needed = value.parse().unwrap();
            service.replication = Some(role);
        }
        "counted" => service.replication.as_mut().unwrap().counted.extend(values.map(ip)),
        _ => panic!("unknown word `{key}`"),
    }
}

/// `9` connects to the host's own address, and `9>100` to another.
fn client(text: &str, own: SocketAddr, is_recent: bool) -> ServiceClient {
    let mut client = match text.split_once('>') {
        Some((from, to)) => ServiceClient::new(ip(from), SocketAddr::new(ip(to), own.port())),
        None => ServiceClient::new(ip(text), own),
    };
    client.is_recent = is_recent;
    client.is_regular = true;
    client
}

/// It is named after its members, as they are written.
fn pool(members: &str) -> Pool {
    let mut pool = Pool::default();
    pool.name = members.to_owned();
    pool.members = members.split(',').map(address).collect();
    pool
}

fn check(endpoint: SocketAddr, result: &str) -> EndpointCheck {
    EndpointCheck {
        name: "site".to_owned(),
        location: "aggregator".to_owned(),
        host: endpoint.ip().to_string(),
        port: endpoint.port(),
        has_answer: result != "connects",
        is_failing: result == "down",
        checked_at: Some(if result == "outdated" { WallTime(0) } else { WallTime(i64::MAX) }),
    }
}

fn ceph_gate(outcome: &str) -> GateReport {
    let mut gate = GateReport::default();
    gate.name = "ceph".to_owned();
    gate.covers.push("ceph-*".to_owned());
    gate.outcome = Some(match outcome {
        "open" => GateOutcome::Open,
        "closed" => GateOutcome::Closed,
        _ => GateOutcome::Unknown,
    });
    gate
}
