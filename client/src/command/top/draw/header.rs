//! The header, and the banners that say when the screen is not live.

use super::canvas::Canvas;
use super::{Theme, bold, dim, elapsed, short};
use crate::command::top::rows::rank;
use crate::command::top::state::{State, View};
use crate::mark::Verdict;
use crate::quantity::{age, count};
use crate::text::{Style, Text};
use crate::view::{ClusterHealth, Quorum};
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::cluster::QuorumStatus;
use ratatui::layout::{Constraint, Layout, Margin, Rect};

const DATE_TIME: &str = "%Y-%m-%d %H:%M:%S %Z";
/// Stored states that are older than this are pointed out: the aggregator was not running.
const STORED_AGE_MAX_S: u64 = 45;

pub(crate) fn draw(canvas: &mut Canvas, area: Rect, state: &State) {
    let theme = canvas.theme;
    let [first, second, third] =
        Layout::vertical([Constraint::Length(1); 3]).areas(area.inner(Margin::new(1, 0)));
    let gap = || dim(if area.width < 100 { "  " } else { theme.pick("  │  ", "  |  ") });
    let clock = Text::plain(theme.time(state.at.unwrap_or(state.clock()), DATE_TIME));
    canvas.put_right(first, &clock);

    let name = bold("Quorate").then(dim(concat!(" ", env!("CARGO_PKG_VERSION")))).then(gap());
    let nodes = format!(" ({})", count(state.shown().nodes.len() as u64, "node"));
    let rest = Text::plain(if state.shown().is_loaded { &nodes } else { "" })
        .then(gap())
        .then(dim("View: "))
        .then(bold(state.view.name()));

    // A long node name gives way to the rest of the line.
    let room = usize::from(first.width).saturating_sub(name.width() + rest.width() + clock.width() + 1);
    let node = bold(clip(state.node.as_deref().unwrap_or("no node"), room, theme));
    canvas.put(first, &name.then(node).then(rest));

    // A field that does not fit is left out whole.
    let fields = status_fields(state, theme).into_iter().reduce(|line, field| {
        let fits = line.width() + gap().width() + field.width() <= second.width.into();
        if fits { line.then(gap()).then(field) } else { line }
    });
    canvas.put(second, &fields.unwrap_or_default());
    tabs(canvas, third, state);
}

/// One line each for the past, for an unreachable aggregator or shard, and for what the view lacks.
pub(crate) fn banners(state: &State, theme: &Theme) -> Vec<Text> {
    let past = state.at.map(|at| {
        let stored = state.past.stored_at.filter(|stored| age(at, *stored).as_secs() > STORED_AGE_MAX_S);
        let stored = stored.map(|stored| format!(" (states are from {})", theme.time(stored, "%H:%M:%S")));
        let when = format!("{}, {} ago", theme.time(at, "%b %-d %H:%M:%S"), short(age(state.clock(), at)));
        Text::new().with(
            Style::Warn,
            format!("NOT LIVE: {when}{}.  L returns to live, [ ] move", stored.unwrap_or_default()),
        )
    });

    let outage = state.outage().map(|cause| {
        let data = match state.link.last_message {
            Some(_) => format!("data is {} old", short(state.silence())),
            None => "no data yet".to_owned(),
        };
        Text::new().with(
            Style::Bad,
            format!("Service Unreachable: {data}, retrying {}: {cause}", state.options.address),
        )
    });

    let shards =
        Some(state.link.unreachable_shards.join(", ")).filter(|names| !names.is_empty()).map(|names| {
            Text::new()
                .with(Style::Bad, format!("Shard Unreachable: {names}: clusters unknown, alerts incomplete"))
        });

    let uptime = if state.view == View::Services && state.at.is_none() {
        state.link.uptime_warning.as_ref()
    } else {
        None
    };
    let uptime = uptime.map(|warning| Text::new().with(Style::Warn, warning));
    outage.or(shards).into_iter().chain(past).chain(omission(state)).chain(uptime).collect()
}

/// What the view does not show of the other shards.
fn omission(state: &State) -> Option<Text> {
    let subject = match state.view {
        View::Dashboard | View::Cluster | View::Services if state.at.is_some() => "past states",
        View::Dashboard | View::Services => "services",
        View::Cluster => "usage figures",
        View::Processes | View::Alerts | View::Logs => return None,
    };
    let names = Some(state.link.other_shards.join(", ")).filter(|names| !names.is_empty())?;
    Some(Text::new().with(Style::Warn, format!("Not shown: {subject} of other shards ({names})")))
}

