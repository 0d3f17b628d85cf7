//! Tests which ranges are read remotely, against a transport that answers range selectors from memory.

use super::*;
use crate::cache::{CachingSource, Held};
use crate::range::{Aggregate, Reading, RemoteRange};
use crate::resolution::{RequestedResolution, ResolutionSource};
use quorate_common::model::label::Labels;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_promql::{Data, Grid, Limits, Options, Overrun, Query, evaluate};
use quorate_tsdb::latest::Live;
use quorate_tsdb::owner::series;
use quorate_tsdb::{Bucket, Sample, SeriesId};
use serde_json::json;
use std::any::Any;
use std::sync::{Arc, Mutex};

const HOUR_S: i64 = 3_600;
/// The time of the takeover, in seconds.
const TAKEOVER_S: i64 = 1_000 * HOUR_S;

/// The series `x`, whose value is its time in seconds, every 10 s. It overlaps the local samples by a minute.
#[derive(Default)]
struct Remote {
    queries: Mutex<Vec<String>>,
    /// Replaces every response.
    answer: Option<Result<&'static str, RemoteError>>,
    samples_max: Option<usize>,
}

impl Transport for Arc<Remote> {
    fn send(&self, request: ApiRequest, _: &Budget<'_>) -> Result<Vec<u8>, RemoteError> {
        let (query, time) = (&request.parameters[0].1, &request.parameters[1].1);
        self.queries.lock().unwrap().push(query.clone());
        if let Some(answer) = self.answer.clone() {
            return answer.map(Into::into);
        }
        let length_ms: i64 = query.split_once('[').unwrap().1.trim_end_matches("ms]").parse().unwrap();
        let to_ms = (time.parse::<f64>().unwrap() * 1e3) as i64;
        // As in Prometheus 2, both ends are included.
        let times = ((to_ms - length_ms + 999) / 1_000..=to_ms / 1_000).filter(|at| at % 10 == 0);
        let values: Vec<_> = times.map(|at| json!([at, at.to_string()])).collect();
        if self.samples_max.is_some_and(|max| values.len() > max) {
            return Err(RemoteError::TooLarge);
        }
        let result = [json!({"metric": {"__name__": "x", "shard": "a"}, "values": values})];
        Ok(json!({"status": "success", "data": {"result": result}}).to_string().into())
    }
}

/// The same series from a minute before the takeover, as far as it is retained.
struct Local {
    coverage: Coverage,
    retained_s: i64,
}

fn wall(seconds: i64) -> WallTime {
    WallTime(seconds * 1_000_000_000)
}

impl Select for Local {
    fn find(&self, _: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)> {
        let all = [(SeriesId(0), series("x".into(), Labels::default()))];
        all.into_iter().filter(|(_, spec)| matches(spec)).collect()
    }

    fn writers(&self) -> Vec<NodeId> {
        vec![NodeId(-1)]
    }

    fn thinned(&self, resolution: Option<Resolution>) -> WallTime {
        wall(if resolution.is_none() { self.retained_s } else { 0 })
    }

    fn retained(&self, class: SeriesClass) -> WallTime {
        wall(if class == SeriesClass::System { 0 } else { self.retained_s })
    }

    fn attachment(&self) -> Option<&dyn Any> {
        Some(&self.coverage)
    }

    fn samples(&self, _: NodeId, _: &[SeriesId], from: WallTime, to: WallTime) -> Vec<Vec<Sample>> {
        let first = (TAKEOVER_S - 60).max(self.retained_s).max((from.as_millis() + 999) / 1_000);
        let times = (first..=to.as_millis() / 1_000).filter(|at| at % 10 == 0);
        vec![times.map(|at| Sample { at: wall(at), value: at as f64 }).collect()]
    }

    fn rolled(&self, _: NodeId, _: &[SeriesId], _: Resolution, _: WallTime, _: WallTime) -> Vec<Vec<Bucket>> {
        vec![Vec::new()]
    }
}

fn stores(remote: Remote, reads_recent: bool) -> (Local, Arc<Remote>) {
    let remote = Arc::new(remote);
    let store =
        RemoteStore::new(Box::new(remote.clone()), [("shard".into(), "a".into())].into(), reads_recent);
    (
        Local { coverage: Coverage { since: Some(wall(TAKEOVER_S)), remote: Some(store) }, retained_s: 0 },
        remote,
    )
}

