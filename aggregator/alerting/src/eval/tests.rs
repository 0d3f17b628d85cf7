use super::*;
use crate::condition::ConditionEvaluator;
use crate::state::{Event, Finding, Lifecycle};
use crate::test_util::snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesSpec};
use quorate_common::model::time::WallTime;
use quorate_promql::labels::NAME;
use quorate_tsdb::{Bucket, Resolution, Sample as Stored, SeriesId};

const NOW_MS: i64 = 1_000_000;

/// `load` per node: one sample a second, always 5, ending the given milliseconds ago.
struct Loads(Vec<(NodeId, i64)>);

impl Loads {
    fn spec() -> SeriesSpec {
        let metric = Metric { name: "load".into(), kind: MetricKind::Gauge, form: CellForm::COUNT };
        SeriesSpec { metric, labels: Labels::default() }
    }
}

impl Select for Loads {
    fn find(&self, node: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)> {
        let has = self.0.iter().any(|(known, _)| *known == node) && matches(&Loads::spec());
        has.then(|| (SeriesId(0), Loads::spec())).into_iter().collect()
    }

    fn samples(&self, node: NodeId, _: &[SeriesId], from: WallTime, to: WallTime) -> Vec<Vec<Stored>> {
        let age_ms = self.0.iter().find(|(known, _)| *known == node).map_or(i64::MAX, |(_, age_ms)| *age_ms);
        let last = to.as_millis().min(NOW_MS - age_ms);
        let times = (from.as_millis()..=last).filter(|ms| (last - ms) % 1000 == 0);
        vec![times.map(|ms| Stored { at: WallTime(ms * 1_000_000), value: 5.0 }).collect()]
    }

    fn rolled(&self, _: NodeId, _: &[SeriesId], _: Resolution, _: WallTime, _: WallTime) -> Vec<Vec<Bucket>> {
        Vec::new()
    }
}

/// The labels of a series of a node.
fn seen(node: &str) -> LabelSet {
    LabelSet::new([("cluster", "c"), ("instance", node), ("job", "quorate"), ("node", node)])
}

/// Takes node states, the age of each node's newest sample, expressions, and the expected finding per node.
fn check(nodes: &str, ages: &[i64], (expr, recover): (&str, Option<&str>), expect: &[(&str, Finding)]) {
    let world = ClusterContext::new(Arc::new(snapshot(1, nodes, None)));
    let store = Loads(ages.iter().zip(1..).map(|(age, id)| (NodeId(id), *age)).collect());
    let context = EvalContext { world: &world, store: &store, at_ms: NOW_MS, made: &[] };
    let (query, recover) = (Query::parse(expr).unwrap(), recover.map(|text| Query::parse(text).unwrap()));
    let evaluation =
        evaluate_expr(context, (&query, recover.as_ref()), &mut Budget::new(Default::default(), &|| None))
            .unwrap();
    let verdicts = ConditionEvaluator { sight: &evaluation, world: &world, is_mass_loss: false };
    for (node, finding) in expect {
        let labels = evaluation.rows.iter().find(|(labels, _)| labels.get("node") == *node);
        let value = labels.map(|(_, value)| *value);
        let labels = labels.map_or_else(|| seen(node), |(labels, _)| labels.clone());
        assert_eq!(
            verdicts.of(&labels, value, &Lifecycle::default()),
            Event::Seen(*finding),
            "{expr}, {node}"
        );
    }
}

#[test]
fn stale_inputs_make_result_unknown() {
    let (holds, clear, unknown) = (Finding::Holds, Finding::Clear, Finding::Unknown);
    let nodes = "a up, b up, d down";
    let ages = [500, 10_000, 20_000];
    check(nodes, &ages, ("load > 4", None), &[("a", holds), ("b", unknown), ("d", unknown)]);
    check(nodes, &ages, ("load > 9", None), &[("a", clear), ("b", unknown), ("d", unknown)]);
    check(nodes, &ages, ("load > 9", Some("load < 3")), &[("a", Finding::Between)]);
    check(nodes, &ages, ("load > 9", Some("load < 6")), &[("a", clear)]);
    check(nodes, &ages, ("sum(load) > 9", None), &[("", holds)]);
    check(nodes, &ages, ("rate(load[1m]) > 9", None), &[("a", clear), ("b", unknown)]);
}

