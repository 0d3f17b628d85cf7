//! Adds the probable cause to pages, and follows up on those that left without one or with a worse one.
//!
//! ```text
//!   page ─► is a cause known? ─┬─ yes ─► annotations
//!                              └─ no ──► sent as it is ─► a cause is found ─► one reminder
//! ```

use crate::candidate::{ALERT, Candidate, Ranking};
use crate::incident::{Member, TOGETHER_NS, group};
use crate::lock;
use crate::map::{Map, place};
use crate::schedule::Key;
use quorate_alerting::Alert;
use quorate_common::model::alert::Severity;
use quorate_common::model::time::WallTime;
use quorate_notify::config::NotifyConfig;
use quorate_notify::follow_up::{DropReason, FollowUps};
use quorate_notify::page::{Kind, Page};
use quorate_notify::receiver::edit::{LOG_LINE, PROBABLE_CAUSE, PageEditor, RESPONSE_BODY};
use quorate_notify::related::{Grouping, Related, Relations};
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::{Arc, Mutex};

const SECOND: i64 = 1_000_000_000;
/// When a follow-up may be sent, from the first page. By its start most evidence has arrived.
const FOLLOW_UP_NS: Range<i64> = 30 * SECOND..180 * SECOND;
/// A cause below this score waits this long, so that it does not use up the follow-up of a better one.
const STRONG: f64 = 0.7;
const WEAK_WAIT_NS: i64 = 120 * SECOND;
/// Pages of one receiver that may wait for a follow-up.
const WAITING_MAX: usize = 100;
/// In a storm, a receiver's rate limit is needed for first pages.
const PER_MINUTE_MAX: usize = 3;
/// With more serious alerts, comparing them would delay pages, so each relies on its own ranking.
const COMPARED_MAX: usize = 500;
const WARNING_INTERVAL_NS: i64 = 300 * SECOND;
const WITHDRAWN: &str = "unknown; the earlier one no longer fits the evidence";

/// The rankings of current problems, as pages use them. Clones share state.
#[derive(Clone, Default)]
pub struct Notifications {
    state: Arc<Mutex<State>>,
    follow_ups: FollowUps,
    grouping: Grouping,
}

#[derive(Default)]
struct State {
    rankings: HashMap<Key, Ranked>,
    /// The problems that count as unranked, because their ranking may predate the evidence.
    outdated: HashSet<Key>,
    map: Arc<Map>,
    /// The serious alerts that are pending or firing.
    serious: Vec<Arc<Alert>>,
    /// When it was last logged that they are too many.
    warned: Option<WallTime>,
    /// The alerts whose notified cause was withdrawn without a replacement.
    withdrawn: HashSet<Arc<str>>,
    config: NotifyConfig,
    waiting: Vec<Waiting>,
    /// The receivers and times of the last minute's follow-ups.
    sent: Vec<(Arc<str>, WallTime)>,
    /// The key of each receiver's last page that found no room, so that its retries are not counted.
    last_dropped: HashMap<Arc<str>, Arc<str>>,
}

/// The ranking of one failure.
#[derive(Default)]
pub(crate) struct Ranked {
    pub failure: i64,
    /// The node of a service.
    pub node: String,
    pub ranking: Arc<Ranking>,
}

/// A page that may get a follow-up.
struct Waiting {
    page: Arc<str>,
    receiver: Arc<str>,
    at: WallTime,
    /// Each with the cause that the page had, or has lost that one.
    alerts: Vec<(Arc<Alert>, Option<Candidate>)>,
}

impl Notifications {
    /// Applies the options of the receivers.
    pub fn set_config(&self, config: &NotifyConfig) {
        lock(&self.state).config = config.clone();
    }

    /// The requests for the dispatcher.
    pub fn follow_ups(&self) -> FollowUps {
        self.follow_ups.clone()
    }

    /// How the dispatcher has grouped the alerts.
    pub fn grouping(&self) -> Grouping {
        self.grouping.clone()
    }

    /// Relates alerts for the dispatcher, from the latest map and rankings.
    pub fn relations(&self) -> Relations {
        let shared = self.clone();
        Relations::new(move |alerts| shared.relate(alerts)).reporting_to(self.grouping())
    }

