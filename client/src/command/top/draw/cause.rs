//! The probable cause: a headline on the dashboard, and the ranking in an alert's details.

use super::canvas::Canvas;
use super::header::clip;
use super::{bold, dim};
use crate::command::status::field;
use crate::command::top::request::Slot;
use crate::command::top::state::State;
use crate::command::why::draw::{error_summary, scored};
use crate::text::{Style, Text};
use crate::view::{Alert, CauseRanking};
use ratatui::layout::{Margin, Rect};

const HEADLINE_ROWS_MAX: usize = 2;
/// Longer names are shortened, to leave room for the cause.
const NAME_CHARS_MAX: usize = 24;
/// The other candidates below the list of alerts. The alert's own page has all of them.
const PREVIEW_CANDIDATES_MAX: usize = 2;

/// Draws the cause of the most severe alert at the top of `area`, and returns the area below it.
pub(crate) fn draw_headline(canvas: &mut Canvas, area: Rect, state: &State) -> Rect {
    let Some(alert) = state.cause_alert() else { return area };
    let ranking = state.ranking_of(alert);
    let error = request_error(state, alert);
    let mut name = clip(&alert.name, NAME_CHARS_MAX, canvas.theme);
    if alert.subject() != "-" {
        name += &format!(" on {}", clip(alert.subject(), NAME_CHARS_MAX, canvas.theme));
    }

    let text = match ranking.map(CauseRanking::cause) {
        Some(Some(cause)) => {
            Text::new().with(Style::Bad, format!("Probable cause of {name}: ")).then(bold(&cause.text))
        }
        Some(None) => dim(format!("No convincing cause was found for {name}")),
        None if error.is_some() => dim(format!("The cause of {name} is unknown")),
        None => return area,
    };

    let warning = error.or(ranking.and_then(|ranking| ranking.warnings.first()).map(String::as_str));
    let warning = warning.map(|warning| Text::new().with(Style::Warn, format!("warning: {warning}")));
    let inner = area.inner(Margin::new(1, 0));
    let mut lines = Vec::new();
    for (text, rows_max) in [(&text, HEADLINE_ROWS_MAX)].into_iter().chain(warning.iter().map(|it| (it, 1))) {
        let mut rows = canvas.wrap(text, inner.width, 0);
        // The last row takes the rest, so that it ends with an ellipsis.
        let rest = rows.split_off(rows.len().min(rows_max));
        if let Some(last) = rows.last_mut() {
            last.spans.extend(rest.into_iter().flat_map(|line| line.spans));
        }
        lines.extend(rows);
    }

    for (row, line) in inner.rows().zip(&lines) {
        canvas.put_line(row, line);
    }

    let height = area.height.min(lines.len() as u16);
    Rect { y: area.y + height, height: area.height - height, ..area }
}

/// The ranking of an alert, for the top of its details.
pub(crate) fn details(state: &State, alert: &Alert) -> Vec<Text> {
    match state.ranking_of(alert) {
        Some(ranking) => ranking_lines(ranking, state.ui.overlay.is_some()),
        None if state.link.lacks_causes => Vec::new(),
        None => vec![field("cause").then(dim(request_error(state, alert).unwrap_or("loading")))],
    }
}

/// Why the last request for an alert's ranking failed.
fn request_error<'a>(state: &'a State, alert: &Alert) -> Option<&'a str> {
    state.sent.get(&Slot::Cause).filter(|sent| sent.scope.subject == alert.id)?.error.as_deref()
}

fn ranking_lines(ranking: &CauseRanking, is_page: bool) -> Vec<Text> {
    let mut lines = Vec::new();
    let mut add = |name: &str, texts: Vec<Text>| {
        let labelled = |(index, text): (usize, Text)| field(if index == 0 { name } else { "" }).then(text);
        lines.extend(texts.into_iter().enumerate().map(labelled));
    };

    let unless_empty = |text: &str| Vec::from_iter((!text.is_empty()).then(|| Text::plain(text)));
    let others = |limit: usize| ranking.others().iter().take(limit).map(scored).collect::<Vec<Text>>();
    if let Some(cause) = ranking.cause() {
        add("cause", vec![Text::new().with(Style::Bad, "probably: ").then(bold(&cause.text))]);
        add("log line", unless_empty(&cause.excerpt));
        add("others", others(if is_page { usize::MAX } else { PREVIEW_CANDIDATES_MAX }));
    } else {
        add("cause", vec![Text::plain("none is convincing")]);
        add("too weak", others(if is_page { usize::MAX } else { 0 }));
    }

    if is_page {
        add("response", unless_empty(&ranking.response_body));
        add("errors", ranking.errors.iter().map(error_summary).collect());
    }

    let warnings = ranking.warnings.iter().take(if is_page { usize::MAX } else { 1 });
    add("warning", warnings.map(|warning| Text::new().with(Style::Warn, warning)).collect());
    lines
}
