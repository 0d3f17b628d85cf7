//! Instances that replace each other: behind a proxy, for a client, or at a floating address.

use super::Table;

#[test]
fn another_working_server_of_a_pool_covers_an_instance() {
    let hosts = |peer: &str, proxy: &str| format!("shop:8000 client=3 | {peer} | haproxy:80 {proxy}");
    let peer = "shop:8000 client=3 check=up";
    let pool = "pool=1:8000,2:8000";
    let lost = "no shop=interrupts";

    Table::default().check(&[
        (&hosts(peer, pool), "n1", "yes shop=covered", "n2 stays in pool"),
        (&hosts(peer, pool), "n1 n2", "no shop=interrupts shop=interrupts", "no other server"),
        (&hosts(peer, "pool=1:8000 pool=2:8000"), "n1", lost, "no other server"),
        (&hosts(peer, "pool=1:8000,2:8000 pool=1:8000"), "n1", lost, "no other server"),
        (&hosts(peer, "pool=1:8000,2:8000 failing=2:8000"), "n1", lost, "n2 has not passed its health check"),
        (&hosts("@maintenance; shop:8000", pool), "n1", lost, "n2 is in maintenance"),
        (&hosts("@down; shop:8000", pool), "n1", lost, "n2 is not up"),
        (&hosts("", pool), "n1", lost, "does not run on n2"),
        (&hosts("shop:8001", pool), "n1", lost, "does not run on n2"),
        (&hosts("shop:8000 check=down", pool), "n1", lost, "check site fails"),
        (&hosts("shop:8000 check_of=n2.example.com", pool), "n1", lost, "check site fails"),
        (&hosts("shop:8000 check=outdated", pool), "n1", lost, "has not run since the node returned"),
        (&hosts("shop:8000 check=up", pool), "n1", "yes shop=covered", "n2 stays in pool"),
        (
            &hosts("@old; @maintenance", "pool=1:8000,2:8000 passing=2:8000"),
            "n1",
            "no shop=unknown",
            "may be on n2",
        ),
        (&hosts("shop:8000 problem=starting", pool), "n1", lost, "starting"),
        (&hosts("shop:8000 halted", pool), "n1", lost, "halted"),
        (&hosts("", "pool=1:8000,9:8000"), "n1", "no shop=unknown", "no known node"),
        (&hosts("", "pool=1:8000,9:8000 passing=9:8000"), "n1", "yes shop=covered", "10.0.0.9:8000"),
        (
            "shop:8000 client=3,9 | shop:8000 check=up | haproxy:80 pool=1:8000,2:8000",
            "n1",
            lost,
            "10.0.0.9 uses it",
        ),
    ]);
}

#[test]
fn stale_evidence_of_a_peer_is_unknown() {
    let hosts = |peer: &str, proxy: &str| format!("shop:8000 client=3 | shop:8000; {peer} | {proxy}");
    let proxy = "haproxy:80 pool=1:8000,2:8000";

    Table::default().check(&[
        (&hosts("@stale", proxy), "n1", "no shop=unknown", "n2"),
        (&hosts("@old", proxy), "n1", "no shop=unknown", "no other server"),
        (&hosts("", &format!("{proxy} failing=2:8000; @stale")), "n1", "no shop=unknown", "shop on n1"),
    ]);
}

#[test]
fn evidence_that_an_agent_has_left_out_is_unknown() {
    let hosts = |own: &str, proxy: &str| {
        format!(
            "shop:8000 client=3 {own} | shop:8000 client=3 check=up | haproxy:80 pool=1:8000,2:8000 {proxy}"
        )
    };

    Table::default().check(&[
        (&hosts("", "unread_pools"), "n1", "no shop=unknown", "not all pools of its haproxy"),
        (&hosts("more_servers", ""), "n1", "no shop=unknown", "may be clustered"),
        (&hosts("", "more_servers"), "n1", "yes shop=covered", "n2 stays in pool"),
    ]);
}

