use super::*;
use crate::dispatcher::Dispatcher;
use crate::mute::MuteInputs;
use crate::receiver::{Class, DeliveryError, Receipt};
use crate::silence::Silence;
use crate::test_util::terms;
use quorate_alerting::test_util::alert;
use quorate_alerting::{Change, Transition};
use quorate_common::model::alert::{AlertState, Ending};
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;

const SECOND: i64 = 1_000_000_000;
const SERVICE_DOWN: &str = "ServiceDown";
const SERVICE_DEGRADED: &str = "ServiceDegraded";
const UNIT_FAILED: &str = "SystemdUnitFailed";

/// An alert that begins at this second. Pairs that start with `@` are annotations.
fn firing(name: &str, second: i64, pairs: &[(&str, &str)]) -> Alert {
    let labels = pairs.iter().copied().filter(|(name, _)| !name.starts_with('@'));
    let annotations =
        pairs.iter().filter_map(|(name, value)| Some((name.strip_prefix('@')?.into(), (*value).into())));
    Alert {
        labels: LabelSet::new(labels.chain([("alertname", name)])),
        annotations: annotations.collect(),
        since: WallTime(second * SECOND),
        ..alert(name)
    }
}

/// The names of the alerts that any receiver is notified of within two minutes. `d` rejects them if a route names it.
fn notified(config: &str, silenced: &str, alerts: &[Alert]) -> Vec<String> {
    let silence = Silence {
        id: "s".into(),
        matchers: vec![format!("alertname={silenced:?}").parse().unwrap()],
        from: WallTime(0),
        until: WallTime(i64::MAX),
        by: "test".into(),
        comment: "".into(),
    };
    let quiet = MuteInputs { silences: [silence].into(), ..MuteInputs::default() };
    let mut pager = Dispatcher::new(Default::default(), Arc::new(terms(config)), WallTime(0));
    let mut names = BTreeSet::new();
    for now in (0..120).map(|second| WallTime(second * SECOND)) {
        for (alert, seq) in alerts.iter().zip(1..).filter(|(alert, _)| alert.since == now) {
            pager.process(&[Transition {
                seq,
                at: now,
                change: Change::Fired,
                alert: Arc::new(alert.clone()),
            }]);
        }
        pager.advance(&quiet, now);
        pager.take();
        pager.settle(true);
        for (number, page) in pager.send(now) {
            names.extend(page.alerts.iter().map(|alert| alert.labels.get("alertname").to_owned()));
            let rejected =
                DeliveryError { class: Class::Permanent, may_have_arrived: false, text: "no".into() };
            let is_rejected = &*page.receiver == "d" && config.contains("'d'");
            pager.answer(number, if is_rejected { Err(rejected) } else { Ok(Receipt::default()) }, now);
        }
    }
    names.into_iter().collect()
}

#[test]
fn node_down_suppresses_the_quorum_risk_only_if_it_reported_it() {
    let check = |second, down: &[(&str, &str)], expect: &[&str]| {
        let alerts = [firing("NodeDown", 0, down), firing("QuorumAtRisk", second, &[("cluster", "a")])];
        assert_eq!(notified("", "none", &alerts), expect, "{down:?}, risk at {second} s");
    };
    let both = ["NodeDown", "QuorumAtRisk"];
    check(0, &[("cluster", "a"), ("@quorum", "at_risk")], &["NodeDown"]);
    check(0, &[("cluster", "a"), ("@quorum", "")], &both);
    check(0, &[("cluster", "b"), ("@quorum", "at_risk")], &both);
    check(60, &[("cluster", "a"), ("@quorum", "at_risk")], &both);
}

