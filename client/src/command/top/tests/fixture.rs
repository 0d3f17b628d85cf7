//! A dashboard with a simulated clock, and the responses that it is given.

use crate::command::top::draw::{self, Theme};
use crate::command::top::keys::Key;
use crate::command::top::request::{Request, Response, Slot};
use crate::command::top::settings::Settings;
use crate::command::top::state::{Input, Options, Snapshot, State, View};
use crate::command::top::{metric, past};
use crate::mark::Marks;
use crate::view::{
    Aggregator, Alert, AlertsState, FullState, Number, PromqlResult, PromqlSeries, Sample, Stamp, WatchEvent,
};
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::time::{BootTime, Now};
use ratatui::backend::TestBackend;
use ratatui::buffer::Buffer;
use ratatui::crossterm::event::KeyCode;
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) const START: i64 = 1_800_000_000;

pub(crate) struct Top {
    pub state: State,
    /// The last unanswered request of each slot.
    pub pending: BTreeMap<Slot, Request>,
    pub seconds: i64,
}

impl Top {
    /// Connected to a cluster whose nodes are all up.
    pub(crate) fn new(nodes: usize, settings: &str) -> Top {
        let options = Options {
            address: "aggregator:7443".into(),
            refresh: Duration::from_secs(1),
            may_act: true,
            metrics: metric::all(&toml::from_str::<Settings>(settings).unwrap()),
            at: None,
            node: None,
            view: View::Dashboard,
        };
        let mut top =
            Top { state: State::new(options, now(START)), pending: BTreeMap::new(), seconds: START };
        top.input(Input::Connected);
        top.set_nodes(nodes, 0);
        top.set_alerts(Vec::new());
        top.heartbeat();
        top
    }

    pub(crate) fn input(&mut self, input: Input) {
        let requests = self.state.update(input, now(self.seconds));
        self.pending.extend(requests.into_iter().map(|request| (request.slot, request)));
    }

    pub(crate) fn set_nodes(&mut self, count: usize, down: usize) {
        let mut snapshot = Snapshot::default();
        past::fill(&mut snapshot, &stored_states(count, down));
        let (clusters, nodes) =
            (snapshot.clusters.into_values().collect(), snapshot.nodes.into_values().collect());
        self.input(Input::Watch(WatchEvent::Full(FullState {
            revision: 1,
            clusters,
            nodes,
            missed: 0,
            unreachable_shards: Vec::new(),
        })));
    }

    pub(crate) fn set_alerts(&mut self, alerts: Vec<Alert>) {
        self.input(Input::Watch(WatchEvent::Alerts(AlertsState { alerts, missed: 0 })));
    }

    pub(crate) fn keys(&mut self, keys: &str) {
        for key in keys.chars() {
            self.input(Input::Key(Key::Plain(if key == '\n' { KeyCode::Enter } else { KeyCode::Char(key) })));
        }
    }

    pub(crate) fn wait_in_silence(&mut self, seconds: i64) {
        self.seconds += seconds;
        self.input(Input::Tick);
    }

    pub(crate) fn wait(&mut self, seconds: i64) {
        for _ in 0..seconds {
            self.wait_in_silence(1);
            self.heartbeat();
        }
    }

    pub(crate) fn heartbeat(&mut self) {
        let status = Aggregator {
            name: String::new(),
            version: String::new(),
            started: Some(Stamp::from_secs(START - 3600)),
            timestamp: Some(Stamp::from_secs(self.seconds)),
            resident_bytes: None,
            configuration: None,
            certificates: Vec::new(),
            listeners: Vec::new(),
            limits: Vec::new(),
            refused: BTreeMap::new(),
            newer_agents: 0,
            clock_ahead_ms: 0,
            history: None,
            lease: None,
            shards: Vec::new(),
        };
        self.answer(Slot::Status, Ok(Response::Status(status.into())));
    }

    pub(crate) fn answer(&mut self, slot: Slot, result: Result<Response, String>) {
        let request = self.pending.remove(&slot).unwrap_or_else(|| panic!("{slot:?} was not requested"));
        self.input(Input::Response(request, result));
    }