    fn relate(&self, alerts: &[Arc<Alert>]) -> HashMap<Arc<str>, Related> {
        let state = lock(&self.state);
        let mut pending = state.serious.clone();
        pending.retain(|it| it.fired.is_none() && alerts.iter().all(|fired| fired.id != it.id));
        let all = [alerts, pending.as_slice()].concat();
        let causes = Vec::from_iter(all.iter().map(|it| state.verdict(it)));

        // A borrowed cause must not inhibit an alert.
        let ranked: HashSet<&str> =
            alerts.iter().filter(|it| state.ranking(it).is_some()).map(|it| &*it.id).collect();
        let map = state.map.clone();
        drop(state);

        let mut members =
            Vec::from_iter(all.iter().zip(&causes).map(|(it, cause)| Member::new(&map, it, cause.as_ref())));
        for it in &mut members[alerts.len()..] {
            it.is_pending = true;
        }

        let mut related = HashMap::new();
        for failure in group(&map, &members) {
            let first = failure[0];
            let cause = if ranked.contains(&*first.alert.id) { first.cause } else { None };
            let lead = Member::new(&map, first.alert, cause);
            for member in failure {
                let is_confirmed = ranked.contains(&*member.alert.id) && member.is_explained_by(&lead);
                related.insert(member.alert.id.clone(), Related::new(lead.alert.id.clone(), is_confirmed));
            }
        }
        related
    }

    pub(crate) fn causes_of(&self, alerts: &[Arc<Alert>]) -> Vec<Option<Candidate>> {
        let state = lock(&self.state);
        alerts.iter().map(|alert| state.verdict(alert)).collect()
    }

    pub(crate) fn set_alerts(&self, alerts: &[Arc<Alert>], now: WallTime) {
        let serious = alerts.iter().filter(|it| it.resolved.is_none() && it.severity >= Severity::High);
        let count = serious.clone().count();
        let compared = if count > COMPARED_MAX { Vec::new() } else { serious.cloned().collect() };
        let mut state = lock(&self.state);
        state.serious = compared;

        if count > COMPARED_MAX
            && state.warned.is_none_or(|at| !(0..WARNING_INTERVAL_NS).contains(&(now.0 - at.0)))
        {
            state.warned = Some(now);
            drop(state);
            tracing::warn!(
                class = "failure",
                count,
                limit = COMPARED_MAX,
                "too many serious alerts to compare; each uses only its own ranking"
            );
        }
    }

    pub(crate) fn set_map(&self, map: Arc<Map>) {
        // Dropped after the lock, which pages need.
        let _old = std::mem::replace(&mut lock(&self.state).map, map);
    }

    pub(crate) fn set_outdated(&self, keys: HashSet<Key>) {
        lock(&self.state).outdated = keys;
    }

    pub(crate) fn set(&self, key: Key, ranked: Ranked) {
        let mut state = lock(&self.state);
        let has_cause = state.current(&key).is_some_and(|known| known.ranking.cause().is_some());
        if !has_cause || !ranked.ranking.lacks_data {
            state.rankings.insert(key, ranked);
        }
    }

    pub(crate) fn retain(&self, is_current: impl Fn(&Key, i64) -> bool) {
        let mut state = lock(&self.state);
        let State { rankings, withdrawn, .. } = &mut *state;
        rankings.retain(|key, ranked| is_current(key, ranked.failure));
        withdrawn.retain(|id| rankings.contains_key(&Key::Alert(id.clone())));
    }

