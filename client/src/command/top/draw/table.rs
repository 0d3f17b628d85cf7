//! A scrolling table. Column widths do not depend on the visible rows, so nothing jumps between frames.

use super::canvas::Canvas;
use super::dim;
use crate::command::top::request::Slot;
use crate::command::top::rows::{Search, sort_orders};
use crate::command::top::state::State;
use crate::text::Text;
use ratatui::layout::Rect;
use unicode_width::UnicodeWidthStr;

const GAP: u16 = 2;

/// A column. The last one takes the remaining width.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Column {
    name: &'static str,
    width: u16,
    is_right: bool,
    /// The column is left out of a table that is narrower than this.
    table_width_min: u16,
}

/// The rows of a table, and which is selected.
pub(crate) struct Rows<'a, T> {
    pub rows: &'a [T],
    pub selected: usize,
    pub search: &'a Search,
}

pub(crate) const fn left(name: &'static str, width: u16) -> Column {
    Column { name, width, is_right: false, table_width_min: 0 }
}

pub(crate) const fn right(name: &'static str, width: u16) -> Column {
    Column { is_right: true, ..left(name, width) }
}

/// A column as wide as the longest of `texts`, but at most `width_max`.
pub(crate) fn fitted<'a>(name: &'static str, texts: impl Iterator<Item = &'a str>, width_max: u16) -> Column {
    left(name, texts.map(str::width).max().unwrap_or(0).min(width_max.into()).max(name.len()) as u16)
}

impl Column {
    /// Shows the column only in a table of at least this width.
    pub(crate) const fn only_from(self, table_width_min: u16) -> Column {
        Column {
            table_width_min: if table_width_min > self.table_width_min {
                table_width_min
            } else {
                self.table_width_min
            },
            ..self
        }
    }

    pub(crate) const fn only_if(self, is_shown: bool) -> Column {
        if is_shown { self } else { self.only_from(u16::MAX) }
    }
}

/// Draws the header and the rows around the selected one. Only visible rows are formatted.
pub(crate) fn draw<T, const N: usize>(
    canvas: &mut Canvas,
    area: Rect,
    columns: [Column; N],
    rows: Rows<T>,
    cells: impl Fn(&T) -> [Text; N],
) {
    let first = first_visible(rows.selected, rows.rows.len(), area.height.saturating_sub(1));
    let mut lines = area.rows();
    if let Some(line) = lines.next() {
        draw_row(canvas, line, &columns, &columns.map(|column| dim(column.name)));
    }

    for (line, (index, row)) in lines.zip(rows.rows.iter().enumerate().skip(first)) {
        draw_row(canvas, line, &columns, &cells(row));
        if index == rows.selected {
            canvas.select(line);
        } else {
            canvas.highlight(line, rows.search.words());
        }
    }
}

/// The scroll position that keeps the selection and a few rows after it in view.
pub(crate) fn first_visible(selected: usize, length: usize, height: u16) -> usize {
    let height = usize::from(height);
    (selected + 1 + height / 4).saturating_sub(height).min(length.saturating_sub(height))
}

/// For a panel's title: `12 of 100 match "db", by CPU`.
pub(crate) fn summary(state: &State, shown: usize, total: usize) -> String {
    let list = state.list();
    let count = if list.filter.is_empty() {
        total.to_string()
    } else {
        format!("{shown} of {total} match \"{}\"", list.filter)
    };
    match sort_orders(state.view).get(list.sort) {
        Some(order) => format!("{count}, by {order}{}", if list.is_reversed { ", reversed" } else { "" }),
        None => count,
    }
}

/// Why a list has no rows. `total` is `None` until it has loaded, and `slot` is where it comes from.
pub(crate) fn why_empty(state: &State, slot: Slot, total: Option<usize>, when_none: &str) -> String {
    match (total, state.error(slot)) {
        (None, _) if state.outage().is_some() => "No data while the aggregator is unreachable".to_owned(),
        (None, Some(error)) => error.to_owned(),
        (None, None) => "Loading...".to_owned(),
        (Some(0), _) => when_none.to_owned(),
        (Some(_), _) => "Nothing matches the search; Esc clears it".to_owned(),
    }
}

fn draw_row(canvas: &mut Canvas, line: Rect, columns: &[Column], cells: &[Text]) {
    let mut x = line.x;
    for (index, (column, cell)) in columns.iter().zip(cells).enumerate() {
        if column.table_width_min > line.width {
            continue;
        }
        let room = line.right().saturating_sub(x);
        let area =
            Rect { x, width: if index + 1 == columns.len() { room } else { column.width.min(room) }, ..line };
        if column.is_right {
            canvas.put_right(area, cell)
        } else {
            canvas.put(area, cell)
        }
        x = x.saturating_add(column.width + GAP);
    }
}
