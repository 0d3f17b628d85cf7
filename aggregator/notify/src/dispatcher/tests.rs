mod changes;
mod delivery;
mod flapping;
mod follow_up;
mod holds;
mod join;
mod model;
mod outage;
mod recurrence;
mod rig;
mod rise;
mod stored_routes;
mod timing;

use super::*;
use crate::silence::Silence;
use crate::test_util::terms;
use quorate_alerting::engine::AlertSnapshot;
use quorate_alerting::test_util::alert;
use quorate_alerting::{Ack, Alert, Change};
use quorate_common::model::alert::{AlertState, Severity};

fn at(second: i64) -> WallTime {
    WallTime((1_000_000 + second) * 1_000_000_000)
}

/// A transition of the alert `id`.
fn transition(seq: u64, what: &str, id: &str, now: WallTime) -> Transition {
    let severity = if id.starts_with("crit") { Severity::Critical } else { Severity::High };
    let ack = Ack { by: "alice".into(), message: "".into(), is_auto: false, at: now, until: None };
    let (change, state, ack) = match what {
        "fire" => (Change::Fired, AlertState::Firing, None),
        "end" => (Change::Resolved, AlertState::Resolved, None),
        "ack" => (Change::Acknowledged, AlertState::Acknowledged, Some(ack)),
        _ => (Change::Lapsed, AlertState::Firing, None),
    };
    Transition { seq, at: now, change, alert: Arc::new(Alert { state, ack, severity, ..alert(id) }) }
}

/// Plays a script of `second what node` lines for `seconds`. All receivers accept pages except those in `refusing`.
/// Returns the delivered pages as second, kind, receiver and nodes.
fn play(config: &str, script: &str, seconds: i64, refusing: &[&str]) -> Vec<String> {
    let mut pager = Dispatcher::new(StoredNotifyState::default(), Arc::new(terms(config)), at(0));
    let (mut pages, mut silences, mut nodes, mut seq) = (Vec::new(), Vec::new(), BTreeSet::new(), 0);
    let (mut keys, mut renamed) = (BTreeSet::new(), Vec::new());
    for second in 0..seconds {
        for line in script.lines().map(str::trim) {
            let words: Vec<&str> = line.split(' ').collect();
            let [when, what, node] = words[..] else { continue };
            match what {
                _ if when != second.to_string() => {}
                "silence" => silences.push(silence(node, second)),
                "relabel" => {
                    let mut alert = (*transition(0, "fire", node, at(second)).alert).clone();
                    alert.labels.set("node", "new");
                    renamed.push(Arc::new(alert));
                }
                "speak" => silences.clear(),
                "maintain" => drop(nodes.insert(node.into())),
                _ => {
                    seq += 1;
                    pager.process(&[transition(seq, what, node, at(second))]);
                }
            }
        }
        let quiet = MuteInputs { silences: silences.clone().into(), nodes: Arc::new(nodes.clone()) };
        // Three passes, so that the effects of a response appear within the same second.
        for _ in 0..3 {
            pager.follow_engine(&AlertSnapshot::new(renamed.clone(), Arc::default(), false), at(second));
            pager.advance(&quiet, at(second));
            pager.take();
            pager.settle(true);
            for (number, page) in pager.send(at(second)) {
                let is_refused = refusing.contains(&&*page.receiver);
                let class = Class::Retry { after: None };
                let refused = DeliveryError { class, may_have_arrived: false, text: "no".into() };
                pager.answer(
                    number,
                    if is_refused { Err(refused) } else { Ok(Receipt::default()) },
                    at(second),
                );
                if !is_refused {
                    assert!(keys.insert(page.key.clone()), "two pages have one key: {page:?}");
                    pages.push(describe(second, &page));
                }
            }
        }
    }
    pages
}

fn silence(node: &str, second: i64) -> Silence {
    let matchers = vec![format!("node={node}").parse().unwrap()];
    let (id, by, comment) = ("s".into(), "alice".into(), "".into());
    Silence { id, matchers, from: at(second), until: at(second + 100_000), by, comment }
}

