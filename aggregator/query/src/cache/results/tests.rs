//! Compares cached results with plain evaluations while a real store changes.

use super::*;
use crate::cache::{CachingSource, Held};
use crate::remote::Coverage;
use crate::resolution::RequestedResolution;
use crate::tsdb_source::TsdbSource;
use quorate_common::clock::Clock;
use quorate_common::disk::{Disk, MemoryDisk};
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Member, MemberRole, NodeId};
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::quantity::{Period, Size};
use quorate_common::rng::{Rng, SeededRng};
use quorate_promql::cell::{STALE, is_absent};
use quorate_promql::{Limits, Notes, Options, Query, evaluate};
use quorate_tsdb::db::{Config, Db, FileNameRngs};
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Append, Sample, Select, UnframedSample};
use std::path::Path;

const MINUTE_MS: i64 = 60_000;
const STEP_MS: i64 = 5 * MINUTE_MS;
const QUERIES: [&str; 19] = [
    "x",
    "sum by (zone) (rate(x[20m]))",
    "rate(x{a='3'}[20m])",
    "count_over_time(x[12m] offset 17m)",
    "x offset -11m",
    "max_over_time(sum(x offset 3m)[30m:4m] offset -7m)",
    "topk(1, group by (b) (x))",
    "absent(x{a='3'})",
    "x - x @ end()",
    "x + scalar(count(x offset 1h))",
    "quantile(scalar(max(x)) / 95, x)",
    "sum_over_time(x[10m:5m] @ start())",
    "sum_over_time(sum by (b) (x)[40m:7m]) - sum_over_time(max by (b) (x)[40m:7m])",
    "last_over_time((x > 50 unless x offset 5m > 70)[25m:3m])",
    "count_over_time((x > 50 or vector(0))[20m:2m])",
    "max_over_time(min_over_time(sum(rate(x[20m]))[15m:5m])[30m:10m])",
    "last_over_time((x > 60 or -x)[3m:3m])",
    "count_over_time(sort_desc(x > 30)[1h:5m])",
    "count_over_time(topk(1, count_values('v', x))[1h:5m])",
];
/// Queries in which one operand makes a part of the other irrelevant.
const SKIPPING: [&str; 13] = [
    "x{a='1'} and on (b) (x{a='1'} * on (b) (label_replace(x{a!='3'}, 'c', '1', '', '') unless on (b) x{b='0'}))",
    "x > 80 and deriv(x[20m]) < 0",
    "predict_linear(x[20m], 60) > 40 and x > 80 and on (b) x < 50",
    "x > 70 unless on (b) sum by (b) (x) > 150",
    "x > 70 and ignoring (a) max without (a) (x offset 5m) > 50",
    "x{a='1'} > 50 and on (a) topk(2, x)",
    "x{a='1'} > 50 and on (a) (x > on (b) group_left avg by (b) (x))",
    "x{a='1'} and on (a) label_replace(x{a='2'}, 'a', '1', '', '') > 50",
    "x{a='0'} > 30 and on (zone, node) (x unless x offset 5m > 50)",
    "x{a='1'} > 50 and on (a) x > scalar(avg(x))",
    "(x > 80 and x offset 5m > 20) or x offset 10m",
    "(x > 100) * on (a) x + scalar(sum(x))",
    "x > 80 and max_over_time((x - on (b) group_left min by (b) (x))[20m:5m]) > 30",
];

#[derive(Default)]
struct TestClock(AtomicU64);

impl Clock for TestClock {
    fn now(&self) -> Now {
        let ns = self.0.load(Ordering::Relaxed) * 1_000_000;
        Now { boot: BootTime(ns), wall: WallTime(ns.cast_signed()) }
    }
}

fn members(zone: i64) -> Arc<[Member]> {
    let (name, cluster, role) = ("n1".parse().unwrap(), "c".into(), MemberRole::Voter);
    let zone = Some(zone.to_string().into());
    [Member { id: NodeId(1), name, cluster, role, zone, weight: 1, maintenance: None, barred: None }].into()
}

