//! Compares streamed results and label listings with plain reads, and tests the limits and fallbacks.

mod fold;

use crate::cache::{CachingSource, Held};
use crate::fallback::Fallback;
use crate::resolution::{RequestedResolution, ResolutionSource};
use crate::selector::{Owner, Selector, seen};
use crate::tsdb_source::TsdbSource;
use quorate_common::clock::Clock;
use quorate_common::disk::MemoryDisk;
use quorate_common::model::label::Labels;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesClass, SeriesSpec};
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::quantity::{Period, Size};
use quorate_common::rng::{Rng, SeededRng};
use quorate_promql::cell::{STALE, is_absent};
use quorate_promql::{Budget, Data, Error, Grid, Limits, Options, Overrun, Query, Source, evaluate};
use quorate_tsdb::db::{Config, Db, FileNameRngs};
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Append, Sample, Select, UnframedSample};
use std::cell::Cell;
use std::collections::BTreeSet;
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

fn open(disk: &MemoryDisk, config: Config, seed: u64) -> Db {
    let rngs: FileNameRngs = [seed, seed + 1].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
    let config = Config { reserve: Size::from_bytes(4_096), ..config };
    Db::open_on(Arc::new(disk.clone()), Path::new("d"), config, Arc::new(LastHour), rngs).unwrap().0
}