fn describe(second: i64, page: &Page) -> String {
    let name = |alert: &Arc<Alert>| match alert.labels.get("node") {
        "" => alert.labels.get("alertname").to_owned(),
        node => node.to_owned(),
    };
    let alerts: Vec<String> = page.alerts.iter().map(name).collect();
    format!("{second} {} {} {}", page.kind, page.receiver, alerts.join("+"))
}

fn check(config: &str, script: &str, seconds: i64, refusing: &[&str], expect: &[&str]) {
    assert_eq!(play(config, script, seconds, refusing), expect, "{config}\n{script}");
}

const ONE: &str = "[[route]]\nname = 'r'\nreceivers = ['a']\n";

#[test]
fn groups_alerts_and_sends_critical_ones_at_once() {
    let script = "0 fire x\n4 fire y\n20 end x\n21 end y";
    check(ONE, script, 60, &[], &["10 firing a x+y", "20 resolved a x", "21 resolved a y"]);
    check(ONE, "0 fire x\n1 fire crit1\n2 end x", 9, &[], &["1 firing a crit1+x", "2 resolved a x"]);
    check(ONE, "0 fire x\n5 end x", 60, &[], &[]);
}

#[test]
fn page_lists_all_its_alerts() {
    let script: String = (0..30).map(|number| format!("0 fire n{number}\n")).collect();
    let pages = play(ONE, &script, 12, &[]);
    assert_eq!((pages.len(), pages[0].split('+').count()), (1, 30), "{pages:?}");
}

#[test]
fn silence_delays_firing_but_not_resolved() {
    let script =
        "0 silence x\n0 fire x\n0 maintain y\n0 fire y\n30 speak x\n40 silence x\n50 end x\n50 end y";
    check(ONE, script, 90, &[], &["30 firing a x", "50 resolved a x"]);
    // It was notified before the silence, and still fires when that ends.
    let script = "0 fire crit1\n10 silence crit1\n2000 speak x";
    check(ONE, script, 2010, &[], &["0 firing a crit1", "2000 reminder a crit1"]);
}

#[test]
fn routes_and_silences_follow_edited_labels() {
    let config = format!("{ONE}match = ['node=new']");
    check(&config, "0 fire crit1\n30 relabel crit1", 40, &[], &["30 firing a new"]);
    let config = format!("{ONE}reminders = ['10s']");
    let script = "0 fire crit1\n5 relabel crit1\n15 silence new\n45 end crit1";
    check(&config, script, 50, &[], &["0 firing a crit1", "10 reminder a crit1", "45 resolved a crit1"]);
}

#[test]
fn reminders_back_off_until_acknowledged() {
    let config = format!("{ONE}reminders = ['10s', '30s']");
    let script = "0 fire crit1\n85 ack crit1\n200 lapse crit1\n205 end crit1";
    let expect = [
        "0 firing a crit1",
        "10 reminder a crit1",
        "40 reminder a crit1",
        "70 reminder a crit1",
        "85 acknowledged a crit1",
        "200 reminder a crit1",
        "205 resolved a crit1",
    ];
    check(&config, script, 300, &[], &expect);
}

#[test]
fn late_notified_receiver_also_gets_acknowledgement() {
    let mut pager = Dispatcher::new(StoredNotifyState::default(), Arc::new(terms(ONE)), at(0));
    pager.process(&[transition(1, "fire", "crit1", at(0))]);
    pager.advance(&MuteInputs::default(), at(0));
    let pages = pager.send(at(2));
    pager.process(&[transition(2, "ack", "crit1", at(3))]);
    pager.advance(&MuteInputs::default(), at(3));
    pager.answer(pages[0].0, Ok(Receipt::default()), at(4));
    assert_eq!(pass(&mut pager, 4..60), ["6 acknowledged a crit1"]);
}