#[test]
fn a_source_that_does_not_reach_the_receivers_suppresses_nothing() {
    let alerts = [
        firing("MassLoss", 0, &[("cluster", "a")]),
        firing("NodeDown", 2, &[("cluster", "a"), ("@mass_loss", "3 of 3")]),
        firing("QuorumLost", 2, &[("cluster", "a")]),
    ];
    let route = |name: &str, matcher: &str| {
        format!("[[route]]\nname = '{name}'\nreceivers = ['{name}']\nmatch = [{matcher}]\n")
    };
    assert_eq!(notified("", "none", &alerts), ["MassLoss", "QuorumLost"]);
    assert_eq!(notified("", "MassLoss", &alerts), ["NodeDown", "QuorumLost"]);
    assert_eq!(notified(&route("a", "'alertname=NodeDown'"), "none", &alerts), ["NodeDown"]);
    let apart = route("a", "'alertname=NodeDown'") + &route("b", "");
    assert_eq!(notified(&apart, "none", &alerts), ["MassLoss", "NodeDown", "QuorumLost"]);
}

#[test]
fn a_source_that_only_redis_or_a_file_accepted_suppresses_nothing() {
    let alerts =
        [firing("High CPU Usage", 0, &[("node", "x")]), firing("CpuUsageHigh", 60, &[("node", "x")])];
    let is_notified = |config: &str| notified(config, "none", &alerts).contains(&"CpuUsageHigh".to_owned());
    for (receivers, expected) in
        [("'e', 'd'", true), ("'e', 'a'", false), ("'a', 'd'", false), ("'e'", false)]
    {
        for kind in ["redis]\nhost = 'cache'", "log]\npath = '/var/log/alerts'"] {
            let config = format!("[[route]]\nname = 'r'\nreceivers = [{receivers}]\n[receiver.e.{kind}");
            assert_eq!(is_notified(&config), expected, "{receivers}, {kind}");
        }
    }
}

#[test]
fn a_source_that_all_receivers_of_the_target_rejected_suppresses_nothing() {
    let alerts =
        [firing("High CPU Usage", 0, &[("node", "x")]), firing("CpuUsageHigh", 60, &[("node", "x")])];
    let config = "[[route]]\nname = 'own'\nreceivers = ['d']\nmatch = ['alertname=CpuUsageHigh']\n\
                  [[route]]\nname = 'rest'\nreceivers = ['a', 'd']";
    assert_eq!(notified(config, "none", &alerts), ["CpuUsageHigh", "High CPU Usage", "ReceiverFailing"]);
}

#[test]
fn overlapping_shipped_rules_notify_once_per_subject() {
    let shipped = quorate_rules::shipped(&Default::default()).unwrap();
    let is_shipped =
        |name: &str| shipped.iter().flat_map(|group| &group.rules).any(|rule| *rule.name == *name);
    for overlap in declared::overlaps() {
        for target in &overlap.targets {
            assert!(is_shipped(overlap.source) && is_shipped(target), "{} or {target}", overlap.source);
            let pair = |values: [&str; 2]| {
                [(overlap.source, values[0]), (*target, values[1])].map(|(name, value)| {
                    let labels = overlap.equal.iter().map(|label| (*label, value));
                    let labels =
                        labels.chain([("@quorum", "x"), ("@mass_loss", "x"), ("cause", "mass_loss")]);
                    let labels = labels.chain(overlap.equal.is_empty().then_some(("job", "chat-app")));
                    let unit = (!overlap.equal.contains(&"name")).then_some(("name", "u"));
                    let labels = labels.chain(unit).chain([("@unit", "u")]);
                    // Of two rules that suppress each other, the earlier one is notified.
                    let second = if name == SERVICE_DOWN && name != overlap.source { 30 } else { 0 };
                    firing(name, second, &labels.collect::<Vec<_>>())
                })
            };
            assert_eq!(notified("", "none", &pair(["a", "a"])), [overlap.source]);
            let expect = if overlap.equal.is_empty() { 1 } else { 2 };
            assert_eq!(notified("", "none", &pair(["a", "b"])).len(), expect, "{target}");
        }
    }
}

