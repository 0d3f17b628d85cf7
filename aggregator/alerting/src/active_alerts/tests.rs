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
    book: ActiveAlerts,
    terms: RuleTimings,
}

impl RuleFixture {
    fn new(terms: RuleTimings) -> RuleFixture {
        RuleFixture { book: ActiveAlerts::restore(Checkpoint::default(), Vec::new()), terms }
    }

    /// Applies results for these nodes. Returns the written alerts, deletion count and transitions.
    fn judge(&mut self, second: u64, nodes: &[&str]) -> (Vec<String>, usize, Vec<Change>) {
        let drafts =
            nodes.iter().map(|node| (LabelSet::new([("node", *node)]), draft(node, second as f64, "hot")));
        let verdict = |_: &_, value: Option<f64>, _: &_| if value.is_some() { HOLDS } else { CLEAR };
        self.book.judge((&"r".into(), self.terms), drafts.collect(), &verdict, at(second));
        self.written(second)
    }

    fn written(&mut self, second: u64) -> (Vec<String>, usize, Vec<Change>) {
        let batch = self.book.journal.take(at(second)).unwrap_or_default();
        self.book.journal.settle(true);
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
    let mut tale = RuleFixture::new(RuleTimings::default());
    let fired = (texts(&["a firing", "b firing"]), 0, vec![Change::Fired; 2]);
    assert_eq!(tale.judge(1, &["a", "b"]), fired);
    assert_eq!(tale.judge(2, &["a", "b"]), (Vec::new(), 0, Vec::new()));
    assert!(tale.book.take_changed() && tale.book.alerts().all(|alert| alert.value == 2.0), "it is shown");
    assert_eq!(tale.judge(3, &["a"]), (texts(&["b resolved"]), 0, vec![Change::Resolved]));
}

#[test]
fn deletes_pending_alert_that_never_fires() {
    let mut tale = RuleFixture::new(RuleTimings { for_ms: 5_000, ..RuleTimings::default() });
    assert_eq!(tale.judge(1, &["a"]), (texts(&["a pending"]), 0, Vec::new()));
    assert_eq!(tale.judge(2, &[]), (Vec::new(), 1, Vec::new()));
    assert_eq!(tale.book.alerts().count(), 0);
    tale.book.pass(at(2));
    assert!(tale.book.rules.is_empty() && tale.book.places.is_empty());
}

#[test]
fn refiring_creates_new_alert() {
    let mut tale = RuleFixture::new(RuleTimings::default());
    tale.judge(1, &["a"]);
    let first = tale.book.alerts().next().unwrap().id.clone();
    tale.judge(2, &[]);
    let (written, _, changes) = tale.judge(200, &["a"]);
    assert_eq!((written, changes), (texts(&["a firing", "a resolved for good"]), vec![Change::Fired]));
    assert!(tale.book.get(&first).is_none());
    let second = tale.book.alerts().next().unwrap().clone();
    assert_eq!((second.since, second.fired, second.resolved), (at(200).at, Some(at(200).at), None));
    assert_eq!(second.id.len(), 16);
    tale.judge(400, &[]);
    tale.book.pass(at(699));
    assert!(tale.book.get(&second.id).is_some(), "it may turn out to be flapping");
    tale.book.pass(at(700));
    assert_eq!(tale.written(700).0, texts(&["a resolved for good"]));
    assert!(tale.book.rules.is_empty() && tale.book.places.is_empty());
}

#[test]
fn alerts_survive_rule_edit_and_resolve_on_removal() {
    let mut tale = RuleFixture::new(RuleTimings::default());
    tale.judge(1, &["a"]);
    let id = tale.book.alerts().next().unwrap().id.clone();
    let kept: Vec<StoredAlert> = tale.book.rules["r"]
        .iter()
        .map(|(labels, one)| {
            let memory = Some(AlertRuntimeState { labels: labels.clone(), life: one.life.clone() });
            StoredAlert { alert: one.alert.clone(), memory }
        })
        .collect();
    // Restart with an edited rule.
    let mut book = ActiveAlerts::restore(Checkpoint::default(), kept);
    let labels = LabelSet::new([("node", "a")]);
    let edited = AlertContent { severity: Severity::Critical, ..draft("a", 1.0, "very hot") };
    let drafts = HashMap::from([(labels, edited)]);
    book.judge((&"r".into(), RuleTimings::default()), drafts, &|_, _, _| HOLDS, at(9));
    let alert = book.get(&id).unwrap();
    assert_eq!(
        (alert.severity, &*alert.annotations[0].1, alert.since),
        (Severity::Critical, "very hot", at(1).at)
    );
    let changes: Vec<Change> = book.journal.take_told().iter().map(|one| one.change).collect();
    assert_eq!(changes, [Change::Fired], "the edit raised its severity");
    book.retain(&|id| id == "r", at(10));
    assert_eq!(book.get(&id).unwrap().state, AlertState::Firing);
    book.retain(&|_| false, at(10));
    assert_eq!(book.get(&id).unwrap().resolved, Some((at(10).at, Ending::RuleGone)));
}

#[test]
fn repeated_api_alert_keeps_its_id() {
    let mut book = ActiveAlerts::restore(Checkpoint::default(), Vec::new());
    let until = |second| Event::Said(Some(at(second).at));
    let first = book.say(&draft("a", 1.0, "x"), until(10), at(1)).unwrap();
    let again = book.say(&draft("a", 1.0, "y"), until(20), at(9)).unwrap();
    assert_eq!((&first.id, first.state, &*again.annotations[0].1), (&again.id, AlertState::Firing, "y"));
    book.pass(at(19));
    assert_eq!(book.get(&first.id).unwrap().state, AlertState::Firing);
    book.pass(at(20));
    assert_eq!(book.get(&first.id).unwrap().resolved, Some((at(20).at, Ending::Recovered)));
    assert_eq!(book.say(&draft("b", 1.0, "x"), until(5), at(20)), None, "it was over before it was told");
    book.retain(&|_| false, at(21));
    let changes: Vec<Change> = book.journal.take_told().iter().map(|one| one.change).collect();
    assert_eq!(changes, [Change::Fired, Change::Resolved]);
}

#[test]
fn transitions_carry_acknowledgement() {
    let mut tale = RuleFixture::new(RuleTimings::default());
    tale.judge(1, &["a"]);
    tale.book.journal.take_told();
    let id = tale.book.alerts().next().unwrap().id.clone();
    let ack =
        Ack { by: "ada".into(), message: "mine".into(), is_auto: false, at: at(2).at, until: Some(at(9).at) };
    let acked = tale.book.change(&id, Event::Acknowledged(ack.until), Some(ack.clone()), at(2)).unwrap();
    assert_eq!((acked.state, acked.ack.as_ref()), (AlertState::Acknowledged, Some(&ack)));
    tale.book.pass(at(9));
    let over = tale.book.change(&id, Event::Dismissed, Some(ack.clone()), at(10)).unwrap();
    assert_eq!((over.resolved, over.ack.as_ref()), (Some((at(10).at, Ending::ByHand)), Some(&ack)));
    let told = tale.book.journal.take_told();
    let told: Vec<_> = told.iter().map(|one| (one.change, one.alert.ack.is_some())).collect();
    assert_eq!(told, [(Change::Acknowledged, true), (Change::Lapsed, false), (Change::Resolved, true)]);
    assert_eq!(tale.book.change("x", Event::Dismissed, None, at(10)), None);
}

impl RuleFixture {
    /// Evaluates the rule with one result of this severity; returns the transitions.
    fn rate(&mut self, second: u64, severity: Severity) -> Vec<(Change, Severity, AlertState)> {
        let drafts = [(LabelSet::new([("node", "a")]), AlertContent { severity, ..draft("a", 1.0, "hot") })];
        self.book.judge((&"r".into(), self.terms), drafts.into(), &|_, _, _| HOLDS, at(second));
        let told = self.book.journal.take_told();
        told.iter().map(|one| (one.change, one.alert.severity, one.alert.state)).collect()
    }

