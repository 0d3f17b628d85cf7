//! The logs view and the dashboard's Live Logs panel.

use super::canvas::Canvas;
use super::{bold, dim, short};
use crate::command::top::log::{Entry, Position};
use crate::command::top::request::Slot;
use crate::command::top::state::{State, View};
use crate::logs::{level_label, rows};
use crate::text::{Style, Text};
use quorate_logs::Level;
use ratatui::layout::Rect;
use ratatui::text::Line;

/// The width of `[hh:mm:ss.mmm] `.
const INDENT: usize = 15;
/// Below this width, wrapped rows are indented only a little.
const WIDE: u16 = 100;
/// The dashboard's panel is small, so one entry may not fill it.
const PANEL_ENTRY_ROWS_MAX: usize = 2;

type Row<'a> = (&'a Position, &'a Entry);

/// Returns the number of entries on the screen.
pub(crate) fn draw(canvas: &mut Canvas, panel: Rect, state: &State) -> usize {
    let rows = state.log_rows();
    let area = canvas.panel(panel, title(state), &filters(state));
    if rows.is_empty() {
        canvas.message(area, &why_empty(state));
        return 0;
    }
    let end =
        state.ui.log_end.as_ref().map_or(rows.len(), |end| rows.partition_point(|(at, _)| *at <= end).max(1));
    footnote(state).inspect(|text| canvas.footnote(panel, text));
    entries(canvas, area, state, &rows, end)
}

pub(crate) fn draw_panel(canvas: &mut Canvas, panel: Rect, state: &State) {
    let area = canvas.panel(panel, title(state), "");
    let rows = state.log_rows();
    if rows.is_empty() {
        return canvas.message(area, &why_empty(state));
    }
    if state.lines.error.is_some() {
        canvas.footnote(panel, "events only; view 6 says why");
    }
    entries(canvas, area, state, &rows, rows.len());
}

fn title(state: &State) -> &'static str {
    match (state.at, &state.ui.log_end) {
        (Some(_), _) => "Logs",
        (_, Some(_)) => "Logs, paused",
        _ => "Live Logs",
    }
}

fn filters(state: &State) -> String {
    let level = state.ui.level_min;
    let level = (level != Level::Unknown).then(|| format!("{} and above", level_label(level).1));
    let search = Some(state.ui.log_search.clone()).filter(|search| !search.is_empty());
    level.into_iter().chain(search).collect::<Vec<_>>().join(", ")
}

fn footnote(state: &State) -> Option<String> {
    if let Some(error) = state.lines.error.as_deref().or(state.error(Slot::OlderLogs)) {
        Some(error.to_owned())
    } else if state.ui.log_end.is_some() {
        Some(if state.at.is_some() { "G goes to the end" } else { "Space or G follows" }.to_owned())
    } else if let Some(error) = state.error(Slot::Events) {
        Some(format!("earlier events are missing: {error}"))
    } else if state.lines.is_loaded && state.lines.entries.is_empty() {
        Some(format!("events only: no log lines in {}", short(state.lines.feed.range)))
    } else {
        state.lines.warning.clone()
    }
}

fn why_empty(state: &State) -> String {
    let range = short(state.lines.feed.range);
    let range = if state.at.is_some() {
        format!("the {range} before this time")
    } else {
        format!("the last {range}")
    };

    match &state.lines.error {
        _ if state.outage().is_some() => "No data while the aggregator is unreachable".to_owned(),
        Some(error) => error.clone(),
        None if !state.lines.is_loaded => "Loading...".to_owned(),
        None if state.view != View::Logs => "No recent log lines or events".to_owned(),
        None if filters(state).is_empty() => {
            format!(
                "No log lines in {range}. To collect them, add [[logs.file]] to an agent's configuration."
            )
        }
        None => format!("Nothing in {range} matches; Esc clears the search, f changes the level"),
    }
}

/// Fills the area with the entries before `end`, and with later ones if those run out. Returns how many it shows.
fn entries(canvas: &mut Canvas, area: Rect, state: &State, rows: &[Row], end: usize) -> usize {
    let height = usize::from(area.height);
    let is_panel = state.view != View::Logs;
    let rows_max = if is_panel { PANEL_ENTRY_ROWS_MAX } else { height };
    let wrapped = |index: usize| wrap(canvas, rows, index, area.width, rows_max);
    let mut lines = Vec::new();
    let mut first = end;
    let mut shown = 0;
    while first > 0 && lines.len() < height {
        first -= 1;
        let room = if is_panel { height - lines.len() } else { usize::MAX };
        lines.splice(..0, wrapped(first).into_iter().take(room));
        shown += usize::from(lines.len() <= height);
    }

    // In the view, the top entry may lose its beginning, as in a pager.
    lines.drain(..lines.len().saturating_sub(height));
    for index in end..rows.len() {
        if lines.len() >= height {
            break;
        }
        lines.extend(wrapped(index));
        shown += 1;
    }

    for (row, line) in area.rows().zip(&lines) {
        canvas.put_line(row, line);
        state.lines.highlighter.as_ref().inspect(|regex| canvas.highlight_matches(row, regex));
    }
    shown
}

/// `[hh:mm:ss.mmm] [LEVEL] node service text`, after the date if it differs from the previous entry's.
fn wrap(canvas: &Canvas, all: &[Row], index: usize, width: u16, rows_max: usize) -> Vec<Line<'static>> {
    let ((at, _), entry) = all[index];
    let theme = canvas.theme;
    let (style, level) = level_label(entry.level);
    let indent = if width < WIDE { 2 } else { INDENT };
    let text_style = if entry.level >= Level::Warn && entry.source.is_empty() { style } else { Style::Plain };

    let source = if entry.source.is_empty() { Text::new() } else { bold(format!("{} ", entry.source)) };
    let mut start = dim(theme.time(*at, "[%H:%M:%S%.3f] ")).with(style, format!("[{level}] ")).then(source);
    let mut lines = Vec::new();
    for row in rows(&entry.text).take(rows_max + 1) {
        let text = std::mem::replace(&mut start, Text::plain(" ".repeat(indent))).with(text_style, row);
        lines.extend(canvas.wrap(&text, width, indent));
    }

    if lines.len() > rows_max {
        lines.truncate(rows_max);
        if let Some(last) = lines.last_mut() {
            last.push_span(theme.pick("…", "~"));
        }
    }

    let day = |at| theme.time(at, "%a %Y-%m-%d");
    if index > 0 && day(all[index - 1].0.0) != day(*at) {
        lines.splice(..0, canvas.wrap(&dim(format!("-- {} --", day(*at))), width, 0));
    }
    lines
}
