//! Tables of what hosts serve, and of the answer for each instance. `hosts.rs` describes the notation.

mod clusters;
mod hosts;
mod operators;
mod peers;

use super::stop::service_quorum;
use super::*;
use hosts::{Host, address, request};

/// The hosts, those that stop, the verdict with every instance's answer, and a part of the reasons or notes.
type Row<'a> = (&'a str, &'a str, &'a str, &'a str);

/// What holds for every row of a table.
#[derive(Default)]
struct Table {
    is_lenient: bool,
    /// The kind of the quorum of `n1` to `n3`, and the port at which they are read.
    quorum: Option<(&'static str, u16)>,
    /// `SERVICE [NODE…] [need=N]`.
    declared: &'static [&'static str],
    /// The address of the required service `site`, which its checks place on no node.
    required: Option<&'static str>,
    /// The time since the last heartbeats.
    silence_ms: u64,
}

impl Table {
    fn lenient() -> Table {
        Table { is_lenient: true, ..Table::default() }
    }

    fn beside(kind: &'static str, port: u16) -> Table {
        Table { quorum: Some((kind, port)), ..Table::default() }
    }

    /// Reports all rows that fail.
    #[track_caller]
    fn check(&self, rows: &[Row<'_>]) {
        let mut failures = Vec::new();
        for (hosts, stopping, expect, text) in rows {
            let safety = self.decide(&parse(hosts), stopping);
            let found = summary(&safety);
            let lines = [safety.reasons, safety.notes].concat().join("\n  ");
            if found != *expect || !lines.contains(text) {
                failures.push(format!(
                    "{stopping} of `{hosts}`: expected `{expect}` and `{text}`: {found}\n  {lines}"
                ));
            }
        }
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }

    fn decide(&self, hosts: &[Host], stopping: &str) -> Safety {
        let world = self.world(hosts);
        let declarations: Vec<StopDeclaration> = self.declared.iter().copied().map(declaration).collect();
        let checks: Vec<EndpointCheck> = hosts.iter().flat_map(|host| host.checks.clone()).collect();
        let reported = world.registry.iter().zip(hosts).filter(|(_, host)| host.is_reported);
        let reports = reported.map(|(node, host)| (node.id, &host.report)).collect();

        let mut evidence = StopEvidence::new(&|_| Vec::new());
        evidence.hosts =
            Some(HostEvidence { reports, checks: &checks, request: Some(request()), index: None });
        evidence.declarations = &declarations;
        evidence.is_strict = !self.is_lenient;
        if let Some(endpoint) = self.required {
            let unplaced = Some(("site".to_owned(), vec![address(endpoint)]));
            let note = Some("site is on no known node".to_owned());
            evidence.required.push(RequiredServiceImpact { unplaced, note, ..Default::default() });
        }

        let is_stopping = |node: &&Member| stopping.split(' ').any(|name| name == node.name.as_str());
        let stopping: Vec<&Member> = world.registry.iter().filter(is_stopping).collect();
        let now = at(world.now_ms).boot;
        let check = SafetyCheck::new(&world.stability, &world.config, &world.registry, &|_, _| None, now);
        decide_stop(&check.unwrap(), &stopping, &evidence)
    }

    /// Only a quorum's members vote, so that no count of heartbeats refuses a stop.
    fn world(&self, hosts: &[Host]) -> World {
        let voters = if self.quorum.is_some() { 3 } else { 0 };
        let words = |(index, host): (usize, &Host)| {
            if index < voters { host.state.clone() } else { format!("observer {}", host.state) }
        };
        let nodes: Vec<String> = hosts.iter().enumerate().map(words).collect();
        let mut world = World::new("", &nodes.join("|"));

        if let Some((kind, port)) = self.quorum {
            let mut quorum = service_quorum(kind);
            for member in &mut quorum.members {
                member.address = format!("{}:{port}", member.node);
            }
            let mut findings = NodeFindings::default();
            findings.quorums.extend([Arc::new(quorum)]);
            world.nodes[0].set_findings(findings);
        }
        world.pass(4000);

        world.heartbeat_ms = u64::MAX;
        world.pass(self.silence_ms);
        world
    }
}

fn parse(hosts: &str) -> Vec<Host> {
    (1..).zip(hosts.split('|')).map(|(number, text)| Host::parse(number, text)).collect()
}

fn declaration(text: &str) -> StopDeclaration {
    let (names, need) = text.split_once(" need=").unwrap_or((text, "0"));
    let mut names = names.split(' ').map(str::to_owned);
    let service = names.next().unwrap();
    StopDeclaration { service, nodes: names.collect(), need: need.parse().unwrap(), reason: String::new() }
}

/// Such as `no etcd=covered haproxy=interrupts`.
fn summary(safety: &Safety) -> String {
    let mut words = vec![if safety.reasons.is_empty() { "yes" } else { "no" }.to_owned()];
    for instance in &safety.instances {
        words.push(format!("{}={}", instance.service, instance.answer.as_str()));
    }
    words.join(" ")
}

#[test]
fn an_instance_serves_if_it_has_a_client_or_a_check() {
    Table::default().check(&[
        ("haproxy:80 client=9", "n1", "no haproxy=interrupts", "`quorate stops accept haproxy --node n1`"),
        ("wiki:80 client=2 | ", "n1", "no wiki=interrupts", "n2 uses it"),
        ("wiki:80 past_client=9", "n1", "no wiki=interrupts", "wiki on n1"),
        ("wiki:80 check=up", "n1", "no wiki=interrupts", "check site"),
        ("wiki:80 crowded", "n1", "no wiki=interrupts", "many clients"),
        ("wiki:80 client=9 | ", "n2", "yes", ""),
    ]);
}

#[test]
fn a_listener_is_idle_only_if_a_client_would_have_been_seen() {
    Table::default().check(&[
        ("wiki:80", "n1", "yes", "no other host is known to need wiki on n1"),
        ("nginx:80", "n1", "yes", "need nginx on n1"),
        ("@new; nginx:80", "n1", "no nginx=unknown", "under a day"),
        ("@new; wiki:80", "n1", "no wiki=unknown", "under a day"),
        ("@misses_connections; wiki:80 isolated", "n1", "no wiki=unknown", "short connections"),
        ("@misses_connections; wiki:80", "n1", "no wiki=unknown", "short connections"),
    ]);
}

#[test]
fn a_host_that_is_not_listed_is_unknown() {
    Table::default().check(&[
        ("@old", "n1", "no unlisted=unknown", "upgrade the agent"),
        ("@down", "n1", "no unlisted=unknown", "not up"),
        ("@stale", "n1", "no unlisted=unknown", "in time"),
        ("@other_epoch", "n1", "no unlisted=unknown", "in time"),
        ("@unseen=no sockets", "n1", "no unlisted=unknown", "no sockets"),
        (" | @old", "n1", "yes", ""),
    ]);
}

#[test]
fn without_strict_mode_the_same_answers_are_notes() {
    Table::lenient().check(&[
        ("haproxy:80 client=9", "n1", "yes haproxy=interrupts", "interrupts: haproxy on n1"),
        ("corosync udp=5405", "n1", "yes corosync=unknown", "unknown: corosync on n1"),
        ("@old", "n1", "yes unlisted=unknown", "unknown: unlisted services on n1"),
    ]);
}

#[test]
fn a_refusal_that_ends_when_a_peer_returns_has_no_command() {
    let pooled = |peer: &str| format!("shop:8000 client=3 | {peer} | haproxy:80 pool=1:8000,2:8000");
    for (declared, peer, has_command) in [
        (&[][..], "@maintenance; shop:8000", false),
        (&[][..], "shop:8000 check=down", false),
        (&[][..], "", false),
        (&[][..], "shop:8000; nginx:80 pool=1:8000", true),
        (&["shop n1 n2 need=1"][..], "", false),
    ] {
        let safety = Table { declared, ..Table::default() }.decide(&parse(&pooled(peer)), "n1");
        assert_eq!(safety.reasons[0].contains("quorate stops"), has_command, "{safety:?}");
    }
}

#[test]
fn a_service_name_cannot_control_a_terminal_or_a_shell() {
    let long = "a".repeat(100_000);
    for (name, expect) in [
        ("a b", "accept 'a b' --node n1"),
        ("$(id);`id`", "accept '$(id);`id`' --node n1"),
        ("a\u{1b}[2J\nSafe to stop", "--node n1"),
        (long.as_str(), "--node n1"),
    ] {
        let mut hosts = parse("wiki:80 client=9");
        hosts[0].report.services[0].name = name.to_owned();
        let safety = Table::default().decide(&hosts, "n1");

        let instance = &safety.instances[0];
        assert!(instance.command.ends_with(expect), "{instance:?}");
        for text in [&safety.reasons[0], &instance.service, &instance.command] {
            assert!(text.len() < 2000 && !text.contains(char::is_control), "{text:?}");
        }
    }
}