    /// Restarts from what the write buffer would store.
    fn restart(&mut self, second: u64) {
        let batch = self.book.journal.take(at(second)).unwrap();
        let stored = |kept: &StoredAlert| {
            let memory = serde_json::from_str(&serde_json::to_string(&kept.memory).unwrap()).unwrap();
            StoredAlert { alert: kept.alert.clone(), memory }
        };
        self.book = ActiveAlerts::restore(batch.mark, batch.alerts.iter().map(stored).collect());
    }
}

#[test]
fn oscillating_severity_fires_once() {
    let mut tale = RuleFixture::new(RuleTimings::default());
    let fired = |severity| [(Change::Fired, severity, AlertState::Firing)];
    assert_eq!(tale.rate(1, Severity::Warning), fired(Severity::Warning));
    tale.restart(1);
    assert_eq!(tale.rate(2, Severity::Critical), fired(Severity::Critical));
    for turn in 1..=30 {
        let severity = [Severity::Critical, Severity::Warning, Severity::High][turn % 3];
        let second = turn as u64 * 600;
        assert_eq!(tale.rate(second, severity), [], "{turn}");
        if severity == Severity::Warning {
            tale.restart(second);
        }
    }
    assert_eq!(tale.rate(20_000, Severity::Warning), []);
    assert_eq!(
        tale.rate(23_600, Severity::Critical),
        fired(Severity::Critical),
        "after an hour below the peak"
    );
    assert_eq!(tale.book.alerts().map(|alert| alert.fired).collect::<Vec<_>>(), [Some(at(1).at)]);
}

#[test]
fn severity_rise_ends_acknowledgement() {
    let mut tale = RuleFixture::new(RuleTimings::default());
    tale.rate(1, Severity::Warning);
    let id = tale.book.alerts().next().unwrap().id.clone();
    let ack =
        Ack { by: "ada".into(), message: "".into(), is_auto: false, at: at(2).at, until: Some(at(9).at) };
    tale.book.change(&id, Event::Acknowledged(ack.until), Some(ack), at(2));
    tale.book.journal.take_told();
    assert_eq!(tale.rate(3, Severity::Info), []);
    assert_eq!(tale.rate(4, Severity::High), [(Change::Fired, Severity::High, AlertState::Firing)]);
    assert_eq!(tale.book.get(&id).unwrap().ack, None);
    tale.book.pass(at(9));
    assert_eq!(tale.book.journal.take_told(), [], "there is no acknowledgement left to lapse");
}

#[test]
fn severity_rise_does_not_fire_pending_alert() {
    let mut tale = RuleFixture::new(RuleTimings { for_ms: 10_000, ..RuleTimings::default() });
    assert_eq!((tale.rate(1, Severity::Warning), tale.rate(2, Severity::Critical)), (vec![], vec![]));
    assert_eq!(tale.rate(11, Severity::Critical), [(Change::Fired, Severity::Critical, AlertState::Firing)]);
}

#[test]
fn lasting_failure_of_a_flapping_posted_alert_fires_without_another_post() {
    for (lasts_ms, expect) in
        [(3_600_000, vec![(64, Change::Fired)]), (30_000, vec![(334, Change::Resolved)])]
    {
        let mut book = ActiveAlerts::restore(Checkpoint::default(), Vec::new());
        for (second, lasts_ms) in (0..).zip([lasts_ms, 0, lasts_ms, 0, lasts_ms]) {
            book.say(&draft("a", 1.0, "x"), Event::Repeated(lasts_ms), at(second));
        }
        assert_eq!(book.journal.take_told().len(), 3);
        let mut changes = Vec::new();
        for second in 5..900 {
            book.pass(at(second));
            changes.extend(book.journal.take_told().iter().map(|one| (second, one.change)));
        }
        assert_eq!(changes, expect);
    }
}