#[test]
fn escalation_resumes_and_all_receivers_get_resolved() {
    let config = format!(
        "{ONE}reminders = []\nescalation = 'e'\n[[escalation]]\nname = 'e'\n\
         [[escalation.step]]\nafter = '10s'\nreceivers = ['b']\n[[escalation.step]]\nafter = '20s'\nreceivers = ['c']"
    );
    let script = "0 fire crit1\n15 ack crit1\n100 lapse crit1\n150 end crit1";
    let expect = [
        "0 firing a crit1",
        "10 escalation b crit1",
        "15 acknowledged a crit1",
        "15 acknowledged b crit1",
        "100 reminder a crit1",
        "100 reminder b crit1",
        "120 escalation c crit1",
        "150 resolved a crit1",
        "150 resolved b crit1",
        "150 resolved c crit1",
    ];
    check(&config, script, 200, &[], &expect);
}

#[test]
fn new_alert_splits_from_acknowledged_incident() {
    let mut pager = Dispatcher::new(StoredNotifyState::default(), Arc::new(terms(ONE)), at(0));
    let mut seq = 0;
    let mut describe = |what: &str, id: &str| {
        seq += 1;
        let now = at(seq);
        pager.process(&[transition(seq.unsigned_abs(), what, id, now)]);
        pager.advance(&MuteInputs::default(), now);
        pager.take();
        pager.settle(true);
        let (number, page) = pager.send(now).remove(0);
        pager.answer(number, Ok(Receipt::default()), now);
        (page.incident, page.unattended)
    };
    let (first, _) = describe("fire", "crit1");
    assert_eq!(describe("fire", "crit2").0, first);
    assert_eq!(describe("ack", "crit1"), (first.clone(), 1));
    assert_eq!(describe("fire", "crit3").0, first, "one of them is still unacknowledged");
    assert_eq!((describe("ack", "crit2").1, describe("ack", "crit3").1), (1, 0));
    let (second, _) = describe("fire", "crit4");
    assert_ne!(second, first);
    assert_eq!(describe("fire", "crit5").0, second);
    assert_eq!(describe("end", "crit1"), (first, 0));
}

#[test]
fn records_escalation_for_each_alert() {
    let config = "[[route]]\nname = 'r'\nreceivers = ['a']\nescalation = 'e'\n[[escalation]]\nname = 'e'\n\
                  [[escalation.step]]\nafter = '15m'\nreceivers = ['b', 'c']";
    let mut pager = Dispatcher::new(StoredNotifyState::default(), Arc::new(terms(config)), at(0));
    pager.process(&[transition(1, "fire", "crit1", at(0)), transition(2, "fire", "crit2", at(0))]);
    pager.advance(&MuteInputs::default(), at(0));
    assert_eq!(pager.take().unwrap().escalations, []);
    pager.settle(true);
    pager.advance(&MuteInputs::default(), at(900));
    let escalations = pager.take().unwrap().escalations.clone();
    let describe =
        |one: &Escalation| (one.alert.to_string(), one.level, one.to.len(), one.reason.to_string());
    let expect = |id: &str| (id.to_owned(), 1, 2, "no acknowledgment after 15m".to_owned());
    assert_eq!(escalations.iter().map(describe).collect::<Vec<_>>(), ["crit1", "crit2"].map(expect));
    pager.settle(false);
    assert_eq!(pager.take().unwrap().escalations, escalations, "the disk did not take them");
}

#[test]
fn failing_receiver_raises_self_alert_and_uses_fallback() {
    let config = "[[route]]\nname = 'r'\nreceivers = ['a', 'b']\nreminders = []";
    let expect = ["0 firing b crit1", "13 firing b ReceiverFailing", "20 resolved b crit1"];
    check(config, "0 fire crit1\n20 end crit1", 30, &["a"], &expect);
    // If the failing receiver is the route's only one, the self-alert goes to all others.
    let expect =
        ["13 firing b ReceiverFailing", "13 firing c ReceiverFailing", "13 firing d ReceiverFailing"];
    check(ONE, "0 fire crit1", 30, &["a"], &expect);
    // A self-alert cannot be acknowledged, so it is notified only once.
    check(&format!("{ONE}reminders = ['10s']"), "0 fire crit1", 60, &["a"], &expect);
    // If no route matches it, it also goes to all others.
    let expect = ["3 firing b ReceiverFailing", "3 firing c ReceiverFailing", "3 firing d ReceiverFailing"];
    check(&format!("{ONE}severity_min = 'critical'"), "0 fire crit1", 30, &["a"], &expect);
}

