use super::*;
use crate::Ack;
use crate::state::Finding;
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::time::WallTime;

const HOLDS: Event = Event::Seen(Finding::Holds);
const CLEAR: Event = Event::Seen(Finding::Clear);

fn at(second: u64) -> Moment {
    Moment { own_ms: second * 1000, at: WallTime(second.cast_signed() * 1_000_000_000) }
}

fn draft(node: &str, value: f64, text: &str) -> AlertContent {
    let labels = LabelSet::new([("alertname", "Hot"), ("node", node)]);
    AlertContent {
        labels,
        annotations: vec![("summary".into(), text.into())],
        severity: Severity::High,
        value,
    }
}

/// The alerts of one rule.
struct RuleFixture {
    alerts: ActiveAlerts,
    terms: RuleTimings,
}

impl RuleFixture {
    fn new(terms: RuleTimings) -> RuleFixture {
        RuleFixture { alerts: ActiveAlerts::restore(Checkpoint::default(), Vec::new()), terms }
    }

    /// Applies results for these nodes. Returns the written alerts, deletion count and transitions.
    fn evaluate(&mut self, second: u64, nodes: &[&str]) -> (Vec<String>, usize, Vec<Change>) {
        let drafts =
            nodes.iter().map(|node| (LabelSet::new([("node", *node)]), draft(node, second as f64, "hot")));
        let verdict = |_: &_, value: Option<f64>, _: &_| if value.is_some() { HOLDS } else { CLEAR };
        self.alerts.apply_evaluation((&"r".into(), self.terms), drafts.collect(), &verdict, at(second));
        self.written(second)
    }

    fn written(&mut self, second: u64) -> (Vec<String>, usize, Vec<Change>) {
        let batch = self.alerts.journal.take(at(second)).unwrap_or_default();
        self.alerts.journal.settle(true);
        let mut alerts: Vec<String> = batch
            .alerts
            .iter()
            .map(|kept| {
                let memory = if kept.memory.is_some() { "" } else { " for good" };
                format!("{} {}{memory}", kept.alert.labels.get("node"), kept.alert.state)
            })
            .collect();
        alerts.sort();
        (alerts, batch.gone.len(), batch.transitions.iter().map(|one| one.change).collect())
    }
}

fn texts(all: &[&str]) -> Vec<String> {
    all.iter().map(|text| (*text).to_owned()).collect()
}

#[test]
fn writes_one_batch_per_evaluation_but_not_for_values() {
    let mut fixture = RuleFixture::new(RuleTimings::default());
    let fired = (texts(&["a firing", "b firing"]), 0, vec![Change::Fired; 2]);
    assert_eq!(fixture.evaluate(1, &["a", "b"]), fired);
    assert_eq!(fixture.evaluate(2, &["a", "b"]), (Vec::new(), 0, Vec::new()));
    assert!(
        fixture.alerts.take_changed() && fixture.alerts.alerts().all(|alert| alert.value == 2.0),
        "it is shown"
    );
    assert_eq!(fixture.evaluate(3, &["a"]), (texts(&["b resolved"]), 0, vec![Change::Resolved]));
}

#[test]
fn deletes_pending_alert_that_never_fires() {
    let mut fixture = RuleFixture::new(RuleTimings { for_ms: 5_000, ..RuleTimings::default() });
    assert_eq!(fixture.evaluate(1, &["a"]), (texts(&["a pending"]), 0, Vec::new()));
    assert_eq!(fixture.evaluate(2, &[]), (Vec::new(), 1, Vec::new()));
    assert_eq!(fixture.alerts.alerts().count(), 0);
    fixture.alerts.pass(at(2));
    assert!(fixture.alerts.rules.is_empty() && fixture.alerts.places.is_empty());
}

#[test]
fn refiring_creates_new_alert() {
    let mut fixture = RuleFixture::new(RuleTimings::default());
    fixture.evaluate(1, &["a"]);
    let first = fixture.alerts.alerts().next().unwrap().id.clone();
    fixture.evaluate(2, &[]);
    let (written, _, changes) = fixture.evaluate(200, &["a"]);
    assert_eq!((written, changes), (texts(&["a firing", "a resolved for good"]), vec![Change::Fired]));
    assert!(fixture.alerts.get(&first).is_none());
    let second = fixture.alerts.alerts().next().unwrap().clone();
    assert_eq!((second.since, second.fired, second.resolved), (at(200).at, Some(at(200).at), None));
    assert_eq!(second.id.len(), 16);
    fixture.evaluate(400, &[]);
    fixture.alerts.pass(at(699));
    assert!(fixture.alerts.get(&second.id).is_some(), "it may turn out to be flapping");
    fixture.alerts.pass(at(700));
    assert_eq!(fixture.written(700).0, texts(&["a resolved for good"]));
    assert!(fixture.alerts.rules.is_empty() && fixture.alerts.places.is_empty());
}

