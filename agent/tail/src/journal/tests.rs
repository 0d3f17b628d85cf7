//! Follows a real journald, which runs in a mount namespace with directories of its own.

use crate::testing::Fixture;
use quorate_logs::Level;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const CONFIG: &str = "[journal]\nenabled = true\ndirectory = 'DIR/run/log/journal'\nunits = ['*']";
const SCRIPT: &str = "mount --bind \"$0/run\" /run && mount -t tmpfs none /var/log && mount --bind \"$0/etc\" /etc && \
                      mount --bind \"$0/boot_id\" /proc/sys/kernel/random/boot_id && \
                      exec /usr/lib/systemd/systemd-journald $1";

struct Journald(Child);

impl Journald {
    /// Starts as after a reboot.
    fn start(agent: &Fixture) -> Journald {
        std::fs::write(agent.path("boot_id"), std::fs::read("/proc/sys/kernel/random/uuid").unwrap())
            .unwrap();
        Journald::start_in(agent, "")
    }

    fn start_in(agent: &Fixture, namespace: &str) -> Journald {
        let socket = socket(agent, namespace);
        std::fs::remove_file(&socket).ok();
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "--net", "sh", "-c", SCRIPT])
            .arg(agent.path(""))
            .arg(namespace)
            .stderr(Stdio::null());
        let journald = Journald(command.spawn().unwrap());
        wait(|| socket.try_exists().unwrap());
        journald
    }
}

impl Drop for Journald {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}

fn wait(mut is_done: impl FnMut() -> bool) {
    for _ in 0..6000 {
        if is_done() {
            return;
        }
        std::thread::park_timeout(Duration::from_millis(10));
    }
    panic!("timed out");
}

fn socket(agent: &Fixture, namespace: &str) -> PathBuf {
    agent.path(format!("run/systemd/journal.{namespace}").trim_end_matches('.')).join("socket")
}

fn send(agent: &Fixture, priority: u8, message: &[u8]) {
    send_to(agent, "", &format!("SYSLOG_IDENTIFIER=app\nPRIORITY={priority}"), message);
}

fn send_to(agent: &Fixture, namespace: &str, fields: &str, message: &[u8]) {
    let datagram =
        [fields.as_bytes(), b"\nMESSAGE\n", &(message.len() as u64).to_le_bytes(), message, b"\n"].concat();
    UnixDatagram::unbound().unwrap().send_to(&datagram, socket(agent, namespace)).unwrap();
}

fn fixture() -> Fixture {
    let agent = Fixture::new(CONFIG);
    agent.append("etc/machine-id", "0123456789abcdef0123456789abcdef\n");
    for name in ["etc/systemd/journald.conf", "etc/systemd/journald@shop.conf"] {
        agent.append(name, "[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\nForwardToWall=no\n");
    }
    agent.append("run/log/journal/.keep", "");
    agent
}

/// Waits for a line, and returns all of the test's.
fn until(agent: &mut Fixture, last: &str) -> Vec<(String, Level)> {
    wait(|| {
        agent.step(Duration::from_millis(10));
        agent.lines().contains(&last)
    });
    let own = format!("syslog_identifier=app pid={} ", std::process::id());
    let stored = agent.stored.iter().filter(|stored| stored.metadata.starts_with(&own));
    stored.map(|stored| (stored.line.clone(), stored.level)).collect()
}

