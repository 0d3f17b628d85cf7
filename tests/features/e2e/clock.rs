//! An aggregator whose clock is wrong by a year loses no history and returns to the present.

use crate::e2e::delivery::times;
use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::Cluster;
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::sink::{Received, Sink, Turn, each};
use quorate_tests::wait::until_some;
use rustix::process::Signal;
use std::ffi::OsStr;

const RUN: &str =
    "run --stop-on-stdin-eof --listen-grpc 127.0.0.1:0 --listen-enrol 127.0.0.1:0 --listen-http 127.0.0.1:0";

/// Starts a command on the cluster's state, with a clock that is `days` ahead.
fn with_clock(cluster: &Cluster, days: i64, command: &str) -> Process {
    let [clock, state, config] =
        ["clock", "aggregator", "aggregator.toml"].map(|name| cluster.dir().join(name));
    std::fs::write(&clock, days.to_string()).unwrap();
    let mut args: Vec<&OsStr> = command.split(' ').map(OsStr::new).collect();
    args.extend(["--dir".as_ref(), state.as_os_str(), "--config".as_ref(), config.as_os_str()]);
    let variables = [("TEST_CLOCK_FILE", clock.to_str().unwrap())];
    Process::start_with(cluster.dir(), "wrong-clock", &programs!().aggregator, &args, &variables)
}

fn count(received: &[Received], kind: &str, name: &str) -> usize {
    received.iter().filter(|one| one.json()["kind"] == kind && one.body.contains(name)).count()
}

#[tokio::test]
async fn one_command_recovers_from_clock_a_year_ahead() {
    let (dir, sink) = (tempfile::tempdir().unwrap(), Sink::web(None, each(vec![Turn::status(200)])).await);
    let (rules, tomorrow) = (dir.path().join("rules.toml"), SystemClock.now().wall.as_secs_f64() + 86_400.0);
    let rule = |name: &str, expr: &str| {
        format!("[[rule]]\nname = '{name}'\nexpr = '{expr}'\ninterval = '1s'\nseverity = 'critical'\n")
    };
    let future = rule("InFuture", &format!("vector(time()) > {tomorrow}"));
    std::fs::write(&rules, future + &rule("AlwaysOn", "vector(1)")).unwrap();
    let config = format!(
        "[rules]\nfiles = [{rules:?}]\n[notify.egress]\nallow = ['127.0.0.1/32']\n\
         [[notify.route]]\nname = 'all'\nreceivers = ['team']\nreminders = ['3s']\n\
         [notify.receiver.team]\npages_per_minute_max = 600\nwebhook.url = 'http://{}/'\n",
        sink.address
    );
    let mut cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let agent = cluster.start_agent("n1");
    let first = until_some("a sample", async || times(&cluster).await.first().copied()).await;
    cluster.run_client(&["silence", "add", "node=db", "--for", "1h", "--comment", "new disk"]).await;
    agent.stop().await;
    cluster.aggregator.signal(Signal::TERM);
    cluster.aggregator.ended().await;

    let mut behind = with_clock(&cluster, -365, "reset-clock");
    assert_eq!(behind.ended().await.code(), Some(1));
    assert!(behind.log().contains("correct the system time"), "{}", behind.log());

    let ahead = with_clock(&cluster, 365, RUN);
    sink.until(|received| count(received, "firing", "InFuture") > 0).await;
    ahead.stop().await;
    // A second start must still know of the jump.
    let ahead = with_clock(&cluster, 365, RUN);
    sink.until(|received| count(received, "reminder", "InFuture") > 0).await;
    ahead.stop().await;

    let reset = cluster.run_aggregator(&["reset-clock"]).await;
    assert!(reset.stderr.contains("replaced the server certificate"), "{}", reset.stderr);
    let reminders = count(&sink.until(|_| true).await, "reminder", "AlwaysOn");
    let cluster = cluster.revive_aggregator().await;
    assert!(cluster.status().await.clock_ahead_ms.abs() <= 10_000);
    let before = times(&cluster).await;
    assert_eq!(before.first(), Some(&first));
    let _agent = cluster.start_agent("n1");
    until_some("new samples", async || times(&cluster).await.get(before.len() + 1).copied()).await;
    assert!(cluster.run_client(&["silence"]).await.stdout.contains("new disk"));
    sink.until(|received| count(received, "resolved", "InFuture") > 0).await;
    // One may have been pending at the reset.
    sink.until(|received| count(received, "reminder", "AlwaysOn") > reminders + 1).await;
}
