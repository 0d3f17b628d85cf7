//! An agent without root's rights: reloads, unreadable files, and what `check-config` and `doctor` say.

use quorate_common::account::is_root;
use quorate_proto::v1;
use quorate_proto::v1::log_service_client::LogServiceClient;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::scraping::{self, PrometheusApi};
use quorate_tests::wait::eventually;
use rustix::process::Signal;
use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Starts the agent of `n1`. `DIR` in the configuration stands for `dir`.
pub fn start_agent(cluster: &Cluster, dir: &Path, config: &str) -> quorate_tests::process::Process {
    let config = config.replace("DIR", dir.to_str().unwrap());
    scraping::start_agent(cluster, Path::new(env!("CARGO_BIN_EXE_agent")), "n1", &config)
}

/// The lines of a query, oldest first, and its warnings.
pub async fn query(cluster: &Cluster, query: &str) -> (Vec<String>, Vec<String>) {
    let request =
        v1::QueryLogsRequest { query: query.into(), limit: 100_000, forward: true, ..Default::default() };
    let mut client = LogServiceClient::new(cluster.channel.clone());
    let mut responses = client.query_logs(request).await.unwrap().into_inner();
    let (mut lines, mut warnings) = (Vec::new(), Vec::new());
    while let Some(response) = responses.message().await.unwrap() {
        lines.extend(response.lines.into_iter().map(|line| line.line));
        warnings.extend(response.warnings);
    }
    (lines, warnings)
}

pub async fn until_lines(cluster: &Cluster, text: &str, expected: &[&str]) {
    eventually(text, async || {
        let (lines, _) = query(cluster, text).await;
        (lines == expected).then_some(()).ok_or_else(|| format!("{lines:?}"))
    })
    .await;
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

#[tokio::test]
async fn a_reload_starts_collection_and_unreadable_paths_are_explained() {
    let cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", v1::MemberRole::Voter, "").await;
    let (dir, config) = (cluster.dir().join("var"), cluster.dir().join("n1.toml"));
    if is_root() {
        // The agent becomes the owner of its state directory.
        let mut chown = std::process::Command::new("chown");
        assert!(chown.args(["-R", "65534:65534"]).arg(cluster.agent_dir("n1")).status().unwrap().success());
        cluster
            .agent_dir("n1")
            .ancestors()
            .skip(1)
            .take_while(|path| path.starts_with(cluster.dir()))
            .for_each(|path| set_mode(path, 0o755));
    }
    fs::create_dir_all(dir.join("closed")).unwrap();
    fs::write(dir.join("app.log"), "{\"level\":\"error\",\"password\":\"hunter2\"}\r\n").unwrap();
    fs::write(dir.join("private.log"), "late\n").unwrap();
    set_mode(&dir.join("private.log"), 0);
    set_mode(&dir.join("closed"), 0);
    let agent = start_agent(&cluster, &dir, "");
    let metrics = PrometheusApi::of(&cluster).await;
    metrics.until("count(node_load1)", &[1.0]).await;
    assert!(!cluster.agent_dir("n1").join("logs").try_exists().unwrap());

    let source =
        format!("[[logs.file]]\nname = 'app'\npaths = ['{0}/**/*.log', '{0}/none']\n", dir.display());
    fs::write(&config, &source).unwrap();
    agent.signal(Signal::HUP);
    let redacted = r#"{"level":"error","password":"[REDACTED]"}"#;
    until_lines(&cluster, r#"{job="app", node="n1"} | detected_level="error""#, &[redacted]).await;
    metrics.until("quorate_agent_log_source_failing{source='app'}", &[1.0]).await;
    eventually("a warning for each path", async || {
        let warnings = query(&cluster, r#"{job="app"}"#).await.1.join("\n");
        let has_all = ["private.log`: Permission denied", "closed`: Permission denied"]
            .map(|text| warnings.contains(text));
        (has_all == [true; 2]).then_some(()).ok_or(warnings)
    })
    .await;
    let doctor = cluster
        .run_agent(
            "command",
            &[
                OsStr::new("doctor"),
                OsStr::new("--dir"),
                cluster.agent_dir("n1").as_os_str(),
                OsStr::new("--config"),
                config.as_os_str(),
            ],
        )
        .await;
    let doctor = doctor.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    for text in ["private.log`: Permission denied", "read-logs.conf", "none` matches no file"] {
        assert!(doctor.contains(text), "{doctor}");
    }

    set_mode(&dir.join("private.log"), 0o644);
    set_mode(&dir.join("closed"), 0o755);
    until_lines(&cluster, r#"{job="app"}"#, &[redacted, "late"]).await;
    metrics.until("quorate_agent_log_source_failing{source='app'}", &[0.0]).await;
    let log = agent.log();
    let messages: Vec<&str> = log.lines().filter(|line| line.contains("private.log")).collect();
    assert!(
        matches!(messages[..], [one] if one.contains("has mode 0") && one.contains("read-logs.conf")),
        "{log}"
    );
    agent.stop().await;

    fs::write(&config, format!("{source}multiline_start = '('")).unwrap();
    let args = [OsStr::new("check-config"), OsStr::new("--config"), config.as_os_str()];
    let checked = cluster.run_agent("command", &args).await;
    assert_eq!(checked.code, Some(78));
    assert!(checked.stderr.contains("`multiline_start`: invalid regular expression"), "{}", checked.stderr);
}

#[tokio::test]
async fn a_stop_sends_the_lines_that_wait_for_a_batch() {
    let cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", v1::MemberRole::Voter, "").await;
    let dir = cluster.dir().join("var");
    fs::create_dir(&dir).unwrap();
    let mut log = fs::File::create(dir.join("app.log")).unwrap();
    log.write_all(b"first\n").unwrap();
    let agent = start_agent(&cluster, &dir, "[[logs.file]]\nname = 'app'\npaths = ['DIR/app.log']\n");
    until_lines(&cluster, r#"{job="app"}"#, &["first"]).await;

    log.write_all(b"last\n").unwrap();
    agent.stop().await;
    until_lines(&cluster, r#"{job="app"}"#, &["first", "last"]).await;
}
