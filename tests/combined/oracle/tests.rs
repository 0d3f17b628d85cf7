use super::*;
use crate::run::Answers;
use crate::scenario::{Event, Setup};

fn notification(at: u32, alert: &str, node: Name, is_firing: bool) -> Notification {
    let labels =
        [("alertname", alert), ("node", node), ("instance", node), ("cluster", "web"), ("team", "blue")];
    let labels = labels.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let (id, kind) = (format!("{alert} {node}"), if is_firing { "firing" } else { "resolved" }.into());
    Notification {
        at,
        id,
        labels,
        is_firing,
        is_acknowledged: false,
        cause: String::new(),
        body: at as usize,
        kind,
    }
}

/// A node dies twice and a service fails for 12 s, and the product does everything right.
fn correct() -> Record {
    let events = [
        (Kind::NodeDead("web-1"), 100..200),
        (Kind::Acknowledge("web-1"), 150..151),
        (Kind::ServiceDown("shop"), 300..312),
        (Kind::NodeDead("web-1"), 400..700),
    ];
    let down = |at, is_firing| notification(at, "NodeDown", "web-1", is_firing);
    let acknowledged = Notification { is_acknowledged: true, kind: "acknowledged".into(), ..down(151, true) };
    let member = |node: Name| Membership {
        cluster: cluster_of(node).into(),
        is_voter: is_voter(node),
        team: "blue".into(),
    };
    Record {
        seed: 0,
        setup: Setup { is_pair: false, sampling_s: 1, is_imported: false },
        length_s: 1_200,
        events: events.map(|(kind, during)| Event { kind, during }).into(),
        notifications: vec![
            down(103, true),
            acknowledged,
            down(206, false),
            down(403, true),
            down(706, false),
        ],
        answers: Answers {
            uptime: [("shop", 99.0), ("cart", 100.0), ("backup", 100.0)]
                .map(|(name, up)| (name.into(), up))
                .into(),
            nodes: NODES.map(|node| (node.into(), member(node))).into(),
        },
    }
}

#[track_caller]
fn expect(mistake: impl FnOnce(&mut Record), violations: &[&str]) {
    let mut record = correct();
    mistake(&mut record);
    record.notifications.sort_by_key(|it| it.at);
    assert_eq!(check(&record).violations(), violations);
}

#[test]
fn accepts_a_correct_run() {
    expect(|_| {}, &[]);
}

#[test]
fn notices_missed_pages() {
    expect(|it| it.notifications.truncate(3), &["missed page: NodeDown web-1, at 422 s"]);
    expect(|it| it.notifications[0].at = 130, &["missed page: NodeDown web-1, at 122 s"]);
    let hidden = "missed page after an acknowledgement: NodeDown web-1, at 542 s";
    expect(|it| drop(it.notifications.drain(2..4)), &["unresolved page: NodeDown web-1, at 225 s", hidden]);
    let early =
        ["missed page: NodeDown web-1, at 600 s", "resolved during the failure: NodeDown web-1, at 600 s"];
    expect(|it| it.notifications[4].at = 600, &early);
}

#[test]
fn notices_false_pages() {
    for (alert, node) in [("NodeDown", "web-2"), ("CpuUsageHigh", "web-1"), ("ClockSkew", "web-1")] {
        let pages = [true, false].map(|is_firing| notification(800, alert, node, is_firing));
        expect(|it| it.notifications.extend(pages), &[&format!("false page: {alert} {node}, at 800 s")]);
    }
    for kind in
        [Kind::Silence("instance", "web-1"), Kind::Silence("cluster", "web"), Kind::Maintenance("web-1")]
    {
        expect(
            |it| it.events.push(Event { kind, during: 350..450 }),
            &["page while muted: NodeDown web-1, at 403 s"],
        );
    }
}

#[test]
fn notices_repeated_pages() {
    let again =
        |at, kind: &str| Notification { kind: kind.into(), ..notification(at, "NodeDown", "web-1", true) };
    expect(|it| it.notifications.push(again(500, "firing")), &["duplicate page: NodeDown web-1, at 500 s"]);
    let reminders = |times: &[u32], violations: &[&str]| {
        let silenced = |it: &mut Record| {
            it.events.push(Event { kind: Kind::Silence("instance", "web-1"), during: 450..500 });
            it.notifications.extend(times.iter().map(|at| again(*at, "reminder")));
        };
        expect(silenced, violations);
    };
    reminders(&[501], &[]);
    reminders(&[420], &["needless reminder: NodeDown web-1, at 420 s"]);
    reminders(&[480], &["repeated page while muted: NodeDown web-1, at 480 s"]);
    reminders(&[501, 502], &["needless reminder: NodeDown web-1, at 502 s"]);
}

