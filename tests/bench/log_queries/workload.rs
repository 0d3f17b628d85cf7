//! Generates the pushed lines: JSON, logfmt and an access log, each from ten hosts, at a constant rate.

use crate::logs::corpus::{BROWSERS, Generator, MESSAGES, RESOURCES, access_time};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use quorate_common::rng::{Rng, SeededRng};

pub const MINUTE_NS: i64 = 60_000_000_000;
pub const HOSTS: u64 = 10;
/// Appears in one line, in the middle of the time range.
pub const TRACE_ID: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

const STATUSES: &[&str] = &["200", "200", "200", "201", "304", "404", "500", "503"];

/// A time range of whole minutes, and its number of lines.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    pub start_ns: i64,
    pub minutes: i64,
    pub lines: u64,
}

/// A line, with the values that were formatted into it.
pub struct Line {
    /// Unique, and never a whole minute: LogQL's left-open windows and LogsQL's right-open buckets hold the same lines.
    pub at_ns: i64,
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
}

impl Fields {
    /// The stream's `app` label.
    pub fn app(&self) -> &'static str {
        match self {
            Fields::Json { .. } => "api",
            Fields::Logfmt { .. } => "worker",
            Fields::Access { .. } => "nginx",
        }
    }
}

impl Workload {
    /// A range that ends at the last whole minute.
    pub fn until_now(minutes: i64, lines: u64) -> Workload {
        Workload { start_ns: (SystemClock.now().wall.0 / MINUTE_NS - minutes) * MINUTE_NS, minutes, lines }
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
            let (text, fields) = match generator.0.below(100) {
                _ if minute == self.minutes / 2 && slot == 0 => json(&mut generator, &time, Some(TRACE_ID)),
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

fn logfmt(generator: &mut Generator, time: &str) -> (String, Fields) {
    let (level, message, queue) = (generator.level(), generator.pick(MESSAGES), generator.pick(RESOURCES));
    let (job, took_ms) = (generator.0.below(10_000_000), generator.skewed(5_000));
    let text =
        format!(r#"ts={time} level={level} msg="{message}" queue={queue} job_id={job} took={took_ms}ms"#);
    (text, Fields::Logfmt { queue, took_ms })
}

fn access(generator: &mut Generator, time: &str) -> (String, Fields) {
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
