//! Simulated requests to a chat application, and the log lines that they cause on several nodes.

use quorate_common::model::time::WallTime;
use quorate_common::rng::{Rng, SeededRng};
use serde_json::{Value, json};

const MILLI_NS: i64 = 1_000_000;
/// Every kind of request occurs within this many, so that each example query has results from the start.
const CYCLE: u64 = 60;
const STACK: &str = "java.sql.SQLTimeoutException: statement timed out after 5000 ms
\tat chat.store.MessageStore.insert(MessageStore.java:87)
\tat chat.delivery.Dispatcher.deliver(Dispatcher.java:142)
\tat chat.delivery.Worker.run(Worker.java:58)";

/// A log file that every node has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// JSON.
    App,
    /// The combined log format.
    Access,
    /// Plain text with stack traces.
    Worker,
}

/// One record of one node's file.
#[derive(Debug)]
pub(crate) struct Record {
    /// The node's index.
    pub node: usize,
    /// The file.
    pub source: Source,
    /// The text, without a final line break.
    pub text: String,
}

/// An endless sequence of requests.
#[derive(Debug)]
pub(crate) struct Traffic {
    rng: SeededRng,
    nodes: usize,
    requests: u64,
}

/// A request that enters on one node and is stored on the next.
struct Request {
    at: WallTime,
    trace_id: String,
    nodes: [usize; 2],
    records: Vec<Record>,
}

impl Source {
    /// Every source.
    pub(crate) const ALL: [Source; 3] = [Source::App, Source::Access, Source::Worker];

    /// The name of its job, its service and its file.
    pub(crate) fn name(self) -> &'static str {
        ["chat-app", "access", "chat-worker"][self as usize]
    }
}

impl Traffic {
    /// Traffic across `nodes` nodes, of which there is at least one.
    pub(crate) fn new(nodes: usize, seed: u64) -> Traffic {
        Traffic { rng: SeededRng::new(seed), nodes, requests: 0 }
    }

    /// The records of the next request, which starts at `at`.
    pub(crate) fn request(&mut self, at: WallTime) -> Vec<Record> {
        let first = self.rng.below(self.nodes as u64) as usize;
        let trace_id = format!("{:016x}{:016x}", self.rng.u64(), self.rng.u64());
        let mut request =
            Request { at, trace_id, nodes: [first, (first + 1) % self.nodes], records: Vec::new() };
        self.requests += 1;

        let (path, status) = match self.requests % CYCLE {
            step if step % 10 == 3 => ("/api/login", self.login(&mut request)),
            step => ("/api/messages", self.message(&mut request, step)),
        };
        let time = jiff::Timestamp::from_nanosecond(request.at.0.into()).unwrap_or_default();
        let time =
            time.to_zoned_datetime(jiff::tz::TimeZone::UTC).strftime("%d/%b/%Y:%H:%M:%S %z").to_string();

        let host = 1 + self.rng.below(250);
        let bytes = 80 + self.rng.below(900);
        let text = format!(
            r#"192.0.2.{host} - - [{time}] "POST {path} HTTP/1.1" {status} {bytes} "-" "chat-client/2.4" trace_id={}"#,
            request.trace_id
        );
        request.records.push(Record { node: first, source: Source::Access, text });
        request.records
    }

    fn login(&mut self, request: &mut Request) -> u16 {
        // The agent redacts the header's value.
        let user = self.user();
        let header = format!("Bearer {:016x}{:016x}", self.rng.u64(), self.rng.u64());
        request.log(
            0,
            "info",
            "user_login",
            "user logged in",
            json!({"user_id": user, "authorization": header}),
        );
        request.log(1, "debug", "session_created", "session stored", json!({"user_id": user}));
        200
    }

    fn message(&mut self, request: &mut Request, step: u64) -> u16 {
        let id = format!("m-{}", 100_000 + self.requests);
        let ids = json!({"message_id": id, "sender_id": self.user(), "recipient_id": self.user()});
        request.log(0, "info", "message_sent", "message accepted", ids.clone());

        if step == 31 {
            request.log(1, "error", "delivery_error", "database error: statement timed out", ids);
            let at = request.at;
            let trace_id = &request.trace_id;
            let text = format!("{at} ERROR delivery of {id} failed trace_id={trace_id}\n{STACK}");
            request.records.push(Record { node: request.nodes[1], source: Source::Worker, text });
            return 500;
        }

        let is_slow = step % 20 == 7;
        let (level, base_ms) = if is_slow { ("warn", 1100) } else { ("info", 2) };
        let seconds = |extra_ms: u64| (base_ms + extra_ms) as f64 / 1000.0;
        let query_ms = self.rng.below(60);
        if is_slow || step.is_multiple_of(2) {
            let query = json!({"table": "messages", "duration": seconds(query_ms)});
            request.log(
                1,
                level,
                "database_query",
                if is_slow { "slow query" } else { "query finished" },
                query,
            );
        }

        request.log(1, "info", "message_delivered", "message delivered", ids);
        if is_slow || step.is_multiple_of(5) {
            let metric = json!({"metric": "delivery_seconds", "value": seconds(query_ms + 15)});
            request.log(0, level, "performance_metric", "delivery time", metric);
        }
        201
    }

    fn user(&mut self) -> String {
        format!("u-{}", 1000 + self.rng.below(400))
    }
}

impl Request {
    /// Adds a JSON line on the first or second node.
    fn log(&mut self, hop: usize, level: &str, event_type: &str, message: &str, more: Value) {
        self.at = WallTime(self.at.0 + 3 * MILLI_NS);
        let mut line = json!({
            "timestamp": self.at.to_string(),
            "level": level,
            "service": Source::App.name(),
            "event_type": event_type,
            "message": message,
            "trace_id": self.trace_id,
        });
        if let (Value::Object(line), Value::Object(more)) = (&mut line, more) {
            line.extend(more);
        }

        self.records.push(Record { node: self.nodes[hop], source: Source::App, text: line.to_string() });
    }
}
