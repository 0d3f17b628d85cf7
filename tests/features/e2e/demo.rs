//! `quorate demo` starts a cluster with one command and cleans up afterwards.

use quorate_proto::v1::cluster_service_client::ClusterServiceClient;
use quorate_proto::v1::{GetHealthRequest, Health};
use quorate_tests::cluster::now;
use quorate_tests::credentials::Files;
use quorate_tests::figure::figure;
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require, until_some};
use rustix::process::{Pid, test_kill_process};
use serde_json::{Value, json};
use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The first line of a file, once it is whole.
async fn first_line(path: &Path) -> Value {
    let written = until_some("the ready line", async || {
        let text = std::fs::read_to_string(path).ok()?;
        text.split_once('\n').map(|(line, _)| serde_json::from_str(line).unwrap())
    });
    written.await
}

fn keys(value: &Value) -> Vec<&str> {
    let mut keys: Vec<&str> = value.as_object().unwrap().keys().map(String::as_str).collect();
    keys.sort_unstable();
    keys
}

fn is_alive(pid: &Value) -> bool {
    let pid = Pid::from_raw(i32::try_from(pid.as_i64().unwrap()).unwrap()).unwrap();
    test_kill_process(pid).is_ok()
}

#[tokio::test]
async fn demo_starts_serves_tools_and_cleans_up() {
    let (dir, programs) = (tempfile::tempdir().unwrap(), programs!());
    let work = dir.path().join("work");
    let flags = ["demo", "--for", "15s", "--json", "--agents", "3", "--agent-program"].map(OsStr::new);
    let files =
        [programs.agent.as_os_str(), "--aggregator-program".as_ref(), programs.aggregator.as_os_str()];
    let args = [&flags[..], &files[..], &["--dir".as_ref(), work.as_os_str()]].concat();
    // Ubuntu's default for users.
    let umask = ["-c".as_ref(), r#"umask 002 && exec "$0" "$@""#.as_ref(), programs.client.as_os_str()];
    let begin = now();
    let mut demo = Process::start(dir.path(), "demo", "sh".as_ref(), &[&umask[..], &args].concat());
    let ready = first_line(&dir.path().join("demo.out")).await;
    figure("demo.ready_ms", now().since(begin).as_millis());
    assert_eq!(keys(&ready), ["agents", "aggregator", "enrol", "event", "grpc", "http", "web"]);
    assert_eq!((&ready["event"], keys(&ready["http"])), (&json!("ready"), vec!["token", "url"]));
    assert_eq!(keys(&ready["grpc"]), ["address", "ca", "cert", "key"]);
    assert_eq!((keys(&ready["enrol"]), keys(&ready["aggregator"])), (vec!["address"], vec!["pid"]));
    let agents = ready["agents"].as_array().unwrap();
    assert_eq!(
        agents.iter().map(|agent| agent["node"].as_str().unwrap()).collect::<Vec<_>>(),
        ["n1", "n2", "n3"]
    );
    assert!(agents.iter().all(|agent| keys(agent) == ["node", "pid"]));
    let pids: Vec<&Value> =
        agents.iter().chain([&ready["aggregator"]]).map(|program| &program["pid"]).collect();
    assert!(pids.iter().all(|pid| is_alive(pid)));
    assert_eq!(std::fs::metadata(&work).unwrap().permissions().mode() & 0o777, 0o700);
    ask(&ready["grpc"]).await;
    let (url, token) = (ready["http"]["url"].as_str().unwrap(), ready["http"]["token"].as_str().unwrap());
    assert!(ready["web"].as_str().unwrap().starts_with(&format!("{url}/#link=qrl_")), "{ready}");
    let address = url.strip_prefix("http://").unwrap();
    let answer =
        quorate_tests::http::get(address, "/api/v1/query?query=count(node_load1%7Bjob=%22node%22%7D)", token)
            .await;
    assert_eq!(answer.json()["data"]["result"][0]["value"][1], "3", "{answer:?}");
    for query in ["sum(probe_success)==5", "quorate_service_up==1", "http_requests_total", "shop_build_info"]
    {
        let path = format!("/api/v1/query?query={query}");
        let found = async || {
            quorate_tests::http::get(address, &path, token).await.json()["data"]["result"].get(0).cloned()
        };
        until_some(query, found).await;
    }
    search_logs(dir.path(), &work.join("client.toml")).await;
    let file = work.join("alertmanager.yml");
    let import = ["import".as_ref(), "alertmanager".as_ref(), file.as_os_str()];
    let imported = Process::run(dir.path(), "import", &programs.aggregator, &import).await;
    assert!(imported.stdout.contains("[notify.receiver.chat.discord]"), "{imported:?}");

    assert!(demo.ended().await.success());
    let out = std::fs::read_to_string(dir.path().join("demo.out")).unwrap();
    let lines: Vec<&str> = out.lines().collect();
    assert_eq!(lines.len(), 2, "{out}");
    let done: Value = serde_json::from_str(lines[1]).unwrap();
    assert_eq!(keys(&done), ["event", "nodes", "quorum", "samples_stored", "status"]);
    assert_eq!((&done["event"], &done["status"]), (&json!("done"), &json!("healthy")));
    assert_eq!(done["quorum"], "available");
    let nodes = json!([
        {"node": "n1", "status": "healthy"}, {"node": "n2", "status": "healthy"}, {"node": "n3", "status": "healthy"},
    ]);
    assert_eq!(done["nodes"], nodes);
    assert!(done["samples_stored"].as_u64().unwrap() > 100, "{done}");
    assert!(!pids.iter().any(|pid| is_alive(pid)), "a program is left");
    assert!(!work.try_exists().unwrap(), "the directory is left");
}

/// Starts a demo for a person in `dir/work`. Its output is in `dir/demo.out`.
fn start_demo(dir: &Path, flags: &[&str]) -> Process {
    let programs = programs!();
    let work = dir.join("work");
    let mut args = vec![OsStr::new("demo"), OsStr::new("--dir"), work.as_os_str()];
    args.extend([OsStr::new("--agent-program"), programs.agent.as_os_str()]);
    args.extend([OsStr::new("--aggregator-program"), programs.aggregator.as_os_str()]);
    args.extend(flags.iter().map(OsStr::new));
    Process::start(dir, "demo", &programs.client, &args)
}

async fn until_printed(dir: &Path, text: &str) -> String {
    let read = || std::fs::read_to_string(dir.join("demo.out")).unwrap_or_default();
    eventually(text, async || require(read(), |out| out.contains(text))).await
}

#[tokio::test]
async fn demo_link_logs_in_more_than_once() {
    let dir = tempfile::tempdir().unwrap();
    let demo = start_demo(dir.path(), &["--store", "sample"]);
    let out = until_printed(dir.path(), "Ctrl-C stops everything").await;
    let link = out.lines().find_map(|line| line.strip_prefix("http://")).unwrap();
    let (address, secret) = link.split_once('/').unwrap();

    let mut targets = Vec::new();
    for _ in 0..2 {
        let answer = quorate_tests::http::get(address, &format!("/{secret}"), "").await;
        assert_eq!(answer.status, 303, "{answer:?}");
        targets.push(answer.header("location").unwrap().to_owned());
    }
    assert!(targets[0].contains("/#link=qrl_") && targets[0] != targets[1], "{targets:?}");
    assert_eq!(quorate_tests::http::get(address, "/", "").await.status, 404);

    demo.stop().await;
    assert!(!dir.path().join("work").try_exists().unwrap());
}

#[tokio::test]
#[ignore = "needs minutes"]
async fn long_demo_tells_its_stories_with_the_sample_store() {
    check_stories(tempfile::tempdir().unwrap().path(), "sample").await;
}

#[tokio::test]
#[ignore = "needs minutes, etcd and Python"]
async fn long_demo_tells_its_stories_with_etcd() {
    let dir = tempfile::tempdir().unwrap();
    let assistant = start_assistant(dir.path()).await;
    tokio::join!(check_stories(dir.path(), "etcd"), check_assistant(dir.path(), assistant));
}

/// It must be ready before the demo, whose stop is refused for only a few seconds.
async fn start_assistant(dir: &Path) -> Process {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("harness/python/assistant.py");
    let (client, config) = (programs!().client, dir.join("work/client.toml"));
    let args = [script.as_os_str(), client.as_os_str(), config.as_os_str()];
    let assistant = Process::start(dir, "assistant", "python3".as_ref(), &args);
    assert_eq!(first_line(&dir.join("assistant.out")).await[0], "health");
    assistant
}

/// The official MCP client finds the refused stop and the bad deploy through `quorate mcp`.
async fn check_assistant(dir: &Path, mut assistant: Process) {
    until_printed(dir, "Deployed shop").await;
    assert!(assistant.ended().await.success(), "{}", assistant.log());

    let out = std::fs::read_to_string(dir.join("assistant.out")).unwrap();
    let found: Value = serde_json::from_str(out.lines().nth(1).unwrap()).unwrap();
    for (pointer, expect) in [
        ("/stop/reasons/0", "etcd"),
        ("/why/candidates/0/text", "deployed 2.4.0"),
        ("/events/events/0/text", "deployed 2.4.0"),
        ("/logs/lines/0/line", "2.4.0"),
    ] {
        let text = found.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        assert!(text.contains(expect), "{pointer}: {found}");
    }
}

/// A stop is refused and then allowed, and the leader's turn comes last.
async fn check_maintenance(dir: &Path) {
    until_printed(dir, "A rollout restarts").await;
    let out = until_printed(dir, "3 of 3 nodes done").await;
    let answers =
        Vec::from_iter(out.split("$ quorate nodes ok-to-stop ").skip(1).flat_map(|it| it.lines().nth(1)));
    assert!(answers[0].starts_with("Not safe to stop") && answers[1].starts_with("Safe to stop"), "{out}");

    let config = dir.join("work/client.toml");
    let args = ["rollout", "status", "-o", "json", "--config", config.to_str().unwrap()].map(OsStr::new);
    let status = Process::run(dir, "rollout", &programs!().client, &args).await;
    let rollout: Value = serde_json::from_str(&status.stdout).unwrap();
    assert_eq!((&rollout["state"], &rollout["nodes_done"]), (&json!("finished"), &json!(3)), "{rollout}");

    let turns = rollout["turns"].as_array().unwrap();
    let last = turns.iter().max_by_key(|turn| turn["start_time"].as_str()).unwrap()["node"].as_str().unwrap();
    assert!(out.lines().any(|line| line.contains(last) && line.contains("leader")), "{last}: {out}");
}

async fn check_stories(dir: &Path, store: &str) {
    let programs = programs!();
    let work = dir.join("work");
    let demo = start_demo(dir, &["--store", store]);
    check_maintenance(dir).await;

    until_printed(dir, "Deployed shop").await;
    let out = until_printed(dir, "Rolling back in").await;
    let answer = out.lines().skip_while(|line| *line != "$ quorate why gateway").nth(1).unwrap_or_default();
    assert!(answer.starts_with("Probable cause: ") && answer.contains("deployed 2.4.0"), "{out}");
    assert_eq!(answer.matches('←').count(), 2, "{out}");
    for (client, server) in [("gateway on n1", "checkout on n1"), ("checkout on n1", "shop on n1")] {
        assert!(
            out.lines().any(|line| line.trim_start().starts_with(client) && line.contains(server)),
            "{out}"
        );
    }
    // Connections without an owner would appear after a minute.
    until_printed(dir, "Rolled shop back").await;
    let config = work.join("client.toml");
    let args = [OsStr::new("map"), OsStr::new("--config"), config.as_os_str()];
    let map = Process::run(dir, "map", &programs.client, &args).await;
    assert!(map.stdout.contains("reports on n2") && !map.stdout.contains("unknown program"), "{map:?}");
    demo.stop().await;
}

/// The sample logs answer typical queries, and hide their secret.
async fn search_logs(dir: &Path, config: &Path) {
    let search = async |query: &str, holds: &dyn Fn(&str) -> bool| {
        let args = ["logs", "--config", config.to_str().unwrap(), query].map(OsStr::new);
        let look = async || {
            let ended = Process::run(dir, "logs", &programs!().client, &args).await;
            if holds(&ended.stdout) { Ok(ended.stdout) } else { Err(format!("{ended:?}")) }
        };
        eventually(query, look).await
    };
    let chat = async |stages: &str| {
        search(&format!(r#"{{service="chat-app"}} {stages}"#), &|it| !it.is_empty()).await
    };
    assert!(
        chat(r#"| json | event_type="user_login""#).await.lines().all(|line| line.contains("[REDACTED]"))
    );
    chat(r#"| json | event_type="performance_metric" | value > 1.0"#).await;
    chat(r#"| json | event_type="database_query" | duration > 0.5"#).await;
    search(r#"{service="shop"}"#, &|text| text.contains("GET /health succeeded")).await;
    let errors = chat(r#"|= "error" | json | level="error""#).await;
    let trace_id = &errors.split_once(r#""trace_id":""#).unwrap().1[..32];
    let nodes = |text: &str| [" n1 ", " n2 ", " n3 "].iter().filter(|node| text.contains(**node)).count();
    search(trace_id, &|text| nodes(text) == 2 && text.contains("at chat.store.MessageStore")).await;
}

/// The printed credential works with any client.
async fn ask(grpc: &Value) {
    let path = |field: &str| grpc[field].as_str().unwrap().into();
    let files = Files { ca: path("ca"), cert: path("cert"), key: path("key") };
    let channel = files.open(grpc["address"].as_str().unwrap()).await.unwrap();
    let health = ClusterServiceClient::new(channel).get_health(GetHealthRequest::default()).await.unwrap();
    assert_eq!(health.into_inner().clusters[0].status(), Health::Healthy);
}