fn open(disk: Arc<MemoryDisk>, clock: Arc<TestClock>, retention_s: u64) -> Db {
    let rngs: FileNameRngs = [1, 2].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
    let (other, reserve) = (Period::from_secs(retention_s), Size::from_bytes(4_096));
    let config = Config { other, reserve, ..Config::default() };
    Db::open_on(disk, Path::new("d"), config, clock, rngs).unwrap().0
}

fn write(store: &Db, series: u64, at_ms: i64, value: f64) {
    let labels = Labels::new([("a", series.to_string()), ("b", (series % 2).to_string())]).unwrap();
    let owner = NodeId(if series == 0 { 1 } else { -1 });
    let id = store.intern(owner, &quorate_tsdb::owner::series("x".into(), labels));
    let sample = Sample { at: WallTime(at_ms * 1_000_000), value };
    store.put(owner, SeriesClass::Other, &[UnframedSample { id, sample }]);
}

/// The result and its annotations as text.
fn ask(cache: Option<&ResultCache>, store: &Db, members: &Arc<[Member]>, text: &str, grid: Grid) -> String {
    let (answer, notes) = answer(cache, store, members, text, grid);
    format!("{:?} {notes:?} {:?}", answer.notes, rows(&answer.data))
}

fn answer(
    cache: Option<&ResultCache>,
    store: &Db,
    members: &Arc<[Member]>,
    text: &str,
    grid: Grid,
) -> (Answer, Notes) {
    Reader { cache, ..Reader::of(store, members) }.answer(text, grid, &Held::disabled()).unwrap()
}

struct Reader<'a> {
    store: &'a Db,
    members: &'a Arc<[Member]>,
    cache: Option<&'a ResultCache>,
    resolution: RequestedResolution,
    /// What is left of the limit on samples.
    samples_max: usize,
}

impl<'a> Reader<'a> {
    fn of(store: &'a Db, members: &'a Arc<[Member]>) -> Reader<'a> {
        let samples_max = Limits::default().samples_max;
        Reader { store, members, cache: None, resolution: RequestedResolution::Auto, samples_max }
    }

    fn answer(&self, text: &str, grid: Grid, held: &Held) -> Result<(Answer, Notes), Error> {
        let Reader { store, members, cache, resolution, samples_max } = *self;
        let query = Query::parse(text).unwrap();
        let limits = Limits::default();
        let live = Live::default();

        let request = PromqlRequest::new(text, &query, options(grid), resolution, limits);
        let source = CachingSource { stored: TsdbSource { members, store }, members, held, live: &live };
        let budget = &mut Budget::new(limits, &|| None);
        budget.read(limits.samples_max - samples_max).unwrap();
        match cache {
            Some(cache) => cache.evaluate_promql(&request, &source, budget),
            None => request.evaluate(&source, budget),
        }
    }
}

fn options(grid: Grid) -> Options {
    if grid.count == 1 { Options::instant(grid.start_ms) } else { Options::range(grid) }
}

fn rows(data: &Data) -> Vec<String> {
    let Data::Vector(series) = data else { panic!("{data:?}") };
    let shown = |value: &f64| if is_absent(*value) { " _".to_owned() } else { format!(" {}", *value as f32) };
    series.iter().map(|it| it.labels.to_string() + &it.values.iter().map(shown).collect::<String>()).collect()
}

/// Calls `check` after each step of seeded writes, some of them late, with a range and an instant to query.
fn while_changing(seed: u64, retention_s: u64, mut check: impl FnMut(&Db, &Arc<[Member]>, Grid)) {
    let (clock, mut rng) = (Arc::new(TestClock::default()), SeededRng::new(seed));
    let store = open(Arc::default(), clock.clone(), retention_s);
    let mut nodes = members(0);
    for now_ms in (250..340).map(|step| step * STEP_MS) {
        clock.0.store(now_ms.cast_unsigned(), Ordering::Relaxed);
        for series in [0, 1, 2, rng.below(4)] {
            let age_ms = if rng.below(6) == 0 { rng.below(150) * 60_000 } else { rng.below(300_000) };
            let value = if rng.below(9) == 0 { STALE } else { rng.below(100) as f64 };
            write(&store, series, now_ms - age_ms.cast_signed(), value);
        }
        match rng.below(30) {
            0 => store.forget(NodeId(1)),
            1 => nodes = members(now_ms),
            _ => {}
        }
        store.commit().unwrap();
        assert!(store.keep_up(clock.now()).is_empty());

        let start_ms = now_ms - (27 + rng.below(4).cast_signed()) * STEP_MS;
        check(&store, &nodes, Grid { start_ms, step_ms: STEP_MS, count: 29 + rng.below(2) as usize });
        check(&store, &nodes, Grid::instant(now_ms - rng.below(60_000).cast_signed()));
    }
    assert_eq!(store.deleted_until() > WallTime(0), retention_s == 3_600);
}

