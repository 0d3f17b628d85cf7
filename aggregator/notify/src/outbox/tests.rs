use super::*;
use crate::routing::ReceiverPolicy;
use crate::test_util::terms;
use quorate_alerting::test_util::alert;

const START: i64 = 1_000_000;

fn at(second: i64) -> WallTime {
    WallTime((START + second) * 1_000_000_000)
}

/// A page of an incident, created at `second`.
fn queued_page(receiver: &str, incident: &str, second: i64) -> QueuedPage {
    let alerts = vec![Arc::new(alert(incident))];
    let page = Page {
        kind: Kind::Firing,
        incident: incident.into(),
        alerts,
        ..Page::test(&receiver.into(), at(second))
    };
    QueuedPage { is_kept: true, ..QueuedPage::new(page, vec![incident.into()]) }
}

fn no(class: Class) -> DeliveryError {
    DeliveryError { class, may_have_arrived: false, text: "no".into() }
}

const LATER: Class = Class::Retry { after: None };

impl Outbox {
    fn now(&self, second: i64) -> Vec<u64> {
        self.next(&terms("").receivers, (false, &|_| false), at(second))
    }

    fn refuse(&mut self, second: i64, class: Class, fallback: Option<&str>) -> Vec<FailureOutcome> {
        let next = self.now(second);
        next.iter().for_each(|number| self.leave(*number, at(second)));
        let fallback = fallback.map(Into::into);
        next.iter()
            .filter_map(|number| self.refused(*number, &no(class), fallback.as_ref(), at(second)))
            .collect()
    }
}

#[test]
fn sends_one_page_per_receiver_most_severe_first() {
    let mut outbox = Outbox::default();
    let mut urgent = queued_page("a", "y", 0);
    urgent.page.alerts =
        vec![Arc::new(quorate_alerting::Alert { severity: Severity::Critical, ..alert("y") })];
    let uncommitted = QueuedPage { is_kept: false, ..queued_page("c", "z", 0) };
    for queued in
        [queued_page("a", "x", 0), urgent, queued_page("b", "x", 0), queued_page("a", "y", 0), uncommitted]
    {
        outbox.add(queued, 20);
    }
    assert_eq!(outbox.now(0), [2, 3], "the disk does not have the last one");
    outbox.leave(2, at(0));
    assert_eq!(outbox.now(1), [3]);
    outbox.taken(2).unwrap();
    assert_eq!(outbox.now(2), [1, 3, 5], "the wait for the disk ends after two seconds");
}

#[test]
fn failed_page_backs_off_and_lets_others_pass() {
    let mut outbox = Outbox::default();
    outbox.add(queued_page("a", "x", 0), 20);
    outbox.add(queued_page("a", "x", 0), 20);
    assert_eq!(outbox.refuse(0, LATER, None), [FailureOutcome::Waits]);
    assert_eq!((outbox.now(0), outbox.now(1)), (vec![], vec![1]), "in order");
    outbox.add(queued_page("a", "y", 1), 20);
    outbox.refuse(1, LATER, None);
    assert_eq!((outbox.now(2), outbox.now(3)), (vec![], vec![1]));
    outbox.refuse(3, Class::Retry { after: Some(Duration::from_secs(7200)) }, None);
    assert_eq!((outbox.now(3602), outbox.now(3603)), (vec![], vec![1]), "an hour at most");
    let queue = &outbox.queues()["a"];
    assert_eq!((queue.is_failing(at(3)), queue.refused[&Code::Silence]), (Some(true), 3));
    outbox.leave(1, at(3603));
    outbox.taken(1).unwrap();
    assert_eq!((outbox.queues()["a"].is_failing(at(3603)), outbox.now(3603)), (Some(false), vec![2]));
}

#[test]
fn failing_receiver_moves_pages_to_fallback() {
    let mut outbox = Outbox::default();
    outbox.add(queued_page("a", "x", 0), 20);
    outbox.refuse(0, LATER, Some("b"));
    outbox.refuse(1, LATER, Some("b"));
    assert!(
        matches!(&outbox.refuse(3, LATER, Some("b"))[..], [FailureOutcome::Moved(queued)] if &*queued.page.receiver == "a")
    );
    let (_, moved) = outbox.waiting().next().unwrap();
    assert_eq!((&*moved.page.receiver, moved.page.instead_of.as_deref()), ("b", Some("a")));
    assert_eq!((outbox.now(3), outbox.now(5)), (vec![], vec![1]), "the new receiver is stored first");
    assert!(matches!(outbox.refuse(5, Class::Permanent, None)[..], [FailureOutcome::Dead(_)]));
    assert_eq!((outbox.waiting().count(), outbox.letters.all()[&1].dead.as_deref()), (0, Some("no")));
}

