//! Setting up and operating the programs as an administrator does: as root, with default paths, and under a new address.

use quorate_proto::v1::Liveness;
use quorate_tests::cluster::{Cluster, Ports, now};
use quorate_tests::process::{Ended, Process};
use quorate_tests::programs;
use quorate_tests::wait::{WAIT_MAX, until};
use rustix::process::Signal;
use std::ffi::OsStr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

const AGGREGATOR_UID: u32 = 64_001;
const AGENT_UID: u32 = 64_002;

/// A host with the packages installed but no systemd: each command gets its own view of `/etc`, `/var/lib` and `/run`.
struct Host(tempfile::TempDir);

impl Host {
    async fn new() -> Host {
        let host = Host(tempfile::tempdir().unwrap());
        for dir in ["etc/quorate", "lib", "run", "home"] {
            std::fs::create_dir_all(host.path(dir)).unwrap();
        }
        let users = format!(
            "quorate-aggregator:x:{AGGREGATOR_UID}:{AGGREGATOR_UID}::/:\nquorate-agent:x:{AGENT_UID}:{AGENT_UID}::/:\n"
        );
        host.write("etc/passwd", &users, 0o644);
        host
    }

    fn path(&self, below: &str) -> PathBuf {
        self.0.path().join(below)
    }

    fn write(&self, below: &str, text: &str, mode: u32) {
        std::fs::write(self.path(below), text).unwrap();
        std::fs::set_permissions(self.path(below), PermissionsExt::from_mode(mode)).unwrap();
    }

    fn script(&self, line: &str) -> String {
        let (dir, programs) = (self.0.path().display(), programs!());
        let [aggregator, agent, client] =
            [&programs.aggregator, &programs.agent, &programs.client].map(|it| it.display());
        let line =
            line.replace("AGGREGATOR", &format!("'{aggregator}'")).replace("AGENT", &format!("'{agent}'"));
        format!(
            "cd '{dir}' && mount --bind etc /etc && mount --bind lib /var/lib && mount --bind run /run && \
             export HOME=$PWD/home XDG_CONFIG_HOME= && exec {}",
            line.replace("CLI", &format!("'{client}'"))
        )
    }

    fn start(&self, name: &str, line: &str) -> Process {
        let script = self.script(line);
        Process::start(
            self.0.path(),
            name,
            Path::new("unshare"),
            &["-m", "sh", "-c", &script].map(OsStr::new),
        )
    }

    async fn run(&self, line: &str) -> Ended {
        let script = self.script(line);
        Process::run(
            self.0.path(),
            "command",
            Path::new("unshare"),
            &["-m", "sh", "-c", &script].map(OsStr::new),
        )
        .await
    }

    /// Runs a command and checks its exit code and part of its output.
    async fn expect(&self, line: &str, code: i32, part: &str) -> String {
        let Ended { code: found, stdout, stderr } = self.run(line).await;
        let output = stdout + &stderr;
        assert!(
            found == Some(code) && output.contains(part),
            "{line}: {found:?}, expected {part:?} in {output}"
        );
        output
    }

    /// Starts the aggregator and waits until it listens.
    async fn aggregator(&self) -> Process {
        self.aggregator_with("").await
    }

    /// Checks that a program that started without its default configuration file reads it on a reload.
    async fn expect_reload_of_new_file(&self, process: &Process, program: &str) {
        let file = format!("etc/quorate/{program}.toml");
        self.write(&file, "late_key = 1", 0o644);
        process.signal(Signal::HUP);
        process.until_logged("unknown key `late_key`").await;
        std::fs::remove_file(self.path(&file)).unwrap();
    }

    async fn aggregator_with(&self, flags: &str) -> Process {
        let ready = self.path("lib/quorate-aggregator/ready");
        let process = self.start(
            "aggregator",
            &format!("AGGREGATOR run {flags} --ready-file /var/lib/quorate-aggregator/ready"),
        );
        until("the ready file", async || ready.is_file()).await;
        std::fs::remove_file(ready).unwrap();
        process
    }
}

