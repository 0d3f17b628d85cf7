//! Draws badges and the page's icon as SVG.

use crate::html::escape;
use crate::summary::{Service, State};

pub(crate) fn status(label: &str, state: State) -> String {
    badge(label, &state.label().to_lowercase(), state)
}

pub(crate) fn uptime(service: &Service) -> String {
    let state = match service.uptime_percent {
        None => State::Unknown,
        Some(99.9..) => State::Operational,
        Some(99.0..) => State::Degraded,
        Some(_) => State::Outage,
    };
    let value = service.uptime_percent.map_or("no data".to_owned(), |percent| format!("{percent:.2}%"));
    badge(&format!("{} uptime", service.name), &value, state)
}

pub(crate) fn icon(state: State) -> String {
    let circle = format!("<circle cx=\"8\" cy=\"8\" r=\"7\" fill=\"{}\"/>", colour(state));
    format!("<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 16 16\">{circle}</svg>\n")
}

fn badge(label: &str, value: &str, state: State) -> String {
    let left = width(label) + 12;
    let right = width(value) + 12;

    // The browser's font is not known, so the text is fitted to the estimate.
    let text = |text: &str, x: usize| {
        let length = width(text);
        format!(
            "<text x=\"{}\" y=\"14\" textLength=\"{length}\" lengthAdjust=\"spacingAndGlyphs\">{}</text>",
            x + 6,
            escape(text)
        )
    };

    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{total}\" height=\"20\" role=\"img\"><title>{title}</title>\
         <rect width=\"{total}\" height=\"20\" rx=\"3\" fill=\"{colour}\"/>\
         <path d=\"M3 0H{left}V20H3Q0 20 0 17V3Q0 0 3 0\" fill=\"#444b54\"/>\
         <g fill=\"#fff\" font-family=\"Verdana,DejaVu Sans,sans-serif\" font-size=\"11\">{}{}</g></svg>\n",
        text(label, 0),
        text(value, left),
        total = left + right,
        title = escape(&format!("{label}: {value}")),
        colour = colour(state),
    )
}

/// In pixels.
fn width(text: &str) -> usize {
    let of = |it| match it {
        'i' | 'j' | 'l' | 't' | 'f' | 'r' | 'I' | ' ' | '.' | ',' | '-' => 4,
        'm' | 'w' | 'M' | 'W' | '%' | '\u{2e80}'.. => 11,
        _ => 7,
    };
    text.chars().map(of).sum()
}

fn colour(state: State) -> &'static str {
    match state {
        State::Operational => "#1a7f37",
        State::Maintenance => "#0b62c4",
        State::Unknown => "#6e7781",
        State::Degraded | State::PartialOutage => "#9a6700",
        State::Outage => "#cf222e",
    }
}
