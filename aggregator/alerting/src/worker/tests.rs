use super::*;
use crate::test_util::snapshot;
use quorate_common::clock::SystemClock;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_rules::config::Config;
use quorate_tsdb::{Bucket, Resolution, Sample, SeriesId};
use serde_json::{Map, Value, json};
use std::path::Path;

/// An empty store that panics when it is asked for the metric `poison`.
struct PanickingStore;

impl Select for PanickingStore {
    fn find(&self, _: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)> {
        let poison = quorate_tsdb::owner::series("poison".into(), Default::default());
        assert!(!matches(&poison), "expected by this test");
        Vec::new()
    }

    fn writers(&self) -> Vec<NodeId> {
        vec![NodeId(-1)]
    }

    fn samples(&self, _: NodeId, _: &[SeriesId], _: WallTime, _: WallTime) -> Vec<Vec<Sample>> {
        Vec::new()
    }

    fn rolled(&self, _: NodeId, _: &[SeriesId], _: Resolution, _: WallTime, _: WallTime) -> Vec<Vec<Bucket>> {
        Vec::new()
    }
}

/// Evaluates one group of rules, given as JSON.
fn evaluated(rules: &Value) -> Vec<Result<Vec<AlertContent>, String>> {
    let mut groups =
        quorate_rules::parse(Path::new("a.json"), &rules.to_string(), &Config::default()).unwrap();
    let rules: Arc<[Arc<Rule>]> = groups.remove(0).rules.into();
    let fast_path = Arc::new(Mutex::new(FastPath::new(&rules)));
    let mut job = Job {
        revision: 0,
        group: Some(0),
        held: Some(GroupEvalState { glance: fast_path, known: vec![Vec::new(); rules.len()] }),
        rules,
        world: Arc::new(ClusterContext::new(Arc::new(snapshot(1, "a up", None)))),
        at: WallTime(1_700_000_000_000_000_000),
        offset_ms: 0,
        limit: 0,
        external: Arc::default(),
        is_prompt: false,
    };
    let tools = WorkerContext {
        store: Arc::new(PanickingStore),
        clock: Arc::new(SystemClock),
        shutdown: Shutdown::new(),
    };
    let drafts = |(_, found): (Duration, Result<RuleOutput, Error>)| match found {
        Ok(RuleOutput::Alerts(drafts, _)) => Ok(drafts.into_values().collect()),
        Ok(RuleOutput::Series(_)) => panic!("not an alerting rule"),
        Err(error) => Err(error.to_string()),
    };
    evaluate_group(&mut job, &tools).into_iter().map(drafts).collect()
}