#[test]
fn long_retry_after_moves_pages_to_fallback() {
    let config = "[[route]]\nname = 'r'\nreceivers = ['e']\n[receiver.e]\nfallback = 'b'";
    let mut pager = Dispatcher::new(StoredNotifyState::default(), Arc::new(terms(config)), at(0));
    pager.process(&[transition(1, "fire", "crit1", at(0))]);
    pager.advance(&MuteInputs::default(), at(0));
    let class = Class::Retry { after: Some(std::time::Duration::from_secs(3600)) };
    for (number, _) in pager.send(at(2)) {
        pager.answer(number, Err(DeliveryError { class, may_have_arrived: false, text: "no".into() }), at(2));
    }
    pager.process(&[transition(2, "fire", "crit2", at(3))]);
    assert_eq!(pass(&mut pager, 3..10), ["4 firing b crit1", "6 firing b crit2"]);
}

#[test]
fn removed_receiver_raises_no_self_alert() {
    let mut pager = Dispatcher::new(StoredNotifyState::default(), Arc::new(terms("[receiver.e]")), at(0));
    pager.process(&[transition(1, "fire", "crit1", at(0))]);
    pager.advance(&MuteInputs::default(), at(0));
    pager.set_terms(Arc::new(terms("")), at(1));
    for (number, page) in pager.send(at(2)) {
        let answer = if &*page.receiver == "e" { Err(undefined("e")) } else { Ok(Receipt::default()) };
        pager.answer(number, answer, at(2));
    }
    assert_eq!(pass(&mut pager, 3..30), Vec::<String>::new());
}

#[test]
fn renotified_receiver_gets_resolved_again() {
    let config = "[[route]]\nname = 'r'\nreceivers = ['b', 'e']\n[receiver.e]\nfallback = 'b'";
    let expect = ["0 firing b crit1", "2 resolved b crit1", "3 firing b crit1", "3 resolved b crit1"];
    check(config, "0 fire crit1\n2 end crit1", 9, &["e"], &expect);
}

#[test]
fn unrouted_alert_is_not_notified() {
    check("[[route]]\nname = 'r'\nreceivers = ['a']\nseverity_min = 'critical'", "0 fire x", 60, &[], &[]);
}

#[test]
fn uncommitted_transition_is_notified_once_and_stored_after_commit() {
    let terms = Arc::new(terms(ONE));
    let mut pager = Dispatcher::new(StoredNotifyState::default(), terms.clone(), at(0));
    let fired = transition(0, "fire", "crit1", at(0));
    pager.process_uncommitted(std::slice::from_ref(&fired));
    pager.process_uncommitted(std::slice::from_ref(&fired));
    pager.advance(&MuteInputs::default(), at(0));
    assert_eq!(pager.take(), None, "the alert engine may never tell of it again");
    let pages = pager.send(at(0));
    assert_eq!(
        (pages.len(), pages[0].1.is_durable),
        (1, false),
        "it waited for the disk before it was processed"
    );
    pager.answer(pages[0].0, Ok(Receipt::default()), at(0));
    pager.process(&[Transition { seq: 1, ..fired }]);
    assert_eq!((pass(&mut pager, 1..9), pager.seq()), (vec![], 1));
    // The delivery records survive a restart.
    let mut pager = Dispatcher::new(kept(&pager.take().unwrap()), terms, at(10));
    pager.process(&[transition(2, "end", "crit1", at(10))]);
    assert_eq!(pass(&mut pager, 10..20), ["12 resolved a crit1"]);
}

/// The stored state after this batch, which must be the first.
fn kept(batch: &Batch) -> StoredNotifyState {
    fn there<K: Clone, V: Clone>(rows: &Changes<K, V>) -> Vec<(K, V)> {
        rows.iter().filter_map(|(key, row)| Some((key.clone(), row.clone()?))).collect()
    }
    let Batch { seq, incidents, cases, letters: queued_pages, .. } = batch;
    let (incidents, cases, queued_pages) = (there(incidents), there(cases), there(queued_pages));
    StoredNotifyState { seq: *seq, incidents, cases, letters: queued_pages }
}

