//! Following a generation through links, other names and compression.

use super::SECOND;
use crate::testing::{Fixture, pass};
use quorate_common::rng::{Rng, SeededRng};
use std::fs::{self, File};
use std::io::Write;
use std::ops::Range;
use std::os::unix::fs::symlink;
use std::time::Duration;

fn source(globs: &[&str]) -> Fixture {
    let globs: Vec<String> = globs.iter().map(|glob| format!("DIR/{glob}")).collect();
    Fixture::new(&format!("[[file]]\nname = 'app'\npaths = {globs:?}\n"))
}

fn numbered(numbers: Range<u64>) -> String {
    numbers.map(|number| format!("n={number}\n")).collect()
}

fn numbers(agent: &Fixture) -> Vec<u64> {
    let lines = agent.lines().into_iter().filter(|line| !line.starts_with('#'));
    let mut numbers: Vec<u64> =
        lines.map(|line| line.trim_start_matches("n=").parse().unwrap_or(u64::MAX)).collect();
    numbers.sort_unstable();
    numbers
}

fn gzip(content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(content.as_ref()).unwrap();
    encoder.finish().unwrap()
}

/// Replaces a file with an archive.
fn archive(agent: &Fixture, from: &str, to: &str) {
    agent.append(to, gzip(fs::read(agent.path(from)).unwrap()));
    fs::remove_file(agent.path(from)).unwrap();
}

/// File times come from a coarse clock.
fn tick() {
    pass(Duration::from_millis(12));
}

/// Runs until lost cursors are forgotten, and once more after a restart.
fn finish(agent: &mut Fixture) {
    (0..4).for_each(|_| agent.settle());
    agent.kill();
    agent.settle();
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Method {
    Rename,
    HardLink,
    CopyTruncate,
    /// The log is a link, which is pointed to a new file.
    Relink,
}

/// One way of writing and rotating `logs/app.log`.
#[derive(Debug)]
struct Scheme {
    method: Method,
    /// `N` stands for the generation.
    rotated: &'static str,
    extension: &'static str,
    is_compression_delayed: bool,
    header_bytes: usize,
    globs: &'static [&'static str],
}

fn pick<T: Copy>(rng: &mut SeededRng, choices: &[T]) -> T {
    choices[rng.below(choices.len() as u64) as usize]
}

impl Scheme {
    fn random(rng: &mut SeededRng) -> Scheme {
        let names = ["app.log.2026010N-030405", "app-01-0N-2026-1.log", "2026-01-0N.log", "old_N.txt"];
        let globs: [&[&str]; 7] = [
            &["linked/app.log"],
            &["logs/app.log"],
            &["logs/*.log"],
            &["logs/*"],
            &["links/*.log"],
            &["links/*.log", "logs/app.log"],
            &["links/*", "logs/*"],
        ];
        Scheme {
            method: pick(rng, &[Method::Rename, Method::HardLink, Method::CopyTruncate, Method::Relink]),
            rotated: pick(rng, &names),
            extension: pick(rng, &["", ".gz", ".gz", ".zst"]),
            is_compression_delayed: rng.below(2) == 0,
            header_bytes: pick(rng, &[0, 0, 20, 2000]),
            globs: pick(rng, &globs),
        }
    }

    fn name(&self, generation: u64) -> String {
        format!("logs/{}", self.rotated.replace('N', &generation.to_string()))
    }
}

struct Simulation {
    agent: Fixture,
    rng: SeededRng,
    scheme: Scheme,
    is_down: bool,
    written: u64,
}

impl Simulation {
    /// Lets the agent run, stop or start.
    fn interleave(&mut self) {
        if self.rng.below(8) == 0 {
            self.agent.kill();
            self.is_down = !self.is_down;
        }
        if !self.is_down && self.rng.below(2) == 0 {
            self.agent.step(Duration::from_millis(pick(&mut self.rng, &[0, 600, 600, 1000])));
        }
    }

    fn write(&mut self, is_first: bool) {
        let header = "#".repeat(self.scheme.header_bytes) + "\n";
        let count = pick(&mut self.rng, &[1, 3, 300]);
        let lines = numbered(self.written..self.written + count);
        self.agent.append("logs/app.log", if is_first && header.len() > 1 { header + &lines } else { lines });
        self.written += count;
    }