#[test]
fn cached_results_equal_plain_ones() {
    for (seed, retention_s) in [(1, 86_400), (2, 3_600)] {
        let (cache, hits) = (ResultCache::default(), HITS.load(Ordering::Relaxed));
        while_changing(seed, retention_s, |store, nodes, grid| {
            for text in QUERIES {
                let [cached, plain] = [Some(&cache), None].map(|cache| ask(cache, store, nodes, text, grid));
                assert_eq!(cached, plain, "seed {seed}: {text} at {grid:?}");
            }
        });
        assert!(HITS.load(Ordering::Relaxed) > hits + 3_000);
    }
}

#[test]
fn skipping_changes_no_value() {
    let (cache, mut with_values) = (ResultCache::default(), std::collections::BTreeSet::new());
    while_changing(3, 86_400, |store, members, grid| {
        for text in SKIPPING {
            let (query, budget) =
                (Query::parse(text).unwrap(), &mut Budget::new(Limits::default(), &|| None));
            let whole = evaluate(&query, &TsdbSource { members, store }, options(grid), budget).unwrap();
            let (skipped, _) = answer(Some(&cache), store, members, text, grid);
            assert_eq!(rows(&skipped.data), rows(&whole.data), "{text} at {grid:?}");
            if !rows(&whole.data).is_empty() {
                with_values.insert(text);
            }
        }
    });
    assert_eq!(with_values.len(), SKIPPING.len() - 1, "only `x > 100` is always empty");
}

/// Evaluates a query within a limit on the samples that it reads.
fn within(cache: &ResultCache, store: &Db, text: &str, grid: Grid, samples_max: usize) -> Result<(), Error> {
    let members = members(0);
    let resolution = RequestedResolution::Samples;
    let reader = Reader { cache: Some(cache), resolution, samples_max, ..Reader::of(store, &members) };
    reader.answer(text, grid, &Held::disabled()).map(drop)
}

#[test]
fn cached_samples_change_no_value() {
    let cache = ResultCache::default();
    let held = Held::default();
    while_changing(4, 86_400, |store, members, grid| {
        let reader = Reader { cache: Some(&cache), ..Reader::of(store, members) };
        for text in QUERIES.into_iter().chain(SKIPPING) {
            let (cached, _) = reader.answer(text, grid, &held).unwrap();
            let (plain, _) = answer(None, store, members, text, grid);
            assert_eq!(rows(&cached.data), rows(&plain.data), "{text} at {grid:?}");
        }
    });
}

#[test]
fn written_series_are_streamed_until_requests_repeat() {
    let store = filled(Arc::default());
    let members = members(0);
    let held = Held::default();
    for (series, step) in (1..40).flat_map(|series| (250..310).map(move |step| (series, step))) {
        write(&store, series, step * STEP_MS, 1.0);
    }

    // Only a stream fits this limit, since its samples count at a discount.
    let resolution = RequestedResolution::Samples;
    let reader = Reader { resolution, samples_max: 20, ..Reader::of(&store, &members) };
    let instant = Grid::instant(300 * STEP_MS);
    assert_eq!(rows(&reader.answer("x{a!='0'}", instant, &Held::disabled()).unwrap().0.data).len(), 39);

    let grid = Grid { start_ms: 260 * STEP_MS, step_ms: STEP_MS, count: 40 };
    let streamed = (0..20).take_while(|_| reader.answer("rate(x{a!='0'}[10m])", grid, &held).is_ok());
    assert_eq!(streamed.count(), 6, "the seventh request fills the sample cache");
}