/// The pages delivered during `seconds` while nothing is written to disk.
fn pass(pager: &mut Dispatcher, seconds: std::ops::Range<i64>) -> Vec<String> {
    let mut pages = Vec::new();
    for second in seconds {
        pager.advance(&MuteInputs::default(), at(second));
        for (number, page) in pager.send(at(second)) {
            pages.push(describe(second, &page));
            pager.answer(number, Ok(Receipt::default()), at(second));
        }
    }
    pages
}

#[test]
fn uncommitted_resolution_is_forgotten_on_restart() {
    let terms = Arc::new(terms(ONE));
    let mut pager = Dispatcher::new(StoredNotifyState::default(), terms.clone(), at(0));
    pager.process(&[transition(1, "fire", "crit1", at(0))]);
    assert_eq!(pass(&mut pager, 0..3), ["2 firing a crit1"]);
    let kept = kept(&pager.take().unwrap());
    pager.settle(true);
    pager.process_uncommitted(&[transition(0, "end", "crit1", at(3))]);
    assert_eq!((pass(&mut pager, 3..9), pager.take()), (vec!["3 resolved a crit1".to_owned()], None));
    // The alert engine restarts with the alert firing, and so does the dispatcher.
    let mut pager = Dispatcher::new(kept, terms, at(10));
    assert_eq!(pass(&mut pager, 10..910), ["902 reminder a crit1"]);
    pager.process(&[transition(2, "end", "crit1", at(910))]);
    assert_eq!(pass(&mut pager, 910..920), ["912 resolved a crit1"]);
}

#[test]
fn sends_canary_every_minute() {
    let pages = play("canary = 'b'", "", 150, &[]);
    assert_eq!(pages, ["0 test b ", "20 test b ", "80 test b ", "140 test b "]);
    // The receiver fails, and after three minutes the others are notified that the alerting path is broken.
    let describe = |second: i64, name: &str| ["a", "c", "d"].map(|to| format!("{second} firing {to} {name}"));
    let expect = [describe(13, "ReceiverFailing"), describe(140, "AlertPathBroken")].concat();
    assert_eq!(play("canary = 'b'", "", 150, &["b"]), expect);
    let mut pager =
        Dispatcher::new(StoredNotifyState::default(), Arc::new(terms("[receiver.h.heartbeat]")), at(0));
    let mut sings = |is_blind| {
        pager.is_blind = is_blind;
        pager.advance(&MuteInputs::default(), at(0));
        pager.parts().1.waiting().count()
    };
    assert_eq!((sings(true), sings(false)), (0, 1));
}

#[test]
fn heartbeat_stops_while_every_receiver_of_alerts_fails() {
    let config = "[receiver.h.heartbeat]\n[receiver.file.log]\npath = '/pages'\n";
    let beats =
        |refusing: &[&str]| play(config, "0 fire crit1", 150, refusing).iter().any(|it| it == "140 test h ");
    assert!(beats(&["a", "b", "c"]));
    assert!(!beats(&["a", "b", "c", "d"]));
}

