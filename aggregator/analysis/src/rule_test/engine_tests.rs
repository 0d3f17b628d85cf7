//! The engine's evaluation of stored samples, and a rule test on the same samples, give the same alerts.

use super::*;
use quorate_alerting::active_alerts::ActiveAlerts;
use quorate_alerting::condition::ConditionEvaluator;
use quorate_alerting::engine::{rules::Rules, terms};
use quorate_alerting::eval::ClusterContext;
use quorate_alerting::state::Moment;
use quorate_alerting::test_util::feed::{Feed, spec};
use quorate_alerting::test_util::snapshot;
use quorate_alerting::worker::{GroupEvalState, Job, RuleOutput, WorkerContext, evaluate_group};
use quorate_common::clock::SystemClock;
use quorate_common::model::alert::AlertState;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::Window;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_query::selector::seen;
use quorate_rules::RuleSet;
use quorate_tsdb::Lane;
use quorate_tsdb::db::Db;
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

const START_S: i64 = 1_700_000_040;
/// Slow enough that no alert flaps.
const STEP_S: i64 = 120;
const METRICS: [&str; 2] = ["a", "b"];
const VALUES: [[i64; 16]; 2] =
    [[0, 7, 8, 9, 0, 0, 0, 6, 0, 9, 9, 2, 0, 0, 0, 7], [0, 0, 6, 6, 6, 1, 0, 0, 8, 8, 8, 8, 0, 9, 0, 0]];
const RULES: &str = r#"
groups:
  - name: g
    labels: {team: '{{ $labels.x }}'}
    rules:
      - {record: total, expr: a + b}
      - {alert: FastPath, expr: a > 5, for: 2m, annotations: &all {all: '{{ $labels }} {{ $value }} {{ now }}'}}
      - {alert: Arithmetic, expr: a * 2 > 5, keep_firing_for: 3m, annotations: *all}
      - {alert: Either, expr: a > 5 or b > 5, annotations: *all}
      - {alert: ByName, expr: '{__name__=~"a|b"} > 5', for: 1m, labels: {metric: '{{ $labels.__name__ }}'}}
      - {alert: Recorded, expr: total > 9, annotations: {b: '{{ query "b" | first }}'}}
      - {alert: NotANumber, expr: a / a != 1, labels: {severity: '{{ "page" }}'}}
      - {alert: Relabelled, expr: b > 0, for: 2m, labels: {value: '{{ $value }}'}}
"#;

/// Feeds the samples to the engine's evaluation, and returns its firing alerts as the expectations of a test.
fn engine_alerts(world: &Arc<ClusterContext>) -> Vec<Value> {
    let mut groups = quorate_rules::parse(Path::new("rules.yml"), RULES, &Config::default()).unwrap();
    let rules = Rules::new(&RuleSet { groups: vec![groups.remove(0)], ..RuleSet::default() }, 1, WallTime(0));
    let (group, store, mut alerts) = (&rules.groups[0], Arc::<Db>::default(), ActiveAlerts::default());
    let context =
        WorkerContext { store: store.clone(), clock: Arc::new(SystemClock), shutdown: Shutdown::new() };
    let mut feed = Feed::begin(&store, (NodeId(1), Lane::Live));
    feed.register(&store, 0, METRICS.map(|name| spec(name, 1)).into());
    let mut checks = Vec::new();
    for step in 0..VALUES[0].len() {
        let elapsed_s = step as i64 * STEP_S;
        feed.row = VALUES.map(|values| values[step]).into();
        feed.frame(&store, (START_S + elapsed_s) * 1_000, (Window::Short, &[0]));
        let at = WallTime((START_S + elapsed_s) * 1_000_000_000);
        let known = group.rules.iter().map(|rule| alerts.labels_of(&rule.id)).collect();
        let mut job = Job {
            revision: 1,
            group: Some(0),
            rules: group.rules.clone(),
            world: world.clone(),
            at,
            offset_ms: 0,
            limit: 0,
            external: Arc::default(),
            held: Some(GroupEvalState { glance: group.glance.clone(), known }),
            is_prompt: false,
        };
        for (rule, (_, output)) in group.rules.iter().zip(evaluate_group(&mut job, &context)) {
            let RuleOutput::Alerts(contents, result) = output.unwrap() else { continue };
            let now = Moment { own_ms: elapsed_s.unsigned_abs() * 1_000, at };
            let evaluator = ConditionEvaluator { sight: &result, world, is_mass_loss: false };
            evaluator.apply(&mut alerts, (&rule.id, terms(rule)), contents, now);
            let firing =
                alerts.alerts().filter(|alert| alert.rule == rule.id && alert.state == AlertState::Firing);
            let expected = firing.map(|alert| {
                let labels = BTreeMap::from_iter(alert.labels.iter());
                json!({"exp_labels": labels, "exp_annotations": BTreeMap::from_iter(alert.annotations.clone())})
            });
            let expected = Vec::from_iter(expected);
            checks.push(
                json!({"eval_time": format!("{elapsed_s}s"), "alertname": rule.name, "exp_alerts": expected}),
            );
        }
    }
    checks
}

#[test]
fn the_engine_and_rule_tests_give_the_same_alerts() {
    let mut nodes = snapshot(1, "n up", None);
    nodes.at = WallTime(START_S * 1_000_000_000);
    let world = Arc::new(ClusterContext::new(Arc::new(nodes)));
    let checks = engine_alerts(&world);
    let fired = checks.iter().filter(|check| check["exp_alerts"] != json!([]));
    assert_eq!(fired.map(|check| &check["alertname"]).collect::<HashSet<_>>().len(), 7, "every rule fires");

    let series = METRICS.into_iter().zip(VALUES).map(|(name, values)| {
        let labels = LabelSet::new(seen(&world.members[0], &spec(name, 1)));
        json!({"series": labels.to_string(), "values": values.map(|value| value.to_string()).join(" ")})
    });
    let test = json!({"start_timestamp": START_S, "input_series": Vec::from_iter(series), "alert_rule_test": checks});
    let file =
        json!({"rule_files": ["rules.yml"], "evaluation_interval": format!("{STEP_S}s"), "tests": [test]});
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("rules.yml"), RULES).unwrap();
    let outcome = run_text(&dir.path().join("test.yml"), &file.to_string()).unwrap();
    assert_eq!(outcome, Outcome { checks: 7 * 16, failures: Vec::new() });
}
