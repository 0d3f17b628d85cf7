use crate::Alert;
use crate::active_alerts::ActiveAlerts;
use crate::condition::ConditionEvaluator;
use crate::eval::{ClusterContext, EvalContext};
use crate::render::External;
use crate::state::{Moment, RuleTimings};
use crate::test_util::feed::{Feed, spec};
use crate::test_util::{rule, snapshot};
use crate::worker::{EvalOptions, RuleOutput, evaluate};
use quorate_common::model::alert::AlertState;
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Member, NodeId};
use quorate_common::model::node_attributes::NodeAttributes;
use quorate_common::model::series::Window;
use quorate_common::model::time::WallTime;
use quorate_rules::Rule;
use quorate_tsdb::Lane;
use quorate_tsdb::db::Db;
use std::sync::Arc;
use std::time::Duration;

/// One rule on the node `a`, whose series `load` is 5.
struct Fixture {
    rule: Arc<Rule>,
    store: Db,
    feed: Feed,
    alerts: ActiveAlerts,
    at_ms: i64,
    expire_after: Option<Duration>,
}

impl Fixture {
    fn new(expr: &str, recover: Option<&str>) -> Fixture {
        let store = Db::default();
        let mut feed = Feed::begin(&store, (NodeId(1), Lane::Live));
        feed.register(&store, 0, vec![spec("load", 0)]);
        feed.row[0] = 5;
        let (rule, alerts) = (rule("r", expr, recover), ActiveAlerts::default());
        Fixture { rule, store, feed, alerts, at_ms: 1_000_000, expire_after: None }
    }

    /// Evaluates the rule with the node in this state and with these labels, and returns the firing alerts.
    fn firing(&mut self, liveness: &str, labels: &str) -> Vec<Arc<Alert>> {
        let pairs = Labels::new(labels.split_whitespace().map(|pair| pair.split_once('=').unwrap())).unwrap();
        let custom =
            Labels::new(pairs.iter().filter(|(name, _)| !["cluster", "zone"].contains(name))).unwrap();
        let mut snapshot = snapshot(1, &format!("a {liveness}"), None);
        let (cluster, zone) = (pairs.get("cluster").unwrap_or("c").into(), pairs.get("zone").map(Into::into));
        let member = Member { cluster, zone, ..snapshot.nodes[0].member.clone() };
        snapshot.nodes[0].member = member.with_attributes(NodeAttributes::new(custom, self.expire_after));
        self.at_ms += 1_000;
        self.feed.frame(&self.store, self.at_ms, (Window::Short, &[0]));

        let world = ClusterContext::new(Arc::new(snapshot));
        let context = EvalContext { world: &world, store: &self.store, at_ms: self.at_ms + 1, made: &[] };
        let options = EvalOptions { limit: 0, external: &External::default() };
        let output = evaluate((&self.rule, &self.alerts.labels_of("r")), context, options, &|| None);
        let Ok(RuleOutput::Alerts(results, evaluation)) = output else { panic!("{output:?}") };
        let now = Moment { own_ms: self.at_ms as u64, at: WallTime(self.at_ms * 1_000_000) };
        let evaluator = ConditionEvaluator { sight: &evaluation, world: &world, is_mass_loss: false };
        evaluator.apply(&mut self.alerts, (&self.rule.id, RuleTimings::default()), results, now);
        self.alerts.alerts().filter(|alert| alert.state == AlertState::Firing).cloned().collect()
    }
}

#[test]
fn alert_keeps_its_id_through_edits_of_its_node_and_then_resolves() {
    for (expr, recover, liveness) in [
        ("quorate_node_up == 0", Some("quorate_node_up == 1"), "down"),
        ("up == 0", None, "down"),
        ("load > 1", Some("load <= 1"), "up"),
        ("sum by (node) (load) > 1", None, "up"),
    ] {
        let mut fixture = Fixture::new(expr, recover);
        let id = fixture.firing(liveness, "")[0].id.clone();
        for (labels, env, zone) in [
            ("env=prod", "prod", ""),
            ("env=test zone=a", "test", "a"),
            ("env=test zone=b cluster=d", "test", "b"),
            ("cluster=e", "", ""),
        ] {
            let firing = fixture.firing(liveness, labels);
            let shown: Vec<_> =
                firing.iter().map(|it| (&it.id, it.labels.get("env"), it.labels.get("zone"))).collect();
            assert_eq!(shown, [(&id, env, zone)], "{expr}, {labels}");
        }
        fixture.feed.row[0] = 0;
        assert_eq!(fixture.firing("up", "cluster=f env=last"), [], "{expr}");
    }
}