/// The values of all series, and the warnings.
fn ask(
    store: &Local,
    text: &str,
    options: Options,
    budget: &mut Budget<'_>,
) -> Result<(Vec<f64>, String), Error> {
    let (members, held, live) = (Arc::from([]), Held::default(), Live::default());
    let stored = TsdbSource { members: &members, store };
    let cached = CachingSource { stored, members: &members, held: &held, live: &live };
    let source =
        ResolutionSource::new(&cached, RequestedResolution::Auto, (Limits::default().samples_max, 1));
    let Data::Vector(series) = evaluate(&Query::parse(text)?, &source, options, budget)?.data else {
        panic!()
    };
    Ok((series.into_iter().flat_map(|series| series.values).collect(), source.warnings().join("\n")))
}

fn budget() -> Budget<'static> {
    Budget::new(Limits::default(), &|| None)
}

fn instant(store: &Local, text: &str, at_s: i64) -> (Vec<f64>, String) {
    ask(store, text, Options::instant(at_s * 1_000), &mut budget()).unwrap()
}

#[test]
fn merges_before_the_takeover_and_stays_local_after_it() {
    let (store, remote) = stores(Remote::default(), false);
    assert_eq!(instant(&store, "count_over_time(x[1h])", TAKEOVER_S + HOUR_S), (vec![360.0], String::new()));
    assert_eq!(remote.queries.lock().unwrap().len(), 0);
    for (text, expect) in [("count_over_time(x[1d])", 8_640.0), ("rate(x[1h])", 1.0), ("resets(x[1h])", 0.0)]
    {
        assert_eq!(instant(&store, text, TAKEOVER_S + 100), (vec![expect], String::new()), "{text}");
    }
    assert_eq!(instant(&store, "x", 5_005).0, [5_000.0]);
    assert!(
        remote.queries.lock().unwrap().iter().all(|query| query.starts_with(r#"{__name__="x",shard="a"}["#))
    );
    assert!(store.coverage.remote.unwrap().requests()[0].1 <= 12, "slices grow");
}

#[test]
fn reads_only_the_windows_of_sparse_steps() {
    let (store, remote) = stores(Remote::default(), false);
    let grid =
        Grid::range((TAKEOVER_S - 3 * HOUR_S) * 1_000, (TAKEOVER_S + HOUR_S) * 1_000, 3_600_000).unwrap();
    let (values, _) = ask(&store, "x", Options::range(grid), &mut budget()).unwrap();
    assert_eq!(values, grid.times().map(|ms| ms as f64 / 1e3).collect::<Vec<_>>());
    assert_eq!(remote.queries.lock().unwrap().len(), 4);
}

#[test]
fn large_responses_are_split() {
    let (store, _) = stores(Remote { samples_max: Some(20), ..Remote::default() }, false);
    assert_eq!(instant(&store, "count_over_time(x[1h])", TAKEOVER_S), (vec![360.0], String::new()));
}

#[test]
fn retention_classes_and_rollups_decide_the_remote_part() {
    let retained_s = TAKEOVER_S + 100 * HOUR_S;
    let store = Local { retained_s, ..stores(Remote::default(), false).0 };
    let end = |name: &str, from_s: i64, rollups| {
        let (selection, _) = Query::parse(name).unwrap().selections().remove(0);
        let stored = TsdbSource { members: &[], store: &store };
        let part =
            stored.remote_part(Some(&selection), (from_s * 1_000, i64::MAX), (Extent::Missing, rollups));
        part.map(|part| (part.span_ms.1 + 1) / 1_000)
    };
    let (host, minutes) = (catalog::CPU_SECONDS.name, Some(Resolution::Minute));
    assert_eq!([end("x", retained_s, None), end("x", retained_s - 1, None)], [None, Some(retained_s)]);
    assert_eq!([end(host, TAKEOVER_S, None), end(host, TAKEOVER_S - 1, None)], [None, Some(TAKEOVER_S)]);
    assert_eq!([end("x", TAKEOVER_S, minutes), end("x", TAKEOVER_S - 1, minutes)], [None, Some(retained_s)]);
}

#[test]
fn read_recent_reads_every_range() {
    let (store, remote) = stores(Remote::default(), true);
    assert_eq!(instant(&store, "count_over_time(x[1m])", TAKEOVER_S + HOUR_S).0, [6.0]);
    assert_eq!(remote.queries.lock().unwrap().len(), 1);
}

#[test]
fn failures_give_the_local_answer_with_a_warning() {
    for (answer, expect) in [
        (Err(RemoteError::Failed("connection refused".into())), "connection refused"),
        (Err(RemoteError::TooLarge), "select fewer series"),
        (Ok("<html>"), "check `remote_read.url`"),
        (Ok(r#"{"data":{"result":[]},"isPartial":true}"#), "only a part"),
        (Ok(r#"{"data":{"result":[]},"warnings":["store\u001b down"]}"#), "down"),
    ] {
        let (store, _) = stores(Remote { answer: Some(answer), ..Remote::default() }, false);
        let (values, warning) = instant(&store, "count_over_time(x[1h])", TAKEOVER_S);
        assert_eq!(values, [7.0]);
        assert!(warning.contains(expect) && !warning.contains('\x1b'), "{warning}");
        assert!(matches!(store.coverage.remote.unwrap().requests(), [("success", 0), ("error", 1..)]));
    }
    let store = Local { coverage: Coverage { since: Some(wall(TAKEOVER_S)), remote: None }, retained_s: 0 };
    assert!(instant(&store, "rate(x[1h])", TAKEOVER_S).1.contains("`[remote_read]` is not configured"));
    assert_eq!(instant(&store, "x", TAKEOVER_S + 1).1, "");
}

#[test]
fn nan_ends_a_series() {
    let answer =
        r#"{"data":{"result":[{"metric":{"__name__":"x"},"values":[[5000,"+Inf"],[5010.5,"NaN"]]}]}}"#;
    let (store, _) = stores(Remote { answer: Some(Ok(answer)), ..Remote::default() }, false);
    assert_eq!([instant(&store, "x", 5_010).0, instant(&store, "x", 5_011).0], [vec![f64::INFINITY], vec![]]);
}

#[test]
fn limits_apply_to_remote_samples() {
    let (store, remote) = stores(Remote::default(), false);
    let overrun = |mut budget| match ask(&store, "changes(x[1h])", Options::instant(9_000_000), &mut budget) {
        Err(Error::Overrun(overrun)) => overrun,
        other => panic!("{other:?}"),
    };
    assert_eq!(overrun(budget().in_memory()), Overrun::Absent);
    assert_eq!(remote.queries.lock().unwrap().len(), 0);
    let limited =
        |samples_max, bytes_max| Budget::new(Limits { samples_max, bytes_max, series_max: 9 }, &|| None);
    assert_eq!(overrun(limited(300, 1 << 20)), Overrun::Samples(300));
    assert_eq!(overrun(limited(1_000, 4_000)), Overrun::Bytes(4_000));
    let at = Options::instant(TAKEOVER_S * 1_000);
    let (values, warning) = ask(&store, "max_over_time(x[1d])", at, &mut limited(300, 1 << 20)).unwrap();
    assert!(values == [TAKEOVER_S as f64] && warning.contains("too many samples"), "{values:?} {warning}");
}

#[test]
fn range_reads_compute_rollups_from_samples() {
    let (store, _) = stores(Remote::default(), false);
    let (stored, selector) = (TsdbSource { members: &[], store: &store }, &Selector::parse("x").unwrap());
    let grid = Grid::range((TAKEOVER_S - 120) * 1_000, TAKEOVER_S * 1_000, 120_000).unwrap();
    let offsets = |reading| {
        let series = RemoteRange { stored, selector, grid, reading }.read(&mut budget()).unwrap().unwrap();
        series[0].1.iter().map(|point| point.value - TAKEOVER_S as f64).collect::<Vec<_>>()
    };
    assert_eq!(offsets(Reading::Samples), [-120.0, 0.0]);
    assert_eq!(offsets(Reading::Buckets(Resolution::Minute, Aggregate::Min)), [-230.0, -110.0]);
    assert_eq!(offsets(Reading::Buckets(Resolution::Minute, Aggregate::Avg)), [-175.0, -55.0]);
}
