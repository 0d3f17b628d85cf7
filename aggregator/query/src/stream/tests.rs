//! Compares streamed results with those from samples in memory, and tests the limits.

use crate::cache::{CachingSource, Held};
use crate::resolution::{RequestedResolution, ResolutionSource};
use crate::tsdb_source::TsdbSource;
use quorate_common::clock::Clock;
use quorate_common::disk::MemoryDisk;
use quorate_common::model::label::Labels;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesClass, SeriesSpec};
use quorate_common::model::time::{Now, WallTime};
use quorate_common::quantity::Size;
use quorate_common::rng::{Rng, SeededRng};
use quorate_promql::cell::STALE;
use quorate_promql::{Budget, Data, Error, Grid, Limits, Options, Overrun, Query, Source, evaluate};
use quorate_tsdb::db::{Config, Db, FileNameRngs};
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Append, Sample, UnframedSample};
use std::cell::Cell;
use std::path::Path;
use std::sync::Arc;

const HOUR_MS: i64 = 3_600_000;
const END_MS: i64 = 60 * HOUR_MS;

/// Stands still within the last hour of samples, which therefore stays in the head.
struct LastHour;

impl Clock for LastHour {
    fn now(&self) -> Now {
        Now { wall: WallTime((END_MS - 1) * 1_000_000), ..Now::default() }
    }
}

/// Two writers that share one series, with gaps, resets, NaN and staleness markers. The last two hours are dense.
fn store() -> Db {
    let rngs: FileNameRngs = [1, 2].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
    let config = Config { reserve: Size::from_bytes(4_096), ..Config::default() };
    let disk = Arc::new(MemoryDisk::default());
    let (store, _) = Db::open_on(disk, Path::new("d"), config, Arc::new(LastHour), rngs).unwrap();
    let mut rng = SeededRng::new(1);
    for (writer, label, shift_ms) in [(-1, "a", 0), (-1, "b", 0), (-1, "c", 7), (-2, "c", 9), (-2, "d", 0)] {
        let metric = Metric { name: "x".into(), kind: MetricKind::Gauge, form: CellForm::Float };
        let id = store
            .intern(NodeId(writer), &SeriesSpec { metric, labels: Labels::new([("l", label)]).unwrap() });
        let dense_ms = END_MS - 2 * HOUR_MS;
        let times = (0..dense_ms).step_by(200_000).chain((dense_ms..END_MS).step_by(10_000));
        let mut total = 0;
        let mut draw = |at_ms: i64| {
            let dice = rng.below(200);
            total = if dice == 0 { 0 } else { total + dice % 7 };
            let value = [STALE, f64::NAN].get(dice as usize / 2).filter(|_| label > "a").copied();
            let at = WallTime((at_ms + shift_ms) * 1_000_000);
            UnframedSample { id, sample: Sample { at, value: value.unwrap_or(total as f64 / 100.0) } }
        };
        let kept = times.filter(|at_ms| label != "d" || (10..30).contains(&(at_ms / HOUR_MS)));
        store.put(NodeId(writer), SeriesClass::Other, &kept.map(&mut draw).collect::<Vec<_>>());
    }
    store.commit().unwrap();
    assert!(store.keep_up(LastHour.now()).is_empty());
    store
}

type Rows = Vec<(String, Vec<u64>)>;

fn ask(source: &dyn Source, text: &str, options: Options, budget: &mut Budget<'_>) -> Result<Rows, Error> {
    let answer = evaluate(&Query::parse(text).unwrap(), source, options, budget)?;
    let Data::Vector(series) = answer.data else { return Ok(Vec::new()) };
    let bits = |values: &[f64]| values.iter().map(|value| value.to_bits()).collect();
    Ok(series.iter().map(|own| (own.labels.to_string(), bits(&own.values))).collect())
}

/// Returns the result, its annotations about rollups, and how often the query checked for cancellation.
fn stream(
    store: &Db,
    text: &str,
    options: Options,
    samples_max: usize,
) -> (Result<Rows, Error>, usize, usize) {
    let (members, held, live) = (Arc::from([]), Held::default(), Live::default());
    let cached = CachingSource {
        stored: TsdbSource { members: &[], store },
        members: &members,
        held: &held,
        live: &live,
    };
    let source = ResolutionSource::new(&cached, RequestedResolution::Auto, (samples_max, 1));
    let checks = Cell::new(0);
    let stop = || {
        checks.set(checks.get() + 1);
        None
    };
    let mut budget = Budget::new(Limits { samples_max, ..Limits::default() }, &stop);
    (ask(&source, text, options, &mut budget), source.annotations().len(), checks.get())
}

#[test]
fn streamed_results_equal_those_from_memory() {
    let (store, mut rng, mut values) = (store(), SeededRng::new(2), 0);
    let functions =
        "rate increase delta irate resets changes deriv avg_over_time max_over_time last_over_time";
    let mut texts: Vec<String> = functions.split(' ').map(|name| format!("{name}(x[R]O)")).collect();
    texts.extend(["xO", "timestamp(xO)", "quantile_over_time(time() % 7 / 7, x[R]O)"].map(String::from));
    texts.extend(["predict_linear(x[R]O, time())", "max_over_time(rate(x[R]O)[1h:7m])"].map(String::from));
    for text in texts.iter().cycle().take(90) {
        let offset = ["", "", " offset 13m", " offset -1h", " @ end()"][rng.below(5) as usize];
        let text = text.replace('R', ["1m", "10m", "3h"][rng.below(3) as usize]).replace('O', offset);
        let step_ms = [5_000, 61_000, 2_400_000, 2 * HOUR_MS][rng.below(4) as usize];
        let end_ms = END_MS - rng.below(HOUR_MS as u64).cast_signed();
        let start_ms = (end_ms - step_ms * [0, 30, 99][rng.below(3) as usize]).max(5 * HOUR_MS);
        let options = Options::range(Grid::range(start_ms, end_ms, step_ms).unwrap());
        let plain = TsdbSource { members: &[], store: &store };
        let expect = ask(&plain, &text, options, &mut Budget::new(Limits::default(), &|| None)).unwrap();
        let (found, notes, _) = stream(&store, &text, options, 1 << 20);
        assert!(found.unwrap() == expect && notes == 0, "{text} {options:?}");
        values += expect.len();
    }
    assert!(values > 200, "{values}");
}

#[test]
fn limit_counts_streamed_samples_at_a_discount_and_refuses_before_reading() {
    let (store, at) = (store(), Options::instant(END_MS));
    // Each of these series has 1,764 samples.
    let ask =
        |text: &str, samples_max| stream(&store, &text.replace('X', "x{l=~'a|b'}[60h]"), at, samples_max);
    let (found, notes, _) = ask("resets(X)", 50);
    assert_eq!((found.unwrap().len(), notes), (2, 0));
    for (text, samples_max) in [("resets(X)", 20), ("X", 3_000)] {
        let (found, _, checks) = ask(text, samples_max);
        assert!(matches!(found, Err(Error::Overrun(Overrun::Samples(max))) if max == samples_max), "{text}");
        assert!(checks < 8, "{text}: {checks}");
    }
    assert!(ask("X", 4_000).0.is_ok());
    let (found, notes, _) = stream(&store, "rate(x{l='a'}[2h])", at, 5);
    assert_eq!((found.unwrap().len(), notes), (1, 1), "rollups take over");
}
