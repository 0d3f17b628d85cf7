//! Schedules evidence collection: which nodes to query, and for which alerts. Pure: time is an argument.
//!
//! ```text
//!   alert begins ──┬─ its node has recent evidence ─────────► shares it
//!                  ├─ its node is being queried ────────────► shares the response
//!                  └─ else ─► queued ─► limited concurrent requests ─► response
//! ```
//!
//! Alerts that begin together thus cause one request per node. A firing alert does not share a response that arrived
//! before it began, unless its node has already been queried four times in 15 s.

use super::Occasion;
use quorate_alerting::Alert;
use quorate_common::model::alert::AlertState;
use quorate_common::model::time::{BootTime, Now};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Maximum concurrent requests. The fallback to stored series occupies one of the shared blocking threads each.
const TOGETHER: usize = 4;
/// Evidence is reused for alerts that begin within this time.
const FRESH: Duration = Duration::from_secs(15);
/// After this many responses within `FRESH`, a node's evidence is shared even with firing alerts that began later.
const RESPONSES_MAX: usize = 4;

/// An alert, and its state when evidence was requested.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EvidenceSubject {
    /// The alert's id.
    pub alert: Arc<str>,
    /// The alert's state.
    pub occasion: Occasion,
}

/// The summary of a node's evidence. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EvidenceSummary {
    /// The key of the stored snapshot; empty if there is none.
    pub key: Arc<str>,
    /// The text for pages.
    pub lines: Arc<str>,
    /// Whether the node was up. Evidence from before a failure does not describe its last moments, so it is not reused.
    pub was_up: bool,
}

/// Tracks unresolved alerts and their evidence requests.
#[derive(Clone, Debug, Default)]
pub struct Scheduler {
    /// The last state for which each alert's evidence was requested.
    known: BTreeMap<Arc<str>, Occasion>,
    /// By node.
    questions: BTreeMap<Arc<str>, Question>,
    /// Each node's latest evidence, and when it was collected.
    fresh: BTreeMap<Arc<str>, (EvidenceSummary, BootTime)>,
    /// The times of each node's responses within `FRESH`.
    responses: BTreeMap<Arc<str>, Vec<BootTime>>,
}

#[derive(Clone, Debug, Default)]
struct Question {
    cases: Vec<EvidenceSubject>,
    is_asked: bool,
}

/// An alert's state for evidence purposes; `None` if it is resolved.
pub fn occasion(alert: &Alert) -> Option<Occasion> {
    match alert.state {
        AlertState::Pending => Some(Occasion::Pending),
        AlertState::Firing | AlertState::Acknowledged => Some(Occasion::Firing),
        AlertState::Resolved => None,
    }
}

impl Scheduler {
    /// Resumes with the alerts that already have evidence.
    pub fn new(known: impl IntoIterator<Item = EvidenceSubject>) -> Scheduler {
        let mut scheduler = Scheduler::default();
        for EvidenceSubject { alert, occasion } in known {
            let known = scheduler.known.entry(alert).or_insert(occasion);
            *known = occasion.max(*known);
        }
        scheduler
    }

    /// Updates from the current alerts, and returns those that can reuse recent evidence. `is_up` is a node's liveness.
    pub fn update(
        &mut self,
        alerts: &[Arc<Alert>],
        is_up: impl Fn(&str) -> bool,
        now: BootTime,
    ) -> Vec<(EvidenceSubject, EvidenceSummary)> {
        let there: BTreeSet<&Arc<str>> = alerts.iter().map(|alert| &alert.id).collect();
        self.known.retain(|id, _| there.contains(id));
        self.fresh.retain(|_, (_, at)| now.since(*at) < FRESH);
        self.responses.retain(|_, times| {
            times.retain(|at| now.since(*at) < FRESH);
            !times.is_empty()
        });

        let mut shared = Vec::new();
        for alert in alerts {
            let (Some(occasion), node) = (occasion(alert), alert.labels.get("node")) else { continue };
            if node.is_empty() || self.known.get(&alert.id).is_some_and(|known| *known >= occasion) {
                continue;
            }
            self.known.insert(alert.id.clone(), occasion);
            let case = EvidenceSubject { alert: alert.id.clone(), occasion };
            match self.fresh.get(node).filter(|(summary, _)| summary.was_up == is_up(node)) {
                Some((summary, _)) => shared.push((case, summary.clone())),
                None => self.questions.entry(node.into()).or_default().cases.push(case),
            }
        }
        shared
    }

    #[doc(hidden)]
    pub fn look(
        &mut self,
        alerts: &[Arc<Alert>],
        is_up: impl Fn(&str) -> bool,
        now: BootTime,
    ) -> Vec<(EvidenceSubject, EvidenceSummary)> {
        self.update(alerts, is_up, now)
    }

