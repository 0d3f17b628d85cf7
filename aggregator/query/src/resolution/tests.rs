//! Tests windowed reads against full reads, and results from rollups.

use super::*;
use crate::cache::Held;
use crate::selector::seen;
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Member, MemberRole, NodeId};
use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesSpec};
use quorate_common::model::time::WallTime;
use quorate_common::rng::{Rng, SeededRng};
use quorate_promql::cell::{STALE, is_absent};
use quorate_promql::{Data, Grid, LabelSet, Limits, Options, Query, Sample, evaluate};
use quorate_tsdb::bucket::roll;
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Bucket, Select, SeriesId};
use std::sync::Arc;

const MS: i64 = 1_000_000;
const DAY_S: i64 = 86_400;

/// The same series on every node, distinguished by the label `a`.
struct Past {
    series: Vec<Vec<Sample>>,
    /// Samples before this time are deleted, but their rollups remain.
    kept_ms: i64,
}

impl Past {
    fn of(&self, id: SeriesId, from: WallTime, to: WallTime) -> impl Iterator<Item = quorate_tsdb::Sample> {
        let own = &self.series[id.0 as usize];
        let begin = own.partition_point(|sample| sample.at_ms * MS < from.0);
        let within = own[begin..].iter().take_while(move |sample| sample.at_ms * MS <= to.0);
        within.map(|sample| quorate_tsdb::Sample { at: WallTime(sample.at_ms * MS), value: sample.value })
    }
}

impl Select for Past {
    fn find(&self, _: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)> {
        let metric = Metric { name: "x".into(), kind: MetricKind::Gauge, form: CellForm::COUNT };
        let spec = |id: u32| {
            let labels = Labels::new([("a", id.to_string().as_str())]).unwrap();
            (SeriesId(id), SeriesSpec { metric: metric.clone(), labels })
        };
        (0..self.series.len() as u32).map(spec).filter(|(_, spec)| matches(spec)).collect()
    }

    fn thinned(&self, resolution: Option<Resolution>) -> WallTime {
        WallTime(if resolution.is_none() { self.kept_ms.saturating_mul(MS) } else { i64::MIN })
    }

    fn samples(
        &self,
        _: NodeId,
        series: &[SeriesId],
        from: WallTime,
        to: WallTime,
    ) -> Vec<Vec<quorate_tsdb::Sample>> {
        let from = from.max(self.thinned(None));
        series.iter().map(|id| self.of(*id, from, to).collect()).collect()
    }

    fn rolled(
        &self,
        _: NodeId,
        series: &[SeriesId],
        resolution: Resolution,
        from: WallTime,
        to: WallTime,
    ) -> Vec<Vec<Bucket>> {
        // Only whole buckets are returned.
        let from = resolution.floor(WallTime(from.0.saturating_add(resolution.length_ns() - 1)));
        let to = resolution.last(resolution.floor(to));
        let of = |id: &SeriesId| self.of(*id, from, to).map(Bucket::of);
        series.iter().map(|id| roll(resolution, CellForm::COUNT, of(id))).collect()
    }
}

fn members(count: i64) -> Arc<[Member]> {
    let member = |id: i64| {
        let (name, cluster, role) = (format!("n{id}").parse().unwrap(), "c".into(), MemberRole::Voter);
        Member { id: NodeId(id), name, cluster, role, zone: None, weight: 1, maintenance: None, barred: None }
    };
    (1..=count).map(member).collect()
}

/// Reads all samples.
struct Everything<'a>(&'a Past, &'a [Member]);

impl Source for Everything<'_> {
    fn select(
        &self,
        _: &Selection,
        from_ms: i64,
        to_ms: i64,
        _: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let mut all = Vec::new();
        for member in self.1 {
            for (id, spec) in self.0.find(member.id, &|_| true) {
                let own = self.0.series[id.0 as usize].iter();
                let within = own.filter(|own| from_ms <= own.at_ms && own.at_ms <= to_ms).copied();
                all.push((LabelSet::new(seen(member, &spec)), within.collect()));
            }
        }
        Ok(all)
    }
}

/// Reads only the needed samples.
struct Swept<'a>(TsdbSource<'a>);

impl Source for Swept<'_> {
    fn select(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        self.0.sweep(&selection.clone().into(), &Need::all(from_ms, to_ms), budget)
    }

    fn seen(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        Ok(shared(self.0.sweep(&selection.clone().into(), need, budget)?))
    }
}

/// Labels and values.
type Rows = Vec<(String, Vec<f64>)>;

fn ask(source: &dyn Source, text: &str, options: Options, samples_max: usize) -> Result<Rows, Error> {
    let query = Query::parse(text).unwrap();
    let limits = Limits { samples_max, ..Limits::default() };
    let answer = evaluate(&query, source, options, &mut Budget::new(limits, &|| None))?;
    let Data::Vector(series) = answer.data else { panic!("{text}") };
    Ok(series.into_iter().map(|own| (own.labels.to_string(), own.values)).collect())
}