#[test]
fn edited_labels_are_stored() {
    let mut fixture = Fixture::new("quorate_node_up == 0", None);
    fixture.firing("down", "env=a");
    let mut stored = |labels: &str| {
        fixture.alerts.journal = Default::default();
        fixture.firing("down", labels);
        let batch = fixture.alerts.journal.take(Moment::default());
        batch
            .iter()
            .flat_map(|batch| &batch.alerts)
            .map(|it| it.alert.labels.get("env").to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!((stored("env=a"), stored("env=b")), (vec![], vec!["b".to_owned()]));
}

#[test]
fn rules_select_by_node_label() {
    for (expr, liveness) in
        [(r#"load{env="prod"} > 1"#, "up"), (r#"quorate_node_up{env="prod"} == 0"#, "down")]
    {
        let mut fixture = Fixture::new(expr, None);
        assert_eq!(fixture.firing(liveness, "env=test").len(), 0, "{expr}");
        assert_eq!(fixture.firing(liveness, "env=prod").len(), 1, "{expr}");
        assert_eq!(fixture.firing(liveness, "env=test").len(), 0, "{expr}");
    }
}

#[test]
fn absent_ephemeral_node_raises_no_alert() {
    for (expr, liveness) in
        [("quorate_node_up == 0", "down"), ("quorate_node_left == 1", "left"), ("up == 0", "down")]
    {
        let mut fixture = Fixture { expire_after: Some(Duration::from_secs(60)), ..Fixture::new(expr, None) };
        assert_eq!(fixture.firing(liveness, "").len(), 0, "{expr}");
        fixture.expire_after = None;
        assert_eq!(fixture.firing(liveness, "").len(), 1, "{expr}");
    }
    let mut fixture =
        Fixture { expire_after: Some(Duration::from_secs(60)), ..Fixture::new("load > 1", None) };
    assert_eq!(fixture.firing("up", "").len(), 1);
}

#[test]
fn every_alert_about_a_node_has_the_same_labels() {
    let own =
        r#"{alertname="r", cluster="db", env="prod", instance="a", node="a", severity="error", zone="z"}"#;
    for (expr, liveness) in [
        ("quorate_node_up == 0", "down"),
        ("sum by (node) (load) > 1", "up"),
        ("sum by (instance) (load) > 1", "up"),
    ] {
        let firing = Fixture::new(expr, None).firing(liveness, "cluster=db env=prod zone=z");
        assert_eq!(firing[0].labels.to_string(), own, "{expr}");
    }
    let labels = |expr: &str, added: &str| {
        let text = format!("[[rule]]\nname = 'r'\nexpr = '{expr}'\nlabels = {{ {added} }}");
        let groups = quorate_rules::parse("a.toml".as_ref(), &text, &Default::default()).unwrap();
        let mut fixture = Fixture { rule: groups[0].rules[0].clone(), ..Fixture::new(expr, None) };
        let alert = fixture.firing("up", "env=prod").remove(0);
        ["node", "instance", "cluster", "env"].map(|name| alert.labels.get(name).to_owned())
    };
    assert_eq!(labels("sum(load)", "node = 'a', instance = 'http://a'"), ["a", "http://a", "c", "prod"]);
    assert_eq!(labels("sum by (node) (load)", "env = ''"), ["a", "a", "c", ""]);
    assert_eq!(labels("sum(load)", "node = 'other', instance = 'a'"), ["other", "a", "", ""]);
    assert_eq!(labels("sum by (node) (load)", "node = 'other'"), ["other", "", "", ""]);
    assert_eq!(labels("sum by (node) (load)", "env = '{{ $labels.cluster }}'"), ["a", "a", "c", "c"]);
    assert_eq!(labels("sum(load)", "instance = 'a:9187'"), ["", "a:9187", "", ""]);
}

#[test]
fn added_labels_are_not_part_of_the_key() {
    for label in ["node", "instance"] {
        let mut fixture = Fixture::new(&format!("sum by ({label}) (load) > 1"), None);
        fixture.firing("up", "env=prod zone=z");
        assert_eq!(fixture.alerts.labels_of("r"), [quorate_promql::LabelSet::new([(label, "a")])]);
    }
}
