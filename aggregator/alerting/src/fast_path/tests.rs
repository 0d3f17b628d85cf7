//! Checks that the fast path matches the general evaluator on random input.

mod leaves;

use super::*;
use crate::condition::ConditionEvaluator;
use crate::eval::{ClusterContext, evaluate_expr};
use crate::state::{Event, Finding, Lifecycle, Moment, RuleTimings, step};
use crate::test_util::feed::{Feed, WINDOWS, spec};
use crate::test_util::{rule, snapshot};
use quorate_common::cell::GroupId;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{SeriesClass, SeriesSpec, Window};
use quorate_common::model::time::WallTime;
use quorate_common::rng::{Rng, SeededRng};
use quorate_promql::Budget;
use quorate_promql::cell::STALE;
use quorate_query::selector::seen;
use quorate_tsdb::db::Db;
use quorate_tsdb::{Append, Lane, Sample, Select, UnframedSample};
use std::panic::AssertUnwindSafe;

/// Rules per seed.
const TOGETHER: usize = 5;
const NODES: &str = "a up, b down, c up";
const WRITER: NodeId = NodeId(-1);
const BEGIN_MS: i64 = 1_700_000_000_000;

/// Rules with thresholds within the range of the generated values.
const RULES: [(&str, Option<&str>); 14] = [
    ("g > 5", None),
    ("g{x=\"1\"} * 2 - 1 <= 7", None),
    ("10 > g", Some("g > 12")),
    ("f != 4", None),
    ("rate(c[1m]) > 0.2", None),
    ("rate(c[20s]) * 60 > 10", Some("rate(c[1m]) < 0.1")),
    ("increase(c{node!=\"b\"}[2m]) > 15", None),
    ("delta(g[1m]) < 0", None),
    ("avg_over_time(g[1m]) > 5", None),
    ("min_over_time(f[30s]) < 3", None),
    ("max_over_time(g[5m]) >= 9", None),
    ("rate(f[1m]) > 0", None),
    ("increase(g[1m]) > 1", None),
    ("c > 40", None),
];

/// Registers a random subset of the missing series.
fn register(feed: &mut Feed, store: &Db, group: GroupId, rng: &mut SeededRng) {
    let all = ["g", "c", "f"].into_iter().flat_map(|name| (1..4).map(move |x| spec(name, x)));
    let is_new = |spec: &SeriesSpec| !feed.specs.iter().any(|(own, is_live)| own == spec && *is_live);
    let new: Vec<SeriesSpec> = all.filter(is_new).filter(|_| rng.below(3) == 0).collect();
    feed.register(store, group, new);
}

fn begin(store: &Db, place: (NodeId, Lane), rng: &mut SeededRng) -> Feed {
    let mut feed = Feed::begin(store, place);
    (0..WINDOWS.len() as GroupId).for_each(|group| register(&mut feed, store, group, rng));
    feed
}

/// Advances all series and samples most groups.
fn frames(feed: &mut Feed, store: &Db, at_ms: i64, rng: &mut SeededRng) {
    for (cell, (spec, _)) in feed.row.iter_mut().zip(&feed.specs) {
        let drawn = rng.below(12) as i64;
        *cell = match (&*spec.metric.name, drawn) {
            ("c", 0) => 0,
            ("c", _) => *cell + drawn,
            ("f", 0) => STALE.to_bits().cast_signed(),
            ("f", 1) => (-f64::NAN).to_bits().cast_signed(),
            ("f", _) => (drawn as f64).to_bits().cast_signed(),
            _ => drawn,
        };
    }
    for window in [Window::Short, Window::Medium] {
        let groups = (0..).zip(WINDOWS).filter(|(_, own)| *own == window).map(|(group, _)| group);
        let sampled: Vec<GroupId> = groups.filter(|_| rng.below(5) > 0).collect();
        feed.frame(store, at_ms, (window, &sampled));
    }
}

/// Possible alert labels, from any series that a node has or had.
fn known(store: &Db, world: &ClusterContext, rng: &mut SeededRng) -> Vec<LabelSet> {
    let mut known = Vec::new();
    for member in &world.members {
        let all = store.find(member.id, &|_| true);
        let some = all.iter().filter(|_| rng.below(4) == 0);
        known.extend(some.map(|(_, spec)| LabelSet::new(seen(member, spec)).ignore(&[])));
    }
    known.sort();
    known.dedup();
    known
}