#[test]
fn a_lapsed_alert_is_first_notified_when_it_holds_again_with_its_current_text() {
    let mut pager = Dispatcher::new(Default::default(), Arc::new(terms("")), WallTime(0));
    let alert = Arc::new(firing("NodeDown", 0, &[("@mass_loss", "earlier")]));
    pager.process(&[Transition { seq: 1, at: WallTime(0), change: Change::Fired, alert }]);
    let mut sent = |is_lapsed: bool, now| {
        let current = Arc::new(firing("NodeDown", 0, &[("@quorum", "at_risk")]));
        let mut snapshot =
            quorate_alerting::engine::AlertSnapshot::new(vec![current.clone()], Arc::default(), false);
        snapshot.lapsed = Arc::new(is_lapsed.then(|| current.id.clone()).into_iter().collect());
        pager.follow_engine(&snapshot, now);
        pager.advance(&MuteInputs::default(), now);
        pager.take();
        pager.settle(true);
        pager.send(now).first().map(|(_, page)| page.alerts[0].annotations.clone())
    };
    assert_eq!(sent(true, WallTime(60 * SECOND)), None);
    assert_eq!(sent(false, WallTime(61 * SECOND)), Some(vec![("quorum".into(), "at_risk".into())]));
}

#[test]
fn node_down_suppresses_only_the_unreachable_services_of_its_node() {
    let check = |silenced, service: &[(&str, &str)], expect: &[&str]| {
        let alerts = [firing("NodeDown", 0, &[("node", "a")]), firing(SERVICE_DOWN, 20, service)];
        assert_eq!(notified("", silenced, &alerts), expect, "{service:?}");
    };
    let unreachable = [("node", "a"), ("cause", "unreachable")];
    check("none", &unreachable, &["NodeDown"]);
    check("NodeDown", &unreachable, &[SERVICE_DOWN]);
    check("none", &[("node", "a")], &["NodeDown", SERVICE_DOWN]);
    check("none", &[("node", "b"), ("cause", "unreachable")], &["NodeDown", SERVICE_DOWN]);
}

/// The seconds in which a name is notified as firing. Each alert fires from its `since` until the given second.
fn paged_at(name: &str, alerts: &[(Alert, i64)]) -> Vec<i64> {
    let mut pager = Dispatcher::new(Default::default(), Arc::new(terms("")), WallTime(0));
    let (mut sent, mut seq) = (Vec::new(), 0);
    for second in 0..600 {
        let now = WallTime(second * SECOND);
        for (alert, end) in alerts.iter().filter(|(alert, end)| alert.since == now || *end == second) {
            let (change, alert) = match *end == second {
                true => (Change::Resolved, Alert { state: AlertState::Resolved, ..alert.clone() }),
                false => (Change::Fired, alert.clone()),
            };
            seq += 1;
            pager.process(&[Transition { seq, at: now, change, alert: Arc::new(alert) }]);
        }
        pager.advance(&MuteInputs::default(), now);
        pager.take();
        pager.settle(true);
        for (number, page) in pager.send(now) {
            let mut firing = page.alerts.iter().filter(|alert| alert.state != AlertState::Resolved);
            sent.extend(firing.any(|alert| alert.labels.get("alertname") == name).then_some(second));
            pager.answer(number, Ok(Receipt::default()), now);
        }
    }
    sent.dedup();
    sent
}

