//! The probable cause: when top asks for it, and where it shows it.

use super::fixture::{START, Top, alert};
use crate::command::fake;
use crate::command::top::request::{Call, Response, Slot};
use crate::command::top::state::Input;
use crate::view::{AlertList, CauseRanking, Stamp};
use quorate_common::model::alert::Severity;

const SMALL: (u16, u16) = (80, 24);

fn ranking(alert: &str, found: bool) -> CauseRanking {
    CauseRanking { alert_id: format!("id-{alert}"), ..CauseRanking::from(fake::ranking(found)) }
}

fn answer(top: &mut Top, ranking: CauseRanking) {
    top.answer(Slot::Cause, Ok(Response::Cause(Some(Box::new(ranking)))));
}

fn requested(top: &Top) -> Option<(&str, Option<Stamp>)> {
    let Call::Cause { id, at } = &top.pending.get(&Slot::Cause)?.call else { panic!("not a ranking") };
    Some((id.as_str(), *at))
}

/// A critical alert that has just fired, and an older warning.
fn incident() -> Top {
    let (mut top, mut down, mut slow) = (Top::new(3, ""), alert("Down", ""), alert("Slow", ""));
    (down.fired, slow.severity) = (Some(Stamp::from_secs(START)), Some(Severity::Warning));
    top.set_alerts(vec![slow, down]);
    top
}

#[test]
fn dashboard_leads_with_the_cause_of_the_most_severe_alert() {
    let mut top = incident();
    assert_eq!(requested(&top), Some(("id-Down", None)));
    answer(&mut top, ranking("Down", true));
    let headline = "Probable cause of Down on node-0000: shop was deployed 3 s before";
    assert_eq!(top.screen(SMALL).lines().nth(3), Some(headline));

    top.wait(5);
    let mut long = ranking("Down", true);
    long.warnings.clear();
    long.candidates[0].text = "\u{1b}[2J ".repeat(100);
    answer(&mut top, long);
    assert!(top.screen(SMALL).lines().nth(4).unwrap().ends_with('…'), "{}", top.screen(SMALL));
    top.assert_shows(SMALL, &[r"node-0000: \u{1b}[2J", "Message Rate", "critical Down"]);

    top.wait(5);
    answer(&mut top, ranking("Down", false));
    top.assert_shows(SMALL, &["No convincing cause was found for Down on node-0000"]);
    top.set_alerts(vec![alert("Watchdog", "")]);
    assert!(!top.screen(SMALL).contains("cause") && requested(&top).is_none());
}

#[test]
fn headline_says_that_a_ranking_failed_or_is_incomplete() {
    let mut top = incident();
    top.answer(Slot::Cause, Err("no response".into()));
    top.assert_shows(SMALL, &["The cause of Down on node-0000 is unknown\nwarning: no response"]);
    top.wait(15);
    answer(&mut top, ranking("Down", false));
    top.assert_shows(SMALL, &["found for Down on node-0000\nwarning: the logs of n3 were not read"]);
}

#[test]
fn headline_stays_with_the_oldest_of_equally_severe_alerts() {
    let (mut top, mut later) = (Top::new(3, ""), alert("Cascade", ""));
    later.fired = Some(Stamp::from_secs(START));
    top.set_alerts(vec![alert("Down", "")]);
    answer(&mut top, ranking("Down", true));
    top.set_alerts(vec![later, alert("Down", "")]);
    assert_eq!(requested(&top), None);
    top.assert_shows(SMALL, &["Probable cause of Down"]);
}

#[test]
fn alerts_view_shows_the_ranking_of_the_selection_first() {
    let mut top = incident();
    top.keys("5j");
    assert_eq!(requested(&top), Some(("id-Down", None)), "one request at a time");
    answer(&mut top, ranking("Down", true));
    top.assert_shows(SMALL, &["cause loading"]);
    answer(&mut top, ranking("Slow", true));
    let screen = top.screen(SMALL);
    let places = ["cause probably: shop was deployed", "others 0.49 a new error", "labels node"];
    assert!(places.map(|text| screen.find(text).unwrap_or_else(|| panic!("{screen}"))).is_sorted());
    top.keys("\n");
    top.assert_shows(SMALL, &[r#"response {"error": "\u{1b}[2J"}"#, "errors 12 lines, new, from shop on n1"]);
}

#[test]
fn asks_often_only_while_the_alert_is_young() {
    let (mut top, mut times) = (incident(), Vec::new());
    for second in 0..300 {
        if requested(&top).is_some() {
            times.push(second);
            answer(&mut top, ranking("Down", true));
        }
        top.wait(1);
    }
    assert_eq!(times, (0..90).step_by(5).chain([205]).collect::<Vec<_>>());
    top.keys("2");
    top.wait(300);
    assert_eq!(requested(&top), None);
}

#[test]
fn asks_once_for_the_time_shown() {
    let mut top = Top::new(3, "");
    top.keys("[");
    let alerts = AlertList { alerts: vec![alert("Down", "")], more: false };
    top.answer(Slot::AlertHistory, Ok(Response::Alerts(alerts)));
    assert_eq!(requested(&top), Some(("id-Down", Some(Stamp::from_secs(START - 60)))));
    answer(&mut top, ranking("Down", true));
    top.wait(200);
    assert_eq!(requested(&top), None);
    top.assert_shows(SMALL, &["NOT LIVE", "Probable cause of Down"]);
}

#[test]
fn older_aggregator_is_asked_once_per_connection() {
    let mut top = incident();
    top.answer(Slot::Cause, Ok(Response::Cause(None)));
    top.keys("5");
    top.wait(10);
    assert!(requested(&top).is_none() && !top.screen(SMALL).contains("cause"));
    top.input(Input::Connected);
    assert_eq!(requested(&top), Some(("id-Down", None)));
}
