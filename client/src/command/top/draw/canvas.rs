//! Puts [`Text`] on the screen: clipped, wrapped, highlighted or in a panel.

use super::{Theme, bold, dim};
use crate::quantity::count;
use crate::text::Text;
use ratatui::buffer::Buffer;
use ratatui::layout::{Margin, Rect};
use ratatui::style::{Color, Modifier, Style};
use ratatui::symbols::border;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Widget};
use regex::Regex;
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

const ASCII_BORDER: border::Set = border::Set {
    top_left: "+",
    top_right: "+",
    bottom_left: "+",
    bottom_right: "+",
    vertical_left: "|",
    vertical_right: "|",
    horizontal_top: "-",
    horizontal_bottom: "-",
};

/// The frame that is being drawn.
pub(crate) struct Canvas<'a> {
    buffer: &'a mut Buffer,
    pub theme: &'a Theme,
}

impl<'a> Canvas<'a> {
    pub(crate) fn new(buffer: &'a mut Buffer, theme: &'a Theme) -> Canvas<'a> {
        Canvas { buffer, theme }
    }

    /// Writes into the first row of `area`, with an ellipsis if the text is longer.
    pub(crate) fn put(&mut self, area: Rect, text: &Text) {
        let line = self.line(text);
        self.put_line(area, &line);
    }

    /// Like `put`, aligned to the right.
    pub(crate) fn put_right(&mut self, area: Rect, text: &Text) {
        let width = area.width.min(u16::try_from(text.width()).unwrap_or(u16::MAX));
        self.put(Rect { x: area.right() - width, width, ..area }, text);
    }

    pub(crate) fn put_line(&mut self, area: Rect, line: &Line) {
        if area.is_empty() {
            return;
        }
        if line.width() <= area.width.into() {
            self.buffer.set_line(area.x, area.y, line, area.width);
        } else {
            self.buffer.set_line(area.x, area.y, line, area.width - 1);
            self.buffer.set_string(area.right() - 1, area.y, self.theme.pick("…", "~"), Style::new());
        }
    }

    /// Writes one text per row.
    pub(crate) fn rows(&mut self, area: Rect, texts: &[Text]) {
        for (row, text) in area.rows().zip(texts) {
            self.put(row, text);
        }
    }

    /// Writes wrapped texts from line `scroll` on, and returns the scroll position used and the lines below.
    pub(crate) fn paragraphs(&mut self, area: Rect, texts: &[Text], scroll: usize) -> (usize, usize) {
        let lines: Vec<Line> = texts.iter().flat_map(|text| self.wrap(text, area.width, 12)).collect();
        let hidden = lines.len().saturating_sub(area.height.into());
        let scroll = scroll.min(hidden);
        for (row, line) in area.rows().zip(&lines[scroll..]) {
            self.put_line(row, line);
        }
        (scroll, hidden - scroll)
    }

    /// A scrollable panel. Returns the scroll position used.
    pub(crate) fn page(&mut self, area: Rect, title: &str, texts: &[Text], scroll: usize) -> usize {
        let inner = self.panel(area, title, "");
        let (scroll, below) = self.paragraphs(inner, texts, scroll);
        if below > 0 {
            self.footnote(area, &count(below as u64, "more line"));
        }
        scroll
    }

    /// Explains an empty area, in its middle.
    pub(crate) fn message(&mut self, area: Rect, text: &str) {
        let lines = self.wrap(&Text::plain(text), area.width, 0);
        let top = usize::from(area.height).saturating_sub(lines.len()) / 2;
        for (row, line) in area.rows().skip(top).zip(&lines) {
            let margin = row.width.saturating_sub(line.width() as u16) / 2;
            self.put_line(Rect { x: row.x + margin, width: row.width - margin, ..row }, line);
        }
    }

    /// Draws a border with a title and a note, and returns the area inside.
    pub(crate) fn panel(&mut self, area: Rect, title: &str, note: &str) -> Rect {
        let set = if self.theme.marks.unicode { border::ROUNDED } else { ASCII_BORDER };
        Block::bordered().border_set(set).border_style(Modifier::DIM).render(area, self.buffer);
        let note =
            if note.is_empty() { String::new() } else { format!("{} {note} ", self.theme.pick("·", "-")) };
        let mut line = self.line(&bold(format!(" {title} ")).then(dim(note)));
        if let Some(title) = line.spans.first_mut() {
            title.style = title.style.patch(self.color(Color::Cyan)).remove_modifier(Modifier::DIM);
        }
        self.put_line(area.inner(Margin::new(1, 0)), &line);
        area.inner(Margin::new(2, 1))
    }

    /// Writes on the bottom border of a panel.
    pub(crate) fn footnote(&mut self, panel: Rect, text: &str) {
        if let Some(row) = panel.inner(Margin::new(1, 0)).rows().next_back() {
            self.put_right(row, &dim(format!(" {text} ")));
        }
    }

    /// A full-width bar in the colour of the text's first span.
    pub(crate) fn bar(&mut self, row: Rect, text: &Text) {
        let line = self.line(text);
        let style = line.spans.first().map(|span| span.style).unwrap_or_default();
        self.put_line(row.inner(Margin::new(1, 0)), &line);
        self.buffer.set_style(row, style.add_modifier(Modifier::REVERSED | Modifier::BOLD));
    }

    /// Marks the selection. Reverse video works with every palette, and without colour.
    pub(crate) fn select(&mut self, area: Rect) {
        let style = Style::new().fg(Color::Reset).patch(self.color(Color::Cyan));
        self.buffer.set_style(area, style.add_modifier(Modifier::REVERSED).remove_modifier(Modifier::DIM));
    }

    /// Greys out data that is no longer current.
    pub(crate) fn fade(&mut self, area: Rect) {
        self.buffer.set_style(
            area,
            Style::new().fg(Color::Reset).add_modifier(Modifier::DIM).remove_modifier(Modifier::BOLD),
        );
    }

    /// Highlights each occurrence of the lower-case `words` in a row.
    pub(crate) fn highlight(&mut self, row: Rect, words: &[String]) {
        for word in words {
            let length = word.chars().count();
            let cells: Vec<String> =
                row.positions().map(|at| self.buffer[at].symbol().to_lowercase()).collect();
            for (start, _) in cells.windows(length).enumerate().filter(|(_, cells)| cells.concat() == *word) {
                let found = Rect { x: row.x + start as u16, width: length as u16, ..row };
                self.buffer.set_style(found, self.color(Color::Yellow).add_modifier(Modifier::REVERSED));
            }
        }
    }

    /// Highlights each match in a row.
    pub(crate) fn highlight_matches(&mut self, row: Rect, regex: &Regex) {
        // The text, and each cell with its offset in it. The cell after a wide character is padding.
        let mut text = String::new();
        let mut cells = Vec::new();
        let mut next_x = row.x;
        for at in row.positions() {
            if at.x >= next_x {
                let symbol = self.buffer[at].symbol();
                cells.push((text.len(), at));
                text += symbol;
                next_x = at.x + symbol.width() as u16;
            }
        }

        let style = self.color(Color::Yellow).add_modifier(Modifier::REVERSED).remove_modifier(Modifier::DIM);
        for found in regex.find_iter(text.trim_end()) {
            for (_, at) in cells.iter().filter(|(offset, _)| found.range().contains(offset)) {
                self.buffer[*at].set_style(style);
            }
        }
    }

    /// Breaks a text at spaces, or inside a word that is longer than a line. Later lines are indented.
    pub(crate) fn wrap(&self, text: &Text, width: u16, indent: usize) -> Vec<Line<'static>> {
        let line = self.line(text);
        let width = usize::from(width);
        let indent = indent.min(width / 2);

        if line.width() <= width {
            return vec![line];
        }

        let mut lines = Vec::new();
        let mut current = Line::default();
        let mut used = 0;
        for span in &line.spans {
            for word in span.content.split_inclusive(' ') {
                let length = word.trim_end().width();
                let mut starts_line = used + length > width && indent + length <= width;
                for c in word.chars() {
                    let columns = c.width().unwrap_or(0);
                    let wraps_word = starts_line && length > 0;
                    starts_line = false;
                    let overflows = used + columns > width && c != ' ';
                    if wraps_word || overflows {
                        lines.push(std::mem::replace(&mut current, Line::raw(" ".repeat(indent))));
                        used = indent;
                    }
                    if used + columns <= width {
                        push(&mut current, c, span.style);
                        used += columns;
                    }
                }
            }
        }

        lines.push(current);
        lines
    }

    /// Converts the escape sequences that [`Text::paint`] writes into styles. It writes no others, because the text
    /// between them is sanitised.
    fn line(&self, text: &Text) -> Line<'static> {
        let painted = text.paint(true);
        let mut parts = painted.split("\u{1b}[");
        let plain = parts.next().map(|text| ("0", text));
        let spans = plain.into_iter().chain(parts.filter_map(|part| part.split_once('m')));
        spans
            .filter(|(_, text)| !text.is_empty())
            .map(|(codes, text)| Span::styled(text.to_owned(), self.style(codes)))
            .collect()
    }

    fn style(&self, codes: &str) -> Style {
        codes.split(';').fold(Style::new().remove_modifier(Modifier::DIM), |style, code| match code {
            "1" => style.add_modifier(Modifier::BOLD),
            "2" => style.add_modifier(Modifier::DIM),
            "31" => style.patch(self.color(Color::Red)),
            "32" => style.patch(self.color(Color::Green)),
            "33" => style.patch(self.color(Color::Yellow)),
            "35" => style.patch(self.color(Color::Magenta)),
            _ => style,
        })
    }

    fn color(&self, color: Color) -> Style {
        if self.theme.color { Style::new().fg(color) } else { Style::new() }
    }
}

fn push(line: &mut Line<'static>, c: char, style: Style) {
    match line.spans.last_mut() {
        Some(last) if last.style == style => last.content.to_mut().push(c),
        _ => line.spans.push(Span::styled(c.to_string(), style)),
    }
}