/// Ten hours with a sample about every ten seconds, including gaps, staleness markers and counter resets.
fn drawn_past(rng: &mut SeededRng) -> Past {
    let mut series = vec![Vec::new(); 2];
    for own in &mut series {
        let mut value = 0.0;
        for at in (0..3_600).filter(|at| !(1_000..1_100).contains(at)) {
            let dice = rng.below(1_000);
            value = if dice < 5 { 0.0 } else { value + (dice % 7) as f64 };
            let reported = if dice > 990 { STALE } else { value };
            if !dice.is_multiple_of(50) {
                own.push(Sample { at_ms: at * 10_000 + (dice % 9_000) as i64, value: reported });
            }
        }
    }
    Past { series, kept_ms: i64::MIN }
}

fn drawn_text(rng: &mut SeededRng) -> String {
    let mut up_to = |most: u64| rng.below(most) + 1;
    let (range, inner, step) = (up_to(4_000), up_to(9_000), up_to(600) + 60);
    let (offset, at) = (up_to(9_000), up_to(36_000));
    let moved = match up_to(5) {
        1 => format!(" offset {offset}s"),
        2 => format!(" offset -{offset}s"),
        3 => format!(" @ {at} offset {offset}s"),
        4 => " @ end()".to_owned(),
        _ => String::new(),
    };
    match up_to(9) {
        1 => format!("x{moved}"),
        2 => format!("timestamp(x{moved})"),
        3 => format!("rate(x[{range}s]{moved})"),
        4 => format!("quantile_over_time(0.3, x[{range}s]{moved})"),
        5 => format!("changes(x[{range}s]{moved}) + count_over_time(x[{inner}s])"),
        6 => format!("max_over_time(x[{inner}s:{step}s]{moved})"),
        7 => format!("sum_over_time(rate(x[{range}s])[{inner}s:{step}s]{moved})"),
        8 => format!("absent_over_time(x[{range}s]{moved})"),
        _ => format!("x{moved} >= x"),
    }
}

#[test]
fn windowed_reads_match_full_reads() {
    let members = members(2);
    let (mut answered, bits) = (0, |rows: &Rows| -> Vec<(String, Vec<u64>)> {
        rows.iter()
            .map(|(labels, own)| (labels.clone(), own.iter().map(|one| one.to_bits()).collect()))
            .collect()
    });
    for seed in 0..200_u64 {
        let mut rng = SeededRng::new(seed);
        let (past, text) = (drawn_past(&mut rng), drawn_text(&mut rng));
        let start_ms = rng.below(36_000_000) as i64;
        let step_ms = 1 + rng.below(if seed.is_multiple_of(2) { 100_000 } else { 7_200_000 }) as i64;
        let grid = Grid { start_ms, step_ms, count: 1 + rng.below(30) as usize };
        let of = |source: &dyn Source| ask(source, &text, Options::range(grid), usize::MAX).unwrap();
        let all = of(&Everything(&past, &members));
        let needed = of(&Swept(TsdbSource { members: &members, store: &past }));
        assert_eq!(bits(&needed), bits(&all), "{seed}: {text} on {grid:?}");
        answered += usize::from(!all.is_empty());
    }
    assert!(answered > 100, "{answered}");
}

/// Three days with a sample every ten seconds, with raw samples retained for the last day. One series grows by one per
/// second and the other is a sawtooth.
fn three_days() -> Past {
    let times = || (0..3 * DAY_S).step_by(10);
    let grows = times().map(|at| Sample { at_ms: at * 1000, value: at as f64 }).collect();
    let moves = times().map(|at| Sample { at_ms: at * 1000, value: wave(at) }).collect();
    Past { series: vec![grows, moves], kept_ms: 2 * DAY_S * 1000 }
}

fn wave(at: i64) -> f64 {
    (at / 10 % 360) as f64
}

/// Values by time in seconds, and the annotations.
type AnnotatedValues = (Vec<(i64, f64)>, Vec<String>);

/// Runs a range query that returns one series. Times are in seconds.
fn run_range(
    text: &str,
    asked: RequestedResolution,
    (from_s, to_s, step_s): (i64, i64, i64),
    samples_max: usize,
) -> Result<AnnotatedValues, Error> {
    let (past, members, held, live) = (three_days(), members(1), Held::default(), Live::default());
    let stored = TsdbSource { members: &members, store: &past };
    let samples = CachingSource { stored, members: &members, held: &held, live: &live };
    let source = ResolutionSource::new(&samples, asked, (samples_max, 1));
    let grid = Grid::range(from_s * 1000, to_s * 1000, step_s * 1000).unwrap();
    let rows = ask(&source, text, Options::range(grid), samples_max)?;
    let values = rows.into_iter().flat_map(|(_, own)| grid.times().zip(own).collect::<Vec<_>>());
    let values = values.filter(|(_, value)| !is_absent(*value)).map(|(at, value)| (at / 1000, value));
    Ok((values.collect(), source.annotations().into_iter().collect()))
}