/// `available 3/3, margin 1`.
pub(crate) fn quorum(cluster: &ClusterHealth) -> Text {
    if cluster.quorum_status == QuorumStatus::NotApplicable {
        return dim("no voters");
    }
    tally(cluster.quorum_status, cluster.quorum.as_ref())
}

pub(super) fn tally(status: QuorumStatus, quorum: Option<&Quorum>) -> Text {
    let word = Text::new().with(status.style(), status.word().replace('_', " "));
    let Some(quorum) = quorum else { return word };
    let margin =
        quorum.margin.map_or_else(|| format!("need {}", quorum.need), |margin| format!("margin {margin}"));
    word.with(Style::Plain, format!(" {}/{}, {margin}", quorum.alive, quorum.total))
}

/// The worst status and the weakest quorum. Nothing is claimed while the aggregator is unreachable.
fn status_fields(state: &State, theme: &Theme) -> [Text; 4] {
    let is_known = state.outage().is_none() || state.at.is_some();
    let clusters = state.clusters();
    let worst = if is_known { clusters.first() } else { None };
    let condition = worst.map(|cluster| state.firing().overall(cluster.status));
    let (style, word) = condition.map_or((Style::Unsure, "unknown"), |it| (it.style(), it.word()));
    let status = theme.status(style, &format!("Status: {}", word.to_uppercase()));

    // A cluster without voters must not hide another cluster's quorum.
    let known = if is_known { &clusters[..] } else { &[] };
    let weakest = known.iter().min_by_key(|cluster| {
        (cluster.quorum_status == QuorumStatus::NotApplicable, rank(cluster.quorum_status.style()))
    });
    let name = if clusters.len() > 1 {
        weakest.map(|it| format!(" ({})", clip(&it.cluster, 10, theme)))
    } else {
        None
    };

    let quorum = weakest.map_or_else(|| Text::plain("unknown"), |cluster| quorum(cluster));
    let started = state.link.aggregator_started.filter(|started| is_known && *started <= state.time());
    let alerts =
        if is_known && state.shown().are_alerts_loaded { alert_count(state) } else { Text::plain("-") };
    [
        status,
        dim(format!("Quorum{}: ", name.unwrap_or_default())).then(quorum),
        dim("Alerts: ").then(alerts),
        dim("Uptime: ").with(Style::Plain, elapsed(state.time(), started)),
    ]
}

fn alert_count(state: &State) -> Text {
    let alerts = state.shown().alerts.values();
    let active: Vec<_> =
        alerts.filter(|it| matches!(it.state, Some(AlertState::Firing | AlertState::Acknowledged))).collect();
    let style = match active.iter().map(|alert| alert.severity).max() {
        None => Style::Good,
        Some(Some(Severity::High | Severity::Critical)) => Style::Bad,
        Some(_) => Style::Warn,
    };
    Text::new().with(style, active.len().to_string())
}

fn tabs(canvas: &mut Canvas, row: Rect, state: &State) {
    let mut x = row.x;
    for (number, view) in (1..).zip(View::ALL) {
        let tab = dim(format!(" {number}")).with(Style::Plain, format!(" {}", view.name()));
        let area = Rect { x, width: tab.width() as u16 + 1, ..row };
        canvas.put(area, &tab);
        if view == state.view {
            canvas.select(area);
        }
        x = area.right();
    }

    let (style, mode) = match (state.at, state.outage()) {
        (Some(_), _) => (Style::Warn, "NOT LIVE"),
        (_, Some(_)) => (Style::Bad, "OFFLINE"),
        _ if !state.live.is_loaded => (Style::Dim, "CONNECTING"),
        _ => (Style::Good, canvas.theme.pick("● LIVE", "* LIVE")),
    };
    canvas.put_right(row, &Text::new().with(style, mode));
}

/// Shortens a name to `length` characters in its middle, because similar names often differ only at the end.
pub(crate) fn clip(name: &str, length: usize, theme: &Theme) -> String {
    let count = name.chars().count();
    if count <= length {
        return name.to_owned();
    }
    let head = name.chars().take(length.saturating_sub(1) / 2);
    let tail = name.chars().skip(count - length / 2);
    head.chain(theme.pick("…", "~").chars()).chain(tail).collect()
}
