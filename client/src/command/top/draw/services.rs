//! The services view: the table, and the selected service's response times and results.

use super::canvas::Canvas;
use super::metrics::chart_lines;
use super::table::{self, Rows, fitted, left, right};
use super::{Theme, bold, dim, elapsed};
use crate::chart;
use crate::command::services::draw::{
    NO_SERVICES, PARTIAL_NOTE, cause_first, response, results, status, uptime_cells, uptime_lines,
};
use crate::command::top::past::RECENT;
use crate::command::top::request::Slot;
use crate::command::top::rows::Search;
use crate::command::top::state::State;
use crate::mark::Marks;
use crate::text::{Style, Text};
use crate::view::Service;
use ratatui::layout::{Constraint, Layout, Rect};

pub(crate) fn draw(canvas: &mut Canvas, area: Rect, state: &State) {
    let rows = state.service_rows();
    let theme = canvas.theme;
    let is_live = state.at.is_none();
    let total = state.shown().services.as_ref().map(|all| all.len());
    let summary = table::summary(state, rows.len(), total.unwrap_or(0));
    if rows.is_empty() {
        let inner = canvas.panel(area, "Services", &summary);
        let (slot, when_none) = if is_live {
            (Slot::Services, NO_SERVICES)
        } else {
            (Slot::Past, "No services are stored for this time")
        };
        return canvas.message(inner, &table::why_empty(state, slot, total, when_none));
    }

    let needed = u16::try_from(total.unwrap_or(0) + 3).unwrap_or(u16::MAX);
    let height = needed.clamp(area.height / 4, area.height * 3 / 5);
    let [top, bottom] = Layout::vertical([Constraint::Length(height), Constraint::Fill(1)]).areas(area);
    let inner = canvas.panel(top, "Services", &summary);
    let selected = state.list().index(&rows, |service| service.name.clone());

    let columns = [
        fitted("SERVICE", rows.iter().map(|service| service.name.as_str()), area.width / 4),
        left("STATUS", 10),
        right("FOR", 6).only_if(is_live),
        right("RESPONSE", 8),
        right("UP 24H", 8).only_if(is_live),
        right("UP 7D", 8).only_from(100).only_if(is_live),
        right("UP 30D", 8).only_from(100).only_if(is_live),
        left("REASON", 0),
    ];

    let search = &Search::new(&state.list().filter);
    table::draw(canvas, inner, columns, Rows { rows: &rows, selected, search }, |service| {
        let [day, week, month] = uptime_cells(state.uptimes.get(&service.name).unwrap_or(service));
        [
            Text::plain(&service.name),
            status(service.status, theme.marks),
            elapsed(state.time(), service.since).into(),
            response(service.response_seconds).into(),
            day.into(),
            week.into(),
            month.into(),
            Text::plain(cause_first(&service.reason)),
        ]
    });

    let error = if is_live && state.outage().is_none() { state.error(Slot::Services) } else { None };
    match error {
        Some(error) => canvas.footnote(top, &format!("NOT CURRENT: {error}")),
        None => {
            let is_partial = is_live && state.uptimes.values().any(Service::has_partial_uptime);
            let note = if is_partial { format!("{PARTIAL_NOTE}; ") } else { String::new() };
            canvas.footnote(top, &format!("{note}{} of {}", selected + 1, rows.len()));
        }
    }

    canvas.page(bottom, "Service", &page(state, theme, bottom), 0);
}

/// The selected service, for a panel of the size of `area`.
pub(crate) fn page(state: &State, theme: &Theme, area: Rect) -> Vec<Text> {
    let Some(service) = state.selected_service() else { return vec![dim("No service is selected")] };
    let heading = bold(format!("{}  ", service.name)).then(status(service.status, theme.marks));
    let mut lines = vec![heading.with(Style::Plain, format!("  {}", cause_first(&service.reason)))];
    if let Some(error) = state.error(Slot::Service)
        && state.outage().is_none()
    {
        return [lines, vec![Text::new().with(Style::Bad, error)]].concat();
    }

    let Some(detail) = state.service.as_ref().filter(|detail| detail.service.name == service.name) else {
        return lines;
    };

    let width = usize::from(area.width.saturating_sub(4));
    let results = match state.at {
        Some(_) => vec![dim("Results by location and uptime are shown only when live.")],
        None if detail.results.is_empty() => Vec::new(),
        None => results(detail, Marks { width: Some(width), ..theme.marks }),
    };

    if state.at.is_none()
        && let Some(uptime) = uptime_lines(&detail.service).pop()
    {
        lines.push(dim(format!("Uptime: {uptime}")));
    }

    let height = usize::from(area.height).saturating_sub(results.len() + lines.len() + 7).clamp(3, 16);
    let end = state.time();
    let unicode = theme.marks.unicode;
    let frame = chart::Frame { start: end.before(RECENT), end, step: detail.step, width, height, unicode };
    let points: Vec<_> =
        detail.history.iter().map(|point| (point.timestamp, point.seconds * 1000.0)).collect();
    lines.push(dim("Response time in ms, 15 min"));
    lines.extend(chart_lines(&points, frame, theme));
    lines.push(Text::new());
    [lines, results].concat()
}