const MANY: usize = 10_000_000;

#[test]
fn reads_rollups_past_retention_with_annotation() {
    let old = ["x is read from 1m rollups: older raw samples are past retention"];
    // From before the oldest raw sample until now.
    let (from, to) = (DAY_S, 3 * DAY_S - 600);
    for text in [r#"rate(x{a="0"}[5m])"#, r#"rate(x{a="0"}[61s])"#, r#"irate(x{a="0"}[10s])"#] {
        let (rates, lines) = run_range(text, RequestedResolution::Auto, (from, to, 600), MANY).unwrap();
        assert_eq!(
            (rates.len() as i64, &*lines),
            ((to - from) / 600 + 1, &old.map(str::to_owned)[..]),
            "{text}"
        );
        assert!(rates.iter().all(|(_, rate)| (rate - 1.0).abs() < 0.01), "{text}: {rates:?}");
    }
    let (values, lines) = run_range(r#"x{a="1"}"#, RequestedResolution::Auto, (from, to, 600), MANY).unwrap();
    assert_eq!(lines, old);
    // A bucket holds only samples before its end, while a raw sample may be at the step itself.
    let expect = |at: i64| if at < 2 * DAY_S { wave(at - 10) } else { wave(at) };
    assert_eq!(values, (from..=to).step_by(600).map(|at| (at, expect(at))).collect::<Vec<_>>());
    let (values, lines) =
        run_range(r#"x{a="1"}"#, RequestedResolution::Auto, (DAY_S + 30, DAY_S + 30, 1), MANY).unwrap();
    assert_eq!((values, lines.len()), (vec![(DAY_S + 30, wave(DAY_S - 10))], 1));
    let (values, lines) =
        run_range(r#"x{a="1"}"#, RequestedResolution::Samples, (from, from + 60, 1), MANY).unwrap();
    assert_eq!((values, lines), (vec![], vec![]));
}

#[test]
fn annotates_function_limited_to_raw_samples() {
    let describe =
        |text: &str| run_range(text, RequestedResolution::Auto, (3 * DAY_S, 3 * DAY_S, 1), MANY).unwrap().1;
    let cut = "count_over_time reads only raw samples: the start of this range may be past retention";
    assert_eq!(describe("count_over_time(x[2d])"), [cut]);
    assert_eq!(describe("count_over_time(x[12h])"), [""; 0]);
}

#[test]
fn falls_back_to_rollups_above_sample_limit() {
    let day = (2 * DAY_S + 3_600, 3 * DAY_S - 600, 600);
    let ask = |text: &str, samples_max: usize| run_range(text, RequestedResolution::Auto, day, samples_max);
    let mean = r#"avg_over_time(x{a="1"}[10m])"#;
    let (exact, lines) = ask(mean, MANY).unwrap();
    assert_eq!(lines, Vec::<String>::new());
    let (rolled, lines) = ask(mean, 3_000).unwrap();
    assert_eq!(lines, ["x is read from 1m rollups: too many raw samples"]);
    // Windows include their end and buckets their start, so one of sixty samples differs.
    let is_near =
        |((at, one), (same, other)): (&(i64, f64), &(i64, f64))| at == same && (one - other).abs() <= 6.0;
    assert!(exact.len() > 100 && exact.len() == rolled.len() && exact.iter().zip(&rolled).all(is_near));
    let (_, lines) = ask(mean, 300).unwrap();
    assert_eq!(lines, ["x is read from 1h rollups: too many raw samples"]);
    for text in [r#"changes(x{a="1"}[10m])"#, r#"count_over_time(x{a="1"}[10m])"#] {
        let error = ask(text, 3_000).unwrap_err();
        assert!(matches!(error, Error::Overrun(Overrun::Samples(3_000))), "{text}: {error}");
    }
}

#[test]
fn uses_requested_rollup_resolution() {
    let (from, to) = (2 * DAY_S + 3_600, 2 * DAY_S + 7_200);
    let ask = |text: &str, resolution| {
        run_range(text, RequestedResolution::Buckets(resolution), (from, to, 3_600), MANY).unwrap()
    };
    let (greatest, lines) = ask(r#"max_over_time(x{a="1"}[1h])"#, Resolution::Hour);
    assert_eq!(
        (greatest, &*lines[0]),
        (vec![(from, 359.0), (to, 359.0)], "x is read from 1h rollups: requested resolution")
    );
    let (sum, _) = ask(r#"sum_over_time(x{a="1"}[1h])"#, Resolution::Minute);
    assert_eq!(sum, [(from, 64_620.0), (to, 64_620.0)]);
    let (count, lines) = ask(r#"count_over_time(x{a="1"}[1h])"#, Resolution::Minute);
    assert_eq!((count, lines), (vec![(from, 360.0), (to, 360.0)], vec![]), "needs raw samples");
}
