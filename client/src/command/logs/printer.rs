//! Prints log lines as they arrive, in each output format. Control characters are always escaped.

use crate::cli::Format;
use crate::logs::{highlighter, level_label, readable, rows};
use crate::output::Output;
use crate::quantity::count;
use crate::text::{Style, Text, clean, steers};
use crate::view::{LogLine, LogPage, LogWarning, LogWarningKind, series_name};
use regex::Regex;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io;

/// A longer node or service name is printed in full, but does not widen its column.
const COLUMN_WIDTH_MAX: usize = 24;
/// The warnings that are remembered, so that a reconnect does not repeat them.
const WARNINGS_MAX: usize = 1000;

pub(super) struct Printer {
    highlighter: Option<Regex>,
    is_raw: bool,
    is_empty: bool,
    /// The widths of the node and service columns, which only grow.
    widths: [usize; 2],
    warnings: BTreeSet<String>,
    /// The number of printed lines with `__error__`.
    errors: u64,
    /// The first of those errors, until it is reported.
    first_error: Option<String>,
}

impl Printer {
    pub(crate) fn new(query: &str, is_raw: bool) -> Printer {
        Printer {
            highlighter: highlighter(query),
            is_raw,
            is_empty: true,
            widths: [1; 2],
            warnings: BTreeSet::new(),
            errors: 0,
            first_error: None,
        }
    }

    /// Whether no line has been printed.
    pub(crate) fn is_empty(&self) -> bool {
        self.is_empty
    }

    /// Prints the lines to stdout and the warnings to stderr.
    pub(crate) fn print(&mut self, page: &LogPage, output: &mut Output) -> io::Result<()> {
        if !page.lines.is_empty() {
            self.print_lines(&page.lines, output)?;
            self.is_empty = false;
        }

        for line in &page.lines {
            let field = |name| line.fields.get(name).or_else(|| line.labels.get(name));
            let Some(error) = field("__error__") else { continue };
            if self.errors == 0 {
                let details = field("__error_details__").map(|details| format!(": {details}"));
                self.first_error = Some(format!("{error}{}", details.unwrap_or_default()));
            }
            self.errors += 1;
        }

        if self.warnings.len() > WARNINGS_MAX {
            self.warnings.clear();
        }

        for warning in
            shorten_gaps(&page.warnings).iter().filter(|warning| self.warnings.insert((*warning).clone()))
        {
            output.message(&format!("warning: {warning}"));
        }
        Ok(())
    }

    /// Says on stderr, at most once, that the pipeline failed on some of the printed lines.
    pub(crate) fn report_errors(&mut self, output: &mut Output) {
        if let Some(first) = self.first_error.take() {
            let lines = count(self.errors, "line");
            output.message(&format!(
                "warning: the pipeline failed on {lines}, first with {first}; | __error__=\"\" hides such lines"
            ));
        }
    }

    fn print_lines(&mut self, lines: &[LogLine], output: &mut Output) -> io::Result<()> {
        match output.format() {
            _ if self.is_raw => output.raw(lines.iter().map(raw).collect::<String>().as_bytes()),
            Format::Json => lines.iter().try_for_each(|line| output.json_line(line)),
            // YAML lists that follow each other are one list.
            Format::Yaml => output.show(&lines, |_, _| Vec::new()),
            Format::Csv => output.csv_rows(&lines.iter().map(csv_row).collect(), self.is_empty),
            Format::Table => {
                for line in lines {
                    for (width, name) in self.widths.iter_mut().zip([line.node(), line.service()]) {
                        *width = name.chars().count().min(COLUMN_WIDTH_MAX).max(*width);
                    }
                }
                let color = output.has_color();
                output.raw(lines.iter().map(|line| self.entry(line, color)).collect::<String>().as_bytes())
            }
        }
    }

    /// `2026-11-20T19:06:05.000Z ERROR n1 chat-app  text`. Further rows are indented, so none can pass for an entry.
    fn entry(&self, line: &LogLine, color: bool) -> String {
        let (style, level) = level_label(line.level);
        let [node_width, service_width] = self.widths;
        let [node, service] =
            [line.node(), line.service()].map(|name| if name.is_empty() { "-" } else { name });
        let mut text = Text::new()
            .with(Style::Dim, format!("{} ", line.timestamp))
            .with(style, format!("{level:<5} "))
            .with(Style::Bold, format!("{node:<node_width$} "))
            .with(Style::Dim, format!("{service:<service_width$}  "))
            .paint(color);

        for (index, row) in rows(&readable(line)).enumerate() {
            text += if index == 0 { "" } else { "    " };
            let mut done = 0;
            let highlighter = if color { self.highlighter.as_ref() } else { None };
            let matches = highlighter.into_iter().flat_map(|regex| regex.find_iter(&row));
            for found in matches.filter(|found| !found.is_empty()) {
                text += &format!(
                    "{}\u{1b}[7m{}\u{1b}[0m",
                    clean(&row[done..found.start()]),
                    clean(found.as_str())
                );
                done = found.end();
            }

            text += &clean(&row[done..]);
            text.push('\n');
        }
        text
    }
}

/// Replaces the aggregator's warnings about gaps with the first of them, without its detail, and a pointer to the rest.
pub(super) fn shorten_gaps(warnings: &[LogWarning]) -> Vec<String> {
    let mut gaps = Vec::new();
    let mut others = Vec::new();
    for warning in warnings {
        match &warning.kind {
            LogWarningKind::LinesLost { summary } => gaps.push(summary),
            _ => others.push(warning.text.clone()),
        }
    }

    if let Some(summary) = gaps.first() {
        let more = if gaps.len() > 1 { ", and there are other gaps" } else { "" };
        others.push(format!("{summary}{more}; see `quorate logs --gaps`"));
    }
    others
}

/// Keeps tabs and line feeds. The rest is escaped even in a pipe, which may end at a terminal.
fn raw(line: &LogLine) -> String {
    let mut text = String::with_capacity(line.line.len() + 1);
    for c in line.line.chars() {
        if steers(c) && !matches!(c, '\t' | '\n') { text.extend(c.escape_unicode()) } else { text.push(c) }
    }
    text + "\n"
}

/// Every row has the same columns, because the header is written before all labels are known.
fn csv_row(line: &LogLine) -> Value {
    json!({
        "timestamp": line.timestamp,
        "level": line.level.name(),
        "node": line.node(),
        "service": line.service(),
        "labels": series_name(&line.labels),
        "line": line.line,
    })
}
