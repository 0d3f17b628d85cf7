use super::range_eval::{Courses, PlanSource, RuleRange, courses};
use super::*;
use quorate_alerting::eval::{ClusterContext, EvalContext, EvalResult, evaluate_expr};
use quorate_alerting::test_util::{rule, snapshot};
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesSpec};
use quorate_common::rng::{Rng, SeededRng};
use quorate_notify::test_util::terms;
use quorate_promql::cell::STALE;
use quorate_promql::memory_source::MemorySource;
use quorate_promql::{Budget, Grid, Limits};
use quorate_rules::config::Config;
use quorate_rules::{Group, Origin, parse};
use quorate_tsdb::{Bucket, Resolution, Sample, Select, SeriesId};
use std::path::Path;

const MINUTE: i64 = 60_000;

/// Synthetic `load` samples per node: times in milliseconds, and values.
#[derive(Default)]
struct Loads(Vec<Vec<(i64, f64)>>);

impl Loads {
    fn spec() -> SeriesSpec {
        let metric = Metric { name: "load".into(), kind: MetricKind::Gauge, form: CellForm::Float };
        SeriesSpec { metric, labels: Labels::default() }
    }

    fn of(&self, node: NodeId) -> &[(i64, f64)] {
        usize::try_from(node.0 - 1).ok().and_then(|at| self.0.get(at)).map_or(&[], Vec::as_slice)
    }
}

impl Select for Loads {
    fn find(&self, node: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)> {
        let has = !self.of(node).is_empty() && matches(&Loads::spec());
        has.then(|| (SeriesId(0), Loads::spec())).into_iter().collect()
    }

    fn samples(&self, node: NodeId, _: &[SeriesId], from: WallTime, to: WallTime) -> Vec<Vec<Sample>> {
        let all = self.of(node).iter().map(|(ms, value)| Sample { at: at(*ms), value: *value });
        vec![all.filter(|sample| (from..=to).contains(&sample.at)).collect()]
    }

    fn rolled(&self, _: NodeId, _: &[SeriesId], _: Resolution, _: WallTime, _: WallTime) -> Vec<Vec<Bucket>> {
        Vec::new()
    }
}

fn at(ms: i64) -> WallTime {
    WallTime(ms * MS)
}

/// Samples with gaps, varying intervals and staleness markers.
fn any_series(rng: &mut SeededRng) -> Vec<(i64, f64)> {
    let (mut ms, mut series) = (0, Vec::new());
    let interval = [1_000, 5_000, 15_000][usize::try_from(rng.below(3)).unwrap()];
    while ms < 30 * MINUTE {
        let ends = rng.below(60) == 0;
        series.push((ms, if ends { STALE } else { f64::from(u32::try_from(rng.below(10)).unwrap()) }));
        ms += if rng.below(40) == 0 { i64::try_from(rng.below(400_000)).unwrap() } else { interval };
    }
    series
}

/// Range evaluation gives the same results as one instant evaluation per step.
#[test]
fn range_evaluation_matches_instant_evaluation() {
    let rules = [
        rule("a", "load > 5", None),
        rule("b", "load > 7", Some("load < 3")),
        rule("c", "avg_over_time(load[2m]) > 4", None),
        rule("d", "sum(rate(load[1m])) > 0", None),
        rule("e", "load > 8 and load offset 3m < 5", None),
        rule("f", "count(load) < 2", None),
    ];
    let world = ClusterContext::new(Arc::new(snapshot(1, "a up, b up, c down", None)));
    let sorted = |mut evaluation: EvalResult| {
        evaluation.rows.sort_by(|one, other| one.0.cmp(&other.0));
        let age = |input: &quorate_alerting::eval::Input| (input.labels.clone(), input.age.to_bits());
        evaluation.inputs.by_node.values_mut().for_each(|inputs| inputs.sort_by_key(age));
        evaluation
    };
    for seed in 0..20 {
        let mut rng = SeededRng::new(seed);
        let store = Loads((0..3).map(|_| any_series(&mut rng)).collect());
        let (names, made) = (Default::default(), MemorySource::default());
        let past = RecordedData { members: &world.members, store: &store };
        let grid = Grid::range(10 * MINUTE + 7, 29 * MINUTE, 15_000).unwrap();
        for rule in &rules {
            let source = PlanSource { past, logs: &NO_LOGS, made: (&names, &made) };
            let stop: &dyn Fn() -> Option<Stop> = &|| None;
            let found =
                courses(source, RuleRange { rule, grid, is_open: true }, &mut Courses::default(), stop)
                    .unwrap();
            let [course] = found.as_ref().as_ref().unwrap().as_slice() else { panic!("one is enough") };
            for (at_ms, round) in course.rounds() {
                let context = EvalContext { world: &world, store: &store, at_ms, made: &[] };
                let mut budget = Budget::new(Limits::default(), stop);
                let expect = evaluate_expr(context, (&rule.expr, rule.recovery()), &mut budget).unwrap();
                let got = course.result_at(round, context, &rule.expr, &|_| true);
                assert_eq!(sorted(got), sorted(expect), "seed {seed}, {} at {at_ms}", rule.text);
            }
        }
    }
}

