use super::*;
use crate::active_alerts::{ActiveAlerts, AlertContent};
use crate::test_util::feed::{Feed, spec};
use crate::test_util::{rule, snapshot};
use quorate_common::clock::SystemClock;
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_common::model::series::Window;
use quorate_common::shutdown::Shutdown;
use quorate_promql::LabelSet;
use quorate_tsdb::db::Db;

const BEGIN_MS: i64 = 1_700_000_000_000;

fn at(second: i64) -> WallTime {
    WallTime((BEGIN_MS + second * 1_000) * 1_000_000)
}

/// Backfills a series `g` that is high from second 20 to 39.
fn send(store: &Db, node: NodeId) {
    let mut feed = Feed::begin(store, (node, Lane::Late));
    feed.register(store, 0, vec![spec("g", 1)]);
    for second in 0..60 {
        feed.row[0] = if (20..40).contains(&second) { 9 } else { 1 };
        feed.frame(store, BEGIN_MS + second * 1_000, (Window::Short, &[0]));
    }
}

#[test]
fn evaluates_backfill_once_complete() {
    let store = Arc::<Db>::default();
    let world = Arc::new(ClusterContext::new(Arc::new(snapshot(1, "a up, b up", None))));
    let mut hindsight = BackfillEval::default();
    assert!(hindsight.next((&world, &*store), 0).is_none());
    send(&store, NodeId(2));
    assert!(hindsight.next((&world, &*store), 5_000).is_none());
    assert!(hindsight.next((&world, &*store), 14_999).is_none(), "more may come");
    let (member, span) = hindsight.next((&world, &*store), 15_000).unwrap();
    assert_eq!((member.name.as_str(), span), ("b", (at(0), at(59))));
    assert!(hindsight.next((&world, &*store), 99_000).is_none(), "once");

    let rules = [("high", "g > 5"), ("verdicts", "quorate_node_up == 1"), ("of all", "sum(g) > 5")];
    let rules = rules.map(|(id, expr)| (rule(id, expr, None), 5_000)).into();
    let stretch = BackfillJob { member, span, rules, external: Arc::default(), world };
    let tools = WorkerContext { store, clock: Arc::new(SystemClock), shutdown: Shutdown::new() };
    let pasts = evaluate_range(&stretch, &tools);
    let found: Vec<_> =
        pasts.iter().map(|past| (&*past.rule, past.began, past.ended, past.draft.value)).collect();
    assert_eq!(found, [("high", at(20), at(40), 9.0)]);

    let mut active = ActiveAlerts::default();
    let alert = active.remember(&pasts[0]).unwrap();
    assert_eq!((alert.state, alert.fired), (AlertState::Resolved, None));
    assert_eq!((alert.since, alert.resolved), (at(20), Some((at(40), Ending::DetectedLate))));
    assert_eq!(active.journal.take_transitions(), [], "past alerts send no pages");
    let batch = active.journal.take(Moment::default()).unwrap();
    assert_eq!((batch.alerts.len(), &batch.alerts[0].memory), (1, &None));
}

#[test]
fn skips_alerts_that_were_already_active() {
    let labels = LabelSet::new([("node", "a")]);
    let past = |began, ended| {
        let draft = AlertContent {
            labels: labels.clone(),
            annotations: Vec::new(),
            severity: Severity::High,
            value: 1.0,
        };
        BackfilledAlert {
            rule: "r".into(),
            labels: labels.clone(),
            draft,
            began: at(began),
            ended: at(ended),
        }
    };
    let mut active = ActiveAlerts::default();
    let drafts = HashMap::from([(labels.clone(), past(0, 0).draft)]);
    let now = Moment { own_ms: 0, at: at(100) };
    let holds = |_: &LabelSet, _: Option<f64>, _: &Lifecycle| Event::Seen(Finding::Holds);
    active.apply_evaluation((&"r".into(), RuleTimings::default()), drafts, &holds, now);
    for (began, ended, is_new) in [(10, 50, true), (90, 110, false), (120, 130, false)] {
        assert_eq!(active.remember(&past(began, ended)).is_some(), is_new, "{began} to {ended}");
    }
}

#[test]
fn applies_for_duration() {
    let lives = |for_ms, values: &[f64]| {
        let terms = RuleTimings { for_ms, ..RuleTimings::default() };
        let grid = Grid::range(0, values.len() as i64 * 1_000 - 1, 1_000).unwrap();
        let all = lives(&terms, grid, values).into_iter();
        all.map(|one| (one.began.as_millis(), one.fired.as_millis(), one.ended.map(WallTime::as_millis)))
            .collect::<Vec<_>>()
    };
    let none = quorate_promql::cell::ABSENT;
    assert_eq!(lives(0, &[none, 1.0, 1.0, none, 1.0]), [(1_000, 1_000, Some(3_000)), (4_000, 4_000, None)]);
    assert_eq!(lives(2_000, &[none, 1.0, 1.0, none, 1.0, 1.0, 1.0]), [(4_000, 6_000, None)]);
}
