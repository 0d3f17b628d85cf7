//! Members of clusters, and databases with replicas.

use super::Table;

const ETCD: &str = "etcd:2379,2380 member=etcd server=2:2380,3:2380";

/// Three etcd hosts, of which the first two also run other services.
fn etcd_with(first: &str, second: &str) -> String {
    let member = |peers: &str| format!("etcd:2379,2380 member=etcd server={peers}");
    format!("{ETCD}; {first} | {}; {second} | {}", member("1:2380,3:2380"), member("1:2380,2:2380"))
}

#[test]
fn a_recognised_cluster_without_a_check_always_refuses() {
    let hosts = etcd_with("", "");
    for table in [Table::default(), Table::lenient()] {
        table.check(&[
            (&hosts, "n1", "no etcd=unknown", "`quorate quorum add etcd localhost --node n1`"),
            (&hosts, "n1 n2 n3", "no etcd=unknown etcd=unknown etcd=unknown", "etcd on n3"),
            ("patroni:8008 member=patroni", "n1", "no patroni=unknown", "quorate quorum add patroni"),
        ]);
    }
}

#[test]
fn a_quorum_covers_its_own_member_and_nothing_else() {
    let databases = etcd_with("postgresql:5432 client=2,9", "postgresql:5432 server=1:5432");
    let corosync = etcd_with("corosync udp=5405", "corosync udp=5405");

    Table::beside("etcd", 2379).check(&[
        (&etcd_with("", ""), "n1", "yes etcd=covered", "covered: etcd on n1: quorum db"),
        (&etcd_with("", "@maintenance"), "n1", "no etcd=interrupts", "n2 is in maintenance"),
        (&databases, "n1", "no etcd=covered postgresql=interrupts", "the primary of n2"),
        (&corosync, "n1", "no etcd=covered corosync=unknown", "corosync on n1"),
    ]);
}

#[test]
fn a_quorum_does_not_cover_a_second_cluster_of_its_kind() {
    let events = |words: &str| {
        let member = |peer: u8| format!("events:2479,2480 program=etcd {words} server={peer}:2480");
        etcd_with(&member(2), &member(1))
    };

    Table::beside("etcd", 2379).check(&[
        (&events("member=etcd"), "n1", "no etcd=covered events=unknown", "events on n1"),
        (&events(""), "n1", "no etcd=covered events=unknown", "events on n1"),
    ]);
    // Only the cluster at the usual ports is recognised, and the quorum reads the other.
    Table::beside("etcd", 2479).check(&[(&events(""), "n1", "no etcd=unknown events=covered", "etcd on n1")]);
}

#[test]
fn patroni_covers_only_the_database_that_it_manages() {
    let with = |database: &str| format!("patroni:8008 member=patroni; {database} | | ");
    let separate = with("reports:5433 program=postgresql client=9");

    Table::beside("patroni", 8008).check(&[
        (
            &with("postgresql:5432 no_unit client=9"),
            "n1",
            "yes patroni=covered postgresql=covered",
            "quorum db",
        ),
        (&separate, "n1", "no patroni=covered reports=interrupts", "reports on n1"),
    ]);
}

#[test]
fn a_program_that_connects_to_itself_looks_clustered() {
    let ring =
        "log:7000 client=3 server=2:7000 | log:7000 client=1 server=3:7000 | log:7000 client=2 server=1:7000";
    let peers = "`quorate stops peers log --node n1 --node n2 --node n3 --need 2`";
    let shared = "log:7000 client=9 server=2:7000 | log:7000 client=1,9";
    let unknown = "no log=unknown";

    Table::default().check(&[
        (ring, "n1", unknown, peers),
        (shared, "n1", unknown, "looks clustered with n2"),
        (shared, "n2", unknown, "looks clustered with n1"),
        ("log:7000 server=2:7000 | @old", "n1", unknown, "looks clustered"),
        ("log:7000 server=2:5432 | postgresql:5432 client=1", "n1", "yes", "need log on n1"),
        ("nginx:80 server=2:80 | nginx:80 client=1", "n2", "no nginx=interrupts", "n1 uses it"),
        ("log udp=7000 | log udp=7000 | log udp=7000", "n1", unknown, peers),
        ("log:7000 udp=7001 | log:7000 udp=7001", "n1", unknown, "UDP port 7001"),
    ]);
}

#[test]
fn a_local_agent_is_idle_only_while_it_just_gossips() {
    Table::default().check(&[
        ("consul:8301 udp=8301 client=2 | ", "n1", "yes", "need consul on n1"),
        ("consul:8500,8301 udp=8301 client=2 | ", "n1", "no consul=interrupts", "n2 uses it"),
    ]);
}

#[test]
fn nothing_replaces_a_primary() {
    let lost = "no postgresql=interrupts";
    let pooled = "postgresql:5432 client=3 | postgresql:5432 client=3 | haproxy:5432 pool=1:5432,2:5432";
    let floating =
        "@holds=100; keepalived floats=100; redis:6379 client=9>100 | keepalived floats=100; redis:6379";

    Table::default().check(&[
        ("postgresql:5432 client=2 | postgresql:5432 server=1:5432", "n1", lost, "the primary of n2"),
        ("postgresql:5432 client=9 | postgresql:5432 client=9", "n1", lost, "primary"),
        (pooled, "n1", lost, "primary"),
        (floating, "n1", "no keepalived=covered redis=interrupts", "primary"),
    ]);
}

#[test]
fn a_replica_may_stop_unless_commits_or_readers_need_it() {
    let hosts = |own: &str, primary: &str, third: &str| {
        format!(
            "postgresql:5432 server=2:5432 {own} | postgresql:5432 client=1,3 check=up {primary} | {third}"
        )
    };
    let replica = "postgresql:5432 server=2:5432";
    let proxy = "haproxy:5432 pool=1:5432,2:5432";
    let covered = "yes postgresql=covered";
    let lost = "no postgresql=interrupts";
    let both_lost = "no postgresql=interrupts postgresql=interrupts";

    Table::default().check(&[
        (&hosts("", "primary_needs=0", ""), "n1", covered, "do not wait"),
        (&hosts("", "primary_needs=1 counted=1", replica), "n1", lost, "0 would remain"),
        (&hosts("", "primary_needs=1 counted=1,3", replica), "n1", covered, "keeps 1"),
        (&hosts("", "primary_needs=1 counted=1,3", replica), "n1 n3", both_lost, "0 would remain"),
        (&hosts("", "primary_needs=1 counted=1,3", "postgresql:5432"), "n1", lost, "0 would remain"),
        (&hosts("", "", ""), "n1", "no postgresql=unknown", "quorate-agent discover --write"),
        (&hosts("", "primary_needs=0; @maintenance", ""), "n1", lost, "n2 is in maintenance"),
        (&hosts("client=9", "primary_needs=0", ""), "n1", lost, "10.0.0.9"),
        (&hosts("client=3", "primary_needs=0", proxy), "n1", covered, "n2 stays in pool"),
    ]);
}