#[test]
fn a_finding_suppresses_only_what_reports_its_problem() {
    use quorate_common::model::alert::Severity::{Critical, Warning};
    let alert = |name, second, severity, own: &[(&str, &str)]| Alert {
        severity,
        ..firing(name, second, &[&[("service", "db"), ("node", "a")][..], own].concat())
    };
    let group = ("@finding_group", "connections");
    let full = alert("Full", 0, Critical, &[group, ("@explains", "too_many_connections"), ("subject", "x")]);
    for (name, severity, own, is_paged) in [
        ("High", Warning, &[group][..], false),
        ("High", Warning, &[group, ("subject", "y")][..], true),
        ("Lag", Critical, &[("@finding_group", "standby")][..], true),
        (SERVICE_DOWN, Critical, &[("@reason_code", "too_many_connections")][..], false),
        (SERVICE_DOWN, Critical, &[("@reason_code", "timeout")][..], true),
    ] {
        let alerts = [(full.clone(), 400), (alert(name, 60, severity, own), 460)];
        assert_eq!(!paged_at(name, &alerts).is_empty(), is_paged, "{name} {own:?}");
    }
    let much_later = [(full, 999), (alert("Other", 310, Critical, &[group]), 999)];
    assert!(!paged_at("Other", &much_later).is_empty());
    let symptom = alert("Errors", 0, Critical, &[group, ("@symptom", "true")]);
    assert!(!paged_at("High", &[(symptom, 999), (alert("High", 60, Warning, &[group]), 999)]).is_empty());
    let check_first = [
        (alert(SERVICE_DOWN, 0, Critical, &[("@reason_code", "too_many_connections")]), 999),
        (alert("Full", 50, Critical, &[("@explains", "too_many_connections")]), 999),
    ];
    assert!(matches!(paged_at(SERVICE_DOWN, &check_first).first(), Some(0..50)));
    assert!(!paged_at("Full", &check_first).is_empty());
    let rising = [(alert("High", 0, Warning, &[group]), 999), (alert("Full", 60, Critical, &[group]), 999)];
    assert!(!paged_at("Full", &rising).is_empty());
}

#[test]
fn a_failed_check_suppresses_only_the_collector_of_its_service_and_node() {
    let alert = |name, node, (from, to)| (firing(name, from, &[("service", "redis"), ("node", node)]), to);
    let first = |name, check, node, collector| {
        paged_at(name, &[alert(SERVICE_DOWN, "a", check), alert("RedisDown", node, collector)])
            .first()
            .copied()
    };
    assert_eq!(first("RedisDown", (0, 999), "a", (60, 999)), None);
    assert!(first("RedisDown", (0, 999), "b", (60, 999)).is_some());
    assert!(first(SERVICE_DOWN, (60, 999), "a", (0, 999)).is_some());
    // The check notices the recovery first.
    assert_eq!(first("RedisDown", (0, 200), "a", (60, 300)), None);
    assert!(matches!(first("RedisDown", (0, 200), "a", (60, 999)), Some(319..=350)));
}

#[test]
fn a_service_is_notified_once_it_could_be_checked_after_its_node_returned() {
    let service = [("node", "a"), ("cause", "unreachable"), ("@recheck_seconds", "40")];
    let alerts = [(firing("NodeDown", 0, &[("node", "a")]), 300), (firing(SERVICE_DOWN, 20, &service), 999)];
    let sent = paged_at(SERVICE_DOWN, &alerts);
    assert!(matches!(sent[..], [339..=350]), "{sent:?}");
}

#[test]
fn a_short_node_outage_sends_no_reminder_for_alerts_that_were_notified() {
    for name in ["TargetDown", SERVICE_DOWN, "QuorumAtRisk"] {
        let mut pager = Dispatcher::new(Default::default(), Arc::new(terms("")), WallTime(0));
        let (target, node) = (
            firing(name, 0, &[("node", "a"), ("cause", "unreachable")]),
            firing("NodeDown", 60, &[("node", "a"), ("@quorum", "at_risk")]),
        );
        let events =
            [(0, Change::Fired, &target), (60, Change::Fired, &node), (120, Change::Resolved, &node)];
        let mut kinds = Vec::new();
        for second in 0..240 {
            let now = WallTime(second * SECOND);
            for ((_, change, alert), seq) in events.iter().zip(1..).filter(|((at, ..), _)| *at == second) {
                let mut alert = (*alert).clone();
                if *change == Change::Resolved {
                    (alert.state, alert.resolved) = (AlertState::Resolved, Some((now, Ending::Recovered)));
                }
                pager.process(&[Transition { seq, at: now, change: *change, alert: Arc::new(alert) }]);
            }
            pager.advance(&MuteInputs::default(), now);
            pager.take();
            pager.settle(true);
            for (number, page) in pager.send(now) {
                kinds.push(page.kind.as_str());
                pager.answer(number, Ok(Receipt::default()), now);
            }
        }
        kinds.dedup();
        assert_eq!(kinds, ["firing", "resolved"], "{name}");
    }
}

