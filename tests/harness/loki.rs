//! A mock of Loki's push and query API, with the habits of Loki 3 that matter to the export and to reading it back.
//!
//! It drops a line that equals one of its stream in time, text and metadata, adds `service_name`, `detected_level` and
//! `__stream_shard__`, rejects a line an hour behind its stream, and refuses a query above its line limit or without a
//! matcher that requires a value.

use crate::exporter::{Exporter, Reply};
use prost::Message;
use quorate_common::model::label::Labels;
use quorate_fetch::Url;
use quorate_logql::{LogQuery, Query, Selector};
use quorate_logs::{Batch, Entry, Level};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

/// Half of the default `max_chunk_age`.
const BEHIND_NS_MAX: i64 = 3_600_000_000_000;

type Pairs = BTreeMap<String, String>;

/// A running server, stopped on drop.
pub struct Loki {
    state: Arc<Mutex<State>>,
    server: Exporter,
}

#[derive(Default)]
struct State {
    is_down: bool,
    lines_max: usize,
    pushes: u64,
    /// In the order of arrival.
    lines: Vec<Line>,
    known: BTreeSet<Line>,
    /// The time of each stream's newest line.
    newest_ns: BTreeMap<String, i64>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Line {
    labels: Pairs,
    at_ns: i64,
    text: String,
    metadata: Pairs,
}

/// The body of a push, before compression.
#[derive(Message)]
pub struct PushRequest {
    /// The streams.
    #[prost(message, repeated, tag = "1")]
    pub streams: Vec<PushedStream>,
}

/// One stream of a push.
#[derive(Message)]
pub struct PushedStream {
    /// The labels, as a selector.
    #[prost(string, tag = "1")]
    pub labels: String,
    /// The lines.
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<PushedEntry>,
}

/// One line of a push.
#[derive(Message)]
pub struct PushedEntry {
    /// The line's time.
    #[prost(message, required, tag = "1")]
    pub timestamp: prost_types::Timestamp,
    /// The text.
    #[prost(string, tag = "2")]
    pub line: String,
    /// The structured metadata.
    #[prost(btree_map = "string, string", tag = "3")]
    pub metadata: Pairs,
}

impl Loki {
    /// Starts an empty store with Loki's default limit.
    pub async fn start() -> Loki {
        let state = Arc::new(Mutex::new(State { lines_max: 5_000, ..State::default() }));
        let shared = state.clone();
        let reply = move |head: &str, body: &[u8]| shared.lock().unwrap().reply(head, body);
        Loki { state, server: Exporter::receiving(Arc::new(reply)).await }
    }

    /// The value for `export.logs.url`.
    pub fn push_url(&self) -> String {
        format!("http://{}/loki/api/v1/push", self.server.address)
    }

    /// Makes it answer every request with 503, or work again.
    pub fn set_down(&self, is_down: bool) {
        self.state.lock().unwrap().is_down = is_down;
    }

    /// Sets `max_entries_limit_per_query`.
    pub fn set_lines_max(&self, lines_max: usize) {
        self.state.lock().unwrap().lines_max = lines_max;
    }

    /// The text of every stored line. A line that was pushed again may be in both shards of its stream.
    pub fn lines(&self) -> Vec<String> {
        self.state.lock().unwrap().lines.iter().map(|line| line.text.clone()).collect()
    }
}

impl State {
    fn reply(&mut self, head: &str, body: &[u8]) -> Reply {
        let url = Url::parse(&format!("http://loki{}", head.split(' ').nth(1).unwrap())).unwrap();
        let parameters: Vec<(String, String)> = url.query_pairs().into_owned().collect();
        let is_categorized =
            head.to_ascii_lowercase().contains("x-loki-response-encoding-flags: categorize-labels");
        let data = match url.path() {
            _ if self.is_down => return Reply::Status(503),
            "/loki/api/v1/push" => return self.push(body),
            "/loki/api/v1/query_range" => self.query_range(&parameters, is_categorized),
            "/loki/api/v1/series" => self.series(&parameters),
            _ => return Reply::Status(404),
        };
        match data {
            Ok(data) => Reply::Body(json!({"status": "success", "data": data}).to_string()),
            Err(text) => Reply::Text(400, text.leak()),
        }
    }

