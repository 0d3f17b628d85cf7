//! Runs the client against a healthy and an unhealthy cluster.

use quorate_proto::v1::{Liveness, MemberRole, QuorumStatus};
use quorate_tests::cluster::Cluster;
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::scraping::{self, free_address};
use quorate_tests::wait::{WAIT_MAX, eventually};
use serde_json::Value;
use std::ffi::OsStr;

/// Runs a command and parses its JSON output.
async fn json(cluster: &Cluster, args: &[&str]) -> Value {
    let ended = cluster.run_client(&[args, &["-o", "json"]].concat()).await;
    assert_eq!(ended.code, Some(0), "{args:?}: {}", ended.stderr);
    serde_json::from_str(&ended.stdout).unwrap_or_else(|error| panic!("{args:?}: {error}: {}", ended.stdout))
}

#[tokio::test]
async fn client_shows_aggregator_state() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1", "n2", "n3"]).await;
    cluster.until("quorum is available", WAIT_MAX, |r| r.quorum() == QuorumStatus::Available).await;
    for (args, expect) in [
        (&["status"][..], "3 of 3 votes, 2 needed, margin 1"),
        (&["nodes"], "n2"),
        (&["node", "n1"], "samples"),
        (&["query", "latest", "node_load1"], "node=\"n3\""),
        (&["query", "recent", "node_load1{node=\"n1\"}"], "node=\"n1\""),
        (&["ps", "n1"], "PID"),
        (&["token", "list"], "used"),
    ] {
        let ended = cluster.run_client(args).await;
        assert_eq!(ended.code, Some(0), "{args:?}: {}", ended.stderr);
        assert!(ended.stdout.contains(expect), "{args:?}: {}", ended.stdout);
        assert!(!ended.stdout.contains('\x1b') && ended.stderr.is_empty(), "{args:?}: {ended:?}");
    }
    let coloured = cluster.run_client(&["status", "--color", "always"]).await;
    assert!(coloured.stdout.contains('\x1b'), "{coloured:?}");
}

#[tokio::test]
async fn client_prints_json() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    assert_eq!(json(&cluster, &["status"]).await["clusters"][0]["total_nodes"], 1);
    assert_eq!(json(&cluster, &["nodes"]).await["nodes"][0]["liveness"], "up");
    let node = json(&cluster, &["node", "n1"]).await;
    assert_eq!(node["node"]["name"], "n1");
    assert!(node["delivery"]["stored"].as_u64().unwrap() <= node["delivery"]["collected"].as_u64().unwrap());
    let load = json(&cluster, &["query", "latest", "node_load1"]).await;
    assert_eq!(load["series"][0]["labels"]["node"], "n1");
    let rows = json(&cluster, &["ps", "n1"]).await;
    let own = rows["processes"].as_array().unwrap().iter().find(|row| row["pid"] == std::process::id());
    assert!(own.is_some(), "{rows}");
    let token = json(&cluster, &["token", "create", "--node", "n9", "--zone", "rack-b"]).await;
    assert!(token["token"].as_str().unwrap().starts_with("q1."), "{token}");
    let listed = json(&cluster, &["token", "list"]).await;
    let unused =
        listed["tokens"].as_array().unwrap().iter().find(|token| token["state"] == "unused").unwrap();
    assert_eq!(unused["subject"], "n9");
}

#[tokio::test]
async fn nouns_take_list_and_show() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1", "show"]).await;
    assert_eq!(json(&cluster, &["node", "list"]).await["nodes"][1]["name"], "show");
    assert_eq!(json(&cluster, &["node", "show"]).await["node"]["name"], "show");
    assert_eq!(json(&cluster, &["node", "show", "n1"]).await["node"]["name"], "n1");
    assert!(json(&cluster, &["gaps", "list"]).await["gaps"].is_array());
    cluster.enrol("list", MemberRole::Voter, "").await;
    // The API lists the nodes of the last health sweep.
    cluster.until("the node is listed", WAIT_MAX, |record| record.liveness("list").is_some()).await;
    assert_eq!(json(&cluster, &["node", "list"]).await["node"]["name"], "list");

    json(&cluster, &["silences", "add", "node=n1", "--for", "1h"]).await;
    for (noun, key) in [("silences", "id"), ("tokens", "token_id"), ("users", "name")] {
        let first = json(&cluster, &[noun]).await[noun][0].take();
        assert_eq!(json(&cluster, &[noun, "show", first[key].as_str().unwrap()]).await, first);
    }
    for noun in ["silence", "token", "user", "receiver", "target"] {
        let ended = cluster.run_client(&[noun, "show", "nothing"]).await;
        assert!(ended.code == Some(1) && ended.stderr.contains("`nothing` not found"), "{ended:?}");
    }
}