#[test]
fn heartbeat_follows_the_receivers_after_permanent_rejections_and_a_restart() {
    for repaired in [600, 7_200] {
        let mut pager =
            Dispatcher::new(StoredNotifyState::default(), Arc::new(terms("[receiver.h.heartbeat]")), at(0));
        pager.process(&[transition(1, "fire", "crit1", at(0))]);
        let mut beats = Vec::new();
        for second in (0..repaired + 180).step_by(10) {
            if second == repaired - 300 {
                let state = pager.parts().0;
                let kept = StoredNotifyState {
                    seq: pager.seq(),
                    incidents: state.incidents.all().clone().into_iter().collect(),
                    cases: state.cases.all().clone().into_iter().collect(),
                    letters: Vec::new(),
                };
                pager = Dispatcher::new(kept, pager.terms.clone(), at(second));
            }
            if second == 30 {
                pager.process(&[transition(2, "end", "crit1", at(second))]);
            }
            pager.advance(&MuteInputs::default(), at(second));
            pager.take();
            pager.settle(true);
            for (number, page) in pager.send(at(second)) {
                let is_beat = &*page.receiver == "h";
                beats.extend((is_beat && second > 60).then_some(second));
                let answer = if is_beat || second >= repaired {
                    Ok(Receipt::default())
                } else {
                    Err(DeliveryError::permanent("no"))
                };
                pager.answer(number, answer, at(second));
            }
        }
        assert!(beats.first().is_some_and(|first| *first >= repaired), "{repaired}: {beats:?}");
    }
}

#[test]
fn failing_self_check_withholds_canaries_and_names_its_reason() {
    for needs_page in [true, false] {
        let mut pager =
            Dispatcher::new(StoredNotifyState::default(), Arc::new(terms("[receiver.h.heartbeat]")), at(0));
        let check = crate::self_check::SelfCheck::default();
        let mut advance = |minute: i64| {
            pager.follow_self_check(&check, true);
            pager.advance(&MuteInputs::default(), at(minute * 60));
            let (incidents, outbox) = pager.parts();
            let summary =
                incidents.cases.all().values().next().map(|case| case.alert.annotations[0].1.to_string());
            (outbox.waiting().filter(|(_, queued)| queued.page.kind == Kind::Test).count(), summary)
        };
        check.publish(vec!["the disk hangs".to_owned()], needs_page);
        for minute in 0..4 {
            assert_eq!(advance(minute), (0, None));
        }
        assert_eq!(advance(4), (0, needs_page.then(|| "alerts may be missed: the disk hangs".to_owned())));
        assert!(check.take_rules_on_time(), "a failure must not sustain itself");
        assert!(!check.take_rules_on_time());
        check.publish(Vec::new(), false);
        assert_eq!(advance(5).0, 1);
    }
}

/// A dispatcher that notified an alert and then had its config reloaded twice.
fn changed(before: &str, after: &str) -> Dispatcher {
    let mut pager = Dispatcher::new(StoredNotifyState::default(), Arc::new(terms(before)), at(0));
    pager.process(&[transition(1, "fire", "crit1", at(0))]);
    assert!(!pass(&mut pager, 0..4).is_empty());
    [4, 5].into_iter().for_each(|second| pager.set_terms(Arc::new(terms(after)), at(second)));
    pager
}

#[test]
fn reroutes_alert_when_route_is_removed() {
    let mut pager = changed(ONE, "[[route]]\nname = 'other'\nreceivers = ['b']");
    assert_eq!(pass(&mut pager, 5..910), ["7 firing b crit1", "907 reminder b crit1"]);
    pager.process(&[transition(2, "end", "crit1", at(910))]);
    assert_eq!(pass(&mut pager, 910..920), ["912 resolved a crit1", "912 resolved b crit1"]);
    assert_eq!(pass(&mut changed(ONE, ONE), 5..910), ["902 reminder a crit1"]);
}

#[test]
fn replacement_receiver_gets_the_alert_and_its_reminders() {
    let before = "[[route]]\nname = 'r'\nreceivers = ['a', 'e']\n[receiver.e]";
    let mut pager = changed(before, "[[route]]\nname = 'r'\nreceivers = ['a', 'b']");
    assert_eq!(
        pass(&mut pager, 5..910),
        ["7 firing b crit1", "902 reminder a crit1", "902 reminder b crit1"]
    );
}

#[test]
fn alert_resolves_with_its_notified_labels() {
    let (mut pager, mut end) = (changed(ONE, ONE), transition(2, "end", "crit1", at(5)));
    Arc::make_mut(&mut end.alert).labels.set("team", "db");
    pager.process(&[end]);
    pager.advance(&MuteInputs::default(), at(5));
    assert_eq!(pager.send(at(7))[0].1.alerts[0].labels, alert("crit1").labels);
}