    fn push(&mut self, body: &[u8]) -> Reply {
        let request = PushRequest::decode(&*snap::raw::Decoder::new().decompress_vec(body).unwrap()).unwrap();
        self.pushes += 1;
        let mut reply = Reply::Status(204);
        for PushedStream { labels, entries } in request.streams {
            let selector = Selector::parse(&labels).unwrap();
            let newest_ns = self.newest_ns.entry(labels).or_default();
            let mut labels: Pairs =
                selector.matchers().iter().map(|it| (it.name.clone(), it.value.clone())).collect();
            let service = labels.get("job").map_or("unknown_service", |job| job).to_owned();
            labels.entry("service_name".to_owned()).or_insert(service);
            labels.insert("__stream_shard__".to_owned(), (self.pushes % 2).to_string());
            for PushedEntry { timestamp, line: text, mut metadata } in entries {
                // Loki's detection differs from the aggregator's.
                metadata.entry("detected_level".to_owned()).or_insert_with(|| "trace".to_owned());
                let at_ns = timestamp.seconds * 1_000_000_000 + i64::from(timestamp.nanos);
                *newest_ns = at_ns.max(*newest_ns);
                if at_ns < *newest_ns - BEHIND_NS_MAX {
                    reply =
                        Reply::Text(400, "entry with timestamp … ignored, reason: 'entry too far behind'");
                    continue;
                }
                let line = Line { labels: labels.clone(), at_ns, text, metadata };
                if self.known.insert(line.clone()) {
                    self.lines.push(line);
                }
            }
        }
        reply
    }

    fn query_range(&self, parameters: &[(String, String)], is_categorized: bool) -> Result<Value, String> {
        let (limit, max) = (parameter(parameters, "limit").parse::<usize>().unwrap(), self.lines_max);
        if limit > max {
            return Err(format!(
                "max entries limit per query exceeded, limit > max_entries_limit_per_query ({limit} > {max})"
            ));
        }
        let mut lines = self.select(parameter(parameters, "query"), parameters)?;
        lines.sort_by_key(|line| (line.at_ns, &line.labels));
        if parameter(parameters, "direction") != "forward" {
            lines.reverse();
        }
        let mut streams = BTreeMap::<Pairs, Vec<Value>>::new();
        for Line { labels, at_ns, text, metadata } in lines.into_iter().take(limit) {
            let (mut labels, mut value) = (labels.clone(), vec![json!(at_ns.to_string()), json!(text)]);
            match is_categorized {
                true => value.push(json!({"structuredMetadata": metadata})),
                false => labels.extend(metadata.clone()),
            }
            streams.entry(labels).or_default().push(value.into());
        }
        let result = streams.iter().map(|(stream, values)| json!({"stream": stream, "values": values}));
        Ok(json!({"resultType": "streams", "result": result.collect::<Value>()}))
    }

    fn series(&self, parameters: &[(String, String)]) -> Result<Value, String> {
        let mut streams = BTreeSet::new();
        for (_, selector) in parameters.iter().filter(|(name, _)| name == "match[]") {
            streams.extend(self.select(selector, parameters)?.into_iter().map(|line| &line.labels));
        }
        Ok(json!(streams))
    }

    fn select(&self, text: &str, parameters: &[(String, String)]) -> Result<Vec<&Line>, String> {
        let range = ["start", "end"].map(|name| parameter(parameters, name).parse::<i64>().unwrap());
        let lines: Vec<&Line> =
            self.lines.iter().filter(|line| (range[0]..range[1]).contains(&line.at_ns)).collect();
        let mut batch = Batch::default();
        for line in &lines {
            let stream = batch.stream(&Labels::new(line.labels.clone()).unwrap());
            batch.push(stream, Entry::new(line.at_ns, Level::Unknown, &line.text));
        }
        Ok(parse(text)?.filter(&batch).iter().map(|found| lines[found.order as usize]).collect())
    }
}

fn parse(text: &str) -> Result<LogQuery, String> {
    let Ok(Query::Logs(query)) = Query::parse(text) else { return Err(format!("parse error: {text}")) };
    match query.selector().matchers().iter().any(|matcher| !matcher.is_negated && !matcher.matches("")) {
        true => Ok(query),
        false => Err("parse error: a matcher must require a value".to_owned()),
    }
}

fn parameter<'a>(parameters: &'a [(String, String)], name: &str) -> &'a str {
    parameters.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value)
}