#[test]
fn measures_age_relative_to_offset() {
    for (expr, age_ms, finding) in [
        ("max_over_time(load[5m:1m]) > 4", 500, Finding::Holds),
        ("max_over_time(load[5m:1m]) > 4", 100_000, Finding::Unknown),
        ("load offset 10m unless load", 400_000, Finding::Holds),
        ("load >= load offset 10m", 500, Finding::Holds),
        ("load >= load offset 10m", 10_000, Finding::Unknown),
    ] {
        check("a up", &[age_ms], (expr, None), &[("a", finding)]);
    }
}

#[test]
fn absent_is_unknown_while_node_is_down() {
    let absent = ("absent(load)", None);
    check("a up, b up", &[], absent, &[("", Finding::Holds)]);
    check("a up, b up", &[1_000], absent, &[("", Finding::Clear)]);
    check("a down, b up", &[900_000], absent, &[("", Finding::Unknown)]);
    check("a left, b up", &[900_000], absent, &[("", Finding::Holds)]);
    check("a unknown, b up", &[], absent, &[("", Finding::Unknown)]);
    check("a up, b down", &[], (r#"absent(load{node="a"})"#, None), &[("a", Finding::Holds)]);
}

#[test]
fn health_rules_need_no_store() {
    let world = ClusterContext::new(Arc::new(snapshot(1, "a up, b down", None)));
    let context = EvalContext { world: &world, store: &Loads(Vec::new()), at_ms: NOW_MS, made: &[] };
    let ask = |text: &str, made| {
        let query = Query::parse(text).unwrap();
        let mut budget = Budget::new(Default::default(), &|| None);
        let evaluation = evaluate_expr(EvalContext { made, ..context }, (&query, None), &mut budget);
        evaluation.map(|evaluation| {
            (
                evaluation.ground,
                evaluation.rows.iter().map(|(labels, _)| labels.to_string()).collect::<Vec<_>>(),
            )
        })
    };
    let down = r#"{cluster="c", node="b"}"#.to_owned();
    assert_eq!(ask("quorate_node_up == 0", &[]).unwrap(), (DataSource::Verdicts, vec![down]));
    // A rule sees what earlier rules recorded.
    let made = [(LabelSet::new([(NAME, "made"), ("x", "1")]), 7.0)];
    assert_eq!(ask("made > 6", &made).unwrap(), (DataSource::History, vec![r#"{x="1"}"#.to_owned()]));
    let error = ask(
        r#"{__name__=~"made|other"} > 6"#,
        &[made[0].clone(), (LabelSet::new([(NAME, "other"), ("x", "1")]), 7.0)],
    );
    assert!(error.unwrap_err().to_string().contains("same labels"));
}

#[test]
fn rules_on_liveness_are_evaluated_while_the_node_is_out() {
    let (holds, clear, unknown) = (Finding::Holds, Finding::Clear, Finding::Unknown);
    let nodes = "a up, b down, d left, e unknown, f suspect";
    let expect = [("a", clear), ("b", holds), ("d", holds), ("e", unknown), ("f", unknown)];
    for expr in [
        "up == 0",
        r#"up{job="quorate"} < 1"#,
        "quorate_node_up == 0",
        "max_over_time(up[5m]) == 0",
        "(up == 0) * on (node) load",
    ] {
        check(nodes, &[500, 60_000, 60_000], (expr, None), &expect);
    }
    // The joined series has aged out, which is no recovery.
    check("a down", &[900_000], ("(up == 0) * on (node) load", None), &[("a", unknown)]);
}

#[test]
fn aggregates_over_liveness_wait_for_nodes_that_may_still_reconnect() {
    for expr in ["sum(up) < 2", "sum(quorate_node_up) < 2"] {
        check("a up, b unknown", &[], (expr, None), &[("", Finding::Unknown)]);
        check("a up, b left", &[], (expr, None), &[("", Finding::Holds)]);
    }
}

#[test]
fn a_node_that_never_connected_hides_nothing() {
    let mut snapshot = snapshot(1, "a up, b unknown", None);
    snapshot.nodes[1].last_heard = None;
    assert_eq!(health_series::series(&snapshot, "quorate_healthy_nodes").len(), 1);
    let world = ClusterContext::new(Arc::new(snapshot));
    let context = EvalContext { world: &world, store: &Loads(Vec::new()), at_ms: NOW_MS, made: &[] };
    assert!(!is_hidden(context, &Query::parse("absent(load)").unwrap()));
}
