//! The processes view: the current node's processes or, in the past, its process groups.

use super::canvas::Canvas;
use super::table::{self, Rows, fitted, left, right};
use crate::command::top::request::Slot;
use crate::command::top::rows::{Search, node_status, process_key};
use crate::command::top::state::{State, is_stopped};
use crate::quantity::bytes;
use crate::text::Text;
use ratatui::layout::Rect;

pub(crate) fn draw(canvas: &mut Canvas, panel: Rect, state: &State) {
    let rows = state.process_rows();
    let total = state.processes.as_ref().map(Vec::len);
    let is_live = state.at.is_none();
    let what = if is_live { "Processes" } else { "Process groups" };
    let title = format!("{what} on {}", state.node.as_deref().unwrap_or("no node"));
    let area = canvas.panel(panel, &title, &table::summary(state, rows.len(), total.unwrap_or(0)));
    if let Some(reason) = why_none(state, rows.is_empty()) {
        return canvas.message(area, &reason);
    }

    let selected = state.list().index(&rows, |process| process_key(process));
    let columns = [
        right("PID", 7).only_if(is_live),
        fitted("USER", rows.iter().map(|process| process.user.as_str()), 12).only_if(is_live),
        left("S", 1).only_if(is_live),
        right("CPU%", 6),
        right("MEM%", 5),
        right("MEMORY", 10),
        right("THREADS", 7),
        right("READ", 10).only_from(100).only_if(is_live),
        right("WRITTEN", 10).only_from(100).only_if(is_live),
        fitted("GROUP", rows.iter().map(|process| process.group.as_str()), 24)
            .only_from(140)
            .only_if(is_live),
        left("NAME", 0),
    ];

    let known = |count: Option<u64>| Text::plain(count.map_or_else(|| "-".to_owned(), bytes));
    let search = &Search::new(&state.list().filter);
    table::draw(canvas, area, columns, Rows { rows: &rows, selected, search }, |process| {
        [
            process.pid.to_string().into(),
            Text::plain(&process.user),
            Text::plain(&process.state),
            format!("{:.1}", process.cpu_percent).into(),
            format!("{:.1}", process.memory_percent).into(),
            bytes(process.memory_bytes).into(),
            process.threads.to_string().into(),
            known(process.read_bytes),
            known(process.written_bytes),
            Text::plain(&process.group),
            Text::plain(&process.name),
        ]
    });

    let position = format!("{} of {}", selected + 1, rows.len());
    canvas.footnote(panel, if is_live { &position } else { "single processes are not stored, only groups" });
}

/// Why no table is shown. A table that can no longer be refreshed is withdrawn.
fn why_none(state: &State, is_empty: bool) -> Option<String> {
    if let Some(node) = state.current_node().filter(|node| is_stopped(node)) {
        let status = node_status(node, &state.firing()).1;
        return Some(format!("{} is {status}. Press [ to go back to when it was running.", node.name));
    }

    let error = if state.outage().is_none() { state.error(Slot::Processes) } else { None };
    match error {
        Some(error) => Some(error.to_owned()),
        None if state.node.is_none() => Some(super::nodes::why_empty(state)),
        None => is_empty.then(|| {
            let total = state.processes.as_ref().map(Vec::len);
            table::why_empty(state, Slot::Processes, total, "No process groups are stored for this time")
        }),
    }
}
