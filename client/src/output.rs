//! All terminal output: results to stdout, messages to stderr.
//!
//! Chooses colour and character set, never content. A closed pipe is not a failure: see [`is_closed_pipe`].

mod capture;
mod csv;
mod yaml;

pub(crate) use capture::captured;

use crate::cli::Format;
use crate::mark::Marks;
use crate::text::{Text, clean, steers};
use indicatif::ProgressBar;
use quorate_common::config::Environment;
use quorate_common::telemetry::{Colour, colour_choice};
use serde::Serialize;
use std::io::{self, IsTerminal, Write};

/// The result and message streams, with their format and style.
pub(crate) struct Output {
    results: Box<dyn Write + Send>,
    messages: Box<dyn Write + Send>,
    format: Format,
    is_for_tool: bool,
    color: bool,
    marks: Marks,
    progress: ProgressBar,
    shard_warnings: Box<dyn Fn() -> Vec<String> + Send>,
}

impl Output {
    /// Writes to stdout and stderr.
    pub(crate) fn new(format: Format, choice: Colour, environment: &Environment) -> Output {
        let color = colour_choice(choice, environment, io::stdout().is_terminal());
        let marks = Marks { width: terminal_width(), ..Marks::of_locale(environment) };
        let output = Output::to(Box::new(io::stdout()), Box::new(io::stderr()), format);
        // The bar draws only on a terminal, and limits its own refresh rate.
        let progress = ProgressBar::new_spinner();
        Output { progress, ..output.with_look(color, marks) }
    }

    /// Writes to the given streams, with Unicode and without colour.
    pub(crate) fn to(
        results: Box<dyn Write + Send>,
        messages: Box<dyn Write + Send>,
        format: Format,
    ) -> Output {
        let marks = Marks { unicode: true, width: None };
        Output {
            results,
            messages,
            format,
            is_for_tool: false,
            color: false,
            marks,
            progress: ProgressBar::hidden(),
            shard_warnings: Box::new(Vec::new),
        }
    }

    /// Sets the source of the key `shard_warnings`, which tells scripts what a result lacks.
    pub(crate) fn set_shard_warnings(&mut self, source: impl Fn() -> Vec<String> + Send + 'static) {
        self.shard_warnings = Box::new(source);
    }

    /// Overrides the colour and character settings.
    pub(crate) fn with_look(self, color: bool, marks: Marks) -> Output {
        Output { color, marks, ..self }
    }

    /// Marks the output as the reply of an MCP tool.
    pub(crate) fn for_tool(self) -> Output {
        Output { is_for_tool: true, ..self }
    }

    /// Whether the output is the reply of an MCP tool.
    pub(crate) fn is_for_tool(&self) -> bool {
        self.is_for_tool
    }

    /// Tells the caller of a tool what otherwise only the table shows.
    pub(crate) fn warn_tool(&mut self, warning: Option<String>) {
        if self.is_for_tool {
            self.warn(warning.as_slice());
        }
    }

    /// The format chosen with `--output`.
    pub(crate) fn format(&self) -> Format {
        self.format
    }

    /// Whether colour may be used.
    pub(crate) fn has_color(&self) -> bool {
        self.color
    }

    /// The characters that may be used.
    pub(crate) fn marks(&self) -> Marks {
        self.marks
    }

    /// Writes a result in the chosen format; `draw` renders the table format.
    pub(crate) fn show<T: Serialize>(
        &mut self,
        value: &T,
        draw: impl FnOnce(&T, Marks) -> Vec<Text>,
    ) -> io::Result<()> {
        match self.format {
            Format::Json => match self.with_shard_warnings(value)? {
                Some(value) => self.document(&serde_json::to_string_pretty(&value)?),
                None => self.document(&serde_json::to_string_pretty(value)?),
            },
            Format::Csv => self.raw(csv::text(&serde_json::to_value(value)?).as_bytes()),
            Format::Yaml => {
                let value =
                    self.with_shard_warnings(value)?.map_or_else(|| serde_json::to_value(value), Ok)?;
                self.raw(yaml::text(&value).as_bytes())
            }
            Format::Table => self.lines(&draw(value, self.marks)),
        }
    }

    /// Writes one item of a list. `draw` renders the list's table, here with all of its columns.
    pub(crate) fn show_row<T: Serialize>(
        &mut self,
        item: &T,
        draw: impl FnOnce(&[T], Marks) -> Vec<Text>,
    ) -> io::Result<()> {
        self.show(item, |item, marks| draw(std::slice::from_ref(item), Marks { width: None, ..marks }))
    }

    /// Writes a result as one line of JSON, regardless of the format.
    pub(crate) fn json_line<T: Serialize>(&mut self, value: &T) -> io::Result<()> {
        self.document(&serde_json::to_string(value)?)
    }

