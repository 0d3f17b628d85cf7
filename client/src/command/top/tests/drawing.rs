//! What the screen shows.

use super::fixture::{Top, alert, result, series};
use crate::command::top::request::{Response, Slot};
use crate::view::{Process, ProcessList, Service, ServiceList, SilenceList};
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::node::Liveness;
use quorate_proto::v1;
use ratatui::style::Color;

const SMALL: (u16, u16) = (80, 24);
const SIZES: [(u16, u16); 3] = [SMALL, (120, 40), (200, 55)];

/// A cluster with one node down, and `text` wherever users' text appears.
fn outage(nodes: usize, text: &str) -> Top {
    let mut top = Top::new(nodes, "");
    top.answer_cpu(95.0);
    let row = |row| series(&[("top_row", row), ("node", "node-0000")], 95.0);
    top.answer(Slot::Columns(0), Ok(Response::Series(result(["0", "1", "2", "8", "9"].map(row).into()))));
    top.set_nodes(nodes, 1);
    top.set_alerts(vec![alert(text, text)]);
    for node in top.state.live.nodes.values_mut() {
        (node.zone, node.reasons) = (Some(text.into()), vec![text.into()]);
        node.labels.insert("team".into(), text.into());
    }
    let service = Service { name: text.into(), status: "DOWN", reason: text.into(), ..Service::default() };
    top.answer(
        Slot::Services,
        Ok(Response::Services(ServiceList { services: vec![service], ..ServiceList::default() })),
    );
    top
}

/// Calls `check` on every view and page.
fn each_view(top: &mut Top, process: &str, check: impl Fn(&Top)) {
    for keys in ["1", "2", "3", "4", "\n", "5", "\n", "6", "?"] {
        top.keys(keys);
        if keys == "3" && top.pending.contains_key(&Slot::Processes) {
            let processes =
                vec![Process { name: process.into(), user: process.into(), ..Process::default() }];
            let list = ProcessList { node: String::new(), timestamp: None, processes, left_out: 0 };
            top.answer(Slot::Processes, Ok(Response::Processes(list)));
        }
        check(top);
    }
}

#[test]
fn dashboard_is_complete_at_every_size() {
    for nodes in [3, 1000] {
        let top = outage(nodes, "NodeDown");
        let (count, down) = (format!("node-0000 ({nodes} nodes)"), format!("✖ node-{:04} down", nodes - 1));
        for size in SIZES {
            top.assert_shows(
                size,
                &[&count, "View: Dashboard", "Status: DEGRADED", "Alerts: 1", "Uptime: 1h"],
            );
            top.assert_shows(size, &["CPU Usage 95.0% → ✖ ███", "Error Rate", &down, "!!95%", "[ERROR]"]);
            top.assert_shows(size, &["critical NodeDown", "q quit", "Runtime: 0s Refresh: 1s"]);
        }
    }
}

#[test]
fn every_view_draws_at_any_size() {
    let sizes =
        [(0, 0), (1, 1), (3, 200), (79, 24), (80, 23), (80, 24), (81, 25), (99, 31), (400, 24), (80, 120)];
    let long = "界 é\u{301}".repeat(100);
    for mut top in [Top::new(0, ""), outage(3, &long)] {
        // The past and an outage add a banner each, and a prompt replaces the footer.
        for (keys, silence) in [("", 0), ("[", 5)] {
            top.keys(keys);
            top.wait_in_silence(silence);
            each_view(&mut top, &long, |top| {
                for size in sizes {
                    assert_eq!(top.buffer(size.0, size.1, true).area.width, size.0);
                }
            });
        }
        top.keys(&format!("/{long}"));
        top.assert_shows(SMALL, &["Search (text or LogQL):"]);
        top.assert_shows((79, 24), &["The terminal is too small"]);
    }
}

#[test]
fn control_characters_stay_text() {
    let hostile = "\u{1b}[31m\u{202e}\u{9b}\u{7}\n";
    each_view(&mut outage(3, hostile), hostile, |top| {
        let buffer = top.buffer(200, 55, true);
        let mut characters = buffer.content.iter().flat_map(|cell| cell.symbol().chars());
        assert_eq!(characters.find(|c| c.is_control() || *c == '\u{202e}'), None);
        let screen = top.screen((200, 55));
        assert!(screen.contains(r"\u{1b}[31m\u{202e}") || screen.contains("Help"), "{screen}");
    });
}

