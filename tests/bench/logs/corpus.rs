//! Generates varied log files: JSON with trace IDs and UUIDs, logfmt, an access log, and a database log with SQL.

use quorate_common::model::time::WallTime;
use quorate_common::rng::{Rng, SeededRng};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// The file names, without extension.
pub const SOURCES: [&str; 4] = ["app", "worker", "access", "database"];
/// Each appears in one line of every round.
pub const RARE_WORDS: [&str; 5] = ["segfault", "quiescent", "overcommitted", "deadlock", "corrupted"];

const EVENTS: &[&str] = &[
    "api_request",
    "message_sent",
    "message_read",
    "cache_hit",
    "cache_miss",
    "user_login",
    "database_query",
];
pub const MESSAGES: &[&str] = &[
    "request completed",
    "message delivered to recipient",
    "session refreshed",
    "upstream responded slowly, retrying",
    "connection reset by peer",
    "attachment scanned and stored",
    "rate limit applied to client",
    "queue depth above watermark",
];
pub const RESOURCES: &[&str] =
    &["messages", "conversations", "users", "attachments", "search", "presence", "teams"];
pub const BROWSERS: &[&str] = &[
    "Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0",
    "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/126.0.0.0 Safari/537.36",
    "Mozilla/5.0 (iPhone; CPU iPhone OS 17_5 like Mac OS X) AppleWebKit/605.1.15 Mobile/15E148",
    "okhttp/4.12.0",
    "curl/8.5.0",
];
const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// One round of generated files.
pub struct Corpus {
    pub files: Vec<PathBuf>,
    pub lines: u64,
    /// Trace IDs that appear in one line each, next to the rare words.
    pub trace_ids: Vec<String>,
}

/// Writes about `bytes` of lines into `dir`, with times that grow through `span`.
pub fn write(dir: &Path, round: u64, bytes: u64, span: Range<i64>) -> io::Result<Corpus> {
    let files: Vec<PathBuf> = SOURCES.iter().map(|name| dir.join(format!("{name}-{round}.log"))).collect();
    let mut writers =
        files.iter().map(|path| File::create(path).map(BufWriter::new)).collect::<io::Result<Vec<_>>>()?;
    let (mut generator, mut trace_ids) = (Generator(SeededRng::new(round)), Vec::new());
    let (mut written, mut lines) = (0, 0);
    while written < bytes {
        let progress = written as f64 / bytes as f64;
        let time = WallTime(span.start + ((span.end - span.start) as f64 * progress) as i64).to_string();
        let rare = RARE_WORDS.get(trace_ids.len());
        let (source, line) = match rare.filter(|_| progress > (trace_ids.len() + 1) as f64 / 6.0) {
            Some(word) => {
                let id = generator.hex_id();
                let line = generator.app(&time, &id, &format!("worker {word} during compaction"));
                trace_ids.push(id);
                (0, line)
            }
            None => generator.line(&time),
        };
        writeln!(writers[source], "{line}")?;
        written += line.len() as u64 + 1;
        lines += 1;
    }
    writers.into_iter().try_for_each(|writer| writer.into_inner()?.sync_all())?;
    Ok(Corpus { files, lines, trace_ids })
}

/// Converts a time in RFC 3339 to the format of an access log.
pub fn access_time(time: &str) -> String {
    let month = time[5..7].parse::<usize>().map_or("Jan", |number| MONTHS[number - 1]);
    format!("{}/{month}/{}:{} +0000", &time[8..10], &time[..4], &time[11..19])
}

/// Draws lines and their fields.
pub struct Generator(pub SeededRng);

impl Generator {
    /// A line, and the index of its source.
    fn line(&mut self, time: &str) -> (usize, String) {
        match self.0.below(10) {
            0..4 => {
                let (id, message) = (self.hex_id(), self.pick(MESSAGES));
                (0, self.app(time, &id, message))
            }
            4..6 => (1, self.worker(time)),
            6..9 => (2, self.access(time)),
            _ => (3, self.database(time)),
        }
    }

    fn app(&mut self, time: &str, trace_id: &str, message: &str) -> String {
        let (level, event) = (self.level(), self.pick(EVENTS));
        let (sender, recipient, duration) = (self.skewed(50_000), self.skewed(50_000), self.skewed(3_000));
        let message_id = if event.starts_with("message") {
            format!(r#","message_id":"{}""#, self.uuid())
        } else {
            String::new()
        };
        format!(
            r#"{{"timestamp":"{time}","level":"{level}","service":"chat-app","event_type":"{event}","trace_id":"{trace_id}"{message_id},"sender_id":{sender},"recipient_id":{recipient},"duration":{},"message":"{message}"}}"#,
            duration as f64 / 1e3
        )
    }

    fn worker(&mut self, time: &str) -> String {
        let (level, queue, message) = (self.level(), self.pick(RESOURCES), self.pick(MESSAGES));
        let (job, took, size) = (self.0.below(10_000_000), self.skewed(5_000), self.skewed(900));
        format!(
            r#"ts={time} level={level} caller={queue}.go:{} msg="{message}" queue={queue} job_id={job} took={took}ms size={size}KB"#,
            40 + 17 * self.skewed(12)
        )
    }

    fn access(&mut self, time: &str) -> String {
        let time = access_time(time);
        let client = self.skewed(65_000);
        let (method, resource) = (self.pick(&["GET", "GET", "POST", "PUT", "DELETE"]), self.pick(RESOURCES));
        let status = self.pick(&["200", "200", "200", "201", "304", "404", "500"]);
        let (id, bytes, browser) = (self.skewed(1_000_000), self.skewed(40_000), self.pick(BROWSERS));
        format!(
            r#"10.20.{}.{} - - [{time}] "{method} /api/v1/{resource}/{id} HTTP/1.1" {status} {bytes} "-" "{browser}""#,
            client / 256,
            client % 256
        )
    }

    pub fn database(&mut self, time: &str) -> String {
        let (pid, micros, table) = (4_000 + self.skewed(90), self.skewed(900_000), self.pick(RESOURCES));
        format!(
            "{} {} UTC [{pid}] LOG:  duration: {} ms  statement: SELECT id, body, created_at FROM {table} \
             WHERE owner_id = {} ORDER BY created_at DESC LIMIT 50",
            &time[..10],
            &time[11..23],
            micros as f64 / 1e3,
            self.skewed(50_000)
        )
    }

    pub fn level(&mut self) -> &'static str {
        match self.0.below(100) {
            0 => "error",
            1..6 => "warn",
            6..25 => "debug",
            _ => "info",
        }
    }

    pub fn hex_id(&mut self) -> String {
        format!("{:016x}{:016x}", self.0.u64(), self.0.u64())
    }

    fn uuid(&mut self) -> String {
        let id = self.hex_id();
        format!("{}-{}-4{}-a{}-{}", &id[..8], &id[8..12], &id[13..16], &id[17..20], &id[20..])
    }

    pub fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.skewed(choices.len() as u64) as usize]
    }

    /// A number below `limit`; small ones are more likely.
    pub fn skewed(&mut self, limit: u64) -> u64 {
        let bound = self.0.below(limit) + 1;
        self.0.below(bound)
    }
}