#[test]
fn a_repeated_subquery_reads_no_samples() {
    let (cache, store) = (ResultCache::default(), filled(Arc::default()));
    let ask = |at_ms, samples_max| {
        within(&cache, &store, "max_over_time(sum(x)[2h:10m])", Grid::instant(at_ms), samples_max)
    };
    assert!(ask(300 * STEP_MS, 0).is_err());
    ask(300 * STEP_MS, 1_000).unwrap();
    ask(301 * STEP_MS, 0).unwrap();
}

#[test]
fn reads_only_the_series_that_can_match() {
    let (cache, store) = (ResultCache::default(), filled(Arc::default()));
    for (series, step) in (1..40).flat_map(|series| (250..310).map(move |step| (series, step))) {
        write(&store, series, step * STEP_MS, 1.0);
    }

    let ask =
        |text| within(&cache, &store, text, Grid { start_ms: 260 * STEP_MS, step_ms: STEP_MS, count: 40 }, 5);
    assert!(ask("x{a='7'} or deriv(x[20m])").is_err());
    ask("x{a='7'} and deriv(x[20m])").unwrap();
    ask("deriv(x[20m]) and x{a='7'} > 0").unwrap();
    ask("(x{a='7'} > 1) / deriv(x[20m])").unwrap();
}

#[test]
fn matches_a_renamed_label_that_clashes_with_a_stored_one() {
    let store = filled(Arc::default());
    let labels = Labels::new([("node", "renamed"), ("exported_node", "stored")]).unwrap();
    let id = store.intern(NodeId(1), &quorate_tsdb::owner::series("y".into(), labels));
    let sample = Sample { at: WallTime(309 * STEP_MS * 1_000_000), value: 1.0 };
    store.put(NodeId(1), SeriesClass::Other, &[UnframedSample { id, sample }]);

    let grid = Grid { start_ms: 308 * STEP_MS, step_ms: STEP_MS, count: 2 };
    let [alone, matched] =
        ["y", "y and y"].map(|text| rows(&answer(None, &store, &members(0), text, grid).0.data));
    assert!(matches!(&*alone, [only] if only.contains("renamed") && only.contains("stored")), "{alone:?}");
    assert_eq!(matched, alone);
}

#[test]
fn sorting_in_a_subquery_keeps_a_series_that_begins_later() {
    let store = filled(Arc::default());
    let text = "count_over_time(sort(x)[2h:5m])";
    let (answer, _) = answer(None, &store, &members(0), text, Grid::instant(259 * STEP_MS));
    assert!(matches!(&*rows(&answer.data), [only] if only.ends_with("} 10")), "{answer:?}");
}

#[test]
fn a_subquery_joins_both_sides_of_or() {
    let store = filled(Arc::default());
    let text = "count_over_time((sum(x and on () vector(time() % 600) == 0) or vector(0))[1h:5m])";
    let (answer, _) = answer(None, &store, &members(0), text, Grid::instant(300 * STEP_MS));
    assert_eq!(rows(&answer.data), ["{} 12"]);
}

/// A store with a sample at each of the steps 250 to 309, of which the older ones are in blocks.
fn filled(disk: Arc<MemoryDisk>) -> Db {
    let clock = Arc::new(TestClock::default());
    let store = open(disk, clock.clone(), 86_400);
    for now_ms in (250..310).map(|step| step * STEP_MS) {
        clock.0.store(now_ms.cast_unsigned(), Ordering::Relaxed);
        write(&store, 0, now_ms, 1.0);
        store.commit().unwrap();
        assert!(store.keep_up(clock.now()).is_empty());
    }
    store
}

/// The cached and the plain result of 40 steps.
fn refresh(cache: &ResultCache, store: &Db, first_step: i64) -> [String; 2] {
    let grid = Grid { start_ms: first_step * STEP_MS, step_ms: STEP_MS, count: 40 };
    [Some(cache), None].map(|cache| ask(cache, store, &members(0), "count_over_time(x[10m])", grid))
}

#[test]
fn does_not_cache_a_range_before_a_takeover() {
    let (cache, store) = (ResultCache::default(), filled(Arc::default()));
    store.attach(Coverage { since: Some(WallTime(260 * STEP_MS * 1_000_000)), remote: None });
    for (first_step, entries) in [(255, 0), (265, 1), (266, 1), (258, 0), (267, 1)] {
        let [cached, plain] = refresh(&cache, &store, first_step);
        assert_eq!((cached, cache.lock().results.len()), (plain, entries), "{first_step}");
    }
}

