//! What an operator adds: gates and declarations.

use super::Table;

const OSD: &str = "ceph-osd:6800 client=9";

#[test]
fn a_gate_must_be_open_in_either_mode() {
    let with = |rest: &str| format!("{OSD}; {rest}");
    for table in [Table::default(), Table::lenient()] {
        table.check(&[
            (&with("@gate=open"), "n1", "yes ceph-osd=covered", "gate ceph on n1 is open"),
            (&with("@gate=closed"), "n1", "no ceph-osd=interrupts", "gate ceph on n1 is closed"),
            (&with("@gate=unknown"), "n1", "no ceph-osd=unknown", "gate ceph on n1 is unknown"),
            (&with("@gate=open; @gates_not_run"), "n1", "no ceph-osd=unknown", "has not answered"),
            ("@gate=closed", "n1", "no", "gate ceph on n1 is closed"),
            ("@gate=open | @gate=closed", "n1", "yes", "is open"),
        ]);
    }
    Table::default().check(&[("@gate=open; wiki:80 client=9", "n1", "no wiki=interrupts", "wiki on n1")]);
}

#[test]
fn one_node_of_a_gate_stops_at_a_time() {
    Table::lenient().check(&[
        ("@gate=open | @gate=open", "n1 n2", "no", "n2 stops too"),
        ("@gate=open | @gate=open; @maintenance", "n1", "no", "n2 is in maintenance"),
        ("@gate=open | @old; @down maintenance", "n1", "no", "n2 is in maintenance"),
        ("@gate=open | @maintenance", "n1", "yes", "is open"),
        ("@gate=open | ", "n1 n2", "yes", "is open"),
    ]);
}

#[test]
fn a_gate_counts_only_once_its_service_can_have_noticed_a_loss() {
    Table::lenient().check(&[
        ("@gate=open | @gate=open; @lost=ceph-osd", "n1", "no", "ceph-osd has stopped on n2"),
        ("@gate=open | @gate=open; @stale", "n1", "no", "n2 does not answer"),
        ("@gate=open | @gate=open; @lost=wiki", "n1", "yes", "is open"),
        ("@gate=open | @gate=open; @stale; @down", "n1", "no", "n2 does not answer"),
        ("@gate=open | @lost=ceph-osd", "n1", "yes", "is open"),
    ]);
    Table { silence_ms: 61_000, ..Table::lenient() }.check(&[
        ("@gate=open | @gate=open; @stale; @down", "n1", "yes", "is open"),
        ("@gate=open | @gate=open; @stale", "n1", "no", "n2 does not answer"),
    ]);
}

#[test]
fn an_acceptance_holds_for_its_service_and_nodes() {
    Table { declared: &["wiki n1", "php*", "patroni", "ceph-osd"], ..Table::default() }.check(&[
        ("wiki:80 client=9", "n1", "yes wiki=accepted", "accepted: wiki on n1"),
        (" | wiki:80 client=9", "n2", "no wiki=interrupts", "wiki on n2"),
        ("wiki:80 client=9; blog:81 client=9", "n1", "no wiki=accepted blog=interrupts", "blog on n1"),
        ("shop:9000 program=php-fpm client=9", "n1", "yes shop=accepted", "shop on n1"),
        ("patroni:8008 member=patroni", "n1", "yes patroni=accepted", "patroni on n1"),
        ("wiki:80", "n1", "yes", "need wiki on n1"),
        ("@old", "n1", "no unlisted=unknown", "upgrade the agent"),
        (&format!("{OSD}; @gate=closed"), "n1", "no ceph-osd=interrupts", "is closed"),
    ]);
}

#[test]
fn accepting_everything_overrides_no_quorum() {
    Table { declared: &["*"], ..Table::beside("etcd", 2379) }.check(&[
        ("@old | | ", "n1", "yes unlisted=accepted", "unlisted services on n1"),
        ("etcd:2379 | @maintenance | ", "n1", "no etcd=interrupts", "n2 is in maintenance"),
    ]);
}

#[test]
fn enough_declared_peers_must_work_in_either_mode() {
    let with = |third: &str| format!("log:7000 client=9 | log:7000 | {third}");
    let lost = "no log=interrupts";

    for is_lenient in [false, true] {
        Table { declared: &["log n1 n2 n3 need=2"], is_lenient, ..Table::default() }.check(&[
            (&with("log:7000"), "n1", "yes log=covered", "2 of 3 declared peers would remain"),
            (&with("log:7000"), "n1 n2", "no log=interrupts log=interrupts", "1 of 3"),
            (&with("@maintenance; log:7000"), "n1", lost, "n3 is in maintenance"),
            (&with("@down; log:7000"), "n1", lost, "n3 is not up"),
            (&with("log:7000 check=down"), "n1", lost, "check site fails"),
            (&with(" | log:7000"), "n1", lost, "does not run on n3"),
            (" | log:7000 | log:7000", "n1", "yes log=covered", "2 of 3"),
            (" | | ", "n1", lost, "does not run on n2"),
            ("log:7000 | log:7000", "n1", lost, "n3 is not a known node"),
        ]);
    }
}