    pub(crate) fn send_follow_ups(&self, now: WallTime) {
        let mut state = lock(&self.state);
        state.sent.retain(|(_, at)| (0..60 * SECOND).contains(&(now.0 - at.0)));

        for waiting in std::mem::take(&mut state.waiting) {
            let age_ns = now.0 - waiting.at.0;
            let found =
                waiting.alerts.iter().filter(|(alert, sent)| state.has_news(alert, sent.as_ref(), age_ns));
            let found: Vec<Arc<str>> = found.map(|(alert, _)| alert.id.clone()).collect();
            let has_room =
                state.sent.iter().filter(|(to, _)| *to == waiting.receiver).count() < PER_MINUTE_MAX;
            if FOLLOW_UP_NS.contains(&age_ns) && !found.is_empty() && has_room {
                for (alert, _) in &waiting.alerts {
                    if state.cause(alert).is_none() && found.contains(&alert.id) {
                        state.withdrawn.insert(alert.id.clone());
                    }
                }
                state.sent.push((waiting.receiver.clone(), now));
                self.follow_ups.request(waiting.receiver, found);
            } else if age_ns < FOLLOW_UP_NS.end {
                state.waiting.push(waiting);
            } else if !found.is_empty() {
                self.follow_ups.count_dropped(&waiting.receiver, DropReason::RateLimit);
            }
        }
    }
}

impl State {
    /// Whether an alert has a better cause than its page of this age had.
    fn has_news(&self, alert: &Alert, sent: Option<&Candidate>, age_ns: i64) -> bool {
        let is_withdrawn = sent.zip(self.ranking(alert)).is_some_and(|(sent, ranking)| {
            let mut held = ranking.candidates.iter().filter(|it| it.is_convincing());
            !ranking.lacks_data && !held.any(|it| it.path.last() == sent.path.last())
        });
        let Some(cause) = self.cause(alert) else {
            return is_withdrawn && age_ns >= WEAK_WAIT_NS;
        };

        // A finding can be its own cause.
        if cause.alert_id.as_deref() == Some(&*alert.id) && !is_withdrawn {
            return false;
        }

        let is_better = sent.is_none_or(|sent| {
            // A finding has the root and kind of the hanging requests that it explains.
            let is_stronger =
                cause.strength > sent.strength && cause.kind == ALERT && cause.alert_id != sent.alert_id;
            let is_different =
                cause.path.last() != sent.path.last() || cause.kind != sent.kind || is_stronger;
            let is_deeper = cause.path.len() > sent.path.len();
            is_different && (is_deeper || cause.score() >= sent.score())
        });
        let is_ready = cause.score() >= STRONG || age_ns >= WEAK_WAIT_NS;
        (is_better || is_withdrawn) && is_ready
    }

    fn cause(&self, alert: &Alert) -> Option<&Candidate> {
        self.ranking(alert).map_or_else(|| self.borrowed(alert), Ranking::cause)
    }

    /// The cause on which the service's other alerts of this failure agree. A finding explains itself.
    fn borrowed(&self, alert: &Alert) -> Option<&Candidate> {
        let [service, finding] = ["service", "finding"].map(|name| alert.labels.get(name));
        if service.is_empty() || !finding.is_empty() || alert.severity < Severity::High {
            return None;
        }

        let siblings = self.serious.iter().filter(|it| {
            it.since.0.abs_diff(alert.since.0) <= TOGETHER_NS
                && ["service", "node", "cluster"]
                    .iter()
                    .all(|name| ["", it.labels.get(name)].contains(&alert.labels.get(name)))
        });
        let mut causes = Vec::from_iter(siblings.filter_map(|it| self.ranking(it)?.cause()));
        if causes.is_empty() {
            causes.extend(self.cause_of_check(alert));
        }

        let mut causes = causes.into_iter();
        let first = causes.next()?;
        causes.all(|it| it.path.last() == first.path.last()).then_some(first)
    }

    /// A service that several locations check is ranked without a node, but its cause's path has one.
    fn cause_of_check(&self, alert: &Alert) -> Option<&Candidate> {
        let [node, service, problem] = ["node", "service", "problem"].map(|name| alert.labels.get(name));
        let cause = self.of_service(alert)?.ranking.cause()?;
        (["down", "degraded"].contains(&problem) && cause.path.first() == Some(&place(node, service)))
            .then_some(cause)
    }

    /// The cause by which an alert is grouped.
    fn verdict(&self, alert: &Alert) -> Option<Candidate> {
        let unranked = || {
            // A service is no longer ranked once it has an alert, whose cause then stands in.
            let is_superseded = ["down", "degraded"].contains(&alert.labels.get("problem"))
                && self.outdated.contains(&Key::Service(alert.labels.get("service").into()));
            if is_superseded { self.borrowed(alert).cloned() } else { self.cause_of_check(alert).cloned() }
        };
        self.ranking(alert).map_or_else(unranked, Ranking::verdict)
    }

