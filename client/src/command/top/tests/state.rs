//! Which requests the state makes, and what it does with the responses.

use super::fixture::{START, Top, alert, result, series, stored_states};
use crate::command::top::metric::{History, Trend, Unit};
use crate::command::top::request::{Action, Call, Response, Slot};
use crate::command::top::state::Input;
use crate::view::Stamp;
use quorate_common::model::alert::AlertState;

const SIZE: (u16, u16) = (120, 40);

fn range(top: &Top, slot: Slot) -> (i64, i64) {
    let Call::Range { start, end, .. } = top.pending[&slot].call else { panic!("not a range query") };
    (start.0.0 / 1_000_000_000 - START, end.0.0 / 1_000_000_000 - START)
}

#[test]
fn history_is_fetched_once_and_then_extended() {
    let mut top = Top::new(3, "");
    assert_eq!(range(&top, Slot::Metrics(0)), (-298, 0));
    assert!(!top.state.is_ready(), "the first frame waits for the history");
    top.answer_cpu(50.0);
    assert!(!top.pending.contains_key(&Slot::Metrics(0)));
    top.wait(1);
    assert_eq!(range(&top, Slot::Metrics(0)), (1, 1));
}

#[test]
fn response_for_the_previous_node_is_dropped() {
    let mut top = Top::new(3, "");
    let old = top.pending[&Slot::Metrics(0)].clone();
    top.keys("j");
    top.pending.insert(Slot::Metrics(0), old);
    top.answer_cpu(50.0);
    top.assert_shows(SIZE, &["node-0001 (3 nodes)", "CPU Usage - loading"]);
}

#[test]
fn failing_user_row_leaves_the_others() {
    let mut top = Top::new(3, "[[metric]]\nname = 'Queue'\nexpr = 'sum('");
    top.answer(Slot::Metrics(1), Err("parse error".into()));
    top.answer_cpu(50.0);
    top.assert_shows(SIZE, &["CPU Usage 50.0%", "Queue - parse error"]);
}

#[test]
fn slow_column_query_is_followed_by_a_pause() {
    let mut top = Top::new(3, "");
    top.wait(3);
    top.answer(Slot::Columns(0), Ok(Response::Series(result(Vec::new()))));
    top.wait(3);
    assert!(!top.pending.contains_key(&Slot::Columns(0)));
    top.wait(1);
    assert!(top.pending.contains_key(&Slot::Columns(0)));
}

#[test]
fn silent_aggregator_is_unreachable_until_it_responds() {
    let mut top = Top::new(3, "");
    top.wait_in_silence(4);
    top.assert_shows(SIZE, &["● LIVE", "Status: HEALTHY"]);
    top.wait_in_silence(1);
    top.assert_shows(SIZE, &["Service Unreachable: data is 5s old", "OFFLINE", "Status: UNKNOWN"]);
    top.heartbeat();
    top.assert_shows(SIZE, &["● LIVE"]);
}

#[test]
fn reconnected_dashboard_is_live_only_with_the_new_state() {
    let mut top = Top::new(3, "");
    top.input(Input::Disconnected("connection reset".into()));
    top.input(Input::Connected);
    top.heartbeat();
    top.assert_shows(SIZE, &["OFFLINE"]);
    top.set_nodes(3, 1);
    top.set_alerts(Vec::new());
    top.assert_shows(SIZE, &["● LIVE", "node node-0002: up -> down"]);
}

#[test]
fn last_sample_of_a_silent_node_is_not_a_current_value() {
    let mut top = Top::new(1, "");
    top.answer_cpu(50.0);
    top.assert_shows(SIZE, &["CPU Usage 50.0%"]);
    top.state.live.nodes.values_mut().for_each(|node| node.liveness = "unknown".parse().unwrap());
    top.assert_shows(SIZE, &["CPU Usage -"]);
    top.set_nodes(1, 1);
    top.assert_shows(SIZE, &["CPU Usage -", "node-0000 is down"]);
}

#[test]
fn every_view_queries_the_time_shown() {
    let mut top = Top::new(3, "");
    top.keys("[[");
    let mut stored = stored_states(3, 1);
    let service = [("__name__", "quorate_service_status"), ("service", "shop"), ("status", "DOWN")];
    stored.series.push(series(&service, 1.0));
    top.answer(Slot::Past, Ok(Response::Series(stored)));
    top.assert_shows(SIZE, &["NOT LIVE", "2m ago", "node-0002 down"]);
    top.keys("23456");
    for slot in
        [Slot::Metrics(0), Slot::Columns(0), Slot::Processes, Slot::Service, Slot::AlertHistory, Slot::Events]
    {
        let (Call::Instant { at, .. } | Call::Range { end: at, .. } | Call::Alerts { before: at, .. }) =
            top.pending[&slot].call
        else {
            panic!("{slot:?} asks for the present")
        };
        assert_eq!(at, Stamp::from_secs(START - 120), "{slot:?}");
    }
    top.wait(3);
    top.keys("]]");
    assert_eq!(top.state.at, None);
}

#[test]
fn alert_has_the_state_that_it_had_at_the_time() {
    let mut resolved = alert("NodeDown", "");
    (resolved.fired, resolved.resolved) =
        (Some(Stamp::from_secs(START - 60)), Some(Stamp::from_secs(START - 30)));
    let states =
        [100, 70, 40, 10].map(|back| resolved.clone().rewound_to(Stamp::from_secs(START - back))?.state);
    assert_eq!(
        states,
        [None, Some(AlertState::Pending), Some(AlertState::Firing), Some(AlertState::Resolved)]
    );
}

#[test]
fn acknowledgement_goes_to_the_alert_that_was_selected() {
    let mut top = Top::new(3, "");
    top.set_alerts(vec![alert("NodeDown", "")]);
    top.keys("5aquit");
    top.set_alerts(vec![alert("Another", ""), alert("NodeDown", "")]);
    top.keys("\n");
    let expected =
        Call::Act { action: Action::Acknowledge, id: "id-NodeDown".into(), message: "quit".into() };
    assert_eq!(top.pending[&Slot::Action].call, expected);
}

#[test]
fn action_that_would_be_refused_is_not_offered() {
    let causes: [fn(&mut Top); 3] =
        [|top| top.state.options.may_act = false, |top| top.keys("["), |top| top.wait_in_silence(5)];
    for cause in causes {
        let mut top = Top::new(3, "");
        top.set_alerts(vec![alert("NodeDown", "")]);
        top.keys("5");
        top.assert_shows(SIZE, &["a ack x resolve"]);
        cause(&mut top);
        assert!(!top.screen(SIZE).contains("a ack"));
        top.keys("a\nx\n");
        assert!(!top.pending.contains_key(&Slot::Action));
    }
}

#[test]
fn trend_agrees_with_the_current_value() {
    let trend = |values: [f64; 3]| {
        let (mut history, times) = (History::default(), [970, 995, 1000].map(Stamp::from_secs));
        history.merge(times[0], times[2], times.into_iter().zip(values));
        history.trend(&Unit::BytesPerSecond)
    };
    assert_eq!(trend([100.0, 900.0, 900.0]), Some(Trend::Up));
    assert_eq!(trend([100.0, 10.0, 0.0]), Some(Trend::Down));
    assert_eq!(trend([100.0, 900.0, 0.0]), Some(Trend::Flat));
}
