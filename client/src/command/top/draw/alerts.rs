//! The alerts view and the dashboard's Alerts panel.

use super::canvas::Canvas;
use super::table::{self, Rows, fitted, left, right};
use super::{Theme, bold, cause, dim, elapsed};
use crate::command::alerts::{evidence, notes, severity, state as alert_state, value};
use crate::command::nodes::label_list;
use crate::command::status::field;
use crate::command::top::request::Slot;
use crate::command::top::rows::Search;
use crate::command::top::state::State;
use crate::mark::Verdict;
use crate::text::{Style, Text};
use crate::view::{Alert, AlertChange, Stamp};
use quorate_common::model::alert::AlertState;
use ratatui::layout::{Constraint, Layout, Rect};

const TIME: &str = "%b %-d %H:%M:%S";

pub(crate) fn draw(canvas: &mut Canvas, area: Rect, state: &State) {
    let search = &Search::new(&state.list().filter);
    let rows = state.alert_rows(search);
    let marks = canvas.theme.marks;
    let all = state.alert_rows(&Search::new(""));
    let summary =
        if search.words().is_empty() { counts(&all) } else { table::summary(state, rows.len(), all.len()) };
    if rows.is_empty() {
        let inner = canvas.panel(area, "Alerts", &summary);
        return canvas.message(inner, &why_empty(state, all.len()));
    }

    let height = u16::try_from(all.len() + 3).unwrap_or(u16::MAX).clamp(area.height / 3, area.height * 3 / 5);
    let [top, bottom] = Layout::vertical([Constraint::Length(height), Constraint::Fill(1)]).areas(area);
    let inner = canvas.panel(top, "Alerts", &summary);
    let selected = state.list().index(&rows, |alert| alert.id.clone());

    let columns = [
        left("STATE", 14),
        left("SEVERITY", 10),
        fitted("ALERT", rows.iter().map(|alert| alert.name.as_str()), area.width / 4),
        fitted("SCOPE", rows.iter().map(|alert| alert.subject()), area.width / 6),
        right("SINCE", 6),
        left("SUMMARY", 0),
    ];

    table::draw(canvas, inner, columns, Rows { rows: &rows, selected, search }, |alert| {
        let is_muted = alert.state == Some(AlertState::Firing) && state.is_silenced(alert);
        let cells = [
            if is_muted { dim("silenced") } else { alert_state(alert, marks) },
            severity(alert, marks),
            Text::plain(&alert.name),
            alert.subject().into(),
            elapsed(state.time(), alert.changed()).into(),
            notes(alert).into(),
        ];
        if alert.resolved.is_some() { cells.map(|cell| dim(cell.paint(false))) } else { cells }
    });

    let omitted = if state.shown().has_more_alerts { "; older alerts are not loaded" } else { "" };
    canvas.footnote(top, &format!("{} of {}{omitted}", selected + 1, rows.len()));
    canvas.page(bottom, "Alert", &detail(state, canvas.theme), 0);
}

/// Unresolved alerts, and those that resolved recently.
pub(crate) fn draw_panel(canvas: &mut Canvas, panel: Rect, state: &State) {
    let mut rows = state.alert_rows(&Search::new(""));
    let theme = canvas.theme;
    let recently = state.time().before(crate::command::top::metric::WINDOW);
    rows.retain(|alert| alert.resolved.is_none_or(|resolved| resolved >= recently));

    let area = canvas.panel(panel, "Alerts", &counts(&rows));
    if rows.is_empty() {
        return canvas.message(area, &why_empty(state, 0));
    }

    let has_room = rows.len() * 2 <= area.height.into();
    let mut lines = Vec::new();
    for alert in rows.iter().take(area.height.into()) {
        let label = match alert.state {
            Some(AlertState::Firing) => severity(alert, theme.marks),
            Some(AlertState::Acknowledged) => theme.status(AlertState::Acknowledged.style(), "acked"),
            _ => alert_state(alert, theme.marks),
        };
        let age = elapsed(state.time(), alert.changed());
        let line = label.then(bold(format!(" {} ", alert.name))).with(Style::Plain, alert.subject());
        let silenced = if state.is_silenced(alert) { ", silenced" } else { "" };
        lines.push(line.then(dim(format!(" {age}{silenced}"))));
        if has_room {
            lines.push(dim(format!("  {}", notes(alert))));
        }
    }

    canvas.rows(area, &lines);
    if rows.len() > area.height.into() {
        canvas.footnote(panel, &format!("{} more in view 5", rows.len() - usize::from(area.height)));
    }
}

/// The selected alert with its causes, annotations, labels, history and evidence.
pub(crate) fn detail(state: &State, theme: &Theme) -> Vec<Text> {
    let Some(alert) = state.selected_alert() else { return vec![dim("No alert is selected")] };
    let fetched = state.alert.as_deref().filter(|detail| detail.alert.id == alert.id);
    let heading =
        bold(format!("{}  ", alert.name)).then(alert_state(alert, theme.marks)).with(Style::Plain, "  ");
    let mut lines = vec![heading.then(severity(alert, theme.marks)).then(dim(format!("  {}", alert.id)))];
    lines.extend(cause::details(state, alert));

    let mut add = |name: &str, text: &str| lines.push(field(&format!("{name} ")).with(Style::Plain, text));
    add("summary", alert.summary());

    for (name, text) in &alert.annotations {
        let is_for_notifier = ["recheck_seconds", "reason_code", "explains", "finding_group", "symptom"]
            .iter()
            .any(|it| name == *it);
        if text != alert.summary() && !text.is_empty() && !is_for_notifier {
            add(name, text);
        }
    }

    // Only the latest value is kept, and it says nothing about the past.
    if let Some(fetched) = fetched
        && state.at.is_none()
    {
        add("value", &value(fetched));
    }

    let mut labels = alert.labels.clone();
    labels.retain(|name, _| name != "alertname" && name != "severity");
    add("labels", &label_list(&labels));
    alert.changed().inspect(|since| add("since", &theme.time(*since, TIME)));

    let Some(fetched) = fetched else { return lines };
    let has_happened = |at: Option<Stamp>| state.at.is_none() || at <= state.at;
    for (index, change) in fetched.history.iter().filter(|change| has_happened(change.at)).enumerate() {
        add(if index == 0 { "history" } else { "" }, &history_line(change, theme));
    }

    if let Some(snapshot) = fetched.evidence.iter().rfind(|snapshot| has_happened(snapshot.timestamp)) {
        lines.push(Text::new());
        lines.extend(evidence(snapshot));
    }
    lines
}

fn history_line(change: &AlertChange, theme: &Theme) -> String {
    let at = change.at.map(|at| theme.time(at, TIME)).unwrap_or_default();
    let by = change.by.as_ref().map(|by| format!(" by {by}")).unwrap_or_default();
    let message = change.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default();
    format!("{at}  {}{by}{message}", change.change)
}

/// `2 firing, 1 resolved`.
fn counts(alerts: &[&Alert]) -> String {
    let states = [AlertState::Firing, AlertState::Acknowledged, AlertState::Pending, AlertState::Resolved];
    let counts =
        states.map(|state| (alerts.iter().filter(|alert| alert.state == Some(state)).count(), state));
    counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, state)| format!("{count} {state}"))
        .collect::<Vec<_>>()
        .join(", ")
}

fn why_empty(state: &State, total: usize) -> String {
    // "No alerts" is a claim about the present.
    let is_known =
        state.shown().are_alerts_loaded && (total > 0 || state.at.is_some() || state.outage().is_none());
    table::why_empty(state, Slot::AlertHistory, is_known.then_some(total), "No alerts")
}
