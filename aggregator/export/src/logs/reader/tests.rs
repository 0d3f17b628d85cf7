//! Paging and limits, against a Loki in memory that has the error messages of the real one.

use super::*;
use serde_json::json;
use std::collections::HashMap;

const DAY_NS: i64 = 24 * 3_600_000_000_000;

/// The number and time of each line.
type Numbered = Vec<(usize, i64)>;

#[derive(Clone)]
struct Loki {
    /// The node, time and text of each line.
    lines: Vec<(&'static str, i64, String)>,
    lines_max: usize,
    length_ns_max: i64,
    /// A response with more lines is too large.
    response_lines_max: usize,
}

impl Loki {
    fn new(lines: impl IntoIterator<Item = (&'static str, i64)>) -> Loki {
        let lines =
            lines.into_iter().enumerate().map(|(number, (node, at_ns))| (node, at_ns, number.to_string()));
        Loki {
            lines: lines.collect(),
            lines_max: 10,
            length_ns_max: i64::MAX,
            response_lines_max: usize::MAX,
        }
    }

    /// Every line that paging returns, and the warnings.
    fn read(&self, direction: Direction) -> Result<(Numbered, Vec<String>), String> {
        let reader = LokiReader::with_transport(Box::new(self.clone()), Pairs::new());
        let mut scan = Scan { direction, ..Scan::new(&|_| true, 0..30 * DAY_NS) };
        let (mut lines, mut warnings) = (Vec::new(), Vec::new());
        while !scan.range.is_empty() {
            let page = reader.page(&[job()], &scan, &|| false)?;
            assert!(page.rest.end - page.rest.start < scan.range.end - scan.range.start);
            lines.extend(page.batch.entries().map(|(_, entry)| (entry.line.parse().unwrap(), entry.at_ns)));
            warnings.extend(page.warnings);
            scan.range = page.rest;
        }
        lines.sort_unstable();
        Ok((lines, warnings))
    }

    fn check_all_lines_once(&self) {
        let expect: Vec<_> = self.lines.iter().map(|(_, at_ns, _)| *at_ns).enumerate().collect();
        for direction in [Direction::Forward, Direction::Backward] {
            assert_eq!(self.read(direction), Ok((expect.clone(), Vec::new())), "{direction:?}");
        }
    }
}

impl Transport for Loki {
    fn send(&self, request: ApiRequest, _: &Budget<'_>) -> Result<Vec<u8>, RemoteError> {
        let parameters: HashMap<_, _> = request.parameters.into_iter().collect();
        let [start, end] = ["start", "end"].map(|name| parameters[name].parse::<i64>().unwrap());
        if end - start > self.length_ns_max {
            return Err(RemoteError::Failed(
                "the query time range exceeds the limit (query length: 1h)".into(),
            ));
        }
        let labels = |node| json!({"job": "app", "node": node, "service_name": "app"});
        let mut lines: Vec<_> = self.lines.iter().filter(|line| (start..end).contains(&line.1)).collect();
        if request.path == ["series"] {
            let data: Vec<_> = lines.iter().map(|line| labels(line.0)).collect();
            return Ok(json!({"status": "success", "data": data}).to_string().into());
        }
        let (limit, max) = (parameters["limit"].parse::<usize>().unwrap(), self.lines_max);
        if limit > max {
            return Err(RemoteError::Failed(format!(
                "max entries limit per query exceeded, limit > max_entries_limit_per_query ({limit} > {max})"
            )));
        }
        lines.retain(|line| selects(&parameters["query"], &labels(line.0)));
        lines.sort_by_key(|line| line.1);
        if parameters["direction"] == "backward" {
            lines.reverse();
        }
        lines.truncate(limit);
        if lines.len() > self.response_lines_max {
            return Err(RemoteError::TooLarge);
        }
        let stream = |(node, at_ns, text): &(_, i64, _)| json!({"stream": labels(*node), "values": [[at_ns.to_string(), text, {}]]});
        let result: Vec<_> = lines.into_iter().map(stream).collect();
        Ok(json!({"status": "success", "data": {"result": result}}).to_string().into())
    }
}

/// Evaluates matchers whose patterns are alternatives of plain words.
fn selects(selector: &str, labels: &serde_json::Value) -> bool {
    selector.trim_matches(['{', '}']).split(", ").all(|matcher| {
        let (left, words) = matcher.trim_end_matches('"').split_once('"').unwrap();
        let value = &labels[left.trim_end_matches(['=', '!', '~'])];
        words.split('|').any(|word| value == word) != left.contains('!')
    })
}

fn job() -> LabelMatcher {
    LabelMatcher::new("job".into(), "app".into(), None, false)
}

#[test]
fn pages_do_not_cut_a_timestamp() {
    Loki::new((0..100).map(|number| ("a", number / 7))).check_all_lines_once();
}

#[test]
fn a_timestamp_that_fills_a_page_is_read_by_stream() {
    let crowded = (0..45).map(|number| (["a", "b", "c", "d", "e"][number % 5], 5));
    Loki::new(crowded.chain([("a", 4), ("a", 6)])).check_all_lines_once();
}

#[test]
fn a_stream_that_fills_a_page_with_one_timestamp_gets_a_warning() {
    let (lines, warnings) =
        Loki::new([("a", 5); 12].into_iter().chain([("a", 6)])).read(Direction::Forward).unwrap();
    assert_eq!((lines.len(), lines.last()), (11, Some(&(12, 6))));
    assert!(matches!(&warnings[..], [one] if one.contains("Loki has more with that time")), "{warnings:?}");
}

#[test]
fn requests_shrink_to_the_limits_of_length_and_size() {
    let loki = Loki::new((0..290).map(|number| (if number < 289 { "a" } else { "z" }, number * DAY_NS / 10)));
    let loki = Loki { lines_max: 5_000, length_ns_max: 2 * DAY_NS, response_lines_max: 5, ..loki };
    loki.check_all_lines_once();
    let streams =
        LokiReader::with_transport(Box::new(loki.clone()), Pairs::new()).streams(&[job()], 0..30 * DAY_NS);
    assert_eq!(
        streams.unwrap(),
        ["a", "z"]
            .map(|node| Labels::new([("job", "app"), ("node", node), ("service_name", "app")]).unwrap())
    );
    let error = Loki { response_lines_max: 0, ..loki }.read(Direction::Forward).unwrap_err();
    assert_eq!(error, "the response is larger than the limit");
}

#[test]
fn lines_are_restored_as_they_were_stored() {
    let own =
        json!({"quorate_labels": r#"["job","k8s.pod","site"]"#, "detected_level": "error", "trace": "7"});
    let stream = |shard: &str, values| {
        let labels =
            json!({"job": "a", "k8s_pod": "p", "site": "eu", "service_name": "a", "__stream_shard__": shard});
        json!({"stream": labels, "values": values})
    };
    let repeat = json!({"structuredMetadata": {"quorate_repeat": "1"}});
    let result = [
        stream("0", json!([["1", "own", {"structuredMetadata": own}], ["2", "x", {}], ["2", "x", repeat]])),
        stream("1", json!([["2", "x"]])),
    ];
    let body = json!({"status": "success", "warnings": ["a\nb"], "data": {"result": result}}).to_string();
    let (rows, warnings) = response::rows(body.as_bytes()).unwrap();
    let batch = response::restore(&rows, &[("site".to_owned(), "eu".to_owned())].into());
    let found: Vec<_> = batch
        .entries()
        .map(|(stream, it)| (&batch.streams()[stream], it.level.name(), it.metadata.iter().count()))
        .collect();
    let own = Labels::new([("job", "a"), ("k8s.pod", "p"), ("site", "eu")]).unwrap();
    let plain = Labels::new([("job", "a"), ("k8s_pod", "p"), ("service_name", "a")]).unwrap();
    assert_eq!(found, [(&own, "error", 1), (&plain, "unknown", 0), (&plain, "unknown", 0)]);
    assert_eq!(warnings, ["Loki warns: a b"]);
    assert!(response::rows(b"<html>").is_err_and(|error| error.ends_with("check `remote_read_logs.url`")));
}

#[test]
fn base_url_keeps_a_prefix_and_needs_lokis_path() {
    let urls = ["http://a:3100/loki/api/v1/push", "https://a/x/loki/api/v1/push/?b=c", "http://a/push"];
    let expect = [Some("http://a:3100/"), Some("https://a/x?b=c"), None];
    assert_eq!(urls.map(LokiReader::base_url), expect.map(|url| url.map(str::to_owned)));
}
