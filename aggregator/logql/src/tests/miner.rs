//! The pattern miner. Every helper checks that each line matches the pattern that it was counted in.

use crate::pipeline::pattern::Pattern;
use crate::{PatternMiner, PatternStats};
use quorate_common::rng::{Rng, SeededRng};

const NAMES: [&str; 6] = ["alice", "bob", "carol", "dave", "erin", "frank"];

impl PatternStats for Vec<String> {
    fn merge(&mut self, other: Self) {
        self.extend(other);
    }
}

type Miner = PatternMiner<Vec<String>>;

fn add(miner: &mut Miner, group: u32, line: &str) -> bool {
    miner.add(group, line).map(|lines| lines.push(line.to_owned())).is_some()
}

fn finish(miner: Miner, added: usize) -> Vec<String> {
    let (overflow, found) = (miner.overflow() as usize, miner.finish());
    assert_eq!(found.iter().map(|(_, _, lines)| lines.len()).sum::<usize>() + overflow, added);
    for (_, text, lines) in &found {
        let pattern = Pattern::parse(text).unwrap_or_else(|error| panic!("{text:?}: {error}"));
        assert!(!pattern.has_names(), "{text:?}");
        for line in lines {
            assert!(pattern.matches(line), "{line:?} does not match {text:?}");
        }
    }
    found.into_iter().map(|(_, text, _)| text).collect()
}

fn mine(lines: &[impl AsRef<str>]) -> Vec<String> {
    let mut miner = Miner::default();
    for line in lines {
        assert!(add(&mut miner, 0, line.as_ref()), "{} was left out", line.as_ref());
    }
    finish(miner, lines.len())
}

fn pick<'a>(rng: &mut SeededRng, choices: &[&'a str]) -> &'a str {
    choices[rng.below(choices.len() as u64) as usize]
}

fn word(rng: &mut SeededRng) -> String {
    (0..8).map(|_| char::from(b'g' + rng.below(20) as u8)).collect()
}

#[test]
fn masks_the_variable_parts_of_common_formats() {
    for (lines, expect) in [
        (
            [
                r#"10.1.2.3 - - [09/Mar/2026:10:00:01 +0000] "GET /orders/17/items HTTP/1.1" 200 512"#,
                r#"10.1.20.9 - - [10/Apr/2026:11:00:01 +0000] "GET /orders/2204/items HTTP/2.0" 304 0"#,
            ],
            r#"<_> - - [<_> <_>] "GET /orders/<_>/items HTTP/<_>" <_> <_>"#,
        ),
        (
            [
                "2026-03-09 10:00:01.120 UTC [811] LOG:  duration: 1204.5 ms  statement: COMMIT",
                "2026-03-09 10:00:07.003 UTC [90] LOG:  duration: 88.1 ms  statement: COMMIT",
            ],
            "<_> <_> UTC [<_>] LOG:  duration: <_> ms  statement: COMMIT",
        ),
        (
            ["Mar  9 10:00:01 web1 cron[71]: job 4 done", "Apr 10 23:59:59 web2 cron[8]: job 12 done"],
            "<_> <_>:<_> <_> cron[<_>]: job <_> done",
        ),
        (["[Mon Mar  9 10:00:01 2026] up", "[Fri Apr 10 08:00:00 2026] up"], "[<_> <_> <_>:<_> <_>] up"),
        (["Monday, 09 March 2026 1:02 PM up", "Fri, 10 Apr 2026 11:00 AM up"], "<_>, <_> <_> <_> <_> <_> up"),
        (
            [
                "10:00:01 ERROR [pool-1] Job: failed\n\tat a.B.<init>(B.java:7)",
                "10:00:02 ERROR [pool-2] Job: failed\n",
            ],
            "<_> ERROR [<_>] Job: failed<_>",
        ),
        (["\tat a.B.<init>(B.java:7)", "\tat a.B.<init>(B.java:71)"], "\tat a.B.<<_>>(B.java:<_>)"),
        (
            [
                r#"{"id":"3f2b8c1e-aaaa-4bbb-8ccc-abcdefabcdef","commit":"deadbeef","took":1.5}"#,
                r#"{"id":"abcdefab-1111-4222-8333-000000000001","commit":"0a1b2c3d","took":20}"#,
            ],
            r#"{"id":"<_>","commit":"<_>","took":<_>}"#,
        ),
        (
            ["peer=db-3:5432 took=12µs err=<nil>", "peer=db-11:5432 took=1.5s err=<nil>"],
            "peer=<_> took=<_> err=<<_>>",
        ),
        (["| 200 |      1.2ms | ok", "| 200 |   120.25ms | ok"], "| <_> | <_> | ok"),
        (["第3次连接失败", "第12次连接失败"], "第<_>次连接失败"),
    ] {
        assert_eq!(mine(&lines), [expect]);
    }
}

#[test]
fn keeps_each_http_error_status() {
    for format in [r#""GET /orders/@ HTTP/@" STATUS @"#, r#"{"status": STATUS,"bytes":@}"#, "status=STATUS"] {
        let lines = ["200", "304", "400", "401", "403", "404", "500", "503"]
            .map(|status| format.replace("STATUS", status).replace('@', "512"));
        let expect = ["400", "401", "403", "404", "500", "503", "<_>"]
            .map(|status| format.replace("STATUS", status).replace('@', "<_>"));
        assert_eq!(mine(&lines), expect);
    }
}