#[test]
fn does_not_cache_the_gap_of_a_corrupt_block() {
    let disk = Arc::new(MemoryDisk::default());
    let (cache, store) = (ResultCache::default(), filled(disk.clone()));
    let (names, mut blocks) = (disk.list(Path::new("d")).unwrap(), Vec::new());
    for name in names.iter().filter(|name| name.to_string_lossy().starts_with("chunks-")) {
        let path = Path::new("d").join(name);
        let content = disk.read(&path, u64::MAX).unwrap();
        disk.write_atomic(&path, &vec![0; content.len()]).unwrap();
        blocks.push((path, content));
    }
    let [damaged, plain] = refresh(&cache, &store, 255);
    assert_eq!(damaged, plain);
    assert!(store.unread() > 0 && cache.lock().results.is_empty());

    blocks.iter().for_each(|(path, content)| disk.write_atomic(path, content).unwrap());
    let [repaired, plain] = refresh(&cache, &store, 255);
    assert_eq!(repaired, plain);
    assert_ne!(repaired, damaged);
}

#[test]
fn a_write_during_refreshes_shows_in_the_next_one() {
    let (cache, store) = (ResultCache::default(), filled(Arc::default()));
    for round in 1..40_i64 {
        std::thread::scope(|scope| {
            scope.spawn(|| refresh(&cache, &store, 269));
            scope.spawn(|| refresh(&cache, &store, 270));
            for step in (270 + round % 7..309).step_by(7) {
                write(&store, round.cast_unsigned() % 9, step * STEP_MS + round, 1.0);
                std::thread::yield_now();
            }
        });
        assert_eq!(cache.lock().results.len(), 1);
        let [cached, plain] = refresh(&cache, &store, 270);
        assert_eq!(cached, plain, "round {round}");
    }
}

/// The first step and the length of each part that is computed for 100 steps. Step 60 causes an annotation.
fn computed(
    cache: &ResultCache,
    query: &str,
    start_ms: i64,
    stale: Option<RangeInclusive<i64>>,
) -> Vec<(i64, usize)> {
    let (stale_since, mut parts) = (|_: &u8| Vec::from_iter(stale.clone()), Vec::new());
    let lookup = Lookup::new(query.to_owned(), Grid { start_ms, step_ms: 1, count: 100 }, 0, &stale_since);
    let answer = cache.evaluate(lookup, &mut Budget::new(Limits::default(), &|| None), |grid, _| {
        parts.push((grid.start_ms, grid.count));
        let infos = grid.times().filter(|at_ms| *at_ms == 60).map(|_| "odd".to_owned()).collect();
        let notes = Notes { infos, ..Notes::default() };
        Ok((Answer { data: Data::Vector(Vec::new()), notes, histograms: Default::default() }, true))
    });
    assert_eq!(answer.unwrap().notes.infos.len(), usize::from(start_ms <= 60));
    parts
}

#[test]
fn computes_only_new_and_stale_steps() {
    let cache = ResultCache::default();
    assert_eq!(computed(&cache, "a", 100, None), [(100, 100)]);
    assert_eq!(computed(&cache, "a", 100, None), []);
    assert_eq!(computed(&cache, "a", 103, Some(150..=154)), [(150, 5), (200, 3)]);
    assert_eq!(computed(&cache, "a", 90, Some(500..=600)), [(90, 13)]);
}

#[test]
fn locates_an_annotation_once() {
    let cache = ResultCache::default();
    assert_eq!(
        [0, 2, 4, 61, 63].map(|start_ms| computed(&cache, "a", start_ms, None).len()),
        [1, 5, 1, 5, 1]
    );
}

#[test]
fn evicts_the_least_recently_used() {
    let cache = ResultCache { bytes_max: 3 * ENTRY_BYTES, ..ResultCache::default() };
    let misses = ["a", "b", "a", "c", "a", "b"].map(|query| computed(&cache, query, 100, None).len());
    assert_eq!(misses, [1, 1, 0, 1, 0, 1]);
}
