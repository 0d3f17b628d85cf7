//! Draws the state. All text passes through [`Text`], which escapes control characters.

mod alerts;
mod canvas;
mod cause;
mod dashboard;
mod footer;
mod header;
mod help;
mod logs;
mod metrics;
mod nodes;
mod processes;
mod services;
mod table;

use super::state::{Overlay, State, View};
use crate::mark::Marks;
use crate::text::{Style, Text};
use crate::view::Stamp;
use canvas::Canvas;
use quorate_common::model::time::WallTime;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};

const WIDTH_MIN: u16 = 80;
const HEIGHT_MIN: u16 = 24;

/// What the terminal can show, and the user's time zone.
#[derive(Clone, Debug)]
pub(crate) struct Theme {
    pub color: bool,
    pub marks: Marks,
    pub zone: jiff::tz::TimeZone,
}

/// Draws one frame. Returns the overlay's scroll position, limited to its content, and the number of log entries shown.
pub(crate) fn draw(frame: &mut Frame, state: &State, theme: &Theme) -> (usize, usize) {
    let area = frame.area();
    let canvas = &mut Canvas::new(frame.buffer_mut(), theme);
    if area.width < WIDTH_MIN || area.height < HEIGHT_MIN {
        let sizes = format!("it is {}x{}, and top needs {WIDTH_MIN}x{HEIGHT_MIN}.", area.width, area.height);
        canvas.message(area, &format!("The terminal is too small: {sizes} Enlarge it, or press q to quit."));
        return (state.ui.scroll, 0);
    }

    let banners = header::banners(state, theme);
    let heights = [3, banners.len() as u16].map(Constraint::Length);
    let [top, middle, body, bottom] =
        Layout::vertical([heights[0], heights[1], Constraint::Fill(1), Constraint::Length(1)]).areas(area);
    header::draw(canvas, top, state);

    for (row, banner) in middle.rows().zip(&banners) {
        canvas.bar(row, banner);
    }

    let page = match (state.ui.overlay, state.view) {
        (Some(Overlay::Help), _) => Some(("Help", help::lines(state))),
        (Some(Overlay::Detail), View::Alerts) => Some(("Alert", alerts::detail(state, theme))),
        (Some(Overlay::Detail), _) => Some(("Service", services::page(state, theme, body))),
        (None, _) => None,
    };

    let measured = match page {
        Some((title, lines)) => (canvas.page(body, title, &lines, state.ui.scroll), 0),
        None => (0, view(canvas, body, state)),
    };

    if state.outage().is_some() {
        canvas.fade(body);
    }

    footer::draw(canvas, bottom, state);
    measured
}

/// Returns the number of entries that the logs view shows.
fn view(canvas: &mut Canvas, area: Rect, state: &State) -> usize {
    match state.view {
        View::Dashboard => dashboard::draw(canvas, area, state),
        View::Cluster => nodes::draw(canvas, area, state),
        View::Processes => processes::draw(canvas, area, state),
        View::Services => services::draw(canvas, area, state),
        View::Alerts => alerts::draw(canvas, area, state),
        View::Logs => return logs::draw(canvas, area, state),
    }
    0
}

impl Theme {
    /// The first if the terminal has Unicode, else the second.
    fn pick(&self, unicode: &'static str, ascii: &'static str) -> &'static str {
        if self.marks.unicode { unicode } else { ascii }
    }

    /// A status word with its symbol.
    fn status(&self, style: Style, word: &str) -> Text {
        Text::new().with(style, format!("{} {word}", self.marks.of(style)))
    }

    /// A time in the user's zone, formatted with `strftime`.
    fn time(&self, at: Stamp, format: &str) -> String {
        timestamp(at).to_zoned_datetime(self.zone.clone()).strftime(format).to_string()
    }

    /// Shifts times near `near`, so that a chart, which prints UTC, shows the user's zone.
    fn shift(&self, near: Stamp) -> impl Fn(Stamp) -> Stamp + use<> {
        let offset = i64::from(self.zone.to_offset(timestamp(near)).seconds()) * 1_000_000_000;
        move |at| Stamp(WallTime(at.0.0.saturating_add(offset)))
    }
}

fn timestamp(at: Stamp) -> jiff::Timestamp {
    jiff::Timestamp::from_nanosecond(at.0.0.into()).unwrap_or_default()
}

/// The time from `then` to `now` without spaces: `45s`, `3m20s`, `2d5h`.
fn elapsed(now: Stamp, then: Option<Stamp>) -> String {
    then.map_or_else(|| "-".to_owned(), |then| short(crate::quantity::age(now, then)))
}

fn short(duration: std::time::Duration) -> String {
    if duration.as_secs() == 0 {
        return "0s".to_owned();
    }
    crate::quantity::span(duration).replace(' ', "").replace("min", "m")
}

fn dim(text: impl AsRef<str>) -> Text {
    Text::new().with(Style::Dim, text)
}

fn bold(text: impl AsRef<str>) -> Text {
    Text::new().with(Style::Bold, text)
}
