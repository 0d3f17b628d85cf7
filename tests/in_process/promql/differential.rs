//! Remote-writes the same samples to Prometheus 2.42 and a real aggregator, and sends both the same queries at times
//! between samples. Results must be equal, except where later Prometheus versions changed: those must differ.

use super::demo;
use super::peer::Client;
use quorate_common::clock::{Clock, SystemClock};
use quorate_promql::{Grid, Options};
use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::servers::Server;
use serde_json::Value;
use std::collections::{BTreeMap, HashSet};

const QUERIES: &str = include_str!("../../data/promapi/queries.txt");
/// Query times in ms after the start: within the data, and after it but within the lookback.
const MOMENTS_MS: [i64; 2] = [1_801_037, 3_740_411];
/// Beginning, end and step.
const RANGES_MS: [(i64, i64, i64); 2] = [(900_037, 2_700_037, 60_000), (3_000_411, 4_000_000, 47_000)];
const HOUR_MS: i64 = 3_600_000;
/// Maximum relative difference of two numbers.
const PART_MAX: f64 = 1e-9;

/// A query, and whether its answer has changed since.
#[derive(Debug, PartialEq)]
struct Asked {
    text: String,
    has_changed: bool,
}

/// Parses the queries of a text, expanding lists.
fn queries(text: &str) -> Vec<Asked> {
    let mut lists: Vec<(String, Vec<&str>)> = Vec::new();
    let mut all = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some((name, list)) = line.strip_prefix("let ").and_then(|rest| rest.split_once(" = ")) {
            lists.push((format!("${name}"), list.split(" | ").collect()));
            continue;
        }
        let (text, why) = line.split_once("  ## ").unwrap_or((line, ""));
        let mut texts = vec![text.to_owned()];
        for (name, list) in lists.iter().filter(|(name, _)| text.contains(name)) {
            texts = texts.iter().flat_map(|text| list.iter().map(|one| text.replace(name, one))).collect();
        }
        all.extend(texts.into_iter().map(|text| Asked { text, has_changed: !why.is_empty() }));
    }
    all
}

/// Labels, and values by their times in milliseconds.
type Line = (BTreeMap<String, String>, Vec<(i64, f64)>);