#[test]
fn alerts_survive_rule_edit_and_resolve_on_removal() {
    let mut fixture = RuleFixture::new(RuleTimings::default());
    fixture.evaluate(1, &["a"]);
    let id = fixture.alerts.alerts().next().unwrap().id.clone();
    let kept: Vec<StoredAlert> = fixture.alerts.rules["r"]
        .iter()
        .map(|(labels, one)| {
            let memory = Some(AlertRuntimeState { labels: labels.clone(), life: one.life.clone() });
            StoredAlert { alert: one.alert.clone(), memory }
        })
        .collect();
    // Restart with an edited rule.
    let mut active = ActiveAlerts::restore(Checkpoint::default(), kept);
    let labels = LabelSet::new([("node", "a")]);
    let edited = AlertContent { severity: Severity::Critical, ..draft("a", 1.0, "very hot") };
    let drafts = HashMap::from([(labels, edited)]);
    active.apply_evaluation((&"r".into(), RuleTimings::default()), drafts, &|_, _, _| HOLDS, at(9));
    let alert = active.get(&id).unwrap();
    assert_eq!(
        (alert.severity, &*alert.annotations[0].1, alert.since),
        (Severity::Critical, "very hot", at(1).at)
    );
    let changes: Vec<Change> = active.journal.take_transitions().iter().map(|one| one.change).collect();
    assert_eq!(changes, [Change::Fired], "the edit raised its severity");
    active.retain(&|id| id == "r", at(10));
    assert_eq!(active.get(&id).unwrap().state, AlertState::Firing);
    active.retain(&|_| false, at(10));
    assert_eq!(active.get(&id).unwrap().resolved, Some((at(10).at, Ending::RuleGone)));
}

#[test]
fn repeated_api_alert_keeps_its_id() {
    let mut active = ActiveAlerts::restore(Checkpoint::default(), Vec::new());
    let until = |second| Event::Said(Some(at(second).at));
    let first = active.apply_posted(&draft("a", 1.0, "x"), until(10), at(1)).unwrap();
    let again = active.apply_posted(&draft("a", 1.0, "y"), until(20), at(9)).unwrap();
    assert_eq!((&first.id, first.state, &*again.annotations[0].1), (&again.id, AlertState::Firing, "y"));
    active.pass(at(19));
    assert_eq!(active.get(&first.id).unwrap().state, AlertState::Firing);
    active.pass(at(20));
    assert_eq!(active.get(&first.id).unwrap().resolved, Some((at(20).at, Ending::Recovered)));
    assert_eq!(
        active.apply_posted(&draft("b", 1.0, "x"), until(5), at(20)),
        None,
        "it ended before it was notified"
    );
    active.retain(&|_| false, at(21));
    let changes: Vec<Change> = active.journal.take_transitions().iter().map(|one| one.change).collect();
    assert_eq!(changes, [Change::Fired, Change::Resolved]);
}

#[test]
fn transitions_carry_acknowledgement() {
    let mut fixture = RuleFixture::new(RuleTimings::default());
    fixture.evaluate(1, &["a"]);
    fixture.alerts.journal.take_transitions();
    let id = fixture.alerts.alerts().next().unwrap().id.clone();
    let ack =
        Ack { by: "ada".into(), message: "mine".into(), is_auto: false, at: at(2).at, until: Some(at(9).at) };
    let acked = fixture.alerts.change(&id, Event::Acknowledged(ack.until), Some(ack.clone()), at(2)).unwrap();
    assert_eq!((acked.state, acked.ack.as_ref()), (AlertState::Acknowledged, Some(&ack)));
    fixture.alerts.pass(at(9));
    let over = fixture.alerts.change(&id, Event::Dismissed, Some(ack.clone()), at(10)).unwrap();
    assert_eq!((over.resolved, over.ack.as_ref()), (Some((at(10).at, Ending::ByHand)), Some(&ack)));
    let transitions = fixture.alerts.journal.take_transitions();
    let reported: Vec<_> = transitions.iter().map(|one| (one.change, one.alert.ack.is_some())).collect();
    assert_eq!(reported, [(Change::Acknowledged, true), (Change::Lapsed, false), (Change::Resolved, true)]);
    assert_eq!(fixture.alerts.change("x", Event::Dismissed, None, at(10)), None);
}