/// An expression with this many results.
fn results(count: usize) -> String {
    format!(r#"last_over_time(count_values("n", vector(time()))[{count}s:1s])"#)
}

#[test]
fn a_panic_fails_only_its_own_rule() {
    let found = evaluated(&json!([
        {"name": "Before", "expr": "vector(1)"},
        {"name": "FastPath", "expr": "poison > 1"},
        {"name": "Template", "expr": "vector(1)", "annotations": {"a": "{{ query \"poison\" }}"}},
        {"name": "After", "expr": "vector(1)"},
    ]));
    let failed = || Err("internal error, please report it: expected by this test".to_owned());
    let counts: Vec<_> = found.into_iter().map(|drafts| drafts.map(|drafts| drafts.len())).collect();
    assert_eq!(counts, [Ok(1), failed(), failed(), Ok(1)]);
}

#[test]
fn the_results_of_a_rule_share_its_template_budget() {
    let large = r#"{{$a := "xxxxxxxx"}}"#.to_owned() + &"{{$a := print $a $a}}".repeat(12) + "{{$a}}";
    let rule = json!([{
        "name": "Many",
        "expr": results(2_000),
        "labels": {"team": "{{ toUpper \"db\" }}"},
        "annotations": {"large": large, "summary": "{{ $value }} is high"},
    }]);
    let drafts = evaluated(&rule).remove(0).unwrap();
    assert_eq!(drafts.len(), 2_000, "every alert fires");
    let bytes: usize = drafts.iter().map(|draft| draft.annotations[0].1.len()).sum();
    assert!((7 << 20..9 << 20).contains(&bytes), "{bytes}");
    assert!(drafts.iter().any(|draft| draft.annotations[0].1.starts_with("<error expanding template")));
    let is_intact =
        |draft: &AlertContent| draft.labels.get("team") == "DB" && &*draft.annotations[1].1 == "1 is high";
    assert!(drafts.iter().all(is_intact));
}

#[test]
fn results_that_take_too_much_memory_fail_their_rule() {
    let annotations: Map<String, Value> =
        (0..100).map(|n| (format!("a{n}"), json!("x".repeat(2_000)))).collect();
    let seed = format!(r#"label_replace(vector(1), "a", "{}", "", "")"#, "x".repeat(1_000));
    let joined = (0..11).fold(seed, |inner, _| format!(r#"label_join({inner}, "a", "", "a", "a")"#));
    let found = evaluated(&json!([
        {"name": "Many", "expr": results(2_000), "annotations": annotations},
        {"name": "Long", "expr": joined},
    ]));
    let errors: Vec<String> = found.into_iter().map(|drafts| drafts.err().unwrap_or_default()).collect();
    assert!(errors[0].starts_with("labels and annotations of all results exceed"), "{errors:?}");
    assert!(errors[1].ends_with("bytes of labels, limit 1048576"), "{errors:?}");
}

#[test]
fn a_log_query_past_its_deadline_fails_with_advice() {
    let rule = json!({"name": "Slow", "expr": "rate({job=`x`} |= `a` [1m]) > 1"});
    let rule =
        quorate_rules::called(&rule.to_string(), &Config::default()).unwrap().remove(0).rules.remove(0);
    let world = ClusterContext::new(Arc::new(snapshot(1, "a up", None)));
    let context = EvalContext { world: &world, store: &PanickingStore, at_ms: 0, made: &[] };
    let options = EvalOptions { limit: 0, external: &External::default() };
    let job = LogJob { rule: &rule, logql: rule.logql.as_ref().unwrap(), known: &[], offset_ms: 0 };
    let error = log_rule::evaluate(job, context, &Logs::default(), options, &|| 2 * DEADLINE)
        .unwrap_err()
        .to_string();
    assert!(error.starts_with("the log query took more than 30s: select fewer streams"), "{error}");
}

#[test]
fn a_slow_replay_stops_long_before_the_deadline_of_its_rule() {
    let rule = json!({"name": "Slow", "expr": "sum(count_over_time({job=`x`} |= `a` [1m])) > 0"});
    let rule =
        quorate_rules::called(&rule.to_string(), &Config::default()).unwrap().remove(0).rules.remove(0);
    let elapsed = Arc::new(Mutex::new(Duration::ZERO));
    let spent = elapsed.clone();
    let logs = Logs::new(move || {
        *spent.lock().unwrap() += Duration::from_secs(6);
        quorate_logs::MemorySource::default()
    });
    logs.catch_up().load(&[(rule.clone(), 5_000)], &Default::default(), 0);
    let world = ClusterContext::new(Arc::new(snapshot(1, "a up", None)));
    let options = EvalOptions { limit: 0, external: &External::default() };
    let job = LogJob { rule: &rule, logql: rule.logql.as_ref().unwrap(), known: &[], offset_ms: 0 };
    for at_ms in [100_000, 200_000, 205_000, 210_000] {
        *elapsed.lock().unwrap() = Duration::ZERO;
        let context = EvalContext { world: &world, store: &PanickingStore, at_ms, made: &[] };
        log_rule::evaluate(job, context, &logs, options, &|| *elapsed.lock().unwrap()).unwrap();
    }
    assert!(logs.catch_up().failure(&rule).unwrap().contains("late log lines"));
}
