//! Generates the pushed lines, at a constant rate.

use super::fleet;
use super::queries::{QUERIES, Query};
use crate::logs::corpus::{BROWSERS, Generator, MESSAGES, RESOURCES, access_time};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use quorate_common::rng::{Rng, SeededRng};

pub const MINUTE_NS: i64 = 60_000_000_000;
pub const HOSTS: u64 = 10;
/// Appears in one line, in the middle of the time range.
pub const TRACE_ID: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

const STATUSES: &[&str] = &["200", "200", "200", "201", "304", "404", "500", "503"];

/// The kind of lines and streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Corpus {
    /// Flat JSON, logfmt and an access log, each from ten hosts.
    Hosts,
    /// 1,800 pods, half of which write nested JSON.
    Fleet,
}

impl Corpus {
    pub fn queries(self) -> &'static [Query] {
        if self == Corpus::Fleet { fleet::QUERIES } else { QUERIES }
    }

    /// The full name of one of its figures.
    pub fn figure(self, name: &str) -> &'static str {
        format!("logs.{}{name}", if self == Corpus::Fleet { "fleet_" } else { "" }).leak()
    }

    /// The labels of a stream.
    pub fn labels(self, app: &str, host: u64) -> String {
        match self {
            Corpus::Hosts => format!(r#"{{app="{app}", host="host-{host}"}}"#),
            Corpus::Fleet => fleet::labels(host),
        }
    }
}

/// A time range of whole minutes, and its number of lines.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    pub corpus: Corpus,
    pub start_ns: i64,
    pub minutes: i64,
    pub lines: u64,
}

/// A line, with the values that were formatted into it.
pub struct Line {
    /// Unique, and never a whole minute: LogQL's left-open windows and LogsQL's right-open buckets hold the same lines.
    pub at_ns: i64,
    /// The number of its host or pod.
    pub host: u64,
    pub text: String,
    pub fields: Fields,
}

/// The fields that queries use.
#[derive(Clone, Copy)]
pub enum Fields {
    Json { route: &'static str, status: &'static str, duration_ms: f64, user: u64 },
    Logfmt { queue: &'static str, took_ms: u64 },
    Access { method: &'static str, status: &'static str },
    Request(fleet::Request),
    Plain,
}

impl Fields {
    /// The stream's `app` label in [`Corpus::Hosts`].
    pub fn app(&self) -> &'static str {
        match self {
            Fields::Json { .. } | Fields::Request(_) => "api",
            Fields::Plain => "database",
            Fields::Logfmt { .. } => "worker",
            Fields::Access { .. } => "nginx",
        }
    }
}

impl Workload {
    /// A range that ends at the last whole minute.
    pub fn until_now(corpus: Corpus, minutes: i64, lines: u64) -> Workload {
        let start_ns = (SystemClock.now().wall.0 / MINUTE_NS - minutes) * MINUTE_NS;
        Workload { corpus, start_ns, minutes, lines }
    }

    /// The ranges of a panel and of its refresh, one step later.
    pub fn views(&self) -> [Workload; 2] {
        [0, MINUTE_NS].map(|shift| Workload {
            start_ns: self.start_ns + shift,
            minutes: self.minutes - 1,
            ..*self
        })
    }

    pub fn end_ns(&self) -> i64 {
        self.start_ns + self.minutes * MINUTE_NS
    }

    /// The lines of one minute, in time order.
    pub fn minute(&self, minute: i64) -> Vec<Line> {
        let before = |minute: i64| self.lines * minute.unsigned_abs() / self.minutes.unsigned_abs();
        let count = before(minute + 1) - before(minute);
        let slot_ns = MINUTE_NS.unsigned_abs() / count;
        let mut generator = Generator(SeededRng::new(minute.unsigned_abs()));
        let line = |slot: u64| {
            let offset_ns = slot * slot_ns + 1 + generator.0.below(slot_ns - 1);
            let at_ns = self.start_ns + minute * MINUTE_NS + offset_ns.cast_signed();
            let time = WallTime(at_ns).to_string();
            let is_traced = minute == self.minutes / 2 && slot == 0;
            if self.corpus == Corpus::Fleet {
                return fleet::line(&mut generator, at_ns, &time, is_traced);
            }
            let (text, fields) = match generator.0.below(100) {
                _ if is_traced => json(&mut generator, &time, Some(TRACE_ID)),
                0..60 => json(&mut generator, &time, None),
                60..85 => logfmt(&mut generator, &time),
                _ => access(&mut generator, &time),
            };
            Line { at_ns, host: generator.0.below(HOSTS), text, fields }
        };
        (0..count).map(line).collect()
    }
}

fn json(generator: &mut Generator, time: &str, trace_id: Option<&str>) -> (String, Fields) {
    let trace_id = trace_id.map_or_else(|| generator.hex_id(), str::to_owned);
    let (level, message) = (generator.level(), generator.pick(MESSAGES));
    let (route, status) = (generator.pick(RESOURCES), generator.pick(STATUSES));
    let (duration_ms, user) = (generator.skewed(20_000) as f64 / 10.0, generator.0.below(50_000));
    let text = format!(
        r#"{{"level":"{level}","msg":"{message}","route":"{route}","status":{status},"duration_ms":{duration_ms},"user":{user},"trace_id":"{trace_id}","ts":"{time}"}}"#
    );
    (text, Fields::Json { route, status, duration_ms, user })
}

pub fn logfmt(generator: &mut Generator, time: &str) -> (String, Fields) {
    let (level, message, queue) = (generator.level(), generator.pick(MESSAGES), generator.pick(RESOURCES));
    let (job, took_ms) = (generator.0.below(10_000_000), generator.skewed(5_000));
    let text =
        format!(r#"ts={time} level={level} msg="{message}" queue={queue} job_id={job} took={took_ms}ms"#);
    (text, Fields::Logfmt { queue, took_ms })
}

pub fn access(generator: &mut Generator, time: &str) -> (String, Fields) {
    let (method, status) =
        (generator.pick(&["GET", "GET", "POST", "PUT", "DELETE"]), generator.pick(STATUSES));
    let (resource, browser) = (generator.pick(RESOURCES), generator.pick(BROWSERS));
    let (client, id, bytes) =
        (generator.skewed(65_000), generator.skewed(1_000_000), generator.skewed(40_000));
    let text = format!(
        r#"10.20.{}.{} - - [{}] "{method} /api/v1/{resource}/{id} HTTP/1.1" {status} {bytes} "-" "{browser}""#,
        client / 256,
        client % 256,
        access_time(time)
    );
    (text, Fields::Access { method, status })
}