    fn relink(&self, generation: u64) {
        self.agent.append(&self.scheme.name(generation), "");
        symlink(self.agent.path(&self.scheme.name(generation)), self.agent.path("next")).unwrap();
        fs::rename(self.agent.path("next"), self.agent.path("logs/app.log")).unwrap();
    }

    fn rotate(&mut self, generation: u64) {
        let (log, rotated) =
            (self.agent.path("logs/app.log"), self.agent.path(&self.scheme.name(generation)));
        match self.scheme.method {
            Method::Rename => fs::rename(&log, rotated).unwrap(),
            Method::HardLink => {
                fs::hard_link(&log, rotated).unwrap();
                self.interleave();
                fs::remove_file(&log).unwrap();
            }
            Method::CopyTruncate => {
                fs::copy(&log, rotated).unwrap();
                self.interleave();
                File::create(&log).unwrap();
            }
            Method::Relink => self.relink(generation + 1),
        }
        self.interleave();
        self.agent.append("logs/app.log", "");
    }

    fn compress(&mut self, generation: u64) {
        let name = self.scheme.name(generation);
        let content = fs::read(self.agent.path(&name)).unwrap();
        let content = match self.scheme.extension {
            "" => return,
            ".gz" => gzip(content),
            _ => zstd::encode_all(&content[..], 1).unwrap(),
        };
        let last = format!("{name}{}", self.scheme.extension);
        let first = if self.rng.below(2) == 0 { format!("{name}.tmp") } else { last.clone() };
        for part in [&[], &content[..12], &content[12..]] {
            self.agent.append(&first, part);
            self.interleave();
        }
        fs::rename(self.agent.path(&first), self.agent.path(&last)).unwrap();
        fs::remove_file(self.agent.path(&name)).unwrap();
    }

    fn run(&mut self) {
        ["logs", "links"]
            .map(|name| fs::create_dir(self.agent.path(name)))
            .into_iter()
            .for_each(Result::unwrap);
        if self.scheme.method == Method::Relink {
            self.relink(1);
        }
        symlink("logs", self.agent.path("linked")).unwrap();
        symlink("../logs/app.log", self.agent.path("links/current.log")).unwrap();
        self.write(true);
        self.agent.step(SECOND);
        tick();
        for generation in 1..6 {
            self.write(false);
            self.interleave();
            self.rotate(generation);
            self.interleave();
            self.write(true);
            self.interleave();
            let due = generation - u64::from(self.scheme.is_compression_delayed);
            if due > 0 {
                self.compress(due);
            }
            self.interleave();
        }
        finish(&mut self.agent);
    }
}

#[test]
fn every_line_on_disk_is_stored_once() {
    let failures = (0..32).chain([86, 212, 484, 490]).filter_map(|seed| {
        let mut rng = SeededRng::new(seed);
        let scheme = Scheme::random(&mut rng);
        let mut simulation =
            Simulation { agent: source(scheme.globs), rng, scheme, is_down: false, written: 0 };
        simulation.run();
        let Simulation { agent, scheme, written, .. } = simulation;
        let (numbers, mut causes) = (numbers(&agent), agent.causes());
        causes.retain(|cause| *cause != "copytruncate");
        (!numbers.iter().copied().eq(0..written) || !causes.is_empty()).then(|| {
            format!("seed {seed}: {} of {written} lines, gaps {causes:?}, {scheme:?}", numbers.len())
        })
    });
    assert_eq!(failures.collect::<Vec<_>>().join("\n"), "");
}

#[test]
fn finds_missed_generations_beside_a_links_target() {
    let mut agent = source(&["containers/*.log"]);
    agent.append("pods/0.log.20260101-000000", "n=999\n");
    agent.append("pods/0.log", numbered(0..5));
    fs::create_dir(agent.path("containers")).unwrap();
    symlink("../pods/0.log", agent.path("containers/web.log")).unwrap();
    agent.settle();
    agent.kill();
    tick();
    archive(&agent, "pods/0.log.20260101-000000", "pods/0.log.20260101-000000.gz");
    agent.append("pods/0.log", numbered(5..10));
    archive(&agent, "pods/0.log", "pods/0.log.20260102-000000.gz");
    agent.append("pods/0.log.20260103-000000", numbered(10..15));
    agent.append("pods/0.log", numbered(15..20));
    agent.append("pods/1.log", "n=998\n");
    finish(&mut agent);
    assert_eq!((agent.lines().join("\n") + "\n", agent.causes()), (numbered(0..20), vec![]));
    assert!(agent.stored.iter().all(|stored| stored.labels.get("filename").unwrap().ends_with("/web.log")));
}