#[test]
fn a_client_that_uses_two_instances_makes_no_peers() {
    let lost = "no dns=interrupts";
    let pooled = |peer: &str| {
        format!(
            "dns:53 client=9 | dns:53 client=9 check=up {peer} | dns:53 check=up | haproxy:53 pool=1:53,2:53,3:53"
        )
    };

    Table::default().check(&[
        ("dns:53 client=9 | dns:53 client=9", "n1", "no dns=unknown", "run `quorate stops peers dns"),
        ("nginx:80 client=9 pool=2:80 | nginx:80 client=9", "n1", "no nginx=unknown", "stops accept nginx"),
        (&pooled(""), "n1", "yes dns=covered", "n2 stays in pool"),
        (&pooled("halted"), "n1", lost, "on n2, its process is halted"),
        (&pooled("; @maintenance"), "n1", lost, "n2 is in maintenance"),
        ("dns:53 client=9 | dns:53", "n1", lost, "10.0.0.9 uses it"),
        ("dns:53 client=9 | dns:53 client=8", "n1", lost, "10.0.0.9 uses it"),
        ("dns:53 client=8,9 | dns:53 client=9", "n1", lost, "10.0.0.8 uses it"),
        ("dns:53 client=9 | dns:53 past_client=9", "n1", lost, "10.0.0.9 uses it"),
        ("dns:53 client=9 | dns:54 client=9", "n1", lost, "10.0.0.9 uses it"),
        ("dns:53 client=9 | blocker:53 program=dns client=9", "n1", lost, "10.0.0.9 uses it"),
    ]);
}

const HOLDER: &str = "@holds=100; keepalived floats=100; nginx:80 client=9>100";
const DEAD_POOL: &str = "pool=9:80 failing=9:80";
const STANDBY: &str = "keepalived floats=100; nginx:80 check=up";

#[test]
fn a_floating_address_needs_a_node_that_takes_and_serves_it() {
    let with = |other: &str| format!("{HOLDER} | {other}");
    let covered = "yes keepalived=covered nginx=covered";
    let lost = "no keepalived=interrupts nginx=interrupts";
    let unserved = "no keepalived=covered nginx=interrupts";

    Table::default().check(&[
        (&with(STANDBY), "n1", covered, "n2 can serve the floating address 10.0.0.100:80"),
        (
            &with("keepalived floats=100 conditional; nginx:80 check=up"),
            "n1",
            "no keepalived=unknown nginx=covered",
            "stops peers",
        ),
        (&format!("{HOLDER} | @new; {STANDBY}"), "n2", covered, "n1 can serve"),
        (&format!("{HOLDER} | @maintenance; {STANDBY}"), "n1", lost, "n2 is in maintenance"),
        (&format!("@maintenance; {HOLDER} | @new; {STANDBY}"), "n2", lost, "n1 is in maintenance"),
        (&with(&format!("@holds=100; {STANDBY}")), "n1", lost, "n1 and n2 both hold 10.0.0.100"),
        (&with("nginx:80"), "n1", lost, "no other node would hold 10.0.0.100"),
        (&with("keepalived floats=101; nginx:80"), "n1", lost, "no other node would hold 10.0.0.100"),
        (&with("keepalived floats=100"), "n1", unserved, "n2 would not serve"),
        (&with("keepalived floats=100; wiki:80"), "n1", unserved, "n2 would not serve"),
        (&format!("{HOLDER} | {STANDBY} | keepalived floats=100"), "n1", unserved, "n3 would not serve"),
        (
            &format!("{HOLDER} | {STANDBY} | @maintenance; keepalived floats=100"),
            "n1",
            unserved,
            "n3 would not serve",
        ),
        (&format!("{HOLDER} | {STANDBY} | @down; keepalived floats=100"), "n1", covered, "n2 can serve"),
        (&format!("{HOLDER} pool=9:80 | {STANDBY} {DEAD_POOL}"), "n1", unserved, "no server of its pool"),
        (&with(&format!("{STANDBY} {DEAD_POOL}")), "n1", covered, "n2 can serve"),
        (&format!("{HOLDER} {DEAD_POOL} | {STANDBY} {DEAD_POOL}"), "n1", covered, "n2 can serve"),
        ("keepalived floats=", "n1", "no keepalived=unknown", "not known"),
    ]);
}

