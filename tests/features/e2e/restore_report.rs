//! `restore` names what it leaves muted, and what it undoes.

use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::sink::{Sink, Turn, always};

fn has_line(log: &str, subject: &str, outcome: &str) -> bool {
    log.lines().any(|line| line.contains(subject) && line.contains(outcome))
}

#[tokio::test]
async fn restore_names_mutes_and_undone_settings() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let mut cluster = Cluster::configured(programs!(), &[], Some(&sink.receiver())).await;
    for name in ["n1", "n2", "n3"] {
        cluster.enrol(name, MemberRole::Observer, "").await;
    }
    let archive = cluster.dir().join("backup.tar").display().to_string();
    let hook = format!("webhook url=http://{}/sesame", sink.address);
    for command in [
        "nodes maintenance n3 on",
        "rules pause DiskUsageHigh",
        "silence add team=db --for 1h --comment upgrade",
        "maintenance add --node n1 --from +1d --for 1h",
        &format!("receivers add same {hook}"),
        &format!("receivers add edited {hook}"),
        "routes add removed team=none --to same,edited",
        &format!("backup {archive}"),
        "nodes maintenance n3 off",
        "rules resume DiskUsageHigh",
        "nodes maintenance n2 on --wait --for 1h --holder reboot",
        "receivers add edited webhook send_resolved=false --replace",
        &format!("receivers add late {hook}"),
        "routes add late team=none --to same,edited,late",
        "routes remove removed",
    ] {
        cluster.cli(command).await;
    }
    cluster.aggregator.kill();
    cluster.aggregator.ended().await;

    let forced = cluster.run_aggregator(&["restore", "--force", &archive]).await.stderr;
    std::fs::remove_dir_all(cluster.dir().join("aggregator")).unwrap();
    let fresh = cluster.run_aggregator(&["restore", &archive]).await.stderr;

    for log in [&forced, &fresh] {
        for subject in
            ["maintenance of node n3, with no end", "silence ", " of n1, from", "DiskUsageHigh, paused by"]
        {
            assert!(has_line(log, subject, "mutes alerts again"), "{subject}: {log}");
        }
        assert!(!has_line(log, "n2", "mutes") && !log.contains("sesame"), "{log}");
    }
    for (subject, outcome) in [
        ("reservation of node n2 by admin, holder reboot", "is dropped"),
        ("receiver late", "is dropped"),
        ("route late", "is dropped"),
        ("receiver edited", "is reverted"),
        ("route removed", "is back"),
    ] {
        assert!(has_line(&forced, subject, outcome), "{subject}: {forced}");
    }
    assert!(!forced.contains("receiver same"), "{forced}");
    assert!(fresh.contains("reservations and settings from after the backup are missing"), "{fresh}");
}