fn set(text: &str) -> Arc<RuleSet> {
    let file = if text.starts_with("groups") { "own.yml" } else { "own.toml" };
    let mut groups = parse(Path::new(file), text, &Config::default()).unwrap();
    groups.iter_mut().flat_map(|group: &mut Group| &mut group.rules).for_each(|rule| {
        let rule = Arc::get_mut(rule).unwrap();
        rule.id = format!("own/{}", rule.name).into();
    });
    groups.iter_mut().for_each(|group| group.origin = Origin::Shipped);
    Arc::new(RuleSet { groups, ..RuleSet::default() })
}

/// Simulates an hour. `nodes` has the node states from each given minute on.
fn rehearsed(rules: &str, nodes: &[(i64, &str)], silenced: Option<&str>) -> Log {
    let snapshot =
        |(minute, nodes): &(i64, &str)| Snapshot { at: at(minute * MINUTE), ..snapshot(1, nodes, None) };
    let timeline = Timeline::of(&nodes.iter().map(snapshot).collect::<Vec<_>>());
    // From the 20th to the 30th minute the load of `a` is 9, else 1; there is a sample every ten seconds.
    let load = |ms: i64| if (20 * MINUTE..30 * MINUTE).contains(&ms) { 9.0 } else { 1.0 };
    let loads = (0..360).map(|step| (step * 10_000, load(step * 10_000))).collect();
    let store = Loads(vec![loads]);
    let members = timeline.members();
    let silence = silenced.map(|matcher| Silence {
        id: "s".into(),
        matchers: vec![matcher.parse().unwrap()],
        from: at(0),
        until: at(25 * MINUTE),
        by: "ada".into(),
        comment: "".into(),
    });
    let stage = PlanContext {
        past: RecordedData { members: &members, store: &store },
        timeline: &timeline,
        silences: silence.into_iter().collect(),
        terms: Arc::new(terms("[[route]]\nname = 'r'\nreceivers = ['a']\nreminders = []")),
        stop: &|| None,
    };
    let span = Span { from: at(0), to: at(60 * MINUTE) };
    let logs = errors();
    let mut sides = rehearse_with_logs(&stage, &logs, &[set(rules)], span, &mut |_| ()).unwrap();
    sides.remove(0).into_log(at(0))
}

/// Node `a` logs ten lines a minute from the 20th minute, and three a minute from the 30th to the 40th.
fn errors() -> quorate_logs::MemorySource {
    let mut batch = quorate_logs::Batch::default();
    let stream =
        batch.stream(&quorate_common::model::label::Labels::new([("job", "x"), ("node", "a")]).unwrap());
    for minute in 20..40 {
        for _ in 0..if minute < 30 { 10 } else { 3 } {
            batch.push(
                stream,
                quorate_logs::Entry::new(at(minute * MINUTE).0, quorate_logs::Level::Error, "failed"),
            );
        }
    }
    quorate_logs::MemorySource(vec![batch])
}

/// Its alerts and pages as `minute what`, to the minute.
fn play(rules: &str, nodes: &[(i64, &str)], silenced: Option<&str>) -> Vec<String> {
    let log = rehearsed(rules, nodes, silenced);
    assert_eq!(log.errors, Default::default());
    let name = |alert: &quorate_alerting::Alert| {
        format!("{} {}", alert.labels.get("alertname"), alert.labels.get("node"))
    };
    let minute = |at: WallTime| at.as_millis() / MINUTE;
    let alerts = log.alerts.values().map(|lived| {
        let to = lived.to.map_or_else(|| "now".to_owned(), |to| minute(to).to_string());
        (minute(lived.from), format!("{} {} until {to}", minute(lived.from), name(&lived.alert)))
    });
    let mut alerts: Vec<_> = alerts.collect();
    alerts.sort();
    let pages = log.pages.iter().map(|page| {
        let about: Vec<String> = page.alerts.iter().map(|alert| name(alert)).collect();
        format!("{} {} for {}: {}", minute(page.at), page.kind, page.receiver, about.join(", "))
    });
    alerts.into_iter().map(|(_, text)| text).chain(pages).collect()
}

const DOWN: &str = "[[rule]]\nname = 'Down'\nexpr = 'quorate_node_up == 0'\nseverity = 'critical'\n";
const BUSY: &str = "[[rule]]\nname = 'Busy'\nexpr = 'load > 5'\nfor = '3m'\nseverity = 'critical'\n";

#[test]
fn replays_log_rules() {
    let check = |keys: &str, nodes: &[(i64, &str)], expect: &str| {
        let expr = "sum by (node) (count_over_time({job=`x`}[1m])) > 5";
        let rule = format!("[[rule]]\nname = 'Errors'\nlanguage = 'logql'\nexpr = '{expr}'\n{keys}");
        assert_eq!(play(&rule, nodes, None)[0], expect, "{keys}");
    };
    check("for = '3m'", &[(0, "a up")], "23 Errors a until 30");
    check("keep_firing_for = '5m'", &[(0, "a up")], "20 Errors a until 35");
    check("recover = 2", &[(0, "a up")], "20 Errors a until 40");
    check("", &[(0, "a up"), (10, "a down"), (50, "a up")], "20 Errors a until 50");
}

