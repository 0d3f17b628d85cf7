//! `quorate logs` against a real aggregator.

use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1::Role;
use quorate_tests::cluster::Cluster;
use quorate_tests::credentials::Files;
use quorate_tests::process::Process;
use quorate_tests::wait::eventually;
use quorate_tests::{http, programs};
use serde_json::json;
use std::ffi::OsStr;

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const SECOND: i64 = 1_000_000_000;

async fn push(cluster: &Cluster, token: &str, node: &str, lines: &[(i64, &str)]) {
    let values: Vec<_> = lines.iter().map(|(at_ns, line)| json!([at_ns.to_string(), line])).collect();
    let stream = json!({"node": node, "job": "chat", "service_name": "chat-app"});
    let body = json!({"streams": [{"stream": stream, "values": values}]}).to_string();
    let answer =
        http::post(&cluster.ports.http, "/loki/api/v1/push", token, ("application/json", &body)).await;
    assert_eq!(answer.status, 204, "{answer:?}");
}

async fn raw(cluster: &Cluster, args: &[&str]) -> String {
    let ended = cluster.run_client(&[&["logs", "--raw"], args].concat()).await;
    assert_eq!(ended.code, Some(0), "{ended:?}");
    ended.stdout
}

#[tokio::test]
async fn searches_and_follows_across_a_restart() {
    let cluster = Cluster::start(programs!()).await;
    let empty = cluster.run_client(&["logs"]).await;
    assert!(empty.code == Some(0) && empty.stderr.contains("[[logs.file]]"), "{empty:?}");

    let (token, now) = (cluster.http_token("pusher", Role::Operator).await.token, SystemClock.now().wall.0);
    let (sent, failed) = (format!("level=info msg=sent trace={TRACE}"), format!("level=error trace={TRACE}"));
    let odd = r#"level=warn msg="Slow (a.*) \ `x`""#;
    push(&cluster, &token, "n1", &[(now - 7200 * SECOND, &sent), (now - 2 * SECOND, odd)]).await;
    push(&cluster, &token, "n\"2", &[(now - 7199 * SECOND, &failed)]).await;
    for (args, expect) in [
        (&[TRACE][..], format!("{sent}\n{failed}\n")),
        (&[r"slow (a.*) \ `x`"], format!("{odd}\n")),
        (&["--level", "warn", "--all"], format!("{failed}\n{odd}\n")),
        (&["--node", "n\"2", "--node", "n9", "--service", "chat-app"], format!("{failed}\n")),
        (&[r#"{job="chat"} | logfmt | msg="sent""#, "--node", "n1", "--since", "3h"], format!("{sent}\n")),
        (&["-n", "1"], format!("{odd}\n")),
    ] {
        assert_eq!(raw(&cluster, args).await, expect, "{args:?}");
    }
    for (args, code, expect) in [
        (&["logs", "sum(count_over_time({}[3h]))", "--level", "warn", "-o", "csv"][..], 0, ",2.0\n"),
        (&["logs", "--streams", "--node", "n1"], 0, r#"job="chat",node="n1""#),
        (&["logs", "--gaps"], 0, "No gaps"),
        (&["logs", "absent"], 0, "no lines match"),
        (&["logs", "{job="], 1, "invalid argument"),
        (&["logs", "rate({}[1m])", "-f"], 2, "metric query"),
    ] {
        let ended = cluster.run_client(args).await;
        assert!(
            ended.code == Some(code) && (ended.stdout.clone() + &ended.stderr).contains(expect),
            "{ended:?}"
        );
    }
    follow(cluster, &token, now).await;
}

async fn follow(cluster: Cluster, token: &str, now: i64) {
    let Files { ca, cert, key } = cluster.admin();
    let words = ["logs", "-f", "--raw", "step", "--address", &cluster.ports.grpc].map(OsStr::new);
    let files =
        ["--ca".as_ref(), ca.as_os_str(), "--cert".as_ref(), cert.as_ref(), "--key".as_ref(), key.as_ref()];
    push(&cluster, token, "n1", &[(now, "step 1")]).await;
    let client = Process::start(cluster.dir(), "follow", &programs!().client, &[&words[..], &files].concat());
    let out = cluster.dir().join("follow.out");
    let prints = async |expect: &str| {
        let look = async || {
            Some(std::fs::read_to_string(&out).unwrap()).filter(|it| it != expect).map_or(Ok(()), Err)
        };
        eventually(expect, look).await;
    };
    prints("step 1\n").await;
    push(&cluster, token, "n1", &[(now + 1, "step 2")]).await;
    prints("step 1\nstep 2\n").await;

    // While the client cannot reconnect, a line arrives that is older than those it has printed.
    client.freeze();
    cluster.aggregator.kill();
    let cluster = cluster.revive_aggregator().await;
    push(&cluster, token, "n2", &[(now - SECOND, "step 3")]).await;
    client.thaw();
    prints("step 1\nstep 2\nstep 3\n").await;
    push(&cluster, token, "n1", &[(now + 2, "step 4")]).await;
    prints("step 1\nstep 2\nstep 3\nstep 4\n").await;
    assert!(
        client.log().contains("disconnected") && client.log().contains("reconnected"),
        "{}",
        client.log()
    );
}