    /// Keeps an alert that needs evidence from reusing earlier evidence of its node.
    pub(super) fn require_new(&mut self, alert: &Alert) {
        if occasion(alert) > self.known.get(&alert.id).copied() {
            self.fresh.remove(alert.labels.get("node"));
        }
    }

    /// Keeps a firing alert from reusing evidence from before it began. Pending alerts send no page, and the last
    /// minute of a node that is down does not change, so neither is worth another request.
    pub(super) fn discard_older_than(&mut self, alert: &Alert, now: Now) {
        let node = alert.labels.get("node");
        let Some((summary, collected)) = self.fresh.get(node) else { return };
        let age_ns = now.wall.0.saturating_sub(alert.since.0);
        let is_older = now.boot.since(*collected) > Duration::from_nanos(age_ns.try_into().unwrap_or(0));
        let recent = self.responses.get(node).into_iter().flatten().filter(|at| now.boot.since(**at) < FRESH);
        let is_firing = occasion(alert) == Some(Occasion::Firing);
        if is_firing && is_older && summary.was_up && recent.count() < RESPONSES_MAX {
            self.require_new(alert);
        }
    }

    /// The nodes to query now. Each must be [answered](Docket::answered).
    pub fn take_due(&mut self) -> Vec<Arc<str>> {
        let asked = self.questions.values().filter(|question| question.is_asked).count();
        let waiting = self.questions.iter_mut().filter(|(_, question)| !question.is_asked);
        let next = waiting.take(TOGETHER.saturating_sub(asked)).map(|(node, question)| {
            question.is_asked = true;
            node.clone()
        });
        next.collect()
    }

    #[doc(hidden)]
    pub fn ask(&mut self) -> Vec<Arc<str>> {
        self.take_due()
    }