/// A query's result.
#[derive(Debug)]
enum QueryResult {
    Text(String),
    Lines(Vec<Line>),
    /// The type of the error, and its text.
    Refused(String, #[allow(dead_code, reason = "it is shown where answers differ")] String),
}

fn result_of(answer: &Value) -> QueryResult {
    let point = |pair: &Value| {
        ((pair[0].as_f64().unwrap() * 1000.0).round() as i64, pair[1].as_str().unwrap().parse().unwrap())
    };
    let line = |one: &Value| -> Line {
        let labels = one["metric"].as_object().unwrap().iter();
        let points = one.get("value").map_or_else(
            || one["values"].as_array().unwrap().iter().map(point).collect(),
            |value| vec![point(value)],
        );
        (labels.map(|(name, value)| (name.clone(), value.as_str().unwrap().to_owned())).collect(), points)
    };
    let data = &answer["data"];
    match data["resultType"].as_str() {
        None => QueryResult::Refused(answer["errorType"].to_string(), answer["error"].to_string()),
        Some("string") => QueryResult::Text(data["result"][1].as_str().unwrap().to_owned()),
        Some("scalar") => QueryResult::Lines(vec![(BTreeMap::new(), vec![point(&data["result"])])]),
        Some(_) => QueryResult::Lines(data["result"].as_array().unwrap().iter().map(line).collect()),
    }
}

fn is_close(own: f64, other: f64) -> bool {
    let distance = (own - other).abs();
    own == other || own.is_nan() && other.is_nan() || distance <= PART_MAX * own.abs().max(other.abs())
}

/// Whether two answers are equal; the order of lines counts only where a query asks for one.
fn is_same(own: &QueryResult, other: &QueryResult, has_order: bool) -> bool {
    let (mut own, mut other) = match (own, other) {
        // Compare only the error type; the messages differ.
        (QueryResult::Refused(own, _), QueryResult::Refused(other, _)) => return own == other,
        (QueryResult::Text(own), QueryResult::Text(other)) => return own == other,
        (QueryResult::Lines(own), QueryResult::Lines(other)) => (own.clone(), other.clone()),
        _ => return false,
    };
    if !has_order {
        own.sort_by(|one, next| one.0.cmp(&next.0));
        other.sort_by(|one, next| one.0.cmp(&next.0));
    }
    let is_point = |(own, other): (&(i64, f64), &(i64, f64))| own.0 == other.0 && is_close(own.1, other.1);
    let is_line = |(own, other): (&Line, &Line)| {
        own.0 == other.0 && own.1.len() == other.1.len() && own.1.iter().zip(&other.1).all(is_point)
    };
    own.len() == other.len() && own.iter().zip(&other).all(is_line)
}

/// The answer on some steps.
fn ask(client: &mut Client, query: &str, options: Options) -> QueryResult {
    let grid = options.grid;
    let seconds = |ms: i64| format!("{}.{:03}", ms / 1000, ms % 1000);
    let (start, end, step) = (seconds(grid.start_ms), seconds(grid.end_ms()), seconds(grid.step_ms));
    let answer = match options.is_instant {
        true => client.ask("/api/v1/query", &[("query", query), ("time", &start)]),
        false => client.ask(
            "/api/v1/query_range",
            &[("query", query), ("start", &start), ("end", &end), ("step", &step)],
        ),
    };
    result_of(&answer)
}

/// Compares the series and label lookups that Grafana uses for variables, right after writing.
fn compare_names(mut clients: [&mut Client; 2], begin_s: i64) {
    let (start, end) = (begin_s.to_string(), (begin_s + 3_600).to_string());
    for path in ["/api/v1/series", "/api/v1/labels"] {
        let [own, other] = clients.each_mut().map(|client| {
            let answer = client.ask(path, &[("match[]", "{job!=''}"), ("start", &start), ("end", &end)]);
            answer["data"].as_array().unwrap().iter().cloned().collect::<HashSet<Value>>()
        });
        assert!(!own.is_empty() && own == other, "{path}: {own:?}\n{other:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Prometheus"]
async fn results_match_prometheus() {
    // The aggregator rejects samples older than a day. Start at a fixed minute, so that subqueries have the same steps
    // on every run, and span two store windows.
    let begin_ms = (SystemClock.now().wall.as_millis() / HOUR_MS - 3) * HOUR_MS + 800_000;
    let (series, cluster) = (demo::series(begin_ms), Cluster::start(programs!()).await);
    let peer = Server::prometheus(cluster.dir(), "", "--web.enable-remote-write-receiver").await;
    let token = cluster.http_token("beside", v1::Role::Operator).await.token;
    let mut ours = Client::with(cluster.ports.http.parse().unwrap(), &token, &series);
    let mut theirs = Client::with(peer.address, "none", &series);
    let begin_s = begin_ms / 1000;
    compare_names([&mut ours, &mut theirs], begin_s);
    let list = format!("let begin = {begin_s}\nlet middle = {}.037\n{QUERIES}", begin_s + 1800);
    let moments = MOMENTS_MS.map(|ms| Options::instant(begin_ms + ms));
    let ranges = RANGES_MS.map(|(start, end, step)| {
        Options::range(Grid::range(begin_ms + start, begin_ms + end, step).unwrap())
    });
    let (mut count, mut wrong) = (0, Vec::new());
    for Asked { text, has_changed } in queries(&list) {
        let mut differs = Vec::new();
        for options in moments.iter().chain(&ranges) {
            let (own, other) = (ask(&mut ours, &text, *options), ask(&mut theirs, &text, *options));
            let has_order = options.is_instant && (text.starts_with("sort") || text.starts_with("topk("));
            if !is_same(&own, &other, has_order) {
                let shown =
                    |reported: &QueryResult| format!("{reported:?}").chars().take(500).collect::<String>();
                let (after_ms, steps) = (options.grid.start_ms - begin_ms, options.grid.count);
                let (own, other) = (shown(&own), shown(&other));
                differs.push(format!(
                    "{text}\n  {steps} steps from {after_ms}\n  ours   {own}\n  theirs {other}"
                ));
            }
        }
        count += 1;
        match (has_changed, differs.is_empty()) {
            (false, false) => wrong.extend(differs),
            (true, true) => wrong.push(format!("{text}\n  is said to have changed, and has not")),
            _ => {}
        }
    }
    println!("{count} queries, {} differences", wrong.len());
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn expands_placeholder_lists() {
    let text = "let a = 1 | 2\nlet b = x\n# no\n$a + $a\n$b $c  ## so\n";
    let one = |text: &str, has_changed| Asked { text: text.to_owned(), has_changed };
    assert_eq!(queries(text), [one("1 + 1", false), one("2 + 2", false), one("x $c", true)]);
}