#[tokio::test]
async fn targets_say_why_a_scrape_fails() {
    let (cluster, closed) = (Cluster::start(programs!()).await, free_address().to_string());
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let config = format!(
        "[[scrape.scrape_configs]]\njob_name = 'web'\nscrape_interval = '1s'\nstatic_configs = [{{ targets = ['{closed}'] }}]"
    );
    let _agent = scraping::start_agent(&cluster, &programs!().agent, "n1", &config);
    let down = eventually("the target is down", async || {
        let down =
            json(&cluster, &["targets", "--state", "DOWN", "--job", "web"]).await["targets"][0].clone();
        if down.is_null() { Err("none".to_owned()) } else { Ok(down) }
    })
    .await;
    assert!(down["last_error"].as_str().unwrap().contains("refused"), "{down}");
    let csv = cluster.run_client(&["targets", "-o", "csv"]).await.stdout;
    let starts = [
        "job,node,url,state,last_error,",
        &format!("web,n1,http://{closed}/metrics,down,"),
        "quorate,n1,quorate://n1,up,,",
    ];
    assert!(
        csv.lines().count() == 3 && csv.lines().zip(starts).all(|(line, start)| line.starts_with(start)),
        "{csv}"
    );
    let none = cluster.run_client(&["targets", "--job", "other", "-o", "csv"]).await.stdout;
    assert!(none.lines().count() == 1 && csv.starts_with(none.trim_end()), "{none}");
    let shown = cluster.run_client(&["target", "show", &closed]).await.stdout;
    assert!(
        shown.contains("refused") && shown.contains("job=web") && !shown.contains("quorate://"),
        "{shown}"
    );
    assert_eq!(json(&cluster, &["targets", "--node", "n2"]).await["targets"], Value::Array(Vec::new()));
}

#[tokio::test]
async fn client_prints_csv_and_yaml() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1", "n2"]).await;
    let describe = async |args: &[&str]| {
        let ended = cluster.run_client(args).await;
        assert_eq!((ended.code, ended.stderr.as_str()), (Some(0), ""), "{args:?}");
        ended.stdout
    };
    let nodes = describe(&["nodes", "-o", "csv"]).await;
    let lines: Vec<&str> = nodes.lines().collect();
    assert!(lines.len() == 3 && lines[0].starts_with("name,cluster,role,"), "{nodes}");
    assert!(lines[1].starts_with("n1,default,voter,") && lines[2].starts_with("n2,"), "{nodes}");
    let recorder = &["query", "recorder", "n1", "node_load1", "--last", "1m"][..];
    let samples = describe(&[recorder, &["-o", "csv"]].concat()).await;
    let mut lines = samples.lines();
    assert_eq!(lines.next(), Some("labels.__name__,timestamp,value"));
    let first = lines.next().expect("it has been sampled");
    assert!(first.starts_with("node_load1,20"), "{samples}");
    assert!(describe(recorder).await.starts_with("node_load1\n  20"));
    let status = describe(&["status", "-o", "yaml"]).await;
    assert!(status.starts_with("clusters:\n  - cluster: default\n    status: "), "{status}");
    let watch = cluster.run_client(&["watch", "-o", "csv"]).await;
    let refused = "quorate: watch supports only table and json output\n";
    assert_eq!((watch.code, watch.stderr.as_str()), (Some(1), refused));
    let forget = cluster.run_client(&["nodes", "forget", "n2"]).await;
    assert_eq!(forget.code, Some(2), "nobody can be asked: {}", forget.stderr);
    assert_eq!(describe(&["nodes", "-o", "csv"]).await.lines().count(), 3, "and nothing was done");
}

#[tokio::test]
async fn exit_codes_reflect_outcome() {
    let (cluster, agents) = Cluster::with_voters(programs!(), &["n1", "n2", "n3"]).await;
    cluster.until("quorum is available", WAIT_MAX, |r| r.quorum() == QuorumStatus::Available).await;
    let code = async |args: &[&str]| cluster.run_client(args).await.code;
    assert_eq!(code(&["status", "--exit-code"]).await, Some(0));
    assert_eq!(code(&["nope"]).await, Some(2));
    assert_eq!(code(&["node", "n9"]).await, Some(1));
    agents[0].kill();
    cluster.until_all("is down", &["n1"], Liveness::Down, WAIT_MAX).await;
    assert_eq!(code(&["status", "--exit-code"]).await, Some(1));
    agents[1].kill();
    cluster.until("quorum is lost", WAIT_MAX, |r| r.quorum() == QuorumStatus::Lost).await;
    assert_eq!(code(&["status", "--exit-code"]).await, Some(2));
    assert_eq!(code(&["status"]).await, Some(0));
}

#[tokio::test]
async fn unreachable_aggregator_gives_one_line_error() {
    let cluster = Cluster::start(programs!()).await;
    let closed = free_address().to_string();
    let files = cluster.admin();
    let args =
        [OsStr::new("status"), "--address".as_ref(), closed.as_ref(), "--ca".as_ref(), files.ca.as_ref()];
    let own = [OsStr::new("--cert"), files.cert.as_ref(), "--key".as_ref(), files.key.as_ref()];
    let ended =
        Process::run(cluster.dir(), "away", &programs!().client, &[&args[..], &own[..]].concat()).await;
    assert_eq!((ended.code, ended.stdout.as_str()), (Some(1), ""), "{ended:?}");
    assert_eq!(ended.stderr, format!("quorate: failed to connect to {closed}: connection refused\n"));
}

#[tokio::test]
async fn enroll_writes_the_file_that_config_names() {
    let cluster = Cluster::start(programs!()).await;
    let token = json(&cluster, &["token", "create", "--user", "ann", "--role", "viewer"]).await;
    let home = cluster.dir().join("home");
    let config = cluster.dir().join("ann/work.toml");

    for command in [&["enroll", "--token", token["token"].as_str().unwrap()][..], &["nodes"]] {
        let mut args = vec![OsStr::new("--config"), config.as_os_str()];
        args.extend(command.iter().map(OsStr::new));
        let variables = [("XDG_CONFIG_HOME", home.to_str().unwrap())];
        let mut client = Process::start_with(cluster.dir(), "ann", &programs!().client, &args, &variables);
        assert!(client.ended().await.success(), "{command:?}: {}", client.log());
    }
    assert!(!home.try_exists().unwrap());
}