#[test]
fn separates_tracebacks_by_their_exception() {
    let start = "Traceback (most recent call last):";
    let lines = ["KeyError: 'a'", "KeyError: 'b'", "OSError: disk full"]
        .map(|end| format!("{start}\n  File \"app.py\", line 3, in <module>\n    main()\n{end}"));
    assert_eq!(mine(&lines), [format!("{start}<_>KeyError: <_>"), format!("{start}<_>OSError: <_>")]);
}

#[test]
fn masks_a_name_with_five_values_but_never_a_failure() {
    let lines = NAMES.map(|name| format!("Invalid user {name} from 10.0.0.1"));
    assert_eq!(mine(&lines[..4]).len(), 4);
    assert_eq!(mine(&lines), ["Invalid user <_> from <_>"]);
    let lines =
        ["new", "queued", "paid", "packed", "sent", "failed"].map(|state| format!("order=7 state={state}"));
    assert_eq!(mine(&lines), ["order=<_> state=<_>", "order=<_> state=failed"]);
}

#[test]
fn keeps_messages_apart_that_share_their_fields() {
    let subjects = ["cache", "queue", "session", "index", "worker", "lease", "upload", "report"];
    let verbs = ["opened", "closed", "renewed", "flushed", "loaded", "paused", "resumed"];
    let mut messages = Vec::new();
    for (subject, verb) in subjects.iter().flat_map(|subject| verbs.map(|verb| (subject, verb))) {
        messages.extend([format!("{subject} was {verb}"), format!("{subject}_{verb}")]);
    }
    messages.extend(verbs.map(|verb| format!("could not {}", verb.trim_end_matches("ed"))));
    let rng = &mut SeededRng::new(1);
    for format in [
        r#"{"ts":17,"user":"USER","msg":"TEXT","method":"METHOD","path":"/PATH"}"#,
        r#"ts=17 user=USER msg="TEXT" method=METHOD path=/PATH"#,
    ] {
        let line = |message: &String| {
            let line = format.replace("METHOD", pick(rng, &["GET", "PUT", "POST"])).replace("TEXT", message);
            line.replace("USER", &word(rng)).replace("PATH", &word(rng))
        };
        let patterns = mine(&messages.iter().cycle().take(3000).map(line).collect::<Vec<_>>());
        for message in &messages {
            let count = patterns.iter().filter(|pattern| pattern.contains(&format!("\"{message}\""))).count();
            assert!((1..=3).contains(&count), "{message}: {patterns:#?}");
        }
    }
}

#[test]
fn random_words_do_not_exhaust_the_limit() {
    let rng = &mut SeededRng::new(2);
    let mut lines: Vec<String> =
        (0..3000).map(|_| format!("moved {} {} {} today", word(rng), word(rng), word(rng))).collect();
    lines.push("disk is nearly worn out".to_owned());
    assert_eq!(mine(&lines), ["disk is nearly worn out", "moved <_> <_> <_> today"]);
}

#[test]
fn noise_leaves_room_for_other_groups_and_for_failures() {
    let (mut miner, rng) = (Miner::default(), &mut SeededRng::new(3));
    for number in 0..12_000 {
        let line: String = (0..12).map(|_| pick(rng, &["a ", "a,", "a;", "a=", "a|"])).collect();
        add(&mut miner, number / 2000, &line);
    }
    assert!(miner.overflow() > 8000);
    assert!(add(&mut miner, 9, "a quiet source") && add(&mut miner, 0, "connection refused"));
    assert!(!add(&mut miner, 0, "more noise"));
    assert!(finish(miner, 12_003).len() <= 5000);
}

#[test]
fn groups_never_share_a_pattern() {
    let mut miner = Miner::default();
    assert!([1, 0, 1].into_iter().all(|group| add(&mut miner, group, "up")));
    let counts: Vec<_> = miner.finish().into_iter().map(|(group, _, lines)| (group, lines.len())).collect();
    assert_eq!(counts, [(0, 1), (1, 2)]);
}

#[test]
fn every_line_matches_its_pattern() {
    let pieces = "a|b|ab|x1|7|12| 5 10:00|Jan|Mon|deadbeef|user|failed| | |  |   |:|.|/|-|=|\"|<|>|<_>|<a>|_|]|)|µs|µ|é|語|\r|\n\
        |(most recent call last):\n|E: x";
    let pieces: Vec<&str> = pieces.split('|').chain(["|", " |"]).collect();
    for seed in 0..300 {
        let rng = &mut SeededRng::new(seed);
        let length = if seed % 30 == 0 { 1500 } else { 1 + rng.below(14) };
        let usable = if length > 100 { &pieces[..34] } else { &pieces[..] };
        let base: Vec<&str> = (0..length).map(|_| pick(rng, usable)).collect();
        // Variants of one line, so that masks are learnt.
        let (mut miner, lines) = (Miner::default(), if length > 100 { 20 } else { 100 });
        for _ in 0..lines {
            let (mut line, value) =
                (base.clone(), [pick(rng, &pieces), pick(rng, &["", "/", ":"]), pick(rng, &NAMES)]);
            let value = value[..=rng.below(3) as usize].concat();
            line[rng.below(length) as usize] = &value;
            add(&mut miner, 0, &line.concat());
        }
        finish(miner, lines);
    }
}
