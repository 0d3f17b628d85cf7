//! Rollouts and guards with the real programs. A host is an agent and a rollout service that read a made-up boot ID.

use quorate_proto::v1::{MemberRole, Role};
use quorate_tests::cluster::Cluster;
use quorate_tests::process::Process;
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::wait::{eventually, require};
use quorate_tests::{http, programs};
use serde_json::Value;
use std::ffi::OsStr;
use std::path::PathBuf;

const NODES: [&str; 3] = ["n1", "n2", "n3"];

struct Site {
    _hosts: Vec<Process>,
    cluster: Cluster,
    sink: Sink,
}

/// Appends a word and the node's name to the trace, and fails while a file of that name exists.
fn script(cluster: &Cluster, word: &str) -> String {
    let name = format!("{word}-$QUORATE_NODE");
    format!(
        "cd {}; echo {name} >> trace; if [ -e {name} ]; then cat {name}; exit 7; fi",
        cluster.dir().display()
    )
}

fn configure(cluster: &Cluster, node: &str) {
    let home = cluster.dir().join(format!("host-{node}"));
    let procfs = home.join("proc");
    for (file, text) in
        [("sys/kernel/random/boot_id", "1".repeat(32)), ("net/tcp", String::new()), ("stat", String::new())]
    {
        std::fs::create_dir_all(procfs.join(file).parent().unwrap()).unwrap();
        std::fs::write(procfs.join(file), text).unwrap();
    }

    // The collectors would raise alerts about the machine that runs the test.
    let collectors = quorate_agent::sample::collectors(&Default::default(), &home);
    let disabled: Vec<&str> = collectors.iter().map(|one| one.name()).collect();
    let agent =
        format!("path.procfs = {procfs:?}\nmap.instances_only = true\nsample.disabled = {disabled:?}\n");
    std::fs::write(home.join("agent.toml"), agent).unwrap();

    let [boot, work, drain, undrain] = ["boot", "work", "drain", "undrain"].map(|word| script(cluster, word));
    let settings = format!(
        "reboot_command = ['/bin/sh', '-c', '{boot}; printf %032d $$ > {}/sys/kernel/random/boot_id']\n\
         [action.patch]\ncommand = ['/bin/sh', '-c', '{work}']\nreboot = 'always'\n\
         [hook.proxy]\nbefore = ['/bin/sh', '-c', '{drain}']\nafter = ['/bin/sh', '-c', '{undrain}']\n",
        procfs.display()
    );
    std::fs::write(home.join("rollout.toml"), settings).unwrap();
}

/// Starts `quorate-agent` with the host's files between `command` and `rest`.
fn spawn(cluster: &Cluster, node: &str, command: &[&str], rest: &[&str]) -> Process {
    let home = cluster.dir().join(format!("host-{node}"));
    let mut files: Vec<(&str, PathBuf)> =
        vec![("--config", home.join("agent.toml")), ("--dir", cluster.agent_dir(node))];
    if command[0] != "run" {
        files.extend([("--rollout-config", home.join("rollout.toml")), ("--turn-dir", home.join("turns"))]);
    }

    let files = files.iter().flat_map(|(flag, path)| [OsStr::new(flag), path.as_os_str()]);
    let args: Vec<&OsStr> =
        command.iter().map(OsStr::new).chain(files).chain(rest.iter().map(OsStr::new)).collect();
    Process::start(cluster.dir(), &format!("{node}-{}", command[0]), &programs!().agent, &args)
}

impl Site {
    async fn start() -> Site {
        let sink = Sink::web(None, always(Turn::status(200))).await;
        let cluster = Cluster::configured(programs!(), &[], Some(&sink.receiver())).await;
        let mut hosts = Vec::new();
        for node in NODES {
            cluster.enrol(node, MemberRole::Voter, "").await;
            configure(&cluster, node);
            hosts.push(spawn(&cluster, node, &["run", "--stop-on-stdin-eof"], &[]));
            hosts.push(spawn(&cluster, node, &["rollout", "run"], &[]));
        }

        let site = Site { _hosts: hosts, cluster, sink };
        site.until("plan patch --all", |plan| plan["ready"] == true).await;
        site
    }

    /// Repeats a subcommand of `quorate rollout`.
    async fn until(&self, words: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let args: Vec<&str> = ["rollout"].into_iter().chain(words.split(' ')).chain(["-o", "json"]).collect();
        eventually(words, async || {
            let ended = self.cluster.run_client(&args).await;
            require(serde_json::from_str(&ended.stdout).map_err(|_| ended.stderr)?, &holds)
        })
        .await
    }

