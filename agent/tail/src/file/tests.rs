//! Reading real files through the collector.

mod identity;
mod rotation;
mod text;

use crate::testing::Fixture;
use quorate_logs::{LINE_BYTES_MAX, Level};
use std::time::Duration;

const APP: &str = "[[file]]\nname = 'app'\npaths = ['DIR/**/*.log']\n";
const SECOND: Duration = Duration::from_secs(1);

#[test]
fn reads_awkward_files_and_skips_what_is_no_file() {
    let mut agent = Fixture::new(&format!("{APP}exclude = ['skip*']\nlabels = {{ service = 'chat' }}"));
    let long = "é".repeat(LINE_BYTES_MAX * 2 + 1);
    agent.append(
        "a/b/app.log",
        b"\xef\xbb\xbfone\r\n\xfftwo password=x\n\n2999-01-01T00:00:00Z ERROR future\n",
    );
    agent.append("a/b/app.log", format!("{long}\nlast"));
    agent.append("skip.log", "excluded\n");
    agent.append("directory.log/other", "not matched\n");
    std::os::unix::fs::symlink(agent.path("a"), agent.path("a/b/loop")).unwrap();
    std::os::unix::fs::symlink(agent.path("a/b/app.log"), agent.path("link.log")).unwrap();
    std::os::unix::fs::symlink(agent.path("missing"), agent.path("broken.log")).unwrap();
    assert!(std::process::Command::new("mkfifo").arg(agent.path("pipe.log")).status().unwrap().success());
    while agent.step(Duration::ZERO) {}
    assert_ne!(agent.lines().last(), Some(&"last"), "the line may be incomplete");
    agent.settle();
    agent.append("a/b/app.log", "\nnext\n");
    agent.settle();

    let lines = agent.lines();
    let (parts, last) = lines[4..].split_at(lines.len() - 6);
    assert_eq!(lines[..3], ["one", "\u{fffd}two password=[REDACTED]", ""]);
    assert!(parts.concat() == long && parts.iter().all(|part| part.len() <= LINE_BYTES_MAX));
    assert_eq!((last, agent.causes()), (&["last", "next"][..], vec![]));
    assert!(agent.stored[..5].is_sorted_by(|one, next| one.at_ns < next.at_ns));
    assert_eq!(agent.stored[3].level, Level::Error);
    let path = agent.path("a/b/app.log");
    let labels = format!(r#"{{filename="{}",job="app",service="chat",service_name="chat"}}"#, path.display());
    assert_eq!(agent.stored[0].labels.to_string(), labels);
}

#[test]
fn a_multiline_record_survives_a_kill() {
    let mut agent = Fixture::new(&format!("{APP}multiline_start = '^\\S'\nmultiline_timeout = '1m'"));
    agent.append("app.log", "first\nException\n  at a\n");
    agent.step(SECOND);
    agent.kill();
    agent.append("app.log", "  at b\n");
    agent.step(SECOND);
    assert_eq!(agent.lines(), ["first"]);
    agent.step(61 * SECOND);
    assert_eq!(agent.lines(), ["first", "Exception\n  at a\n  at b"]);
}

#[test]
fn start_at_end_applies_once_and_reloads_keep_positions() {
    let at_end = format!("{APP}start = 'end'");
    let mut agent = Fixture::new(&at_end);
    agent.append("old.log", "before\n");
    agent.settle();
    agent.kill();
    agent.append("old.log", "1\n");
    agent.settle();
    agent.append("new.log", "2\n");
    agent.settle();
    agent.reload("");
    agent.append("old.log", "3\n");
    agent.settle();
    assert_eq!(agent.lines(), ["1", "2"]);
    agent.reload(&format!("{at_end}\nlabels = {{ env = 'prod' }}"));
    agent.settle();
    assert_eq!((agent.lines(), agent.causes()), (vec!["1", "2", "3"], vec![]));
    assert_eq!(agent.stored[2].labels.get("env"), Some("prod"));
}

#[test]
fn a_flood_does_not_starve_hundreds_of_other_files() {
    let mut agent = Fixture::new(APP);
    agent.append("flood.log", format!("{}\n", "x".repeat(9999)).repeat(1500));
    (0..300).for_each(|number| agent.append(&format!("worker-{number}.log"), "started\n"));
    assert!(agent.step(SECOND));
    assert_eq!(agent.lines().iter().filter(|line| **line == "started").count(), 300);
    assert!(agent.metric("quorate_agent_log_unread_bytes{source=\"app\"}") > 1e6);
}

#[test]
fn a_full_spool_pauses_reading_in_memory_and_on_disk_and_loses_nothing() {
    use quorate_common::rng::{Rng, SeededRng};
    let mut agent = Fixture::new(&format!("spool_size_max = '1MiB'\n{APP}[redact]\nbuiltin = false"));
    let mut rng = SeededRng::new(1);
    let lines: Vec<String> =
        (0..800).map(|_| (0..640).map(|_| format!("{:016x}", rng.u64())).collect()).collect();
    agent.settle();
    agent.disk.limit(Some(0));
    agent.append("app.log", lines[..10].join("\n") + "\n");
    agent.settle();
    agent.is_aggregator_up = false;
    agent.append("app.log", lines[10..].join("\n") + "\n");
    agent.settle();
    assert!(agent.metric("quorate_agent_log_unread_bytes{source=\"app\"}") > 1e6);
    assert_eq!(
        (agent.stored.len(), agent.metric("quorate_agent_log_source_failing{source=\"app\"}")),
        (10, 1.0)
    );
    agent.disk.limit(None);
    agent.step(10 * SECOND);
    agent.settle();
    assert!(agent.metric("quorate_agent_log_unread_bytes{source=\"app\"}") > 1e6);
    std::fs::remove_file(agent.path("app.log")).unwrap();
    agent.step(3600 * SECOND);
    agent.is_aggregator_up = true;
    agent.settle();
    assert!(agent.lines() == lines && agent.gaps.is_empty());
    assert_eq!(agent.metric("quorate_agent_log_spool_bytes"), 0.0);
}

#[test]
fn reads_docker_containers() {
    let mut agent =
        Fixture::new("[docker]\nenabled = true\ndirectory = 'DIR'\nexclude_containers = ['noisy']");
    let message = |log: &str| {
        format!("{{\"log\":\"{log}\",\"stream\":\"stderr\",\"time\":\"2026-01-02T03:04:05.5Z\"}}\n")
    };
    for (id, name) in [("abc", "web-1"), ("def", "noisy")] {
        let config = serde_json::json!({"Name": format!("/{name}"), "Config": {"Image": "web:2", "Labels": {"com.docker.compose.service": "web"}}});
        agent.append(&format!("{id}/config.v2.json"), config.to_string());
        agent.append(&format!("{id}/{id}-json.log"), message("level=warn token=a") + &message("b x=1\\n"));
    }
    agent.settle();
    std::fs::remove_dir_all(agent.path("abc")).unwrap();
    (0..3).for_each(|_| agent.settle());
    let [stored] = &agent.stored[..] else { panic!("{:?}", agent.stored) };
    assert_eq!((&*stored.line, stored.level), ("level=warn token=[REDACTED] x=1", Level::Warn));
    let labels = r#"{container="web-1",image="web:2",job="docker",service_name="web",stream="stderr"}"#;
    assert_eq!((stored.labels.to_string(), stored.at_ns), (labels.to_owned(), 1_767_323_045_500_000_000));
    assert_eq!(agent.gaps, []);
}

#[test]
fn lines_without_a_time_stay_with_their_record() {
    const AT: i64 = 1_767_323_045_000_000_000;
    let mut agent = Fixture::new(APP);
    // The trace spans several chunks.
    let trace = format!("\tat {}\n", "x".repeat(9999)).repeat(120);
    agent.append("app.log", format!("2026-01-02T03:04:05Z ERROR\nException\n{trace}"));
    while agent.step(Duration::ZERO) {}
    agent.append("app.log", "\tat main\n");
    agent.step(Duration::ZERO);
    agent.settle();
    agent.append("app.log", "  much later\n2026-01-02T03:04:05Z INFO\n");
    agent.step(SECOND);
    agent.append("app.log", "unrelated\n");
    agent.step(SECOND);
    let times: Vec<bool> = agent.stored.iter().map(|stored| stored.at_ns == AT).collect();
    assert_eq!(times[..122], [true; 122]);
    assert_eq!(times[122..], [true, false, true, false]);
}

#[test]
fn warns_once_about_likely_mistakes() {
    for (options, content, expected) in [
        ("", &b"fine\n"[..], None),
        ("time_format = '%s'", b"a\nb\nc\n1767323045\n", None),
        ("exclude = ['app.log']", b"a\n", Some("match no file")),
        (r"regex = '^(?P<time>\d+)'", b"a\nb\nc\n", Some("`regex`")),
        ("time_format = '%s'", b"a\nb\nc\n", Some("`time_format`")),
        ("time_zone = 'UTC'", b"2026-01-02 03:04:05 IST [1] LOG:\n", Some("ambiguous zone")),
        ("", b"a\0b\0c\0\n\0", Some("`encoding`")),
        ("", b"caf\xe9\n", Some("`encoding`")),
        ("encoding = 'shift_jis'", b"\x83\n", Some("`encoding`")),
        (r"multiline_start = '^\d'", b"a\nb\nc\n", Some("`multiline_start`")),
        (r"multiline_start = '^\d'", b"\x1b[2m1\nb\nc\nd\n", None),
    ] {
        let mut agent = Fixture::new(&format!("{APP}{options}"));
        agent.append("app.log", content);
        agent.settle();
        let warnings = agent.warnings();
        assert_eq!(warnings.len(), usize::from(expected.is_some()), "{options}: {warnings:?}");
        assert!(expected.is_none_or(|text| warnings[0].contains(text)), "{warnings:?}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn links_that_appear_later_are_reported_and_not_followed() {
    let mut agent = Fixture::new(
        "[[file]]\nname = 'app'\npaths = ['DIR/a/*.log', 'DIR/b/app.log']\nfollow_links = false",
    );
    agent.append("private/app.log", "private\n");
    agent.append("a/app.log", "one\n");
    agent.settle();
    std::fs::remove_file(agent.path("a/app.log")).unwrap();
    for (target, link) in
        [("private/app.log", "a/app.log"), ("private/app.log", "a/new.log.1"), ("private", "b")]
    {
        std::os::unix::fs::symlink(agent.path(target), agent.path(link)).unwrap();
    }
    agent.append("a/new.log", "two\n");
    agent.settle();
    assert_eq!(agent.lines(), ["one", "two"]);
    assert!(agent.causes().contains(&"unreadable"), "{:?}", agent.causes());
}

#[test]
fn a_hung_source_fails_alone_and_loses_nothing() {
    let docker = "[docker]\nenabled = true\ndirectory = 'DIR'\n";
    let failing = |agent: &mut Fixture| {
        ["docker", "app"]
            .map(|name| agent.metric(&format!("quorate_agent_log_source_failing{{source={name:?}}}")))
    };
    let both = format!("{docker}[[file]]\nname = 'app'\npaths = ['DIR/app.log']");
    let mut agent = Fixture::new(docker);
    agent.step(SECOND);
    agent.reload(&both);
    agent.append(
        "a/a-json.log",
        "{\"log\":\"late\\n\",\"stream\":\"stdout\",\"time\":\"2026-01-02T03:04:05Z\"}\n",
    );
    // Opening a pipe blocks like a dead mount.
    let pipe = agent.path("a/config.v2.json");
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    agent.append("app.log", "one\n");
    agent.step(SECOND);
    assert_eq!(agent.lines(), ["one"]);
    agent.reload(&format!("{both}\n[redact]\npatterns = ['ate']"));
    agent.append("app.log", "two\n");
    agent.settle();
    assert_eq!(failing(&mut agent), [1.0, 0.0]);
    assert_eq!((agent.lines(), agent.causes()), (vec!["one", "two"], vec!["unreadable"]));
    assert!(agent.gaps[0].detail.contains("*-json.log` did not respond"), "{:?}", agent.gaps);

    let writer = std::fs::File::options().write(true).open(&pipe).unwrap();
    std::fs::remove_file(&pipe).unwrap();
    drop(writer);
    while failing(&mut agent) != [0.0, 0.0] {
        agent.step(Duration::ZERO);
    }
    agent.settle();
    agent.kill();
    agent.settle();
    assert_eq!(agent.lines(), ["one", "two", "l[REDACTED]"]);
}