#[test]
fn reads_a_log_that_was_written_and_compressed_while_the_agent_was_stopped() {
    let mut agent = source(&["day-*.log"]);
    agent.append("day-0.log.gz", gzip("from before the source\n"));
    agent.append("day-1.log", "n=0\n");
    agent.settle();
    agent.kill();
    tick();
    archive(&agent, "day-1.log", "day-1.log.gz");
    agent.append("day-2.log.gz", gzip("n=1\n"));
    agent.append("day-3.log", "n=2\n");
    finish(&mut agent);
    assert_eq!((numbers(&agent), agent.causes()), (vec![0, 1, 2], vec![]));
}

#[test]
fn finishes_a_log_whose_directory_is_a_link_that_was_pointed_elsewhere() {
    let mut agent = source(&["current/app.log"]);
    agent.append("release-1/app.log", "n=0\n");
    symlink("release-1", agent.path("current")).unwrap();
    agent.settle();
    agent.kill();
    agent.append("release-1/app.log", "n=1\n");
    agent.append("release-2/app.log", "n=2\n");
    fs::remove_file(agent.path("current")).unwrap();
    symlink("release-2", agent.path("current")).unwrap();
    finish(&mut agent);
    assert_eq!((agent.lines(), agent.causes()), (vec!["n=0", "n=1", "n=2"], vec![]));
}

#[test]
fn takes_no_unrelated_file_for_a_generation() {
    let banner = "#".repeat(2000) + "\n";
    // The last is too long to be compared during a scan.
    for own in ["n=0\n".to_owned(), format!("{banner}n=0\n"), banner.repeat(2200) + "n=0\n"] {
        let mut agent = source(&["app.log"]);
        agent.append("other.log", "");
        agent.append("app-20260101.txt", format!("{own}older\n"));
        tick();
        agent.append("app.log", &own);
        agent.settle();
        agent.kill();
        fs::remove_file(agent.path("app.log")).unwrap();
        agent.append("app.log", "n=1\n");
        agent.append("notes.gz", gzip(own.replace("n=0", "differs") + "more\n"));
        agent.append("other.log.1.gz", gzip(format!("{own}of another log\n")));
        agent.append("app-2.log", "of another worker\n");
        finish(&mut agent);
        assert_eq!((numbers(&agent), agent.causes()), (vec![0, 1], vec!["deleted"]));
    }
}

#[test]
fn logs_with_the_same_lines_are_all_stored() {
    let mut agent = source(&["*.log"]);
    agent.append("a.log", numbered(0..300));
    agent.settle();
    agent.append("b.log", numbered(0..300));
    agent.settle();
    agent.kill();
    tick();
    for log in ["a.log", "b.log"] {
        archive(&agent, log, &format!("{log}.2.gz"));
        agent.append(&format!("{log}.1.gz"), gzip(numbered(300..600)));
        agent.append(log, "n=600\n");
    }
    finish(&mut agent);
    assert!(numbers(&agent).into_iter().eq((0..=600).flat_map(|number| [number; 2])));
    assert_eq!(agent.gaps, []);
}

#[test]
fn a_new_file_with_the_same_header_is_read_in_full() {
    let mut agent = source(&["app.log"]);
    agent.append("app.log", format!("#header\n{}", numbered(0..9)));
    agent.settle();
    agent.kill();
    fs::remove_file(agent.path("app.log")).unwrap();
    agent.append("app.log", "#header\nn=9\n");
    finish(&mut agent);
    assert_eq!((numbers(&agent), agent.causes()), ((0..10).collect(), vec!["deleted"]));
}

#[test]
fn another_directory_or_compression_is_a_gap_unless_it_can_be_read() {
    let xz = b"\xfd7zXZ\0 and more".to_vec();
    for (glob, name, content, count) in [
        ("*", "app.log.1.xz", xz.clone(), 2),
        ("*", "app.log.1", xz, 2),
        ("*", "old/app.log.1.gz", gzip(numbered(0..4)), 2),
        ("**", "old/app.log.1.gz", gzip(numbered(0..4)), 4),
    ] {
        let mut agent = source(&[glob]);
        agent.append("app.log", numbered(0..2));
        agent.settle();
        agent.kill();
        fs::remove_file(agent.path("app.log")).unwrap();
        agent.append(name, content);
        finish(&mut agent);
        assert_eq!(numbers(&agent), (0..count).collect::<Vec<_>>(), "{name}");
        assert_eq!(agent.causes(), ["deleted"].repeat(usize::from(count < 4)), "{name}");
    }
}