#[test]
#[ignore = "needs root and systemd"]
fn resumes_after_a_reboot_and_declares_a_vacuum() {
    let mut agent = fixture();
    let journald = Journald::start(&agent);
    send(&agent, 3, b"two\nlines \xff");
    send(&agent, 6, b"level=warn token=abc");
    until(&mut agent, "level=warn token=[REDACTED]");
    agent.kill();
    send(&agent, 6, b"while down");
    wait(|| {
        let shown = Command::new("journalctl").arg("--directory").arg(agent.path("run/log/journal")).output();
        String::from_utf8_lossy(&shown.unwrap().stdout).contains("while down")
    });
    drop(journald);
    let journald = Journald::start(&agent);
    send(&agent, 5, b"rebooted");
    let expected = [
        ("two\nlines \u{fffd}", Level::Error),
        ("level=warn token=[REDACTED]", Level::Warn),
        ("while down", Level::Info),
        ("rebooted", Level::Info),
    ];
    assert_eq!(until(&mut agent, "rebooted"), expected.map(|(line, level)| (line.to_owned(), level)));
    assert_eq!(agent.gaps, []);

    agent.kill();
    drop(journald);
    std::fs::remove_dir_all(agent.path("run/log/journal/0123456789abcdef0123456789abcdef")).unwrap();
    let _journald = Journald::start(&agent);
    send(&agent, 6, b"after vacuum");
    assert_eq!(until(&mut agent, "after vacuum").len(), 5);
    assert_eq!(agent.causes(), ["journal_vacuumed"]);
}

#[test]
#[ignore = "needs root and systemd"]
fn joins_the_lines_of_containers_across_a_restart() {
    let mut agent = fixture();
    let _journald = Journald::start(&agent);
    let part = |agent: &Fixture, priority: u8, is_last: bool, message: &[u8]| {
        let partial = if is_last { "" } else { "\nCONTAINER_PARTIAL_MESSAGE=true" };
        send_to(
            agent,
            "",
            &format!("CONTAINER_NAME=web\nIMAGE_NAME=shop:2\nPRIORITY={priority}{partial}"),
            message,
        );
    };
    part(&agent, 3, false, b"{\"level\":\"info\",");
    part(&agent, 6, false, b"a");
    part(&agent, 3, false, b"\"name\":\"\xc3");
    part(&agent, 6, true, b"b");
    until(&mut agent, "ab");
    agent.kill();
    part(&agent, 3, true, b"\xa9\"}");
    part(&agent, 6, false, b"never ends");
    part(&agent, 3, true, b"progress");
    until(&mut agent, "progress");
    agent.step(Duration::from_secs(30));
    let stored = agent.stored.iter().filter(|stored| stored.labels.get("service_name") == Some("web"));
    let stored: Vec<_> =
        stored.map(|it| (it.labels.get("stream").unwrap(), it.level, it.line.as_str())).collect();
    let expected = [
        ("stdout", Level::Info, "ab"),
        ("stderr", Level::Info, r#"{"level":"info","name":"é"}"#),
        ("stderr", Level::Unknown, "progress"),
        ("stdout", Level::Info, "never ends"),
    ];
    assert_eq!((stored, agent.causes()), (expected.into(), vec![]));
}

#[test]
#[ignore = "needs root and systemd"]
fn finds_a_new_namespace_and_declares_its_rate_limit() {
    let mut agent = fixture();
    agent.step(Duration::ZERO);
    agent.reload(&CONFIG.replace("units = ['*']", "exclude_units = ['other', 'systemd-journald*']"));
    let _journalds = [Journald::start(&agent), Journald::start_in(&agent, "shop")];
    for unit in ["other", "app"] {
        let notice = format!("Suppressed 41 messages from {unit}.service");
        send_to(&agent, "shop", "SYSLOG_IDENTIFIER=systemd-journald", notice.as_bytes());
    }
    for line in ["first", "second"] {
        send_to(&agent, "shop", "SYSLOG_IDENTIFIER=app", line.as_bytes());
        until(&mut agent, line);
        agent.kill();
    }
    let own: Vec<_> =
        agent.stored.iter().filter(|stored| stored.metadata.starts_with("syslog_identifier=app")).collect();
    assert!(own.len() == 2 && own[0].metadata.contains("journal_namespace=shop"), "{own:?}");
    let gaps: Vec<_> =
        agent.gaps.iter().map(|gap| (gap.cause.as_str(), gap.stream["unit"].as_str(), gap.lines)).collect();
    assert_eq!(gaps, [("journal_rate_limit", "app.service", Some(41))]);
}