    /// Records a node's response and returns the alerts waiting for it.
    pub fn answered(
        &mut self,
        node: &Arc<str>,
        summary: &EvidenceSummary,
        now: BootTime,
    ) -> Vec<EvidenceSubject> {
        self.fresh.insert(node.clone(), (summary.clone(), now));
        self.responses.entry(node.clone()).or_default().push(now);
        self.questions.remove(node).map(|question| question.cases).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::time::WallTime;
    use quorate_promql::LabelSet;

    /// `id node state`.
    fn alerts(text: &str) -> Vec<Arc<Alert>> {
        let alert = |line: &str| {
            let [id, node, state] = line.split(' ').collect::<Vec<_>>().try_into().unwrap();
            let labels = LabelSet::new([("node", node)]);
            Arc::new(Alert {
                labels,
                state: state.parse().unwrap(),
                ..quorate_alerting::test_util::alert(id)
            })
        };
        text.split(", ").filter(|line| !line.is_empty()).map(alert).collect()
    }

    fn at(seconds: u64) -> BootTime {
        BootTime(seconds * 1_000_000_000)
    }

    fn up(_: &str) -> bool {
        true
    }

    fn ids(cases: &[EvidenceSubject]) -> Vec<String> {
        cases.iter().map(|case| format!("{} {}", case.alert, case.occasion)).collect()
    }

    #[test]
    fn storm_causes_one_request_per_node() {
        let mut scheduler = Scheduler::default();
        let storm: Vec<String> = (0..300).map(|id| format!("a{id} n{} firing", id % 3)).collect();
        assert_eq!(scheduler.update(&alerts(&storm.join(", ")), up, at(0)), []);
        assert_eq!(scheduler.take_due(), [Arc::<str>::from("n0"), "n1".into(), "n2".into()]);
        let summary = EvidenceSummary { key: "k".into(), lines: "l".into(), was_up: true };
        let late = format!("{}, late n0 pending", storm.join(", "));
        assert_eq!(scheduler.update(&alerts(&late), up, at(1)), []);
        assert!(scheduler.take_due().is_empty(), "it is being asked");
        assert_eq!(scheduler.answered(&"n0".into(), &summary, at(2)).len(), 101);
        let later = format!("{late}, later n0 pending");
        let shared = scheduler.update(&alerts(&later), up, at(16));
        assert_eq!(
            shared,
            [(EvidenceSubject { alert: "later".into(), occasion: Occasion::Pending }, summary)]
        );
        scheduler.update(&alerts(&format!("{later}, last n0 pending")), up, at(17));
        assert_eq!(scheduler.take_due(), [Arc::<str>::from("n0")], "what it said is too old");
    }

    #[test]
    fn does_not_reuse_evidence_after_node_fails() {
        let mut scheduler = Scheduler::default();
        scheduler.update(&alerts("a n firing"), up, at(0));
        scheduler.take_due();
        scheduler.answered(
            &"n".into(),
            &EvidenceSummary { was_up: true, ..EvidenceSummary::default() },
            at(1),
        );
        let both = alerts("a n firing, b n firing");
        assert_eq!(
            (scheduler.update(&both, |_| false, at(2)), scheduler.take_due()),
            (Vec::new(), vec!["n".into()])
        );
    }

    #[test]
    fn an_alert_can_require_new_evidence_once() {
        let mut scheduler = Scheduler::default();
        scheduler.answered(&"n".into(), &EvidenceSummary::default(), at(0));
        let firing = alerts("a n firing");
        scheduler.require_new(&firing[0]);
        assert_eq!(
            (scheduler.update(&firing, |_| false, at(1)), scheduler.take_due()),
            (Vec::new(), vec!["n".into()])
        );
        scheduler.answered(&"n".into(), &EvidenceSummary::default(), at(1));
        scheduler.require_new(&firing[0]);
        assert_eq!(scheduler.update(&alerts("a n firing, b n firing"), |_| false, at(2)).len(), 1);
    }

    /// Whether an alert on `n` that began at second `since` causes a request at second `now`. `n` responds at once.
    fn queries(scheduler: &mut Scheduler, state: &str, since: u64, now: u64) -> bool {
        let wall = |seconds| WallTime(at(seconds).0.cast_signed());
        let mut alerts = alerts(&format!("{since}-{now} n {state}"));
        Arc::make_mut(&mut alerts[0]).since = wall(since);
        scheduler.discard_older_than(&alerts[0], Now { boot: at(now), wall: wall(now) });
        let is_shared = !scheduler.update(&alerts, up, at(now)).is_empty();
        let summary = EvidenceSummary { was_up: true, ..EvidenceSummary::default() };
        let nodes = scheduler.take_due();
        let cases: Vec<_> = nodes.iter().flat_map(|it| scheduler.answered(it, &summary, at(now))).collect();
        assert_eq!(cases.is_empty(), is_shared, "the alert gets evidence exactly once");
        !is_shared
    }

    #[test]
    fn firing_alert_does_not_share_evidence_from_before_it_began() {
        let mut scheduler = Scheduler::default();
        assert!(queries(&mut scheduler, "pending", 0, 1));
        assert!(!queries(&mut scheduler, "pending", 2, 2));
        assert!(!queries(&mut scheduler, "firing", 0, 5));
        assert!(queries(&mut scheduler, "firing", 8, 9));
        assert!(!queries(&mut scheduler, "firing", 8, 10));
    }

    #[test]
    fn limits_requests_for_alerts_that_fire_in_succession() {
        let mut scheduler = Scheduler::default();
        let requests: Vec<u64> = (0..30).filter(|&now| queries(&mut scheduler, "firing", now, now)).collect();
        assert_eq!(requests, [0, 1, 2, 3, 15, 16, 17, 18]);
    }

    #[test]
    fn collects_when_pending_and_when_firing() {
        let mut scheduler = Scheduler::default();
        let mut step = |text: &str, seconds, expect: &[&str]| {
            scheduler.update(&alerts(text), up, at(seconds));
            let cases: Vec<EvidenceSubject> = scheduler
                .take_due()
                .iter()
                .flat_map(|node| scheduler.answered(node, &EvidenceSummary::default(), at(seconds)))
                .collect();
            assert_eq!(ids(&cases), expect, "{text} at {seconds}");
        };
        step("a n pending", 0, &["a pending"]);
        step("a n pending", 100, &[]);
        step("a n firing", 200, &["a firing"]);
        step("a n acknowledged", 300, &[]);
        step("a n resolved", 400, &[]);
        step("", 500, &[]);
        step("a n firing, b n resolved", 600, &["a firing"]);
    }

    #[test]
    fn limits_concurrent_requests() {
        let mut scheduler = Scheduler::default();
        let storm: Vec<String> = (10..30).map(|id| format!("a{id} n{id} firing")).collect();
        scheduler.update(&alerts(&storm.join(", ")), up, at(0));
        assert_eq!((scheduler.take_due().len(), scheduler.take_due().len()), (TOGETHER, 0));
        scheduler.answered(&"n10".into(), &EvidenceSummary::default(), at(1));
        assert_eq!(scheduler.take_due(), [Arc::<str>::from("n14")]);
    }

    #[test]
    fn restart_does_not_repeat_requests() {
        let case = |occasion| EvidenceSubject { alert: "a".into(), occasion };
        let mut scheduler = Scheduler::new([case(Occasion::Firing), case(Occasion::Pending)]);
        scheduler.update(&alerts("a n firing, b n pending"), up, at(0));
        assert_eq!(scheduler.take_due().len(), 1);
        assert_eq!(ids(&scheduler.answered(&"n".into(), &EvidenceSummary::default(), at(0))), ["b pending"]);
    }
}