fn rows(evaluation: &EvalResult) -> Vec<(LabelSet, u64)> {
    let mut rows: Vec<_> =
        evaluation.rows.iter().map(|(labels, value)| (labels.clone(), value.to_bits())).collect();
    rows.sort();
    rows
}

/// Asserts equal results, and equal findings for them and for the alerts with the `known` labels.
fn assert_same(seen: &EvalResult, read: &EvalResult, known: &[LabelSet], world: &ClusterContext, text: &str) {
    assert_eq!(rows(seen), rows(read), "{text}");
    let open =
        step(&Lifecycle::default(), Event::Seen(Finding::Holds), &RuleTimings::default(), Moment::default())
            .0;
    let verdicts = |evaluation| ConditionEvaluator { sight: evaluation, world, is_mass_loss: false };
    let all = read.rows.iter().map(|(labels, value)| (labels, Some(*value)));
    let is_over = |labels: &&LabelSet| !read.rows.iter().any(|(own, _)| own == *labels);
    for (labels, value) in all.chain(known.iter().filter(is_over).map(|labels| (labels, None))) {
        for life in [&Lifecycle::default(), &open] {
            let [own, expect] = [seen, read].map(|evaluation| verdicts(evaluation).of(labels, value, life));
            assert_eq!(own, expect, "{text} of {labels}, {value:?}");
        }
    }
}

/// Evaluates once with both paths and compares the results.
fn compare(
    fast_path: &mut FastPath,
    context: EvalContext<'_>,
    known: Vec<LabelSet>,
    rules: &[Arc<Rule>],
) -> usize {
    let evaluations = fast_path.evaluate(context, &vec![known.clone(); rules.len()]);
    let mut compared = 0;
    for (rule, seen) in rules.iter().zip(&evaluations) {
        let Some(seen) = seen else { continue };
        let mut budget = Budget::new(Default::default(), &|| None);
        let read = evaluate_expr(context, (&rule.expr, rule.recovery()), &mut budget).unwrap();
        assert_same(seen, &read, &known, context.world, &rule.text);
        compared += 1;
    }
    compared
}

/// Simulates a few minutes of random series changes on three nodes.
fn simulate(seed: u64, rules: &[Arc<Rule>]) -> usize {
    let (mut rng, store) = (SeededRng::new(seed), Db::default());
    let world = ClusterContext::new(Arc::new(snapshot(1, NODES, None)));
    let nodes: Vec<NodeId> = world.members.iter().map(|member| member.id).collect();
    let mut feeds: Vec<Feed> =
        nodes.iter().map(|node| begin(&store, (*node, Lane::Live), &mut rng)).collect();
    let (mut fast_path, mut now_ms, mut compared) = (FastPath::new(rules), BEGIN_MS, 0);
    for _ in 0..40 {
        let longest = [400, 5_000, 40_000][rng.below(3) as usize];
        now_ms += 1 + rng.below(longest) as i64;
        let at = rng.below(feeds.len() as u64) as usize;
        match rng.below(40) {
            0 => feeds[at] = begin(&store, (nodes[at], Lane::Live), &mut rng),
            1 | 2 => register(&mut feeds[at], &store, rng.below(3) as GroupId, &mut rng),
            3 => {
                let index = rng.below(feeds[at].row.len() as u64 + 1) as usize;
                feeds[at].retire(&store, index);
            }
            4 => {
                let mut late = begin(&store, (nodes[at], Lane::Late), &mut rng);
                (0..3).for_each(|turn| frames(&mut late, &store, now_ms - 30_003 + turn * 9_000, &mut rng));
            }
            5 if seed.is_multiple_of(8) => {
                let id = store.intern(WRITER, &spec("g", 7));
                let sample = Sample { at: WallTime(now_ms * 1_000_000), value: 11.0 };
                store.put(WRITER, SeriesClass::Other, &[UnframedSample { id, sample }]);
            }
            6..=12 => {
                let at_ms = now_ms - rng.below(2) as i64 * 300;
                let context = EvalContext { world: &world, store: &store, at_ms, made: &[] };
                compared += compare(&mut fast_path, context, known(&store, &world, &mut rng), rules);
            }
            _ => feeds.iter_mut().for_each(|feed| frames(feed, &store, now_ms, &mut rng)),
        }
    }
    compared
}