    fn trace(&self) -> Vec<String> {
        let text = std::fs::read_to_string(self.cluster.dir().join("trace")).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    fn guard(&self, node: &str) -> Process {
        spawn(
            &self.cluster,
            node,
            &["guard", "--soak", "1s"],
            &["--", "sh", "-c", &script(&self.cluster, "work")],
        )
    }
}

/// Each node takes all the steps, and no two overlap.
#[track_caller]
fn assert_in_turn(trace: &[String], steps: &[&str]) {
    let mut turns: Vec<&[String]> = trace.chunks(steps.len()).collect();
    turns.sort();
    assert_eq!(
        turns,
        NODES.map(|node| steps.iter().map(|step| format!("{step}-{node}")).collect::<Vec<_>>())
    );
}

#[tokio::test]
async fn a_failed_step_pages_and_the_rollout_goes_on_after_a_restart_and_a_resume() {
    let mut site = Site::start().await;
    let plan = site.until("plan patch --all --limit 3", |plan| plan["ready"] == true).await;
    assert_eq!([0, 1, 2].map(|at| plan["nodes"][at]["wave"].as_u64().unwrap()), [1, 2, 3]);
    let refused = site.until("start absent --all", |plan| plan["ready"] == false).await;
    assert!(refused["nodes"][0]["blockers"].to_string().contains("no action `absent`"), "{refused}");

    let faults = NODES.map(|node| site.cluster.dir().join(format!("work-{node}")));
    for fault in &faults {
        std::fs::write(fault, "no space \u{1b}[2Jleft\n").unwrap();
    }
    site.until("start patch --all --limit 3 --soak 1s", |it| it["id"].is_string()).await;
    let halted = site.until("status", |it| it["state"] == "halted").await;
    assert!(
        halted["halt"].as_str().unwrap().ends_with("`run` failed: the command exited with 7"),
        "{halted}"
    );
    assert!(!halted["turns"][0]["output"].as_str().unwrap().contains('\u{1b}'));
    let is_page = |text: String| text.contains("RolloutHalted") && text.contains("no space");
    site.sink.until(|all| all.iter().any(|it| is_page(it.json().to_string()))).await;

    site.cluster = site.cluster.restart_aggregator().await;
    assert_eq!(site.cluster.run_client(&["rollout", "status"]).await.code, Some(1));
    assert_eq!(site.trace().len(), 2);
    for fault in &faults {
        std::fs::remove_file(fault).unwrap();
    }

    site.cluster.cli("rollout resume").await;
    assert_eq!(site.until("status", |it| it["state"] == "finished").await["nodes_done"], 3);
    assert_in_turn(&site.trace()[2..], &["drain", "work", "boot", "undrain"]);
    assert!(site.cluster.cli("events -o json").await.contains("done: rebooted"));
    assert!(site.cluster.cli("audit --actor admin -o json").await.contains("resume_rollout"));
    site.until("plan patch --all", |plan| plan["ready"] == true).await;
}

#[tokio::test]
async fn guards_take_turns_and_pass_on_a_failure() {
    let site = Site::start().await;
    for mut guard in NODES.map(|node| site.guard(node)) {
        assert!(guard.ended().await.success(), "{}", guard.log());
    }
    assert_in_turn(&site.trace(), &["drain", "work", "undrain"]);

    for (flag, last) in [("--begin", "drain-n1"), ("--end", "undrain-n1")] {
        let mut half = spawn(&site.cluster, "n1", &["guard", "--soak", "1s", flag], &[]);
        assert!(half.ended().await.success(), "{}", half.log());
        assert_eq!(site.trace().last().unwrap(), last);
    }

    std::fs::write(site.cluster.dir().join("work-n1"), "broken").unwrap();
    assert_eq!(site.guard("n1").ended().await.code(), Some(7));
    site.guard("n3").until_logged("has halted in its cluster").await;
    let mut held = spawn(&site.cluster, "n2", &["guard", "--wait-timeout", "3s"], &["--", "true"]);
    assert_eq!(held.ended().await.code(), Some(75));
}

#[tokio::test]
async fn a_bad_request_names_its_cause_and_a_schedule_is_stored_once() {
    let cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let token = cluster.http_token("ann", Role::Operator).await.token;
    let nightly = r#""all":true,"window":"Sat,sun 02:00-03:00 Europe/Berlin","repeat":true"#;

    for (fields, status, text) in [
        (r#""limit":2"#, 400, "select the nodes"),
        (r#""nodes":["n1","n9"]"#, 404, "`n9` is not known"),
        (r#""labels":{"a":"b"}"#, 404, "no node matches"),
        (r#""all":true,"repeat":true"#, 400, "needs a `window`"),
        (r#""all":true,"window":"at night""#, 400, "is not of the form"),
        (r#""all":true,"window":"02:00-03:00 Mars""#, 400, "time zone"),
        (r#""all":true,"timeout":"1s""#, 400, "10 s to 24 h"),
        (nightly, 200, "rollout enable"),
        (nightly, 409, "already does this"),
    ] {
        let body = format!(r#"{{"action":"reboot",{fields}}}"#);
        let answer = eventually("the first health evaluation", async || {
            let answer =
                http::request(&cluster.ports.http, &token, "POST /api/v1/rollouts?allow_blocked=true", &body)
                    .await;
            require(answer, |answer| answer.status != 503)
        })
        .await;
        assert!(answer.status == status && answer.body.contains(text), "{fields}: {answer:?}");
    }

    let cluster = cluster.restart_aggregator().await;
    let listed: Value = serde_json::from_str(&cluster.cli("rollout list -o json").await).unwrap();
    let id = listed["rollouts"][0]["id"].as_str().unwrap();
    assert!(cluster.cli(&format!("rollout pause {id}")).await.contains("paused"));
    assert!(cluster.cli("rollout cancel").await.contains("cancelled"));
}
