//! The help page.

use super::{bold, dim};
use crate::command::top::state::State;
use crate::text::{Style, Text};

const EVERYWHERE: [(&str, &str); 6] = [
    ("Tab, 1-6", "Switch view (Shift+Tab goes back)"),
    ("Up, Down", "Move; also j, k, PgUp, PgDn, g (first) and G (last)"),
    ("/", "Search by name, status or label, such as `env=prod down`"),
    ("Esc", "Close this page, clear the search, or return to live"),
    ("R", "Refresh now"),
    ("q, Ctrl+C", "Quit (Ctrl+Z suspends)"),
];
const TIME: [(&str, &str); 2] = [
    ("[ ] { }", "One minute back or forward; 15 minutes with braces"),
    ("t, L", "Go to a time, such as `2h ago`; return to live"),
];
const VIEWS: [(&str, &str); 5] = [
    ("Left, Right", "Dashboard: choose the charted metric; also h and l"),
    ("Enter, v", "Open the selected row; show a node's or an alert's logs"),
    ("s, S", "Sort by the next column; reverse the order"),
    ("f, Space", "Logs: all levels, warnings or errors; pause or follow"),
    ("A, H", "Clear resolved alerts from the list; show them again"),
];
const ACTIONS: [(&str, &str); 1] = [("a, x", "Alerts: acknowledge; resolve")];
const NOTE: &str = "! near a threshold, !! over it. Thresholds and your own rows: top.toml";

pub(crate) fn lines(state: &State) -> Vec<Text> {
    let actions: &[_] = if state.options.may_act { &ACTIONS } else { &[] };
    let mut lines = Vec::new();
    for (title, keys) in
        [("All views", &EVERYWHERE[..]), ("Time", &TIME), ("In a view", &[&VIEWS, actions].concat())]
    {
        lines.push(dim(title));
        lines
            .extend(keys.iter().map(|(key, action)| bold(format!("  {key:<13}")).with(Style::Plain, action)));
    }
    lines.push(dim(NOTE));
    lines
}