    /// Answers the query of the built-in rows with a constant CPU usage.
    pub(crate) fn answer_cpu(&mut self, value: f64) {
        let at = |back: i64| Some(Stamp::from_secs(self.seconds - 2 * back));
        let samples =
            (0..150).rev().map(|back| Sample { timestamp: at(back), value: Number(value) }).collect();
        let cpu = PromqlSeries { samples, ..series(&[(metric::ROW_LABEL, "0")], 0.0) };
        self.answer(Slot::Metrics(0), Ok(Response::Series(result(vec![cpu]))));
    }

    pub(crate) fn buffer(&self, width: u16, height: u16, color: bool) -> Buffer {
        let theme =
            Theme { color, marks: Marks { unicode: true, width: None }, zone: jiff::tz::TimeZone::UTC };
        let mut terminal = ratatui::Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| _ = draw::draw(frame, &self.state, &theme)).unwrap();
        terminal.backend().buffer().clone()
    }

    /// The screen, with runs of spaces collapsed.
    pub(crate) fn screen(&self, size: (u16, u16)) -> String {
        let buffer = self.buffer(size.0, size.1, true);
        let rows = buffer.content.chunks(size.0.into());
        let rows = rows.map(|row| row.iter().map(|cell| cell.symbol()).collect::<String>());
        let collapse =
            |row: String| row.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
        rows.map(collapse).collect::<Vec<_>>().join("\n")
    }

    #[track_caller]
    pub(crate) fn assert_shows(&self, size: (u16, u16), texts: &[&str]) {
        let screen = self.screen(size);
        texts.iter().for_each(|text| assert!(screen.contains(text), "no `{text}` in\n{screen}"));
    }
}

/// The series that the aggregator stores for a cluster whose last `down` nodes are down.
pub(crate) fn stored_states(count: usize, down: usize) -> PromqlResult {
    let of_cluster = |name, label, value| series(&[("__name__", name), ("cluster", "prod"), label], value);
    let mut all = vec![
        of_cluster("quorate_cluster_health", ("health", if down > 0 { "degraded" } else { "healthy" }), 1.0),
        of_cluster("quorate_quorum_status", ("status", "available"), 1.0),
    ];
    for index in 0..count {
        let (name, is_up) = (format!("node-{index:04}"), index + down < count);
        for (metric, value) in [("quorate_node_up", f64::from(is_up)), ("quorate_node_health", 1.0)] {
            let health = ("health", if is_up { "healthy" } else { "unhealthy" });
            all.push(series(&[("__name__", metric), ("cluster", "prod"), ("node", &name), health], value));
        }
    }
    result(all)
}

pub(crate) fn series(labels: &[(&str, &str)], value: f64) -> PromqlSeries {
    PromqlSeries {
        labels: labels.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
        sample: Some(Sample { timestamp: None, value: Number(value) }),
        samples: Vec::new(),
    }
}

pub(crate) fn result(series: Vec<PromqlSeries>) -> PromqlResult {
    PromqlResult { result_type: "vector", range: None, series, text: None, warnings: vec![], infos: vec![] }
}

/// An alert that fired 90 seconds before the start.
pub(crate) fn alert(name: &str, summary: &str) -> Alert {
    let fired = Some(Stamp::from_secs(START - 90));
    Alert {
        id: format!("id-{name}"),
        rule: name.into(),
        name: name.into(),
        severity: Some(Severity::Critical),
        state: Some(AlertState::Firing),
        labels: [("node".into(), "node-0000".into())].into(),
        annotations: [("summary".into(), summary.into())].into(),
        value: Number(1.0),
        since: fired,
        fired,
        resolved: None,
        ending: None,
        ack: None,
        stale: false,
        muted_by_window: false,
        muted_by: None,
        flapping: false,
    }
}

fn now(seconds: i64) -> Now {
    Now {
        boot: BootTime((seconds - START).cast_unsigned() * 1_000_000_000),
        wall: Stamp::from_secs(seconds).0,
    }
}
