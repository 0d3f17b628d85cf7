//! Failing rules and empty files alert, even while nothing reads the programs' logs.

use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require};
use rustix::fs::{CWD, Mode, OFlags, mkfifoat, open};
use std::os::fd::OwnedFd;
use std::path::Path;

/// Creates a named pipe that stays full while the result lives.
fn full_pipe(path: &Path) -> OwnedFd {
    mkfifoat(CWD, path, Mode::RWXU).unwrap();
    let pipe = open(path, OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()).unwrap();
    while rustix::io::write(&pipe, &[b'x'; 4096]).is_ok() {}
    pipe
}

#[tokio::test]
async fn failing_rules_and_empty_files_alert_with_a_hung_log_reader() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let _pipe = full_pipe(&path("pipe"));
    let wrap = |program: &Path, name: &str, flags: &str| {
        let text = format!(
            "#!/bin/sh\n[ \"$1\" = run ] && exec {program:?} \"$@\" {flags} 2>{:?}\nexec {program:?} \"$@\"\n",
            path("pipe")
        );
        std::fs::write(path(name), text).unwrap();
        rustix::fs::chmod(path(name), Mode::RWXU).unwrap();
        path(name)
    };
    let mut programs = programs!();
    programs.aggregator = wrap(&programs.aggregator, "aggregator", "");
    programs.agent = wrap(&programs.agent, "agent", &format!("--config {:?}", path("agent.toml")));
    let join = "vector(1) * on () (vector(1) or label_replace(vector(1), 'a', 'b', 'c', ''))";
    let rule = format!("[[rule]]\nname = 'Join'\nexpr = {join:?}\n");
    std::fs::create_dir(path("agent.d")).unwrap();
    for (name, text) in [
        ("join.toml", rule.as_str()),
        ("lost.toml", ""),
        ("agent.toml", "# None."),
        ("agent.d/checks.toml", ""),
    ] {
        std::fs::write(path(name), text).unwrap();
    }
    let config = format!(
        "[rules]\ninterval = '1s'\npresets = ['quorate']\nfiles = {:?}\n",
        ["join.toml", "lost.toml"].map(path)
    );
    let cluster = Cluster::configured(programs, &[], Some(config.as_str())).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let agent = cluster.start_agent("n1");
    for summary in
        ["lost.toml on the aggregator was empty", "checks.toml on n1 was empty", "Rule Join keeps failing"]
    {
        eventually(summary, async || {
            let alerts = cluster.run_client(&["alerts", "-o", "json"]).await.stdout;
            require(alerts, |alerts| alerts.contains(summary))
        })
        .await;
    }
    let doctor = cluster.run_client(&["doctor", "-o", "json"]).await.stdout;
    assert!(doctor.contains("rule Join") && doctor.contains("duplicate series"), "{doctor}");
    agent.stop().await;
}

#[test]
fn a_panic_of_a_marked_thread_ends_the_process() {
    use quorate_common::{config::Environment, program::FAILURE, telemetry};
    // The test runs itself again, with this as a second filter.
    const CHILD: &str = "as-child";
    if std::env::args().any(|arg| arg == CHILD) {
        telemetry::write_in_background(telemetry::Config::default(), &Environment::default()).unwrap();
        let thread = std::thread::spawn(|| {
            telemetry::exit_on_panic();
            panic!("on purpose");
        });
        assert!(thread.join().is_err());
        return;
    }
    let mut child = std::process::Command::new(std::env::current_exe().unwrap());
    let ended = child.args(["a_panic_of_a_marked_thread", CHILD]).output().unwrap();
    assert_eq!(ended.status.code(), Some(i32::from(FAILURE)), "{ended:?}");
}