fn assert_owned(path: &Path, uid: u32) {
    // The running programs replace files.
    let Ok(metadata) = path.symlink_metadata() else { return };
    assert_eq!((metadata.uid(), metadata.gid()), (uid, uid), "{}", path.display());
    for entry in std::fs::read_dir(path).into_iter().flatten() {
        assert_owned(&entry.unwrap().path(), uid);
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn root_needs_no_flags_and_leaves_no_files_of_its_own() {
    let host = Host::new().await;
    let port = tokio::net::TcpSocket::new_v4().unwrap();
    port.set_reuseaddr(true).unwrap();
    port.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let enroll = port.local_addr().unwrap();
    let config = format!("[listen]\ngrpc = '127.0.0.1:0'\nenroll = '{enroll}'\nhttp = '127.0.0.1:0'\n");
    host.write("etc/quorate/aggregator.toml", &config, 0o600);
    let printed = host.expect("AGGREGATOR init", 0, "\n  quorate-aggregator run").await;
    host.expect("AGGREGATOR init", 1, "to add nodes: quorate token create --join").await;
    host.expect("AGGREGATOR check-config", 78, "aggregator.toml: failed to read: Permission denied").await;
    host.write("etc/quorate/aggregator.toml", &config, 0o644);
    host.expect("AGGREGATOR check-config", 0, "/etc/quorate/aggregator.toml: valid").await;
    let aggregator = host.aggregator().await;

    let token =
        printed.lines().find_map(|line| line.strip_prefix("  quorate-agent enroll --token ")).unwrap();
    host.write("token", token, 0o600);
    host.expect("AGENT enroll --token-file token --name n1", 0, "quorate-agent run").await;
    let agent = host.start("agent", "AGENT run");
    agent.until_logged("session is live").await;
    // The node is listed from the next health sweep on.
    let is_listed = async || host.expect("CLI nodes", 0, "").await.contains("n1");
    until("n1 is listed", is_listed).await;
    host.expect("setpriv --reuid 64003 --regid 64003 --clear-groups CLI status", 78, "with sudo").await;
    host.expect("CLI backup today.tar", 0, "today.tar").await;
    host.expect_reload_of_new_file(&agent, "agent").await;
    agent.stop().await;
    aggregator.stop().await;
    std::fs::remove_file(host.path("etc/quorate/aggregator.toml")).unwrap();
    let aggregator = host
        .aggregator_with("--listen-grpc 127.0.0.1:0 --listen-enrol 127.0.0.1:0 --listen-http 127.0.0.1:0")
        .await;
    host.expect_reload_of_new_file(&aggregator, "aggregator").await;
    aggregator.stop().await;
    host.write("etc/quorate/aggregator.toml", &config, 0o644);
    for command in
        ["restore --check today.tar", "restore --force today.tar", "ca roll", "reset-clock", "init --recover"]
    {
        host.expect(&format!("AGGREGATOR {command}"), 0, "").await;
    }
    host.expect("AGGREGATOR doctor", 0, "readable by user quorate-aggregator").await;
    assert_owned(&host.path("lib/quorate-aggregator"), AGGREGATOR_UID);
    assert_owned(&host.path("lib/quorate-agent"), AGENT_UID);

    // A link in the state directory gives no access to root's files.
    host.write("etc/precious", "unchanged", 0o600);
    let lock = host.path("lib/quorate-agent/lock");
    std::fs::remove_file(&lock).unwrap();
    std::os::unix::fs::symlink("/etc/precious", &lock).unwrap();
    host.expect("AGENT run", 1, "Permission denied").await;
    assert_eq!(std::fs::read_to_string(host.path("etc/precious")).unwrap(), "unchanged");

    std::os::unix::fs::chown(host.path("lib/quorate-agent/agent.key"), Some(0), None).unwrap();
    host.expect("AGENT doctor", 2, "chown -R quorate-agent /var/lib/quorate-agent").await;
    host.write("etc/quorate/agent.toml", "garbage = = ", 0o644);
    host.expect("AGENT check-config", 78, "/etc/quorate/agent.toml:1:").await;
    host.expect("AGENT doctor", 2, "/etc/quorate/agent.toml:1:").await;
}

#[tokio::test]
async fn agents_and_users_follow_the_aggregator_to_a_new_address() {
    let (cluster, mut agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    let Ports { grpc, enrol, .. } = cluster.ports.clone();
    let (state, node) = (cluster.dir().join("aggregator"), cluster.agent_dir("n1"));
    agents.remove(0).stop().await;
    let Cluster { aggregator, .. } = &cluster;
    std::fs::write(state.join("hosts"), "new.example:7443\n").unwrap();
    let checked = cluster.run_aggregator(&["check-config"]).await;
    assert!(checked.code == Some(78) && checked.stderr.contains("hosts: line 1"), "{}", checked.stderr);
    aggregator.signal(Signal::HUP);
    aggregator.until_logged("line 1: address `new.example:7443`").await;
    std::fs::write(state.join("hosts"), "127.0.0.2\n").unwrap();
    aggregator.signal(Signal::HUP);
    aggregator.until_logged(r#""what":"certificate","revision":2"#).await;
    assert!(aggregator.log().contains("reissued the server certificate"));
    let token = cluster.run_client(&["token", "create", "--node", "n2"]).await.stdout;
    let token = token.split_whitespace().find(|word| word.starts_with("q1.")).unwrap();
    let moved = |address: &str| address.replace("127.0.0.1", "127.0.0.2");
    assert_eq!(quorate_common::token::Token::parse(token).unwrap().addresses, [moved(&enrol)]);

    let set = ["set-address", "127.0.0.2", "--dir", node.to_str().unwrap()].map(OsStr::new);
    let refused = cluster.run_agent("set", &set).await;
    assert!(refused.code == Some(1) && refused.stderr.contains("nothing was changed"), "{refused:?}");
    assert_eq!(std::fs::read_to_string(node.join("aggregators")).unwrap(), format!("{grpc}\n"));

    let (aggregator, dir) = cluster.into_parts();
    aggregator.stop().await;
    std::fs::remove_file(state.join("server.key")).unwrap();
    let (grpc, enrol, programs) = (moved(&grpc), moved(&enrol), programs!());
    let run =
        ["run", "--listen-grpc", &grpc, "--listen-enroll", &enrol, "--listen-http", "127.0.0.1:0", "--dir"];
    let run = [&run.map(OsStr::new)[..], &[state.as_os_str()]].concat();
    let aggregator = Process::start(dir.path(), "moved", &programs.aggregator, &run);
    aggregator.until_logged("aggregator is listening").await;
    let changed = Process::run(dir.path(), "set", &programs.agent, &set).await;
    assert_eq!(changed.code, Some(0), "{changed:?}");
    let agent = Process::start(
        dir.path(),
        "again",
        &programs.agent,
        &["run".as_ref(), "--dir".as_ref(), node.as_os_str()],
    );
    agent.until_logged("session is live").await;
    let config = state.join("admin/client.toml");
    assert!(std::fs::read_to_string(&config).unwrap().contains(&grpc));
    let nodes = ["nodes".as_ref(), "--config".as_ref(), config.as_os_str()];
    let listed = Process::run(dir.path(), "nodes", &programs.client, &nodes).await;
    assert!(listed.stdout.contains("n1"), "{listed:?}");
}

#[tokio::test]
async fn agent_passes_over_an_address_that_stalls() {
    let (cluster, mut agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    agents.remove(0).stop().await;
    // Accepts connections but never answers.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    cluster.redirect("n1", &format!("{}\n{}", silent.local_addr().unwrap(), cluster.ports.grpc));
    let started = now();
    let agent = cluster.start_agent("n1");
    cluster.until_became("n1", Liveness::Up, started, WAIT_MAX).await;
    assert!(
        !agent.log().contains(&format!(r#""address":"{}""#, silent.local_addr().unwrap())),
        "{}",
        agent.log()
    );
}

#[tokio::test]
async fn fatal_errors_follow_the_log_format() {
    let (dir, programs) = (tempfile::tempdir().unwrap(), programs!());
    let config = dir.path().join("a.toml");
    for (text, command, is_json) in [
        ("nonsense = 1", "run", true),
        ("nonsense = 1\n[log]\nformat = 'text'", "run", false),
        ("nonsense = 1", "check-config", false),
        ("nonsense = 1\n[log]\nformat = 'json'", "check-config", true),
    ] {
        std::fs::write(&config, text).unwrap();
        for program in [&programs.agent, &programs.aggregator] {
            let args = [command.as_ref(), "--config".as_ref(), config.as_os_str()];
            let ended = Process::run(dir.path(), "fatal", program, &args).await;
            assert!(ended.stderr.contains("unknown key `nonsense`"), "{ended:?}");
            let code = serde_json::from_str::<serde_json::Value>(&ended.stderr)
                .ok()
                .map(|it| it["exit_code"].clone());
            assert_eq!(code, is_json.then(|| 78.into()), "{text} {command}: {ended:?}");
        }
    }
}