#[test]
fn a_silenced_recurrence_of_node_down_does_not_suppress_the_quorum_risk() {
    for (silenced, expect) in [("none", "NodeDown"), ("NodeDown", "QuorumAtRisk")] {
        let silence = Silence {
            id: "s".into(),
            matchers: vec![format!("alertname={silenced:?}").parse().unwrap()],
            from: WallTime(60 * SECOND),
            until: WallTime(i64::MAX),
            by: "test".into(),
            comment: "".into(),
        };
        let quiet = MuteInputs { silences: [silence].into(), ..MuteInputs::default() };
        let mut pager = Dispatcher::new(Default::default(), Arc::new(terms("")), WallTime(0));
        let node = firing("NodeDown", 0, &[("cluster", "a"), ("@quorum", "at_risk")]);
        let events = [(0, &node), (90, &node), (90, &firing("QuorumAtRisk", 90, &[("cluster", "a")]))];
        let mut names = BTreeSet::new();
        for second in 0..180 {
            let now = WallTime(second * SECOND);
            for ((_, alert), seq) in events.iter().zip(1..).filter(|((at, _), _)| *at == second) {
                let alert = Arc::new((*alert).clone());
                pager.process(&[Transition { seq, at: now, change: Change::Fired, alert }]);
            }
            pager.advance(&quiet, now);
            pager.take();
            pager.settle(true);
            for (number, page) in pager.send(now) {
                let alerts = page.alerts.iter().filter(|_| second >= 90);
                names.extend(alerts.map(|alert| alert.labels.get("alertname").to_owned()));
                pager.answer(number, Ok(Receipt::default()), now);
            }
        }
        assert_eq!(Vec::from_iter(names), [expect]);
    }
}

#[test]
fn a_finding_suppresses_the_log_alert_of_its_node_but_not_another_port() {
    let alert = |name, second, instance| {
        (firing(name, second, &[("node", "a"), ("instance", instance), ("@finding_group", "logins")]), 999)
    };
    for (instance, is_paged) in [("a", false), ("a:5433", true)] {
        let alerts = [alert("First", 0, "a:5432"), alert("Second", 60, instance)];
        assert_eq!(!paged_at("Second", &alerts).is_empty(), is_paged, "{instance}");
    }
}

#[test]
fn a_service_and_its_own_unit_notify_once() {
    let looping = "SystemdUnitCrashLooping";
    for (source, target, end) in
        [(looping, SERVICE_DOWN, 200), (looping, SERVICE_DEGRADED, 330), (SERVICE_DOWN, UNIT_FAILED, 330)]
    {
        for (unit, is_paged) in [("u.service", false), ("u", false), ("v.service", true), ("", true)] {
            let pairs = [("node", "a"), ("name", "u.service"), ("@unit", unit)];
            let alerts = [(firing(source, 0, &pairs), 300), (firing(target, 60, &pairs), end)];
            assert_eq!(!paged_at(target, &alerts).is_empty(), is_paged, "{target} {unit}");
        }
    }
}

#[test]
fn symptoms_of_an_instance_get_time_to_follow_its_recovery() {
    let pairs = [("node", "a"), ("service", "s")];
    for target in ["InstanceProcessHalted", "InstancePortClosed", "ApplicationErrorsRising"] {
        for (end, is_paged) in [(260, false), (999, true)] {
            let alerts = [(firing(SERVICE_DOWN, 0, &pairs), 200), (firing(target, 60, &pairs), end)];
            assert_eq!(!paged_at(target, &alerts).is_empty(), is_paged, "{target} {end}");
        }
    }
}