    /// Writes part of a list as CSV. All parts must have the same columns.
    pub(crate) fn csv_rows(&mut self, rows: &serde_json::Value, with_header: bool) -> io::Result<()> {
        let text = csv::text(rows);
        let rows = match text.split_once('\n') {
            Some((_, rows)) if !with_header => rows,
            _ => &text,
        };
        self.raw(rows.as_bytes())
    }

    /// Writes human-readable lines.
    pub(crate) fn lines(&mut self, lines: &[Text]) -> io::Result<()> {
        for line in lines {
            writeln!(self.results, "{}", line.paint(self.color))?;
        }
        self.results.flush()
    }

    /// Starts the next frame of a live view: clears the screen if colour is on, else writes an empty line.
    pub(crate) fn next_picture(&mut self) -> io::Result<()> {
        self.raw(if self.color { b"\x1b[H\x1b[2J" } else { b"\n" })
    }

    /// Writes bytes unchanged, such as a completion script.
    pub(crate) fn raw(&mut self, text: &[u8]) -> io::Result<()> {
        self.results.write_all(text)?;
        self.results.flush()
    }

    /// Writes a message to stderr, ignoring write errors.
    pub(crate) fn message(&mut self, text: &str) {
        writeln!(self.messages, "quorate: {}", clean(text)).ok();
    }

    /// Writes each warning as a message.
    pub(crate) fn warn(&mut self, warnings: &[String]) {
        for warning in warnings {
            self.message(&format!("warning: {warning}"));
        }
    }

    /// Continues a message with indented lines that can be copied.
    pub(crate) fn message_lines(&mut self, lines: &[&str]) {
        for line in lines {
            writeln!(self.messages, "  {}", clean(line)).ok();
        }
    }

    /// Replaces the progress line; empty text clears it. Does nothing unless stderr is a terminal.
    pub(crate) fn progress(&mut self, text: &str) {
        if text.is_empty() {
            self.progress.finish_and_clear()
        } else {
            self.progress.set_message(clean(text))
        }
    }

    /// `None` if there are no warnings, or the value is not an object.
    fn with_shard_warnings(&self, value: &impl Serialize) -> io::Result<Option<serde_json::Value>> {
        let warnings = (self.shard_warnings)();
        if warnings.is_empty() {
            return Ok(None);
        }
        let serde_json::Value::Object(mut fields) = serde_json::to_value(value)? else { return Ok(None) };
        fields.insert("shard_warnings".to_owned(), warnings.into());
        Ok(Some(fields.into()))
    }

    /// Writes JSON text, with the characters that steer a terminal escaped.
    pub(crate) fn document(&mut self, json: &str) -> io::Result<()> {
        writeln!(self.results, "{}", escape_json(json))?;
        self.results.flush()
    }
}

/// Whether the error is a broken pipe, meaning that the reader of the output exited.
pub(crate) fn is_closed_pipe(error: &anyhow::Error) -> bool {
    error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|error| error.kind() == io::ErrorKind::BrokenPipe)
}

/// Width of the terminal on stdout; `None` if stdout is not a terminal or its width is unknown.
fn terminal_width() -> Option<usize> {
    let size = rustix::termios::tcgetwinsize(io::stdout()).ok()?;
    Some(usize::from(size.ws_col)).filter(|width| *width > 0)
}

/// Escapes terminal control characters in JSON. Outside strings JSON contains only line feeds, which are left alone, so
/// the document's meaning is unchanged.
fn escape_json(json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    for c in json.chars() {
        if c != '\n' && steers(c) {
            // All such characters are in the Basic Multilingual Plane, so one escape each is enough.
            out.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            out.push(c);
        }
    }
    out
}

#[cfg(test)]
pub(crate) mod tests {
    pub(crate) use super::captured;
    use super::*;

    #[test]
    fn json_escapes_control_characters_losslessly() {
        let hostile = "a\u{1b}[2J\u{9b}31m\u{7f}\u{202e}\n\"ä";
        let (mut output, results, _) = captured(Format::Json);
        output.show(&vec![hostile], |_, _| Vec::new()).unwrap();
        let text = results.text();
        assert!(!text.chars().any(|c| c != '\n' && steers(c)), "{text:?}");
        assert_eq!(serde_json::from_str::<Vec<String>>(&text).unwrap(), [hostile]);
    }

    #[test]
    fn messages_are_sanitised_to_one_line() {
        let (mut output, results, messages) = captured(Format::Table);
        output.message("no\nnode `\u{1b}c`");
        assert_eq!(
            (results.text().as_str(), messages.text().as_str()),
            ("", "quorate: no node `\\u{1b}c`\n")
        );
    }

    #[test]
    fn recognises_closed_pipe() {
        let pipe = anyhow::Error::new(io::Error::from(io::ErrorKind::BrokenPipe)).context("failed to write");
        assert!(is_closed_pipe(&pipe));
        assert!(!is_closed_pipe(&anyhow::anyhow!("broken pipe")));
    }
}