#[test]
fn fast_path_matches_general_evaluator() {
    let rules: Vec<Arc<Rule>> = RULES.iter().map(|(expr, recover)| rule(expr, expr, *recover)).collect();
    let mut compared = 0;
    let seeds = quorate_common::seeds::count(100, 2_000);
    for seed in 0..seeds {
        let from = seed as usize % (rules.len() - TOGETHER + 1);
        let rules = &rules[from..from + TOGETHER];
        let done = std::panic::catch_unwind(AssertUnwindSafe(|| simulate(seed, rules)));
        compared += done.unwrap_or_else(|_| panic!("seed {seed}"));
    }
    assert!(compared > seeds as usize * TOGETHER, "{compared} were compared");
}

#[test]
fn retired_series_stops_matching_with_the_next_frame() {
    let rules = [rule("g", "g > 5", None)];
    let world = ClusterContext::new(Arc::new(snapshot(1, "a up", None)));
    // The first evaluation may also fall between the retirement and the frame.
    for is_warm in [true, false] {
        let (store, mut fast) = (Db::default(), FastPath::new(&rules));
        let mut matches = |at_ms| {
            let context = EvalContext { world: &world, store: &store, at_ms, made: &[] };
            fast.evaluate(context, &[Vec::new()]).remove(0).unwrap().rows.len()
        };
        let mut feed = Feed::begin(&store, (world.members[0].id, Lane::Live));
        feed.register(&store, 0, vec![spec("g", 1), spec("g", 2)]);
        feed.row.fill(9);
        feed.frame(&store, BEGIN_MS, (Window::Short, &[0]));
        assert!(!is_warm || matches(BEGIN_MS) == 2);
        feed.retire(&store, 0);
        assert_eq!(matches(BEGIN_MS + 500), 2);
        feed.frame(&store, BEGIN_MS + 1_000, (Window::Short, &[0]));
        assert_eq!(matches(BEGIN_MS + 1_000), 1);
        assert_eq!(matches(BEGIN_MS + 200_000), 1, "a silent node's series last for the lookback");
    }
}

#[test]
fn sees_a_series_that_returns_and_ends_between_evaluations() {
    let rules = [rule("g", "max_over_time(g[1m]) > 5", None)];
    let world = ClusterContext::new(Arc::new(snapshot(1, "a up", None)));
    let (store, mut fast) = (Db::default(), FastPath::new(&rules));
    let mut feed = Feed::begin(&store, (world.members[0].id, Lane::Live));
    let matches = [(0, 1), (1, 9)].map(|(turn, value)| {
        let at_ms = BEGIN_MS + turn as i64 * 10_000;
        feed.register(&store, 0, vec![spec("g", 1), spec("c", turn as u64)]);
        feed.row.fill(value);
        feed.frame(&store, at_ms, (Window::Short, &[0]));
        feed.retire(&store, 2 * turn);
        feed.frame(&store, at_ms + 1_000, (Window::Short, &[0]));
        let context = EvalContext { world: &world, store: &store, at_ms: at_ms + 1_000, made: &[] };
        fast.evaluate(context, &[Vec::new()]).remove(0).unwrap().rows.len()
    });
    assert_eq!(matches, [0, 1]);
}

#[test]
fn skips_rules_that_do_not_qualify() {
    let rules = [("g > 5", None), ("g", None), ("g > 5", Some("abs(g) < 3")), ("quorate_node_up == 0", None)]
        .map(|(expr, recover)| rule(expr, expr, recover));
    let world = ClusterContext::new(Arc::new(snapshot(1, NODES, None)));
    let store = Db::default();
    let context = EvalContext { world: &world, store: &store, at_ms: BEGIN_MS, made: &[] };
    let mut fast_path = FastPath::new(&rules);
    let mut seen = |known: Vec<LabelSet>| {
        let known: Vec<_> = std::iter::repeat_n(known, rules.len()).collect();
        fast_path.evaluate(context, &known).iter().map(Option::is_some).collect::<Vec<_>>()
    };
    assert_eq!(seen(Vec::new()), [true, false, false, false]);
    assert_eq!(seen(vec![LabelSet::new([("x", "1")])]), [false; 4], "an alert without a node");
}
