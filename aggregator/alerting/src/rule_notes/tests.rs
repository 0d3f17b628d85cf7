use super::*;
use crate::engine::AlertSnapshot;
use crate::rule_status::all;
use crate::test_util::feed::{Feed, spec};
use crate::test_util::snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::series::{SeriesClass, Window};
use quorate_rules::config::Config;
use quorate_rules::{RuleSet, called, shipped};
use quorate_tsdb::db::Db;
use quorate_tsdb::owner::Writer;
use quorate_tsdb::owner::series;
use quorate_tsdb::{Append, Lane, Sample, UnframedSample};
use serde_json::json;

const NOW_MS: i64 = 1_700_000_000_000;

/// Six nodes, of which only the last sends `load`, every minute; and a remote writer, whose `renamed` ended a day ago.
fn notes(rules: &RuleSet) -> Vec<(String, Notes)> {
    let store = Db::default();
    let mut feed = Feed::begin(&store, (NodeId(6), Lane::Live));
    feed.register(&store, 0, vec![spec("load", 1)]);
    for age_ms in [120_000, 60_040, 0] {
        feed.frame(&store, NOW_MS - age_ms, (Window::Short, &[0]));
    }
    let writer = Writer::caller("token:a").id();
    for (name, age_ms) in [("renamed", 86_400_000), ("http_requests_total", 0)] {
        let id = store.intern(writer, &series(name.into(), Labels::new([("status", "200")]).unwrap()));
        let sample = Sample { at: WallTime((NOW_MS - age_ms) * 1_000_000), value: 1.0 };
        store.put(writer, SeriesClass::Other, &[UnframedSample { id, sample }]);
    }
    let snapshot = snapshot(1, "a up, b up, c up, d up, e up, f up", None);
    let members: Vec<Member> = snapshot.nodes.iter().map(|node| node.member.clone()).collect();
    let mut checker = Checker::new(&store, (Some(&snapshot), &members), WallTime(NOW_MS * 1_000_000));
    all(rules, &AlertSnapshot::default())
        .iter()
        .map(|one| (one.rule.name.to_string(), checker.notes(one)))
        .collect()
}

fn notes_of(definition: &serde_json::Value) -> Notes {
    let groups = called(&definition.to_string(), &Config::default()).unwrap();
    notes(&RuleSet { groups, ..RuleSet::default() }).remove(0).1
}

#[test]
fn reports_required_selectors_that_match_nothing() {
    for (expr, expect) in [
        ("load > 5", &[][..]),
        ("laod > 5", &["laod"]),
        (r#"load{node="f"} > 5"#, &[]),
        (r#"load{node="a"} > 5"#, &[r#"load{node="a"}"#]),
        (r#"sum(rate(http_requests_total{status="200"}[5m]))"#, &[]),
        (r#"sum(rate(http_requests_total{code="200"}[5m]))"#, &[r#"http_requests_total{code="200"}"#]),
        ("a / b > 1 and a offset 5m and load", &["a", "b"]),
        ("renamed > 1", &["renamed"]),
        ("max_over_time(renamed[2d]) > 1 and renamed offset 1d", &[]),
        (r#"quorate_node_up{node="a"} == 0"#, &[]),
        (r#"quorate_node_up{node="z"} == 0"#, &[r#"quorate_node_up{node="z"}"#]),
        ("absent(a) or absent_over_time(b[5m])", &[]),
        ("load unless a", &[]),
        ("a unless load", &["a"]),
        ("a or load", &[]),
        ("load or a", &[]),
        ("(sum(a) or vector(0)) < 1", &[]),
        ("a or b", &["a", "b"]),
        (r#"ALERTS{alertname="A"} and quorate_samples_dropped_total"#, &[]),
    ] {
        assert_eq!(notes_of(&json!({"name": "R", "expr": expr})).unmatched_selectors, expect, "{expr}");
    }
    let typo = notes_of(&json!({"name": "R", "expr": "load > 5", "recover": "laod < 4"}));
    assert_eq!(typo.unmatched_selectors, ["laod"]);
}

#[test]
fn shipped_rules_are_not_marked_for_failures_that_have_not_happened() {
    let groups = shipped(&Config::default()).unwrap();
    let found: HashMap<String, Notes> =
        notes(&RuleSet { groups, ..RuleSet::default() }).into_iter().collect();
    for name in [
        "NodeDown",
        "SamplesDropped",
        "ReloadFailed",
        "TokenExpires",
        "ReceiverFailing",
        "StoredSettingBroken",
        "HighErrorRate",
        "RuleFailing",
        "RuleSkipped",
        "ConfigFileEmpty",
    ] {
        assert_eq!(found[name], Notes::default(), "{name}");
    }
    assert_eq!(found["RedisDown"].unmatched_selectors, ["redis_up"]);
}

#[test]
fn a_rule_with_a_shipped_name_is_marked() {
    assert!(notes_of(&json!({"name": "NodeDown", "expr": "load"})).replaces_shipped);
    assert!(!notes_of(&json!({"name": "NodeGone", "expr": "load"})).replaces_shipped);
}

#[test]
fn reports_ranges_that_hold_fewer_than_two_samples_of_a_node() {
    let warnings = |expr: &str| notes_of(&json!({"name": "R", "expr": expr, "recover": 1})).warnings;
    let expect =
        "`load[1m]` holds fewer than two samples on f, which is sampled every 1m: use a range of at least 2m";
    assert_eq!(warnings("sum by (node) (rate(load[1m])) > 5"), [expect]);
    for expr in ["rate(load[2m]) > 5", "max_over_time(load[1m]) > 5", r#"rate(load{node="a"}[1m]) > 5"#] {
        assert_eq!(warnings(expr), [""; 0], "{expr}");
    }
}