#[test]
fn resumes_at_a_released_position_without_reading_a_links_rotated_files_again() {
    use std::os::unix::fs::MetadataExt;
    let mut agent = source(&["web.log"]);
    agent.append("pods/0.log.20260101-000000", "n=0\n");
    agent.append("pods/0.log", "n=1\n");
    symlink("pods/0.log", agent.path("web.log")).unwrap();
    let (log, metadata) = (agent.path("web.log"), agent.path("web.log").metadata().unwrap());
    let ns =
        |time: std::time::SystemTime| time.duration_since(std::time::UNIX_EPOCH).unwrap().as_nanos() as i64;
    let (checksum, modified_ns) = ((4, crc32c::crc32c(b"n=1\n")), ns(metadata.modified().unwrap()));
    let position = serde_json::json!({
        "log": log,
        "file": {"device": metadata.dev(), "inode": metadata.ino(), "born_ns": metadata.created().map_or(0, ns)},
        "fingerprint": {"start": 0, "head": checksum, "first_line": checksum},
        "offset": 4, "tail": checksum, "caught_up_ns": modified_ns + 1,
        "is_drained": false, "is_finished": false, "was_truncated": false, "follows_truncation": false,
        "is_declared_lost": false, "is_mid_line": false, "in_private_key": false,
        "last_time": {"at_ns": null, "file_size": 0, "lines_since": 0},
        "rewrite": {"size": 4, "modified_ns": modified_ns, "was_rewritten": false},
    });
    let since = serde_json::json!({log.to_str().unwrap(): 1});
    agent.restore(&serde_json::json!({"file:\"app\":0": position, "file:\"app\":since": since}));
    tick();
    agent.append("pods/0.log", "n=2\n");
    agent.settle();
    archive(&agent, "pods/0.log.20260101-000000", "pods/0.log.20260101-000000.gz");
    finish(&mut agent);
    assert_eq!((agent.lines(), agent.causes()), (vec!["n=2"], vec![]));
}

#[test]
fn a_common_first_line_makes_no_other_file_a_copy() {
    for own in ["{\n".to_owned(), format!("{{\n{}", numbered(0..300))] {
        let mut agent = source(&["app.log"]);
        agent.append("app.log", &own);
        agent.step(SECOND);
        agent.append("credentials.json", "{\n  \"key\": 1\n}\n");
        tick();
        agent.settle();
        File::create(agent.path("app.log")).unwrap();
        agent.settle();
        agent.append("credentials.json", "added\n");
        finish(&mut agent);
        assert_eq!((agent.lines(), agent.causes()), (own.lines().collect(), vec!["truncated"]));
    }
}

#[test]
fn a_neighbouring_log_is_no_missed_generation() {
    let mut agent = Fixture::new("[[file]]\nname = 'app'\npaths = ['DIR/app.log']\nexclude = ['*-2026.log']");
    agent.append("app.log", "n=0\n");
    agent.settle();
    tick();
    fs::rename(agent.path("app.log"), agent.path("app.log.1")).unwrap();
    for name in ["app-192.168.1.10.log", "app-3141592.log", "app-7c1e49a05b32.log", "app-31-12-2026.log"] {
        agent.append(name, format!("{name}\n"));
    }
    agent.append("app.log", "n=1\n");
    finish(&mut agent);
    assert_eq!((agent.lines(), agent.causes()), (vec!["n=0", "n=1"], vec![]));
}

#[test]
fn archives_are_not_read_again_when_their_glob_returns() {
    let config = |glob| format!("[[file]]\nname = 'app'\npaths = ['DIR/{glob}']");
    let mut agent = Fixture::new(&config("day-*.log"));
    agent.append("day-1.log", "");
    agent.append("day-2.log", "");
    agent.settle();
    agent.append("day-1.log", "n=0\n");
    agent.settle();
    tick();
    archive(&agent, "day-1.log", "day-1.log.gz");
    finish(&mut agent);
    agent.reload(&config("other.log"));
    agent.settle();
    agent.reload(&config("day-*.log"));
    finish(&mut agent);
    assert_eq!((agent.lines(), agent.causes()), (vec!["n=0"], vec![]));
}
