//! `quorate top` in tmux, against real processes.

use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1::Role;
use quorate_tests::cluster::Cluster;
use quorate_tests::credentials::Files;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::wait::eventually;
use quorate_tests::{http, programs};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use std::process::Command;

/// An interactive shell in its own tmux server. `sh top` starts the dashboard in it.
struct Terminal {
    dir: tempfile::TempDir,
}

impl Terminal {
    fn open(address: &str, Files { ca, cert, key }: &Files, width: u16, height: u16) -> Terminal {
        let terminal = Terminal { dir: tempfile::tempdir().unwrap() };
        let (dir, client) = (terminal.dir.path().to_str().unwrap(), programs!().client);
        let script = format!(
            "echo $$ > pid\nexec {client:?} --ca {ca:?} --cert {cert:?} --key {key:?} --address {address} top \"$@\"\n"
        );
        std::fs::write(terminal.dir.path().join("top"), script).unwrap();
        let (width, height, home) = (width.to_string(), height.to_string(), format!("HOME={dir}"));
        let session = ["new-session", "-d", "-x", &width, "-y", &height, "-c", dir];
        // dash has job control, and unlike bash it does not repair the terminal's modes.
        let shell = ["env", "-i", "PATH=/usr/bin:/bin", "TERM=screen", "LANG=C.UTF-8", &home, "dash", "-i"];
        terminal.tmux(&[&session[..], &shell].concat());
        terminal
    }

    fn command(&self) -> Command {
        let mut command = Command::new("tmux");
        command.args(["-u", "-f", "/dev/null", "-S"]).arg(self.dir.path().join("socket"));
        command
    }

