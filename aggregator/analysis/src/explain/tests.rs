use super::condition::{Measured, parts};
use super::*;
use quorate_alerting::state_history::RuleVersion;
use quorate_alerting::test_util::{alert, rule, snapshot};
use quorate_alerting::{Alert, Change, Transition};
use quorate_common::model::alert::{AlertState, Ending};
use quorate_notify::delivery_log::{DeliveryEvent, DeliveryLogEntry};
use quorate_notify::mute::MuteReason;
use quorate_notify::page::Kind;
use quorate_notify::silence::Silence;
use quorate_promql::Query;
use quorate_rules::{Group, Origin};

fn at(second: i64) -> WallTime {
    WallTime(second * 1_000_000_000)
}

#[test]
fn splits_condition_into_comparisons() {
    let check = |text: &str, expect: &[&str]| {
        let query = Query::parse(text).unwrap();
        let found: Vec<String> = parts(query.expr())
            .into_iter()
            .map(|part| format!("{} {} {}", part.left, part.operator, part.right).trim().to_owned())
            .collect();
        assert_eq!(found, expect, "{text}");
    };
    check("load > 5", &["load > 5"]);
    check("(load > 5) and on (node) up == 1", &["load > 5", "up == 1"]);
    check("up == 0 unless left == 1", &["up == 0", "left == 1 unless"]);
    check("absent(up)", &["absent(up)"]);
    check("load / 2", &["load / 2"]);
}

#[test]
fn shows_actual_and_required_values() {
    let check = |(left, right): (&[f64], &[f64]), text: &str, (holds, expect): (bool, &str)| {
        let part = parts(Query::parse(text).unwrap().expr()).remove(0);
        let values = |all: &[f64]| all.iter().map(|value| (LabelSet::default(), *value)).collect();
        let measured = Measured { part, left: values(left), right: values(right) };
        assert_eq!((measured.holds(), measured.text().as_str()), (holds, expect));
    };
    check((&[4.2], &[5.0]), "load > 5", (false, "`load` was 4.2; the rule requires > 5"));
    check((&[1.0, 7.0], &[5.0]), "load > 5", (true, "`load` was 1, 7; the rule requires > 5"));
    check((&[], &[5.0]), "load > 5", (false, "`load` had no value; the rule requires > 5"));
    check((&[2.0], &[3.0]), "a < b", (true, "`a` was 2; the rule requires < b, which was 3"));
    check((&[1.0], &[]), "absent(up)", (true, "`absent(up)` was 1"));
}

/// A rule with `load > 5` for a minute.
fn words() -> RuleVersion {
    let rule = rule("r", "load > 5", None);
    let mut words = RuleVersion::of(&Group::new("own", (&Origin::Call, 15_000), Vec::new()), &rule);
    words.alert.iter_mut().for_each(|alert| alert.for_ms = 60_000);
    words
}

fn step(second: i64, event: DeliveryEvent) -> DeliveryLogEntry {
    let text = serde_json::json!({
        "deed": event, "page": "k", "kind": Kind::Firing, "receiver": "team", "incident": "i", "route": "ops",
        "others": 0, "muted": null, "text": "",
    });
    DeliveryLogEntry { at: at(second), ..serde_json::from_value(text).unwrap() }
}

/// An alert that fired at second 100.
fn fired() -> Alert {
    Alert { state: AlertState::Firing, since: at(40), fired: Some(at(100)), ..alert("n1") }
}

fn account<'a>(steps: Vec<DeliveryLogEntry>, alert: Option<Alert>) -> Account<'a> {
    let alert = alert.map(Arc::new);
    let history = alert.iter().map(|alert| Transition {
        seq: 1,
        at: at(100),
        change: Change::Fired,
        alert: alert.clone(),
    });
    Account {
        at: at(110),
        rule: "own/r".into(),
        told: RuleAtTime::Then(at(1), words()),
        labels: LabelSet::new([("node", "n1")]),
        node: snapshot(1, "n1 up", None).node("n1").cloned(),
        seen: ConditionResult { holds: Some(true), ..ConditionResult::default() },
        history: history.collect(),
        alert,
        steps,
        silences: &[],
    }
}

fn check(account: &Account<'_>, outcome: Outcome, summary: &str) -> Explanation {
    let explained = explain(account);
    assert_eq!((explained.outcome, explained.summary.as_str()), (outcome, summary), "{explained:#?}");
    explained
}