#[test]
fn permanent_error_or_long_backoff_fails_receiver_at_once() {
    let check = |class: Class, expect: Option<bool>| {
        let mut outbox = Outbox::default();
        outbox.add(queued_page("a", "x", 0), 20);
        outbox.refuse(0, class, None);
        assert_eq!(outbox.queues()["a"].is_failing(at(0)), expect, "{class:?}");
    };
    check(LATER, None);
    check(Class::Retry { after: Some(Duration::from_secs(60)) }, None);
    check(Class::Retry { after: Some(Duration::from_secs(61)) }, Some(true));
    check(Class::Permanent, Some(true));
}

#[test]
fn long_backoff_releases_pages_to_fallback() {
    let mut outbox = Outbox::default();
    outbox.add(queued_page("a", "x", 0), 20);
    outbox.add(queued_page("a", "y", 0), 20);
    let hour = Class::Retry { after: Some(Duration::from_secs(3600)) };
    assert!(matches!(outbox.refuse(0, hour, Some("b"))[..], [FailureOutcome::Moved(_)]));
    assert_eq!((outbox.stranded(at(0)), outbox.stranded(at(3540))), (vec![2], vec![]), "a minute is no time");
    assert_eq!(&*outbox.pass_on(2, &"b".into(), at(0)).unwrap().page.receiver, "a");
    let moved = &outbox.letters.all()[&2].page;
    assert_eq!((&*moved.receiver, moved.instead_of.as_deref()), ("b", Some("a")));
}

#[test]
fn failed_canary_leaves_no_dead_letter() {
    let mut outbox = Outbox::default();
    let canary = QueuedPage::new(Page::test(&"a".into(), at(0)), Vec::new());
    outbox.add(QueuedPage { is_kept: true, ..canary }, 20);
    assert!(matches!(outbox.refuse(0, Class::Permanent, None)[..], [FailureOutcome::Dead(_)]));
    assert_eq!((outbox.letters.all().len(), outbox.queues()["a"].dead), (0, 0));
}

#[test]
fn gives_up_after_a_day() {
    let mut outbox = Outbox::default();
    outbox.add(queued_page("a", "x", 0), 20);
    assert_eq!(outbox.refuse(86_399, LATER, None), [FailureOutcome::Waits]);
    assert!(matches!(outbox.refuse(86_401, LATER, None)[..], [FailureOutcome::Dead(_)]));
}

#[test]
fn folds_pages_over_rate_limit() {
    let mut outbox = Outbox::default();
    for number in 0..40 {
        outbox.add(queued_page("a", &format!("i{number}"), 0), 3);
    }
    let pages: Vec<(usize, u32)> =
        outbox.waiting().map(|(_, queued)| (queued.page.alerts.len(), queued.page.folded)).collect();
    assert_eq!(pages, [(1, 0), (1, 0), (38, 0)]);
    outbox.letters.all().keys().copied().collect::<Vec<_>>().iter().for_each(|number| {
        outbox.leave(*number, at(0));
        outbox.taken(*number).unwrap();
    });
    outbox.add(queued_page("a", "later", 1), 3);
    let few = ReceiverPolicy { fallback: None, pages_per_minute_max: 3, is_heartbeat: false };
    let few = BTreeMap::from([("a".into(), few)]);
    let next = |second| outbox.next(&few, (true, &|_| false), at(second));
    assert_eq!((next(59), next(60)), (vec![], vec![1]), "three a minute");
}

#[test]
fn folding_keeps_order_of_updates_for_an_alert() {
    let mut outbox = Outbox::default();
    let of_kind = |kind| {
        let mut queued = queued_page("a", "x", 0);
        queued.page.kind = kind;
        queued
    };
    for kind in [Kind::Firing, Kind::Firing, Kind::Acknowledged, Kind::Firing] {
        outbox.add(of_kind(kind), 1);
    }
    let waiting: Vec<_> = outbox.waiting().map(|(_, one)| (one.page.kind, one.page.alerts.len())).collect();
    assert_eq!(waiting, [(Kind::Firing, 1), (Kind::Acknowledged, 1), (Kind::Firing, 1)]);
}