    fn current(&self, key: &Key) -> Option<&Ranked> {
        if self.outdated.contains(key) { None } else { self.rankings.get(key) }
    }

    /// The ranking of an alert's service. It can be older than the alert's own, so it does not replace an outdated one.
    fn of_service(&self, alert: &Alert) -> Option<&Ranked> {
        if self.outdated.contains(&Key::Alert(alert.id.clone())) {
            return None;
        }
        self.current(&Key::Service(alert.labels.get("service").into()))
    }

    fn ranking(&self, alert: &Alert) -> Option<&Ranking> {
        let labels = &alert.labels;
        let of_service = || {
            let Ranked { node, ranking, .. } = self.of_service(alert)?;
            let is_same_place = ["", node].contains(&labels.get("location"));
            (["down", "degraded"].contains(&labels.get("problem")) && is_same_place).then_some(ranking)
        };
        let own = self.current(&Key::Alert(alert.id.clone())).map(|ranked| &ranked.ranking);
        own.or_else(of_service).map(|ranking| &**ranking)
    }
}

impl PageEditor for Notifications {
    fn edit(&self, page: &mut Page) {
        if !matches!(page.kind, Kind::Firing | Kind::Reminder | Kind::Escalation | Kind::Resolved) {
            return;
        }

        let mut state = lock(&self.state);
        let options = state.config.receiver.get(&*page.receiver);
        let with_excerpts = options.is_some_and(|it| it.include_excerpts);

        let wants_follow_up = options.is_none_or(|it| it.wants_follow_up());

        // Most receivers show only the cause of the leading alert.
        let leading = page.alerts.iter().find(|alert| alert.resolved.is_none());
        let has_cause = leading.and_then(|alert| state.cause(alert)).is_some();

        for alert in page.alerts.iter_mut().filter(|alert| alert.resolved.is_none()) {
            let fallback = if state.withdrawn.contains(&alert.id) { WITHDRAWN } else { "" };
            let mut all = vec![(PROBABLE_CAUSE, state.cause(alert).map_or(fallback, |cause| &*cause.text))];
            if with_excerpts && let Some(ranking) = state.ranking(alert) {
                all.extend(excerpts(ranking));
            }
            for (name, text) in all {
                // A rule's own annotation stays.
                if !text.is_empty() && alert.annotations.iter().all(|(own, _)| **own != *name) {
                    Arc::make_mut(alert).annotations.push((name.into(), text.into()));
                }
            }
        }

        if page.kind == Kind::Resolved {
            return;
        }

        let is_own = |waiting: &Waiting| waiting.receiver == page.receiver;
        let mut alerts = Vec::from_iter(page.alerts.iter().map(|it| (it.clone(), state.cause(it).cloned())));
        alerts.retain(|(_, cause)| cause.is_some() || !has_cause);

        // A cause that this page has needs no follow-up.
        for waiting in state.waiting.iter_mut().filter(|waiting| is_own(waiting)) {
            waiting.alerts.retain(|(alert, _)| {
                alerts.iter().all(|(sent, cause)| cause.is_none() || sent.id != alert.id)
            });
        }

        // A retry is edited again.
        state.waiting.retain(|waiting| {
            let is_obsolete = waiting.page == page.key || waiting.alerts.is_empty();
            !(is_own(waiting) && is_obsolete)
        });

        // Pages without a cause need the room more.
        let most = if has_cause { WAITING_MAX / 2 } else { WAITING_MAX };
        let has_room = state.waiting.iter().filter(|waiting| is_own(waiting)).count() < most;

        if page.kind != Kind::Firing || !wants_follow_up {
            return;
        }

        let receiver = page.receiver.clone();
        if has_room {
            state.waiting.push(Waiting { page: page.key.clone(), receiver, at: page.at, alerts });
        } else if state.last_dropped.insert(receiver, page.key.clone()).is_none_or(|last| last != page.key) {
            self.follow_ups.count_dropped(&page.receiver, DropReason::TooManyWaiting);
        }
    }
}