#[test]
fn explains_delivery_outcomes() {
    let (routed, reported) = (step(100, DeliveryEvent::Routed), step(101, DeliveryEvent::QUEUED));
    let begun = "r (node=n1) fired at 1970-01-01T00:01:40.000Z, and";
    let reports = |steps: Vec<DeliveryLogEntry>, outcome, rest: &str| {
        check(&account(steps, Some(fired())), outcome, &format!("{begun} {rest}"))
    };
    let sent = vec![routed.clone(), reported.clone(), step(102, DeliveryEvent::Sent)];
    let explained = reports(sent, Outcome::DELIVERED, "team was notified at 1970-01-01T00:01:42.000Z");
    let stages: Vec<Stage> = explained.reasons.iter().map(|reason| reason.stage).collect();
    let (page, first) = (Stage::Page, [Stage::Rule, Stage::Node, Stage::For, Stage::Alert, Stage::Route]);
    assert_eq!(stages, [&first[..], &[page, page]].concat());
    let sent = vec![routed.clone(), reported.clone(), step(102, DeliveryEvent::Sent)];
    let then = account(sent, Some(fired())).until(at(101));
    check(&then, Outcome::Waiting, &format!("{begun} its page is awaiting delivery"));
    let refused = DeliveryLogEntry { text: "status 500".into(), ..step(102, DeliveryEvent::Refused) };
    reports(
        vec![routed.clone(), reported.clone(), refused],
        Outcome::Waiting,
        "its page is awaiting delivery",
    );
    let dead = DeliveryLogEntry { text: "status 404".into(), ..step(102, DeliveryEvent::Dead) };
    let rest = "delivery failed: gave up sending `firing` to team: status 404";
    reports(vec![routed.clone(), reported, dead], Outcome::Undelivered, rest);
    let nowhere = DeliveryLogEntry { route: "".into(), ..routed.clone() };
    reports(vec![nowhere], Outcome::Unrouted, "no page was sent: no route matched");
    let muted = |why| DeliveryLogEntry { muted: Some(why), ..step(101, DeliveryEvent::Muted) };
    let rest = "no page was sent: n1 is in maintenance";
    reports(vec![routed.clone(), muted(MuteReason::Maintenance("n1".into()))], Outcome::Muted, rest);
    let inhibited = muted(MuteReason::Inhibited("00ff".into()));
    reports(
        vec![routed.clone(), inhibited.clone()],
        Outcome::Muted,
        "no page was sent: inhibited by alert 00ff",
    );
    let source = LabelSet::new([("alertname", "NodeDown"), ("cluster", "eu"), ("node", "n3")]);
    let named = DeliveryLogEntry { text: super::delivery::inhibitor(&source).into(), ..inhibited };
    let rest = "no page was sent: inhibited by NodeDown (node=n3), alert 00ff";
    reports(vec![routed.clone(), named], Outcome::Muted, rest);
    let silence = Silence {
        id: "s1".into(),
        matchers: Vec::new(),
        from: at(0),
        until: at(600),
        by: "ada".into(),
        comment: "new disk".into(),
    };
    let steps = vec![routed, muted(MuteReason::Silence("s1".into()))];
    let account = Account { silences: std::slice::from_ref(&silence), ..account(steps, Some(fired())) };
    let rest = "no page was sent: silence s1 by ada until 1970-01-01T00:10:00.000Z: new disk";
    let explained = check(&account, Outcome::Muted, &format!("{begun} {rest}"));
    assert_eq!(explained.reasons.last().unwrap().change, "quorate silence end s1");
}

#[test]
fn explains_why_alert_did_not_fire() {
    let quiet = || account(Vec::new(), None);
    let with = |seen: ConditionResult| Account { seen, ..quiet() };
    let none = ConditionResult { holds: Some(false), ..ConditionResult::default() };
    check(&with(none), Outcome::Quiet, "r (node=n1) did not fire: its condition was not met");
    let pending = ConditionResult { holds: Some(true), pending: Some(at(70)), ..ConditionResult::default() };
    let text = "r (node=n1) was pending: its `for` duration had not elapsed";
    let explained = check(&with(pending), Outcome::Pending, text);
    let text = "the condition must hold for 1m; pending since 1970-01-01T00:01:10.000Z, 20s remaining";
    assert!(explained.reasons.iter().any(|reason| reason.text == text), "{explained:#?}");
    let doubt = ConditionResult { doubt: "n1 was suspect".into(), ..ConditionResult::default() };
    check(&with(doubt), Outcome::Unknown, "r (node=n1) did not fire: n1 was suspect");
    let absent = Account { told: RuleAtTime::Absent(Some(at(500))), ..quiet() };
    check(&absent, Outcome::Absent, "own/r (node=n1) did not fire: the rule was not active");
    let over = Alert { resolved: Some((at(105), Ending::ByHand)), state: AlertState::Resolved, ..fired() };
    let text = "r (node=n1) met its condition, but was resolved manually at 1970-01-01T00:01:45.000Z: it does not fire again for an hour";
    check(&account(Vec::new(), Some(over)), Outcome::Quiet, text);
}