#[test]
fn no_color_changes_only_the_colors() {
    each_view(&mut outage(3, "NodeDown"), "sshd", |top| {
        let [plain, colored] = [false, true].map(|color| top.buffer(SMALL.0, SMALL.1, color).content);
        assert!(plain.iter().all(|cell| (cell.fg, cell.bg) == (Color::Reset, Color::Reset)));
        assert!(colored.iter().any(|cell| cell.fg != Color::Reset));
        assert!(plain.iter().zip(&colored).all(|(a, b)| a.symbol() == b.symbol()));
    });
}

#[test]
fn cluster_without_voters_does_not_hide_a_quorum() {
    let mut top = Top::new(3, "");
    let mut other = top.state.live.clusters["prod"].clone();
    (other.cluster, other.status) = ("edge".into(), "unhealthy".parse().unwrap());
    other.quorum_status = QuorumStatus::NotApplicable;
    top.state.live.clusters.insert("edge".into(), other);
    top.assert_shows(SMALL, &["Status: UNHEALTHY", "Quorum (prod): available"]);
}

#[test]
fn search_narrows_a_list() {
    let mut top = outage(1000, "rack");
    top.state.live.nodes.get_mut("node-0999").unwrap().liveness_detail = Liveness::AgentDead;
    top.keys("2/team=rack zone=rack DOWN\n");
    top.assert_shows(SMALL, &["1 of 1000 match", "node-0999 ✖ agent_dead"]);
    top.keys("\n");
    top.assert_shows(SMALL, &["node-0999 (1000 nodes) View: Dashboard"]);
}

#[test]
fn silenced_alert_is_marked_and_found() {
    let mut top = Top::new(3, "");
    top.set_alerts(vec![alert("Muted", ""), alert("Loud", "")]);
    top.state.live.alerts.get_mut("id-Muted").unwrap().labels.insert("team".into(), "db".into());
    let (state, matchers) = (v1::SilenceState::Active.into(), vec![r#"team="db""#.to_owned()]);
    let silences = vec![v1::Silence { state, matchers, ..v1::Silence::default() }.into()];
    top.keys("5");
    top.answer(Slot::Silences, Ok(Response::Silences(SilenceList { silences })));
    top.assert_shows(SMALL, &["silenced ✖ critical Muted", "firing ✖ critical Loud"]);
    top.keys("/silenced\n");
    top.assert_shows(SMALL, &["1 of 2 match"]);
}

#[test]
fn widest_rate_is_not_clipped() {
    let mut top = Top::new(1, "[[metric]]\nname = 'CPU Usage'\nexpr = 'x'\nunit = 'bytes/s'");
    let end = top.state.time();
    top.state.histories[0].merge(end, end, [(end, 1023.5 * 1024.0)].into_iter());
    top.assert_shows(SMALL, &["1023.5 KiB/s"]);
}

#[test]
fn informational_and_always_firing_alerts_leave_the_header_healthy() {
    let mut top = Top::new(1, "");
    let mut info = alert("Deployed", "");
    info.severity = Some(quorate_common::model::alert::Severity::Info);
    top.set_alerts(vec![info, alert("Watchdog", "")]);
    top.assert_shows(SIZES[1], &["Status: HEALTHY"]);
}

#[test]
fn nothing_is_healthy_beside_its_own_alert() {
    let mut top = Top::new(1, "");
    let mut firing = alert("DiskUsageHigh", "full");
    firing.labels.insert("cluster".into(), "prod".into());
    top.set_alerts(vec![firing]);
    for view in ["1", "2"] {
        top.keys(view);
        top.assert_shows(SIZES[1], &["Status: ALERTING", "prod", "alerting"]);
        let screen = top.screen(SIZES[1]);
        assert!(!screen.to_lowercase().contains("healthy"), "{screen}");
    }
}

#[test]
fn banners_say_what_the_services_view_lacks() {
    let mut top = Top::new(1, "");
    top.keys("4");
    top.state.link.other_shards = vec!["east".into()];
    let list = ServiceList { warnings: vec!["uptime lacks history".into()], ..ServiceList::default() };
    top.answer(Slot::Uptime, Ok(Response::Services(list)));
    top.assert_shows(SMALL, &["Not shown: services of other shards (east)", "uptime lacks history"]);
}