#[test]
fn accepts_one_follow_up_with_a_new_cause() {
    let follow_up = |at| Notification {
        kind: "reminder".into(),
        cause: "reboot".into(),
        ..notification(at, "NodeDown", "web-1", true)
    };
    expect(|it| it.notifications.push(follow_up(435)), &[]);
    let needless = ["needless reminder: NodeDown web-1, at 650 s"];
    expect(|it| it.notifications.push(follow_up(650)), &needless);
    let needless = ["needless reminder: NodeDown web-1, at 440 s"];
    expect(|it| it.notifications.extend([435, 440].map(follow_up)), &needless);
    let named_at_once = |it: &mut Record| {
        it.notifications[3].cause = "reboot".into();
        it.notifications.push(follow_up(440));
    };
    expect(named_at_once, &needless);
    let improved = |it: &mut Record| {
        it.notifications[3].cause = "load".into();
        it.notifications.push(follow_up(440));
    };
    expect(improved, &[]);
}

#[test]
fn requires_a_page_when_a_flap_becomes_a_lasting_failure() {
    let flapping = |it: &mut Record| {
        it.events[0].during = 100..130;
        it.events[1] = Event { kind: Kind::NodeDead("web-1"), during: 150..380 };
        let down = |(at, is_firing)| notification(at, "NodeDown", "web-1", is_firing);
        it.notifications = [(103, true), (136, false), (153, true), (706, false)].map(down).into();
    };
    expect(flapping, &["missed page after a flap: NodeDown web-1, at 542 s"]);
    let paged = |it: &mut Record| {
        flapping(it);
        it.notifications.push(notification(463, "NodeDown", "web-1", true));
    };
    expect(paged, &[]);
}

#[test]
fn notices_unresolved_pages() {
    // The second failure came soon after the first, so the alert may be flapping.
    expect(|it| it.notifications.truncate(4), &["unresolved page: NodeDown web-1, at 1025 s"]);
    expect(|it| it.notifications[2].at = 300, &["unresolved page: NodeDown web-1, at 225 s"]);
}

#[test]
fn notices_wrong_answers_and_labels() {
    let uptime = "wrong uptime: shop shows Some(97.9) % for 99.0 %, at 1200 s";
    expect(|it| it.answers.uptime.extend([("shop".into(), 97.9)]), &[uptime]);
    expect(|it| drop(it.answers.nodes.remove("db-3")), &["wrong membership: db-3 is None, at 1200 s"]);
    let label = r#"wrong label: NodeDown web-1 has instance="", at 103 s"#;
    expect(|it| drop(it.notifications[0].labels.remove("instance")), &[label]);
}

#[test]
fn lasting_alerts_need_their_kills() {
    let mut spool = notification(800, "StateDamaged", "web-1", true);
    spool.labels.insert("file".into(), "spool".into());
    let crashes = notification(800, "AggregatorCrashLooping", "", true);
    for (page, kind, count) in [(spool, Kind::AgentDiskFull("web-1"), 1), (crashes, Kind::NoLeader, 5)] {
        let mut record = correct();
        for _ in 0..count {
            assert!(!is_true_aftermath(&record, &page));
            record.events.push(Event { kind, during: 390..410 });
        }
        assert!(is_true_aftermath(&record, &page));
    }
}

#[test]
fn accepts_one_page_of_a_survivor() {
    let down = |at| notification(at, "NodeDown", "web-1", true);
    let mut record = correct();
    record.notifications.push(notification(450, "ClockSkew", "web-1", false));
    record.notifications.push(Notification { kind: "resolved".into(), ..down(450) });
    record.notifications.extend([570, 571].map(down));
    record.notifications.sort_by_key(|it| it.at);
    let mut violations = check(&record).violations();
    violations.retain(|it| it.contains("NodeDown"));
    assert_eq!(violations, ["duplicate page: NodeDown web-1, at 571 s"]);
}

#[test]
fn accepts_one_repeat_of_a_page_that_a_leader_could_not_record() {
    let duplicates = |cut, times: &[u32]| {
        let mut record = correct();
        record.events.push(Event { kind: Kind::LeaderCutOff, during: cut });
        record.notifications.extend(times.iter().map(|at| notification(*at, "NodeDown", "web-1", true)));
        record.notifications.sort_by_key(|it| it.at);
        check(&record).violations().iter().filter(|it| it.starts_with("duplicate page")).count()
    };
    assert_eq!(duplicates(402..410, &[409]), 0);
    assert_eq!(duplicates(402..410, &[409, 411]), 1);
    assert_eq!(duplicates(402..410, &[500]), 1);
    assert_eq!(duplicates(404..410, &[409]), 1);
    assert_eq!([403, 402, 401].map(|end| duplicates(395..end, &[404])), [0, 0, 1]);
}
