//! Partial lines, encodings and the files of container runtimes.

use super::{APP, SECOND};
use crate::Settings;
use crate::file::fuzzing::{container_file, encoded_file};
use crate::testing::Fixture;
use quorate_logs::Level;
use std::fs;

const AT: i64 = 1_767_323_045_000_000_000;

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(to_bytes).collect()
}

/// A line of a CRI file, so many seconds after `AT`.
fn cri(seconds: u32, rest: &str) -> String {
    format!("2026-01-02T03:04:{:02}.000000000Z {rest}\n", 5 + seconds)
}

#[test]
fn block_buffered_lines_stay_whole() {
    let lines: Vec<String> = (0..300).map(|number| format!("{number:05} {}", "x".repeat(70))).collect();
    for (before, block) in [("", 4096), ("earlier\n", 4096), ("", 8191)] {
        let mut agent = Fixture::new(APP);
        agent.append("app.log", before);
        agent.settle();
        for block in (lines.join("\n") + "\n").as_bytes().chunks(block) {
            agent.append("app.log", block);
            agent.settle();
            agent.step(3600 * SECOND);
            agent.kill();
            agent.settle();
        }
        assert!(agent.lines()[before.lines().count()..] == lines, "{block} after {before:?}");
    }
}

#[test]
fn a_line_that_is_never_finished_is_delivered() {
    for (options, bytes, is_rotated, wait) in [
        ("", 100, false, 5),
        ("", 4096, false, 24 * 3600),
        ("", 4096, true, 30),
        ("partial_line_timeout = '1m'", 100, false, 60),
        ("partial_line_timeout = '2s'", 4096, false, 2),
    ] {
        let mut agent = Fixture::new(&format!("{APP}{options}"));
        agent.append("app.log", "x".repeat(bytes));
        agent.step(SECOND);
        if is_rotated {
            fs::rename(agent.path("app.log"), agent.path("app.log.1")).unwrap();
            agent.step(5 * SECOND);
        }
        agent.step((wait - 1) * SECOND - 5 * SECOND * u32::from(is_rotated));
        assert_eq!(agent.stored.len(), 0, "{options} {bytes}");
        agent.step(6 * SECOND);
        assert_eq!(agent.lines(), ["x".repeat(bytes)], "{options}");
    }
}

#[test]
fn decodes_before_it_parses_and_redacts() {
    // U+0A0A and the bytes of `ĀਅĀ` contain those of a line break.
    let text = "2026-01-02T03:04:05Z ERROR Größe password=hunter2\r\nਊĀਅĀ😀\n";
    let (marked, first) = (format!("\u{feff}{text}"), "2026-01-02T03:04:05Z ERROR Größe password=[REDACTED]");
    let legacy = |encoding: &'static encoding_rs::Encoding, last| {
        (encoding.encode(&text.replace("ਊĀਅĀ😀", last)).0.into_owned(), last)
    };
    for (encoding, (content, last)) in [
        ("", (utf16(&marked, u16::to_le_bytes), "ਊĀਅĀ😀")),
        ("gbk", (utf16(&marked, u16::to_be_bytes), "ਊĀਅĀ😀")),
        ("UTF16BE", (utf16(text, u16::to_be_bytes), "ਊĀਅĀ😀")),
        ("latin1", (marked.clone().into_bytes(), "ਊĀਅĀ😀")),
        ("latin-1", legacy(encoding_rs::WINDOWS_1252, "5 €")),
        ("GB18030", legacy(encoding_rs::GB18030, "磁盘已满")),
    ] {
        let mut agent = Fixture::new(&format!("{APP}encoding = '{encoding}'"));
        for part in content.chunks(17) {
            agent.append("app.log", part);
            agent.step(SECOND);
            agent.kill();
        }
        agent.settle();
        assert_eq!((agent.lines(), agent.warnings()), (vec![first, last], vec![]), "{encoding}");
        assert_eq!((agent.stored[0].at_ns, agent.stored[0].level), (AT, Level::Error));
        assert_eq!(encoded_file(encoding, &content).unwrap()[1], last);
    }
    let error = Settings::from_config(
        &toml::from_str(&format!("{APP}encoding = 'ebcdic'").replace("DIR", "/a")).unwrap(),
    );
    assert!(error.err().unwrap().to_string().contains("`encoding`: \"ebcdic\" is not supported: use"));
}