impl RuleFixture {
    /// Evaluates the rule with one result of this severity; returns the transitions.
    fn rate(&mut self, second: u64, severity: Severity) -> Vec<(Change, Severity, AlertState)> {
        let drafts = [(LabelSet::new([("node", "a")]), AlertContent { severity, ..draft("a", 1.0, "hot") })];
        self.alerts.apply_evaluation((&"r".into(), self.terms), drafts.into(), &|_, _, _| HOLDS, at(second));
        let transitions = self.alerts.journal.take_transitions();
        transitions.iter().map(|one| (one.change, one.alert.severity, one.alert.state)).collect()
    }

    /// Restarts from what the write buffer would store.
    fn restart(&mut self, second: u64) {
        let batch = self.alerts.journal.take(at(second)).unwrap();
        let stored = |kept: &StoredAlert| {
            let memory = serde_json::from_str(&serde_json::to_string(&kept.memory).unwrap()).unwrap();
            StoredAlert { alert: kept.alert.clone(), memory }
        };
        self.alerts = ActiveAlerts::restore(batch.mark, batch.alerts.iter().map(stored).collect());
    }
}

#[test]
fn oscillating_severity_fires_once() {
    let mut fixture = RuleFixture::new(RuleTimings::default());
    let fired = |severity| [(Change::Fired, severity, AlertState::Firing)];
    assert_eq!(fixture.rate(1, Severity::Warning), fired(Severity::Warning));
    fixture.restart(1);
    assert_eq!(fixture.rate(2, Severity::Critical), fired(Severity::Critical));
    for turn in 1..=30 {
        let severity = [Severity::Critical, Severity::Warning, Severity::High][turn % 3];
        let second = turn as u64 * 600;
        assert_eq!(fixture.rate(second, severity), [], "{turn}");
        if severity == Severity::Warning {
            fixture.restart(second);
        }
    }
    assert_eq!(fixture.rate(20_000, Severity::Warning), []);
    assert_eq!(
        fixture.rate(23_600, Severity::Critical),
        fired(Severity::Critical),
        "after an hour below the peak"
    );
    assert_eq!(fixture.alerts.alerts().map(|alert| alert.fired).collect::<Vec<_>>(), [Some(at(1).at)]);
}

#[test]
fn severity_rise_ends_acknowledgement() {
    let mut fixture = RuleFixture::new(RuleTimings::default());
    fixture.rate(1, Severity::Warning);
    let id = fixture.alerts.alerts().next().unwrap().id.clone();
    let ack =
        Ack { by: "ada".into(), message: "".into(), is_auto: false, at: at(2).at, until: Some(at(9).at) };
    fixture.alerts.change(&id, Event::Acknowledged(ack.until), Some(ack), at(2));
    fixture.alerts.journal.take_transitions();
    assert_eq!(fixture.rate(3, Severity::Info), []);
    assert_eq!(fixture.rate(4, Severity::High), [(Change::Fired, Severity::High, AlertState::Firing)]);
    assert_eq!(fixture.alerts.get(&id).unwrap().ack, None);
    fixture.alerts.pass(at(9));
    assert_eq!(fixture.alerts.journal.take_transitions(), [], "there is no acknowledgement left to lapse");
}

#[test]
fn severity_rise_does_not_fire_pending_alert() {
    let mut fixture = RuleFixture::new(RuleTimings { for_ms: 10_000, ..RuleTimings::default() });
    assert_eq!((fixture.rate(1, Severity::Warning), fixture.rate(2, Severity::Critical)), (vec![], vec![]));
    assert_eq!(
        fixture.rate(11, Severity::Critical),
        [(Change::Fired, Severity::Critical, AlertState::Firing)]
    );
}

#[test]
fn lasting_failure_of_a_flapping_posted_alert_fires_without_another_post() {
    for (lasts_ms, expect) in
        [(3_600_000, vec![(64, Change::Fired)]), (30_000, vec![(334, Change::Resolved)])]
    {
        let mut active = ActiveAlerts::restore(Checkpoint::default(), Vec::new());
        for (second, lasts_ms) in (0..).zip([lasts_ms, 0, lasts_ms, 0, lasts_ms]) {
            active.apply_posted(&draft("a", 1.0, "x"), Event::Repeated(lasts_ms), at(second));
        }
        assert_eq!(active.journal.take_transitions().len(), 3);
        let mut changes = Vec::new();
        for second in 5..900 {
            active.pass(at(second));
            changes.extend(active.journal.take_transitions().iter().map(|one| (second, one.change)));
        }
        assert_eq!(changes, expect);
    }
}
