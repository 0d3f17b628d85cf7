//! Checks in the real agent and in `quorate check`.

use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::{Cluster, UNBOUND};
use quorate_tests::process::{Ended, Process};
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require};
use rustix::process::Signal;
use serde_json::Value;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::Path;
use tokio::net::TcpSocket;

/// An address that refuses connections for as long as the socket lives.
fn closed() -> (TcpSocket, SocketAddr) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap();
    (socket, address)
}

fn start(dir: &Path, program: &Path, args: &[&str], variables: &[(&str, &str)]) -> Process {
    let args: Vec<&OsStr> = args.iter().map(OsStr::new).collect();
    Process::start_with(dir, "program", program, &args, variables)
}

async fn run(program: &Path, args: &[&str], variables: &[(&str, &str)]) -> Ended {
    let dir = tempfile::tempdir().unwrap();
    let mut process = start(dir.path(), program, args, variables);
    let code = process.ended().await.code();
    Ended {
        code,
        stdout: std::fs::read_to_string(dir.path().join("program.out")).unwrap(),
        stderr: process.log(),
    }
}

/// Waits until `probe_success` has exactly these series, as `node service value`.
async fn until_series(cluster: &Cluster, expect: &[&str]) {
    eventually(&format!("{expect:?}"), async || {
        let answer =
            cluster.run_client(&["query", "promql", "probe_success{job='check'}", "-o", "json"]).await;
        let answer: Value = serde_json::from_str(&answer.stdout).unwrap();
        let line = |one: &Value| {
            let label = |name: &str| one["labels"][name].as_str().unwrap().to_owned();
            format!("{} {} {}", label("node"), label("service"), one["value"].as_f64().unwrap())
        };
        let mut found: Vec<String> = answer["series"].as_array().unwrap().iter().map(line).collect();
        found.sort();
        require(found, |found| found == expect)
    })
    .await;
}

#[tokio::test]
async fn an_agents_checks_reach_the_aggregator_and_follow_a_reload() {
    let (cluster, (_socket, closed)) = (Cluster::start(programs!()).await, closed());
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let (config, dir) = (cluster.dir().join("agent.toml"), cluster.agent_dir("n1"));
    let section =
        |name: &str, url: &str| format!("[[check]]\nname = '{name}'\nurl = '{url}'\ninterval = '1s'\n");
    let web = section("web", &format!("http://{}/-/healthy", cluster.ports.http));
    std::fs::write(&config, web.clone() + &section("db", &format!("postgres://u:hunter2@{closed}"))).unwrap();
    let endpoints = format!(r#"{{"cache": "redis://{closed}"}}"#);
    let args =
        ["run", "--stop-on-stdin-eof", "--dir", dir.to_str().unwrap(), "--config", config.to_str().unwrap()];
    let variables =
        [("SERVICE_ENDPOINTS", endpoints.as_str()), ("HEALTH_CHECK_INTERVAL", "1"), UNBOUND[0], UNBOUND[1]];
    let agent = start(cluster.dir(), &programs!().agent, &args, &variables);
    until_series(&cluster, &["n1 cache 0", "n1 db 0", "n1 web 1"]).await;
    let all = cluster.run_client(&["query", "promql", "{job='check'}"]).await.stdout;
    assert!(all.contains(&format!("postgres://{closed}")) && !(all + &agent.log()).contains("hunter2"));

    std::fs::write(&config, web + &section("port", &format!("tcp://{}", cluster.ports.http))).unwrap();
    agent.signal(Signal::HUP);
    until_series(&cluster, &["n1 cache 0", "n1 port 1", "n1 web 1"]).await;
    agent.release().await;
}

#[tokio::test]
async fn check_config_reports_every_invalid_check() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (text, expect) in [
        (
            "check = [{name = 'a', url = 'tcp://db'}, {name = 'b', url = 'push:'}]",
            &["the port is missing", "push checks"][..],
        ),
        (
            "[[check]]\nname = 'a'\nurl = 'http://db'\nhttp.stauts = 200",
            &["unknown key `stauts`", "`status`"],
        ),
        ("[[check]]\nname = 'a'\nurl = 'redis://db'\npassword_file = 'absent'", &["failed to read `absent`"]),
        ("[[check]]\nname = 'a'\nulr = 'http://db'", &["did you mean `url`?"]),
        ("remote_checks.allow = ['10.0.0/8']", &["`10.0.0/8` is not a network"]),
    ] {
        std::fs::write(&file, text).unwrap();
        let ended =
            run(&programs!().agent, &["check-config", "--config", file.path().to_str().unwrap()], &[]).await;
        assert_eq!(ended.code, Some(78), "{text}");
        assert!(expect.iter().all(|part| ended.stderr.contains(part)), "{}", ended.stderr);
    }
}

#[tokio::test]
async fn check_config_does_not_call_a_skipped_job_valid() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for program in [programs!().agent, programs!().aggregator] {
        for (key, is_valid) in [("metrics_path", true), ("metric_path", false)] {
            std::fs::write(&file, format!("[[scrape.scrape_configs]]\njob_name = 'a'\n{key} = '/m'"))
                .unwrap();
            let ended =
                run(&program, &["check-config", "--config", file.path().to_str().unwrap()], &[]).await;
            assert_eq!(ended.code, Some(0), "{}", ended.stderr);
            assert_eq!(ended.stdout.contains(": valid"), is_valid, "{}", ended.stdout);
            assert_eq!(ended.stdout.contains("skipped: `a`"), !is_valid, "{}", ended.stdout);
        }
    }
}

#[tokio::test]
async fn quorate_check_prints_states_and_exits_by_them() {
    let (listener, (_socket, closed)) = (std::net::TcpListener::bind("127.0.0.1:0").unwrap(), closed());
    let (up, down) =
        (format!("tcp://{}", listener.local_addr().unwrap()), format!("http://u:hunter2@{closed}"));
    let client = programs!().client;
    assert_eq!(run(&client, &["check", &up, "--once"], &[]).await.code, Some(0));
    let both = run(&client, &["check", &up, &down, "--degraded-after", "5s"], &[]).await;
    let lines: Vec<&str> = both.stdout.lines().collect();
    assert_eq!((both.code, lines.len()), (Some(1), 3), "{}", both.stderr);
    assert!(lines[1].contains(" UP ") && lines[1].ends_with(&up), "{}", both.stdout);
    assert!(
        lines[2].contains(" DOWN ") && lines[2].contains(&format!("http://{closed}  connection_refused: "))
    );

    let endpoints = format!(r#"{{"api": "{down}"}}"#);
    let named = run(&client, &["check", "-o", "json"], &[("SERVICE_ENDPOINTS", &endpoints)]).await;
    let row = &serde_json::from_str::<Value>(&named.stdout).unwrap()["checks"][0];
    assert_eq!([&row["service"], &row["state"], &row["result"]], ["api", "DOWN", "fail"]);
    for args in [&["check"][..], &["check", "db:5432"], &["check", &up, "--status", "200"]] {
        assert_eq!(run(&client, args, &[("SERVICE_ENDPOINTS", "")]).await.code, Some(2), "{args:?}");
    }

    let dir = tempfile::tempdir().unwrap();
    let _running =
        start(dir.path(), &client, &["check", &down, "--continuous", "--interval", "1", "-o", "json"], &[]);
    let printed = || std::fs::read_to_string(dir.path().join("program.out")).unwrap();
    eventually("two results", async || {
        require(printed(), |text| text.matches("\"reason\":\"connection_refused\"").count() >= 2)
    })
    .await;
}