#[test]
fn utf16_continues_after_a_truncation() {
    let mut agent = Fixture::new(APP);
    agent.append("app.log", utf16("\u{feff}one\r\ntwo", u16::to_le_bytes));
    agent.settle();
    agent.append("app.log", utf16("\r\n", u16::to_le_bytes));
    agent.settle();
    fs::write(agent.path("app.log"), utf16("three\r\n", u16::to_le_bytes)).unwrap();
    agent.settle();
    assert_eq!(agent.lines(), ["one", "two", "three"]);
}

#[test]
fn reads_the_files_of_containerd_and_cri_o() {
    let link = format!("containers/web-0_shop_nginx-proxy-{}.log", "0f".repeat(32));
    let content = [
        cri(0, r#"stdout P {"level":"error","time":"2020-01-01T00:00:00Z","msg":"a "#),
        "2026-01-02T04:04:06.000000000+01:00 stderr F WARN token=abc x=1\n".to_owned(),
        cri(2, r#"stdout F b"}"#),
        cri(3, "stdout F"),
        cri(4, "stderr P last words"),
    ];
    for (name, options) in [("pods/shop_web-0_1234/nginx-proxy/0.log", ""), (&link, "format = 'cri'")] {
        let mut agent = Fixture::new(&format!("{APP}{options}"));
        agent.append(name, "");
        agent.settle();
        agent.append(name, content.concat());
        agent.settle();
        let stored = agent.stored.iter().map(|stored| {
            (
                stored.labels.get("stream").unwrap(),
                (stored.at_ns - AT) / 1_000_000_000,
                stored.level,
                &*stored.line,
            )
        });
        let expected = [
            ("stdout", 0, Level::Error, r#"{"level":"error","time":"2020-01-01T00:00:00Z","msg":"a b"}"#),
            ("stderr", 1, Level::Warn, "WARN token=[REDACTED] x=1"),
            ("stdout", 3, Level::Unknown, ""),
            ("stderr", 4, Level::Unknown, "last words"),
        ];
        let mut stored: Vec<_> = stored.collect();
        stored.sort_by_key(|entry| entry.1);
        assert_eq!(stored, expected);
        let labels =
            ["namespace", "pod", "container", "service_name"].map(|name| agent.stored[0].labels.get(name));
        assert_eq!(labels, ["shop", "web-0", "nginx-proxy", "app"].map(Some));
    }
    assert_eq!(container_file(content.concat().as_bytes()).len(), 3);
    for (options, line, at_ns) in [
        ("detect_cri = false", content[0].trim_end_matches('\n'), AT),
        (
            "time_field = 'time'",
            r#"{"level":"error","time":"2020-01-01T00:00:00Z","msg":"a b"}"#,
            1_577_836_800_000_000_000,
        ),
    ] {
        let mut agent = Fixture::new(&format!("{APP}{options}"));
        agent.append("app.log", [&*content[0], &content[2]].concat());
        agent.settle();
        assert_eq!((&*agent.stored[0].line, agent.stored[0].at_ns), (line, at_ns));
    }
}

#[test]
fn joins_the_records_of_each_container_stream_across_a_kill() {
    let docker = |seconds: u32, rest: &str| {
        let (stream, log) = rest.split_once(" F ").unwrap();
        let time = cri(seconds, "");
        serde_json::json!({"log": format!("{log}\n"), "stream": stream, "time": time.trim()}).to_string()
            + "\n"
    };
    let in_docker = "[docker]\nenabled = true\ndirectory = 'DIR'\n";
    for (config, line) in [(APP, cri as fn(u32, &str) -> String), (in_docker, docker)] {
        let mut agent = Fixture::new(&format!("{config}multiline_start = '^\\S'"));
        let write = |agent: &mut Fixture, seconds, lines: &[&str]| {
            lines.iter().for_each(|rest| agent.append("a/a-json.log", line(seconds, rest)));
            agent.kill();
            agent.step(SECOND);
        };
        write(&mut agent, 0, &["stderr F failed", "stdout F one", "stdout F two", "stderr F \tat a"]);
        write(&mut agent, 0, &["stdout F  more", "stderr F \tat b", "stdout F three"]);
        assert_eq!(agent.lines(), ["one", "two\n more"]);
        // The record does not wait for the busy stream to pause.
        write(&mut agent, 2, &["stdout F four"]);
        assert!(agent.lines().contains(&"failed\n\tat a\n\tat b"));
        agent.settle();
        assert_eq!(agent.stored.len(), 5);
    }
}

#[test]
fn a_split_line_waits_for_its_end_without_delaying_the_other_stream() {
    let (mut agent, start) = (Fixture::new(APP), "x".repeat(16 << 10));
    agent.append("app.log", cri(0, &format!("stdout P {start}")) + &cri(30, "stderr F other"));
    agent.settle();
    assert_eq!(agent.lines(), ["other"]);
    agent.append("app.log", cri(40, "stdout F end"));
    agent.settle();
    assert!(agent.lines() == ["other", &(start + "end")]);
}

#[test]
fn the_repeated_hour_continues_after_a_rotation() {
    let mut agent = Fixture::new(&format!("{APP}time_zone = 'Europe/Berlin'"));
    agent.append("app.log", "2025-10-26 01:59:00 a\n2025-10-26 02:50:00 b\n");
    agent.settle();
    agent.append("app.log", "no time\n");
    agent.settle();
    fs::rename(agent.path("app.log"), agent.path("app.log.1")).unwrap();
    agent.append("app.log", "2025-10-26 02:55:00 c\n");
    agent.settle();
    assert_eq!(agent.stored[3].at_ns - agent.stored[0].at_ns, 56 * 60_000_000_000);
}

#[test]
fn records_do_not_depend_on_how_a_file_was_written() {
    use quorate_common::rng::{Rng, SeededRng};
    let prefixes =
        ["stdout F", "stdout P", "stderr F", "stderr P"].map(|rest| cri(0, rest).replace('\n', " "));
    let mut words: Vec<&[u8]> = prefixes.iter().map(String::as_bytes).collect();
    words.extend([
        &b"\n"[..],
        b"\n",
        b"\n\0",
        b"\r",
        b"\0",
        b" ",
        b"a",
        b"\xff\xfe",
        b"\xd8",
        b"\x1b[",
        b"\x1b$B",
    ]);
    words.extend([&br#"{"log":"a","stream":"stderr"}"#[..], br#"{"log":" b\n"}"#]);
    let mut rng = SeededRng::new(1);
    for _ in 0..100 {
        let bytes: Vec<u8> =
            (0..40).flat_map(|_| words[rng.below(words.len() as u64) as usize]).copied().collect();
        assert!(!container_file(&bytes).is_empty());
        for encoding in ["", "utf-16be", "shift_jis", "iso-2022-jp"] {
            assert!(!encoded_file(encoding, &bytes).unwrap().is_empty());
        }
    }
}

#[test]
fn a_short_write_is_no_block_whatever_the_size_of_the_file() {
    for earlier in [&[4090][..], &[500, 1018]] {
        let mut agent = Fixture::new(APP);
        for bytes in earlier {
            agent.append("app.log", "x".repeat(bytes - 1) + "\n");
            agent.settle();
        }
        agent.append("app.log", "halted");
        agent.settle();
        assert_eq!(agent.lines().last(), Some(&"halted"), "{earlier:?}");
    }
}

#[test]
fn an_error_at_the_end_of_a_block_waits_only_a_minute() {
    let error = "2026-01-02T03:04:05Z ERROR disk failed";
    for (options, expected) in [("", 2), ("partial_line_timeout = '1h'", 1)] {
        let mut agent = Fixture::new(&format!("{APP}{options}"));
        agent.append("app.log", format!("{}\n{error}", "x".repeat(4095 - error.len())));
        agent.settle();
        assert_eq!(agent.stored.len(), 1);
        agent.step(60 * SECOND);
        assert_eq!(agent.lines()[1..], [error][..expected - 1], "{options}");
    }
}

#[test]
fn an_error_of_another_writer_does_not_hide_in_a_partial_line() {
    let (partial, error) = ("2026-01-02T03:04:05Z INFO copi", "2026-01-02T03:04:06Z FATAL out of memory");
    let rests = [
        (error, true),
        ("panic: no memory", true),
        ("app: error: x", true),
        ("ed", false),
        ("ed after error: x", false),
    ];
    for (rest, is_cut) in rests {
        let whole = format!("{partial}{rest}");
        let expected = if is_cut { vec![partial, rest] } else { vec![&*whole] };
        let mut agent = Fixture::new(APP);
        agent.append("app.log", format!("{}\n{partial}", "x".repeat(4095 - partial.len())));
        agent.settle();
        agent.kill();
        agent.append("app.log", format!("{rest}\n"));
        agent.settle();
        assert_eq!(agent.lines()[1..], expected);
    }
}

#[test]
fn switching_detect_cri_keeps_a_waiting_record() {
    let config = |detect: bool| format!("{APP}multiline_start = '^.'\ndetect_cri = {detect}");
    for detect in [true, false] {
        let mut agent = Fixture::new(&config(detect));
        agent.append("app.log", cri(0, "stdout F waiting"));
        agent.step(SECOND);
        agent.reload(&config(!detect));
        agent.settle();
        assert!(matches!(agent.lines()[..], [line] if line.ends_with("waiting")), "{detect}");
    }
}