    fn tmux(&self, args: &[&str]) -> String {
        let output = self.command().args(args).output().expect("tmux is installed");
        assert!(output.status.success(), "tmux {args:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn press(&self, key: &str) {
        self.tmux(&["send-keys", key]);
    }

    fn enter(&self, line: &str) {
        self.tmux(&["send-keys", "-l", line]);
        self.press("Enter");
    }

    /// Waits until the screen, with runs of spaces collapsed, satisfies `holds`.
    async fn until(&self, what: &str, holds: impl Fn(&str) -> bool) -> String {
        let look = async || {
            let screen = self.tmux(&["capture-pane", "-p", "-J"]);
            let screen = screen.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
            if holds(&screen) { Ok(screen) } else { Err(format!("\n{screen}")) }
        };
        eventually(what, look).await
    }

    async fn shows(&self, texts: &[&str]) -> String {
        self.until(&format!("{texts:?}"), |screen| texts.iter().all(|text| screen.contains(text))).await
    }

    fn has_color(&self) -> bool {
        let screen = self.tmux(&["capture-pane", "-p", "-e"]);
        screen.contains("38;5;") || (31..=36).any(|color| screen.contains(&format!("[{color}m")))
    }

    /// Whether the alternate screen is on, whether the cursor is visible, and the line discipline's settings.
    fn modes(&self) -> String {
        let tty = self.tmux(&["display", "-p", "#{pane_tty}"]);
        let settings = Command::new("stty").args(["-g", "-F", tty.trim()]).output().unwrap().stdout;
        self.tmux(&["display", "-p", "#{alternate_on} #{cursor_flag}"])
            + &String::from_utf8(settings).unwrap()
    }

    async fn until_modes(&self, what: &str, expected: &str) {
        let look = async || Some(self.modes()).filter(|modes| modes != expected).map_or(Ok(()), Err);
        eventually(&format!("a restored terminal after {what}"), look).await;
    }

    fn signal(&self, signal: Signal) {
        let pid = std::fs::read_to_string(self.dir.path().join("pid")).unwrap();
        kill_process(Pid::from_raw(pid.trim().parse().unwrap()).unwrap(), signal).unwrap();
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        self.command().arg("kill-server").output().ok();
    }
}

fn bars(screen: &str, row: &str) -> usize {
    let cells = screen.split('│').filter(|cell| cell.trim_start().starts_with(row));
    cells.flat_map(str::chars).filter(|c| ('▁'..='█').contains(c)).count()
}

/// Stores lines of the service `db` on n3.
async fn push(cluster: &Cluster, token: &str, lines: &[&str]) {
    let now = SystemClock.now().wall.0.to_string();
    let values: Vec<_> = lines.iter().map(|line| [&*now, line]).collect();
    let body =
        json!({"streams": [{"stream": {"node": "n3", "service_name": "db"}, "values": values}]}).to_string();
    let answer =
        http::post(&cluster.ports.http, "/loki/api/v1/push", token, ("application/json", &body)).await;
    assert_eq!(answer.status, 204, "{answer:?}");
}

/// Follows and searches the lines of n3, and leaves the search at that node. Returns a token for pushing more.
async fn search_logs(cluster: &Cluster, admin: &Terminal) -> String {
    let token = cluster.http_token("pusher", Role::Operator).await.token;
    push(cluster, &token, &["level=error disk \u{1b}[2Jfailed", "level=info all is well"]).await;
    admin.shows(&[r"[ERROR] n3 db level=error disk \u{1b}[2Jfailed", "all is well"]).await;
    admin.enter("/| logfmt | level=\"error\"");
    admin
        .until("only the error", |screen| screen.contains("[ERROR] n3 db") && !screen.contains("is well"))
        .await;
    admin.press("5");
    admin.press("v");
    admin.shows(&["node=n3", "all is well", "NodeDown on n3"]).await;
    token
}

#[tokio::test]
#[ignore = "needs tmux"]
async fn incident_is_shown_acknowledged_and_replayed() {
    let (cluster, agents) = Cluster::with_voters(programs!(), &["n1", "n2", "n3"]).await;
    let api = PrometheusApi::of(&cluster).await;
    api.until("count(node_memory_MemTotal_bytes offset 10s)", &[3.0]).await;
    api.until("sum(quorate_node_up offset 2s)", &[3.0]).await;
    let before = (SystemClock.now().wall.0 / 1_000_000_000).to_string();

    // With this refresh interval, the history can only come from the first query.
    let viewer = Terminal::open(&cluster.ports.grpc, &cluster.person("guest", Role::Viewer).await, 200, 55);
    viewer.enter("sh top --refresh 60");
    viewer.until("history", |screen| bars(screen, "Memory") >= 3).await;

    let admin = Terminal::open(&cluster.ports.grpc, &cluster.admin(), 120, 40);
    let settings =
        "[[metric]]\nname = 'Broken'\nexpr = 'sum('\n[[metric]]\nname = 'Answer'\nexpr = 'vector(42)'";
    std::fs::write(admin.dir.path().join("own.toml"), settings).unwrap();
    admin.enter("sh top --settings own.toml");
    admin.shows(&["(3 nodes)", "available 3/3", "● LIVE", "Answer 42", "Broken -"]).await;
    admin.until("built-in rows beside a broken one", |screen| bars(screen, "Memory") > 0).await;

    agents[2].kill();
    admin.shows(&["✖ n3", "at risk 2/3", "critical NodeDown n3"]).await;
    for terminal in [&admin, &viewer] {
        terminal.enter("5/NodeDown");
    }
    assert!(!viewer.shows(&["✖ firing", "Enter details"]).await.contains("a ack"));
    viewer.press("a");
    viewer.shows(&["needs the operator role"]).await;
    admin.shows(&["a ack"]).await;
    admin.enter("arebooting it");
    viewer.shows(&["acknowledged"]).await;
    viewer.press("q");
    viewer.until("the shell", |screen| !screen.contains("View:")).await;
    viewer.enter(&format!("sh top --at {before} --view cluster"));
    viewer.shows(&["NOT LIVE", "available 3/3", "n3 ✔"]).await;
    drop(viewer);
    admin.press("6");
    admin.shows(&["NodeDown on n3 acknowledged by admin: rebooting it"]).await;

    let token = search_logs(&cluster, &admin).await;

    admin.enter(&format!("t{before}"));
    for (view, text) in [("1", "✔ n3"), ("2", "n3 ✔"), ("3", "Process groups on"), ("6", "View: Logs")] {
        admin.press(view);
        let screen = admin.shows(&["NOT LIVE", "available 3/3", text]).await;
        assert!(!screen.contains("NodeDown") && !screen.contains("is well"), "{screen}");
    }
    admin.press("L");
    admin.press("1");
    admin.shows(&["● LIVE", "✖ n3"]).await;

    cluster.aggregator.freeze();
    let screen = admin.shows(&["Service Unreachable: data is", "OFFLINE", "Status: UNKNOWN"]).await;
    assert!(!screen.contains("● LIVE"), "{screen}");
    cluster.aggregator.thaw();
    admin.shows(&["● LIVE"]).await;
    cluster.aggregator.kill();
    admin.shows(&["Service Unreachable", "OFFLINE"]).await;
    let cluster = cluster.revive_aggregator().await;
    admin.shows(&["● LIVE", "✔ n1"]).await;
    admin.press("6");
    push(&cluster, &token, &["after the restart"]).await;
    assert_eq!(admin.shows(&["after the restart", "all is well"]).await.matches("all is well").count(), 1);
}

#[tokio::test]
#[ignore = "needs tmux"]
async fn terminal_is_protected_and_restored() {
    const RULES: &str = r#"
groups:
  - name: own
    rules:
      - alert: Hostile
        expr: vector(1)
        labels: {severity: warning}
        annotations: {summary: "a\e]2;title\ab\e[2Jc\u202ed"}
"#;
    let dir = tempfile::tempdir().unwrap();
    let rules = dir.path().join("own.yml");
    std::fs::write(&rules, RULES).unwrap();
    let cluster =
        Cluster::configured(programs!(), &[], Some(&format!("[rules]\nfiles = [{rules:?}]\n"))).await;
    let piped = cluster.run_client(&["top"]).await;
    assert!(piped.code != Some(0) && piped.stderr.contains("top needs a terminal"), "{piped:?}");

    let terminal = Terminal::open(&cluster.ports.grpc, &cluster.admin(), 80, 24);
    terminal.enter("echo $((6 * 7))");
    terminal.shows(&["42"]).await;
    let modes = terminal.modes();
    terminal.enter("NO_COLOR=1 sh top --view alerts");
    terminal.shows(&["● LIVE", r"a\u{1b}]2;title\u{7}b\u{1b}[2Jc\u{202e}d"]).await;
    assert!(!terminal.has_color());
    assert_ne!(terminal.modes(), modes);
    terminal.press("C-z");
    terminal.until_modes("Ctrl+Z", &modes).await;
    terminal.shows(&["Stopped"]).await;
    terminal.enter("fg");
    terminal.shows(&["View: Alerts"]).await;
    terminal.press("q");
    terminal.until_modes("q", &modes).await;

    for signal in [None, Some(Signal::TERM), Some(Signal::HUP)] {
        terminal.enter("sh top");
        terminal.shows(&["● LIVE", "No node has enrolled"]).await;
        assert!(terminal.has_color());
        match signal {
            Some(signal) => terminal.signal(signal),
            None => terminal.press("C-c"),
        }
        terminal.until_modes(&format!("{signal:?}"), &modes).await;
    }
    terminal.enter(&format!("sh top --url http://{}", cluster.ports.http));
    terminal.shows(&["is not a gRPC port"]).await;
    terminal.until_modes("an error", &modes).await;
}