/// Log text and response bodies may hold personal data, so they are only for receivers that ask for them.
fn excerpts(ranking: &Ranking) -> [(&'static str, &str); 2] {
    let own = ranking.cause().map(|cause| &*cause.excerpt).filter(|line| !line.is_empty());
    [(LOG_LINE, own.unwrap_or(&ranking.log_line)), (RESPONSE_BODY, &*ranking.response_body)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::candidate::LOG;
    use quorate_alerting::test_util::alert;

    fn ranked() -> Ranked {
        let found = Candidate {
            excerpt: "user=ann".into(),
            ..Candidate::new(LOG, "new error".into(), 0.0, String::new())
        };
        let candidates = vec![Candidate { strength: 1.0, closeness: 1.0, relatedness: 1.0, ..found }];
        let ranking = Ranking { candidates, response_body: "secret".into(), ..Ranking::default() };
        Ranked { ranking: Arc::new(ranking), ..Ranked::default() }
    }

    fn sent(notifications: &Notifications, receiver: &str) -> Vec<String> {
        let test = Page::test(&receiver.into(), WallTime(0));
        let alerts = vec![Arc::new(Alert { annotations: Vec::new(), ..alert("a1") })];
        let mut page = Page { kind: Kind::Firing, alerts, ..test };
        notifications.edit(&mut page);
        page.alerts[0].annotations.iter().map(|(name, text)| format!("{name}={text}")).collect()
    }

    fn configured() -> Notifications {
        let json = r#"{"receiver": {"trusted": {"include_excerpts": true}, "quiet": {"follow_up": false}}}"#;
        let notifications = Notifications::default();
        notifications.set_config(&serde_json::from_str(json).unwrap());
        notifications
    }

    #[test]
    fn unranked_location_borrows_the_cause_of_its_service_on_that_node() {
        let path = vec![place("web", "shop")];
        let found =
            Candidate { path, strength: 1.0, closeness: 1.0, relatedness: 1.0, ..Candidate::default() };
        let ranking = Arc::new(Ranking { candidates: vec![found], ..Ranking::default() });
        let mut state = State::default();
        state.rankings.insert(Key::Service("shop".into()), Ranked { ranking, ..Ranked::default() });
        for (node, expected) in [("web", true), ("other", false)] {
            let labels = quorate_promql::LabelSet::new([
                ("service", "shop"),
                ("problem", "down"),
                ("node", node),
                ("location", node),
            ]);
            let down = Alert { labels, severity: Severity::Critical, ..alert("down") };
            assert_eq!(state.cause(&down).is_some(), expected, "{node}");
        }
    }

    #[test]
    fn borrowed_cause_groups_alerts_but_inhibits_none() {
        let notifications = Notifications::default();
        let [client, server] = ["nginx", "shop"].map(|service| place("web-1", service));
        let edge = crate::map::Edge { client, server, ..Default::default() };
        notifications.set_map(Arc::new(Map::new(Vec::new(), vec![edge])));
        let alerts = [("shop", "", 65), ("nginx", "web-1", 70)].map(|(service, node, second)| {
            let full = Candidate {
                path: vec![place("web-1", service), place("web-1", "")],
                shortage: Some(crate::errors::Shortage::Storage),
                mount: "/var/lib/shop".into(),
                ..Candidate::default()
            };
            let candidates = vec![full.scored(0.92, 1.0, crate::rank::Relation::Confirmed)];
            let ranking = Arc::new(Ranking { candidates, ..Ranking::default() });
            notifications
                .set(Key::Service(service.into()), Ranked { failure: 0, node: node.into(), ranking });
            let labels = quorate_promql::LabelSet::new([
                ("location", "web-1"),
                ("node", "web-1"),
                ("problem", "down"),
                ("service", service),
            ]);
            Arc::new(Alert { labels, since: WallTime(second * SECOND), ..alert(service) })
        });
        let related = notifications.relate(&alerts);
        for id in ["shop", "nginx"] {
            assert_eq!(related[id], Related::new("shop".into(), false), "{id}");
        }
    }

    #[test]
    fn outdated_ranking_is_withheld_and_its_repeat_is_followed_up() {
        let (notifications, key) = (configured(), Key::Alert("a1".into()));
        notifications.set(key.clone(), ranked());
        notifications.set_outdated(HashSet::from([key]));
        assert_eq!(sent(&notifications, "trusted"), [""; 0]);
        assert!(notifications.causes_of(&[Arc::new(alert("a1"))])[0].is_none());
        notifications.send_follow_ups(WallTime(30 * SECOND));
        assert_eq!(notifications.follow_ups.take(), []);

        notifications.set_outdated(HashSet::new());
        notifications.send_follow_ups(WallTime(40 * SECOND));
        assert_eq!(notifications.follow_ups.take(), [("trusted".into(), vec!["a1".into()])]);
    }

    #[test]
    fn excerpts_reach_only_receivers_that_ask() {
        let notifications = configured();
        notifications.set(Key::Alert("a1".into()), ranked());
        assert_eq!(sent(&notifications, "other"), ["probable_cause=new error"]);
        let expected = ["probable_cause=new error", "log_line=user=ann", "response_body=secret"];
        assert_eq!(sent(&notifications, "trusted"), expected);
        notifications.send_follow_ups(WallTime(40 * SECOND));
        assert_eq!(notifications.follow_ups.take(), []);
    }

    #[test]
    fn known_cause_of_another_alert_in_the_group_is_not_followed_up() {
        let notifications = configured();
        notifications.set(Key::Alert("old".into()), ranked());
        let alerts = vec![Arc::new(alert("new")), Arc::new(alert("old"))];
        notifications.edit(&mut Page {
            kind: Kind::Firing,
            alerts,
            ..Page::test(&"other".into(), WallTime(0))
        });
        notifications.send_follow_ups(WallTime(30 * SECOND));
        assert_eq!(notifications.follow_ups.take(), []);

        notifications.set(Key::Alert("new".into()), ranked());
        notifications.send_follow_ups(WallTime(40 * SECOND));
        assert_eq!(notifications.follow_ups.take(), [("other".into(), vec!["new".into()])]);
    }

    #[test]
    fn cause_of_another_kind_is_followed_up() {
        let notifications = configured();
        let mut other_alert = ranked();
        Arc::get_mut(&mut other_alert.ranking).unwrap().candidates[0].kind = ALERT.into();
        notifications.set(Key::Alert("second".into()), other_alert);
        let alerts = vec![Arc::new(alert("first")), Arc::new(alert("second"))];
        notifications.edit(&mut Page {
            kind: Kind::Firing,
            alerts,
            ..Page::test(&"other".into(), WallTime(0))
        });
        notifications.set(Key::Alert("second".into()), ranked());
        notifications.send_follow_ups(WallTime(30 * SECOND));
        assert_eq!(notifications.follow_ups.take(), [("other".into(), vec!["second".into()])]);
    }

    #[test]
    fn later_page_ends_the_wait_only_of_the_alerts_that_it_explains() {
        for order in [["a", "b"], ["b", "a"]] {
            let notifications = configured();
            let page = |key: &str, kind| Page {
                kind,
                key: key.into(),
                alerts: order.map(|id| Arc::new(alert(id))).into(),
                ..Page::test(&"other".into(), WallTime(0))
            };
            notifications.edit(&mut page("first", Kind::Firing));
            notifications.set(Key::Alert("a".into()), ranked());
            notifications.edit(&mut page("second", Kind::Escalation));
            notifications.set(Key::Alert("b".into()), ranked());
            notifications.send_follow_ups(WallTime(30 * SECOND));
            assert_eq!(notifications.follow_ups.take(), [("other".into(), vec!["b".into()])], "{order:?}");
        }
    }

    #[test]
    fn page_without_a_cause_is_followed_up_once() {
        let notifications = configured();
        for receiver in ["other", "other", "quiet"] {
            assert_eq!(sent(&notifications, receiver), [""; 0]);
        }
        notifications.set(Key::Alert("a1".into()), ranked());
        for (seconds, expected) in
            [(29, vec![]), (30, vec![("other".into(), vec!["a1".into()])]), (31, vec![])]
        {
            notifications.send_follow_ups(WallTime(seconds * SECOND));
            assert_eq!(notifications.follow_ups.take(), expected, "{seconds}");
        }
    }

    #[test]
    fn weak_cause_waits_and_skips_pagerduty_and_templates() {
        let json = r#"{"receiver": {"duty": {"pagerduty": {}}, "own": {"template": {"title": "T"}}}}"#;
        let notifications = Notifications::default();
        notifications.set_config(&serde_json::from_str(json).unwrap());
        for receiver in ["duty", "own", "other"] {
            sent(&notifications, receiver);
        }
        let mut weak = ranked();
        Arc::get_mut(&mut weak.ranking).unwrap().candidates[0].strength = 0.6;
        notifications.set(Key::Alert("a1".into()), weak);
        notifications.send_follow_ups(WallTime(119 * SECOND));
        assert_eq!(notifications.follow_ups.take(), []);
        notifications.send_follow_ups(WallTime(120 * SECOND));
        assert_eq!(notifications.follow_ups.take(), [("other".into(), vec!["a1".into()])]);
    }

    #[test]
    fn counts_each_dropped_follow_up_once() {
        let notifications = configured();
        // The last page finds no room, and is retried.
        for number in (0..=WAITING_MAX).chain([WAITING_MAX]) {
            notifications.edit(&mut Page {
                kind: Kind::Firing,
                key: number.to_string().into(),
                alerts: vec![Arc::new(alert(&number.to_string()))],
                ..Page::test(&"other".into(), WallTime(0))
            });
        }
        // The other pages expire without a cause.
        for number in 0..PER_MINUTE_MAX + 2 {
            notifications.set(Key::Alert(number.to_string().into()), ranked());
        }
        for seconds in [170, 180, 190] {
            notifications.send_follow_ups(WallTime(seconds * SECOND));
        }
        let expected = [("queue_full", 0), ("too_many_waiting", 1), ("rate_limit", 2)];
        assert_eq!(notifications.follow_ups.dropped(), expected);
    }

    #[test]
    fn withdrawn_cause_is_corrected() {
        for (strength, text) in [(0.6, "new error"), (0.1, WITHDRAWN)] {
            let notifications = configured();
            let mut first = ranked();
            Arc::get_mut(&mut first.ranking).unwrap().candidates[0].path.push(Default::default());
            notifications.set(Key::Alert("a1".into()), first);
            sent(&notifications, "other");
            let mut later = ranked();
            Arc::get_mut(&mut later.ranking).unwrap().candidates[0].strength = strength;
            notifications.set(Key::Alert("a1".into()), later);
            notifications.send_follow_ups(WallTime(120 * SECOND));
            assert_eq!(notifications.follow_ups.take(), [("other".into(), vec!["a1".into()])]);
            assert_eq!(sent(&notifications, "other"), [format!("probable_cause={text}")]);
        }
    }

    #[test]
    fn unranked_alert_borrows_only_within_its_service_and_failure() {
        let of = |id: &str, service: &str, node: &str, second: i64| Alert {
            labels: quorate_promql::LabelSet::new([("node", node), ("service", service)]),
            since: WallTime(second * SECOND),
            ..alert(id)
        };
        let notifications = configured();
        notifications.set_alerts(&[Arc::new(of("old", "shop", "n", 0))], WallTime(0));
        notifications.set(Key::Alert("old".into()), ranked());
        let state = lock(&notifications.state);
        let found = [("shop", "n", 9), ("blog", "n", 9), ("shop", "m", 9), ("shop", "n", 61)]
            .map(|(service, node, second)| state.cause(&of("new", service, node, second)).is_some());
        assert_eq!(found, [true, false, false, false]);
    }

    #[test]
    fn storm_is_logged_once_per_interval() {
        let notifications = Notifications::default();
        let one = Arc::new(Alert { severity: Severity::High, ..alert("a1") });
        let alerts = vec![one; COMPARED_MAX + 1];
        for (skipped, second, warned) in
            [(1, 0, None), (0, 1, Some(1)), (0, 300, Some(1)), (0, 301, Some(301))]
        {
            notifications.set_alerts(&alerts[skipped..], WallTime(second * SECOND));
            assert_eq!(lock(&notifications.state).warned.map(|at| at.0 / SECOND), warned);
        }
    }
}