#[test]
fn a_required_address_is_found_on_its_holder() {
    let pair = format!("{HOLDER} | @new; {STANDBY}");
    let both = "no keepalived=interrupts nginx=interrupts keepalived=interrupts nginx=interrupts";

    Table { required: Some("100:80"), ..Table::lenient() }.check(&[
        (&pair, "n1", "yes keepalived=covered nginx=covered", "required service site: n2 can serve"),
        (&pair, "n1 n2", both, "required service site: no other node would hold 10.0.0.100"),
        ("@holds=100 | ", "n1", "no", "10.0.0.100:80 is on n1"),
        ("@holds=100 | ", "n2", "yes", "10.0.0.100:80 is on n1"),
        ("@holds=100; @maintenance | ", "n2", "no", "n1 is in maintenance"),
        (" | ", "n1", "yes", "site is on no known node"),
    ]);

    Table { required: Some("100:80"), declared: &["nginx n1 n2 need=1"], ..Table::lenient() }.check(&[
        ("@holds=100; nginx:80 | nginx:80", "n1", "yes nginx=covered", "declared peers answer for it"),
        (
            &format!("{HOLDER} | nginx:80 | @old"),
            "n1",
            "no keepalived=interrupts nginx=covered",
            "no other node would hold",
        ),
        (
            &format!("{HOLDER} | keepalived floats=; nginx:80"),
            "n1",
            "yes keepalived=interrupts nginx=covered",
            "declared peers answer",
        ),
        (&format!("@maintenance; {HOLDER} | {STANDBY} | "), "n3", "yes", "n2 can serve"),
        ("@holds=100; nginx:80 | ", "n1", "no nginx=interrupts", "does not run on n2"),
    ]);
}

#[test]
fn a_peer_that_only_listens_covers_nothing() {
    let pooled = |peer: &str, results: &str| {
        format!("shop:8000 client=3 | shop:8000 {peer} | haproxy:80 pool=1:8000,2:8000 {results}")
    };
    let floating = |peer: &str| format!("{HOLDER} | keepalived floats=100; nginx:80 {peer}");
    let untested = "no keepalived=covered nginx=unknown";

    Table::default().check(&[
        (&pooled("", ""), "n1", "no shop=unknown", "run `ssh n2 'sudo quorate-agent discover"),
        (&pooled("check=connects", ""), "n1", "no shop=unknown", "stops peers shop --node n1 --node n2"),
        (&pooled("", "passing=2:8000"), "n1", "yes shop=covered", "n2 stays in pool"),
        (&pooled("", "failing=2:8000; @down; @stale"), "n1", "no shop=unknown", "no check shows"),
        (
            &pooled("", "; @down; @stale | haproxy:80 pool=1:8000,2:8000 passing=2:8000"),
            "n1",
            "yes shop=covered",
            "n2 stays",
        ),
        (&pooled("check=outdated check=connects", ""), "n1", "no shop=unknown", "no check shows"),
        (&format!("{HOLDER} | keepalived floats=100; nginx:81,80 check=up"), "n1", untested, "its port 80"),
        (&floating("pool=9:80 passing=9:80 pool=8:80 failing=8:80"), "n1", untested, "its port 80"),
        (&floating(""), "n1", untested, "no check shows that its port 80"),
        (&floating("pool=9:80"), "n1", untested, "no check shows that its port 80"),
        (&floating("pool=9:80 passing=9:80 pool=8:80"), "n1", untested, "no check shows that its port 80"),
        (&floating("pool=9:80 passing=9:80"), "n1", "yes keepalived=covered nginx=covered", "n2 can serve"),
    ]);
    Table { required: Some("100:80"), ..Table::lenient() }.check(&[(
        &floating(""),
        "n1",
        untested,
        "site: n2 would take",
    )]);
}

#[test]
fn a_stopped_standby_is_not_settled_by_an_acceptance() {
    let safety = Table::default().decide(&super::parse(&format!("{HOLDER} | nginx:80")), "n1");
    let commands: Vec<&str> = safety.instances.iter().map(|it| it.command.as_str()).collect();
    assert_eq!(commands, ["", ""]);
}