/// Two writers that share one series, with gaps, resets, NaN and staleness markers. The last two hours are dense.
fn store() -> Db {
    let store = open(&MemoryDisk::default(), Config::default(), 1);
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

/// The number of annotations about retention or rollups, and the fallbacks.
type Notes = (usize, Vec<Fallback>);

/// Returns the result, its notes, and how often the query checked for cancellation.
fn stream(
    store: &Db,
    text: &str,
    options: Options,
    samples_max: usize,
) -> (Result<Rows, Error>, Notes, usize) {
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
    let rows = ask(&source, text, options, &mut budget);
    let fallbacks = source.state.borrow().fallbacks.iter().copied().collect();
    (rows, (source.annotations().len(), fallbacks), checks.get())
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
        assert!(found.unwrap() == expect && notes.0 == 0, "{text} {options:?}");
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
    assert_eq!((found.unwrap().len(), notes), (2, (0, vec![])));
    for (text, samples_max) in [("resets(X)", 20), ("X", 3_000)] {
        let (found, _, checks) = ask(text, samples_max);
        assert!(matches!(found, Err(Error::Overrun(Overrun::Samples(max))) if max == samples_max), "{text}");
        assert!(checks < 8, "{text}: {checks}");
    }
    assert!(ask("X", 4_000).0.is_ok());
    let (found, notes, _) = stream(&store, "rate(x{l='a'}[2h])", at, 5);
    let fallbacks = vec![Fallback::LoadingSampleLimit, Fallback::RollupsSampleLimit];
    assert_eq!((found.unwrap().len(), notes), (1, (1, fallbacks)), "rollups take over");
}

#[test]
fn only_series_with_deleted_samples_fall_back() {
    let (disk, config) = (MemoryDisk::default(), Config::default());
    let store = open(&disk, Config { process: Period::from_secs(48 * 3_600), ..config }, 1);
    // The scrape job is added long after the first rollup.
    for (name, class, first_hour) in [
        ("host", SeriesClass::System, 0),
        ("process", SeriesClass::Process, 0),
        ("job", SeriesClass::Other, 50),
    ] {
        let writer = NodeId(-i64::from(name.as_bytes()[0]));
        let id = store.intern(writer, &quorate_tsdb::owner::series(name.into(), Labels::default()));
        let sample =
            |ms: i64| UnframedSample { id, sample: Sample { at: WallTime(ms * 1_000_000), value: 1.0 } };
        let times = (first_hour * HOUR_MS..END_MS).step_by(HOUR_MS as usize / 2);
        store.put(writer, class, &times.map(sample).collect::<Vec<_>>());
    }
    store.commit().unwrap();
    for turn in 0..12 {
        assert!(store.keep_up(Now { boot: BootTime(turn * 310_000_000_000), ..LastHour.now() }).is_empty());
    }
    drop(store);
    let store = open(&disk, config, 3);
    let before = crate::fallback::counts().map(|(_, count)| count).sum::<u64>();
    let from_rollups = vec![Fallback::LoadingRetention, Fallback::RollupsRetention];
    for (text, first_hour, steps, expect) in [
        ("host", 1, 59, (0, vec![])),
        ("job", 1, 10, (0, vec![])),
        ("process", 13, 47, (0, vec![])),
        ("process", 1, 59, (1, from_rollups)),
        ("count_over_time(process[1h])", 1, 49, (1, vec![])),
        ("max_over_time(host[1h] @ end())", 1, 59, (0, vec![Fallback::LoadingExpression])),
    ] {
        let grid = Grid::range(first_hour * HOUR_MS + 90_000, END_MS, HOUR_MS).unwrap();
        let (found, notes, _) = stream(&store, text, Options::range(grid), 1 << 20);
        let values = found.unwrap().remove(0).1;
        let found = values.into_iter().filter(|bits| !is_absent(f64::from_bits(*bits))).count();
        assert_eq!((found, notes), (steps, expect), "{text} from hour {first_hour}");
    }
    assert!(crate::fallback::counts().map(|(_, count)| count).sum::<u64>() >= before + 3);
}

#[test]
fn label_listing_equals_a_plain_scan() {
    let store = open(&MemoryDisk::default(), Config::default(), 1);
    for n in 0..4_500_i64 {
        let pairs = [
            ("pod", n.to_string()),
            ("hour", (n % 3).to_string()),
            ("team", (n % 7 + n % 3 * 5).to_string()),
        ];
        let labels = Labels::new(pairs.into_iter().take(2 + usize::from(n % 11 > 0))).unwrap();
        let spec = quorate_tsdb::owner::series(["a", "b"][usize::from(n % 7 > 2)].into(), labels);
        let (id, at) = (store.intern(NodeId(-1), &spec), WallTime((57 + n % 3) * HOUR_MS * 1_000_000));
        store.put(
            NodeId(-1),
            SeriesClass::Other,
            &[UnframedSample { id, sample: Sample { at, value: STALE } }],
        );
    }
    store.commit().unwrap();
    for boot in [0, 60_000_000_000].map(BootTime) {
        assert!(store.keep_up(Now { boot, ..LastHour.now() }).is_empty());
    }
    assert!(store.has_many_ended(NodeId(-1)) && store.condition().unwrap().files == 2);
    let (source, all) = (TsdbSource { members: &[], store: &store }, store.find(NodeId(-1), &|_| true));
    let lists: [&[&str]; 6] = [
        &[],
        &["b"],
        &["a{team=~'1.*'}"],
        &["{team='',hour!=''}"],
        &["a{team='5'}", "b{hour!='1'}"],
        &["{__name__=~'b|c'}"],
    ];
    let (owner, mut distinct) = (Owner::Writer(NodeId(-1)), BTreeSet::new());
    for (texts, label) in
        lists.into_iter().flat_map(|list| [None, Some("team"), Some("__name__")].map(|it| (list, it)))
    {
        let selectors: Vec<Selector> = texts.iter().map(|text| Selector::parse(text).unwrap()).collect();
        let listed = |spec: &SeriesSpec| {
            let own = seen(owner, spec).filter(|(name, _)| label.is_none_or(|label| label == name));
            own.map(|(name, value)| label.map_or(&*name, |_| value).to_owned()).collect::<Vec<_>>()
        };
        // All time, a sealed hour, the head, and an hour without samples.
        for hour in [None, Some(57), Some(59), Some(3)] {
            let mut found = BTreeSet::new();
            let span_ms = hour.map(|hour| (hour * HOUR_MS, hour * HOUR_MS + 60_000));
            let mut budget = Budget::new(Limits::default(), &|| None);
            let show = |_: Owner<'_>, spec: &SeriesSpec, _: &mut Budget<'_>| {
                found.extend(listed(spec));
                Ok(())
            };
            source.each_distinct((&selectors, label), span_ms, &mut budget, show).unwrap();
            let wanted = all.iter().filter(|(id, spec)| {
                hour.is_none_or(|hour| 57 + i64::from(id.0) % 3 == hour)
                    && (selectors.is_empty() || selectors.iter().any(|it| it.matches_series(owner, spec)))
            });
            assert_eq!(
                found,
                wanted.flat_map(|(_, spec)| listed(spec)).collect(),
                "{selectors:?} {label:?} {hour:?}"
            );
            distinct.insert(found);
        }
    }
    assert!(distinct.len() > 15, "{}", distinct.len());
}