#[test]
fn simulates_alerts_and_pages() {
    let nodes = [(0, "a up, b up"), (10, "a up, b suspect"), (11, "a up, b down"), (15, "a up, b up")];
    let expect = ["11 Down b until 15", "11 firing for a: Down b", "15 resolved for a: Down b"];
    assert_eq!(play(DOWN, &nodes, None), expect);
    assert_eq!(play(DOWN, &nodes, Some("node=b")), ["11 Down b until 15"]);
    let expect = ["23 Busy a until 30", "23 firing for a: Busy a", "30 resolved for a: Busy a"];
    assert_eq!(play(BUSY, &nodes, None), expect);
    let expect = ["23 Busy a until 30", "25 firing for a: Busy a", "30 resolved for a: Busy a"];
    assert_eq!(play(BUSY, &nodes, Some("node=a")), expect);
    // The `for` duration is longer than the condition held.
    assert_eq!(play(&BUSY.replace("3m", "11m"), &nodes, None), [""; 0]);
    // The metrics of a down node are unknown, so its alert does not resolve.
    let expect = ["23 Busy a until 41", "23 firing for a: Busy a", "41 resolved for a: Busy a"];
    assert_eq!(play(BUSY, &[(0, "a up"), (25, "a down"), (41, "a up")], None), expect);
}

#[test]
fn fast_path_rule_ignores_group_interval() {
    let expect = ["23 Busy a until 30", "23 firing for a: Busy a", "30 resolved for a: Busy a"];
    assert_eq!(play(&format!("{BUSY}interval = '1d'\n"), &[(0, "a up")], None), expect);
}

#[test]
fn rule_over_result_limit_fails() {
    let check = |limit: u32, alerts: usize, error: Option<&str>| {
        let expr = r#"load > 5 or label_replace(load, "x", "1", "node", ".*") > 5"#;
        let rules = format!("groups: [{{name: g, limit: {limit}, rules: [{{alert: Two, expr: '{expr}'}}]}}]");
        let log = rehearsed(&rules, &[(0, "a up")], None);
        assert_eq!((log.alerts.len(), log.errors.values().next().map(String::as_str)), (alerts, error));
    };
    check(2, 2, None);
    check(1, 0, Some("2 results, limit 1"));
}

#[test]
fn alerts_read_recorded_series() {
    let record = "[[rule]]\nrecord = 'load:double'\nexpr = 'load * 2'\n";
    let busy = BUSY.replace("load > 5", "load:double > 10");
    let expect = ["23 Busy a until 30", "23 firing for a: Busy a", "30 resolved for a: Busy a"];
    assert_eq!(play(&format!("{busy}{record}"), &[(0, "a up")], None), expect);
}

#[test]
fn reports_differences() {
    let nodes = [(0, "a up, b up"), (11, "a up, b down"), (15, "a up, b up")];
    let timeline = Timeline::of(
        &nodes.map(|(minute, nodes)| Snapshot { at: at(minute * MINUTE), ..snapshot(1, nodes, None) }),
    );
    let (members, store) = (timeline.members(), Loads::default());
    let stage = PlanContext {
        past: RecordedData { members: &members, store: &store },
        timeline: &timeline,
        silences: Arc::default(),
        terms: Arc::new(terms("[[route]]\nname = 'r'\nreceivers = ['a']\nreminders = []")),
        stop: &|| None,
    };
    let check = |after: &str, expect: (&str, [u64; 4])| {
        let span = Span { from: at(0), to: at(60 * MINUTE) };
        let sides = rehearse(&stage, &[set(DOWN), set(after)], span, &mut |_| ()).unwrap();
        let logs: Vec<Log> = sides.into_iter().map(|side| side.into_log(at(0))).collect();
        let difference = Difference::of(&logs[0], &logs[1]);
        let changes = difference.alerts.iter().map(|alert| alert.change.to_string());
        let changes = changes.chain(difference.pages.iter().map(|page| page.change.to_string()));
        let Difference { before, after, .. } = difference;
        let totals = [before.alerts, before.pages, after.alerts, after.pages];
        assert_eq!((changes.collect::<Vec<_>>().join(" ").as_str(), totals), expect);
        assert_eq!(difference.is_nothing(), expect.0.split(' ').all(|change| change == "same"));
    };
    check(DOWN, ("same same same", [1, 1, 1, 1]));
    check(&DOWN.replace("== 0", "== 5"), ("gone gone gone", [1, 1, 0, 0]));
    check(&format!("{DOWN}for = '2m'"), ("changed same same", [1, 1, 1, 1]));
    check(&DOWN.replace("Down", "Away"), ("new gone new gone new gone", [1, 1, 1, 1]));
}