fn hold(second: i64, cause: &str, by: &str, until: Option<i64>) -> quorate_notify::hold::Hold {
    let text = serde_json::json!({"cause": cause, "by": by, "until": until.map(at)});
    let mut hold: quorate_notify::hold::Hold = serde_json::from_value(text).unwrap();
    hold.at = at(second);
    hold
}

/// The outcome, and the summary after the alert's name, with times as minutes and seconds.
fn brief(account: &Account<'_>, holds: &[quorate_notify::hold::Hold]) -> String {
    let explained = diagnosis::explain_with_holds(account, holds);
    let summary =
        explained.summary.replace("r (node=n1) ", "").replace("1970-01-01T00:", "").replace(".000Z", "");
    format!("{}: {summary}", explained.outcome)
}

#[test]
fn names_what_holds_a_page_and_until_when() {
    let routed = step(100, DeliveryEvent::Routed);
    let waiting = account(vec![routed.clone()], Some(fired()));
    for (cause, by, expect) in [
        ("group_wait", "ops", " by `group_wait` of route `ops`"),
        ("group_interval", "ops", " by `group_interval` of route `ops`"),
        ("retry", "team", ", when delivery to team is retried"),
        ("rate_limit", "team", " by the rate limit of team"),
    ] {
        let expect = format!("waiting: fired at 01:40, and its page is held until 05:00{expect}");
        assert_eq!(brief(&waiting, &[hold(100, cause, by, Some(300))]), expect);
    }
    let why = Some(MuteReason::TimeInterval("night".into()));
    let muted = DeliveryLogEntry { muted: why, ..step(100, DeliveryEvent::Muted) };
    assert_eq!(
        brief(&account(vec![routed, muted], Some(fired())), &[hold(100, "schedule", "ops", Some(300))]),
        "muted: fired at 01:40, and no page was sent: route `ops` is muted at this time, by time interval `night`, \
         until 05:00"
    );
    let ack = quorate_alerting::Ack {
        by: "ada".into(),
        message: "".into(),
        is_auto: false,
        at: at(101),
        until: None,
    };
    let alert = Arc::new(Alert { state: AlertState::Acknowledged, ack: Some(ack), ..fired() });
    let mut acknowledged = waiting;
    acknowledged.history.push(Transition { seq: 2, at: at(101), change: Change::Acknowledged, alert });
    assert_eq!(
        brief(&acknowledged, &[]),
        "muted: fired at 01:40, and no page was sent: ada acknowledged it, which holds its pages until it recovers"
    );
}

#[test]
fn a_page_for_an_earlier_failure_does_not_count() {
    let steps = [(100, DeliveryEvent::Routed), (100, DeliveryEvent::QUEUED), (101, DeliveryEvent::Sent)];
    let mut account = account(steps.map(|(second, event)| step(second, event)).to_vec(), Some(fired()));
    let flaps = [hold(103, "flap_recovery", "ops", None), hold(105, "flap_recurrence", "ops", Some(165))];
    assert_eq!(
        brief(&account, &flaps[..1]),
        "told: fired at 01:40, and team was notified at 01:41; it recovered at 01:43, and stays open because it is flapping"
    );
    assert_eq!(
        brief(&account, &flaps),
        "waiting: failed again at 01:45, and its page is held until 02:45, because the alert is flapping"
    );
    let reloaded = [flaps[0].clone(), hold(104, "flap_recovery", "ops", None)];
    assert_eq!(brief(&account, &reloaded), brief(&account, &flaps[..1]));
    let reloaded = [&flaps[..], &[hold(107, "flap_recurrence", "ops", Some(165))]].concat();
    assert_eq!(brief(&account, &reloaded), brief(&account, &flaps));
    for (second, change) in [(104, Change::Resolved), (108, Change::Fired)] {
        account.history.push(Transition { seq: 2, at: at(second), change, alert: Arc::new(fired()) });
    }
    account.steps.push(step(108, DeliveryEvent::Routed));
    assert_eq!(brief(&account, &[]), "waiting: fired at 01:48, and its page is awaiting delivery");
    assert!(explain(&account).reasons.iter().any(|it| it.text.contains("fired again within its cooldown")));
    account.at = at(106);
    account.seen.holds = Some(false);
    assert_eq!(brief(&account, &[]), "quiet: did not fire: its condition was not met");
}
