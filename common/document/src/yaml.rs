//! Event-based YAML parsing with size limits, as lenient as the Go library that Prometheus uses.
//!
//! An alias counts as the size of its expansion.

use super::{DEPTH_MAX, DocumentError, Documents, FILE_BYTES_MAX, Node, Place, Value};
use granit_parser::{ErrorKind, Event, Marker, Parser, ScalarStyle, ScanError};
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

/// Most text that aliases may repeat. Each repetition is parsed again as an expression or a template.
const REPEATED_BYTES_MAX: usize = FILE_BYTES_MAX as usize;
/// Most text that is parsed again after repairs.
const REPARSED_BYTES_MAX: usize = 16 << 20;

/// Parses the documents of a text, up to the first error.
pub(crate) fn read(text: &str, nodes_max: usize) -> Documents {
    let mut text = Cow::Borrowed(text);
    let mut reparsed_bytes = 0;
    loop {
        let mut builder = Builder { nodes_max, ..Builder::default() };
        let mut repaired = None;
        let options = granit_parser::options! { block_scalar_eof_without_line_feed: true };
        let parsed = Parser::new_from_str_with_options(&text, options).try_for_each(|event| {
            let (event, span) = event.map_err(|error| {
                repaired = repair(&text, &error);
                DocumentError { place: place(error.marker()), message: describe(&text, &error) }
            })?;
            let place = place(&span.start);
            builder.take(event, place).map_err(|message| DocumentError { place, message })
        });

        reparsed_bytes += text.len();
        match repaired {
            Some(repaired) if reparsed_bytes <= REPARSED_BYTES_MAX => text = repaired.into(),
            _ => return Documents { roots: builder.roots, errors: parsed.err().into_iter().collect() },
        }
    }
}

/// Text copied from a web page often has spaces or line breaks that are none to YAML, and that editors do not show.
fn describe(text: &str, error: &ScanError) -> String {
    let near = (1..).zip(text.lines()).skip(error.marker().line().saturating_sub(2)).take(2);
    let odd = |(number, line): (usize, &str)| {
        Some((number, line.chars().find(|c| c.is_whitespace() && !c.is_ascii())?))
    };
    match near.filter_map(odd).last() {
        Some((number, c)) => {
            format!("{}; line {number} has U+{:04X}, use an ordinary space", error.info(), u32::from(c))
        }
        None => error.info(),
    }
}

/// Rewrites what YAML forbids and Go accepts: a comment without a space before it, and `\'` between double quotes.
fn repair(text: &str, error: &ScanError) -> Option<String> {
    let (before, rest) = text.split_at(text.char_indices().nth(error.marker().index())?.0);
    match error.kind() {
        ErrorKind::CommentNotSeparated if rest.starts_with('#') => Some(format!("{before} {rest}")),
        ErrorKind::UnknownQuotedScalarEscape => {
            let mut scalar = String::from('"');
            let mut chars = rest.strip_prefix('"')?.chars();
            while let Some(c) = chars.next().filter(|c| *c != '"') {
                match if c == '\\' { chars.next() } else { None } {
                    Some('\'') => scalar.push('\''),
                    escaped => scalar.extend([c].into_iter().chain(escaped)),
                }
            }
            Some(format!("{before}{scalar}\"{}", chars.as_str()))
                .filter(|repaired| repaired.len() < text.len())
        }
        _ => None,
    }
}

fn place(marker: &Marker) -> Place {
    let number = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    Place { line: number(marker.line()), column: number(marker.col() + 1) }
}

#[derive(Default)]
struct Builder {
    /// The finished documents.
    roots: Vec<Node>,
    /// The root of the current document.
    root: Option<Node>,
    /// Open lists and tables, outermost first.
    open: Vec<Open>,
    /// Anchored nodes, each with its value count.
    anchors: HashMap<usize, (Node, usize)>,
    nodes: usize,
    nodes_max: usize,
    repeated_bytes: usize,
}

struct Open {
    place: Place,
    anchor: usize,
    is_table: bool,
    /// For a table, alternating keys and values.
    inside: Vec<Node>,
    /// The value count when this node was opened.
    before: usize,
}

impl Builder {
    fn take(&mut self, event: Event<'_>, place: Place) -> Result<(), String> {
        match event {
            Event::Scalar { value: text, style, anchor_id: anchor, tag, .. } => {
                let is_plain = matches!(style, ScalarStyle::Plain { .. })
                    && tag.is_none_or(|tag| tag.core_suffix() != Some("str"));
                let is_nothing = is_plain && matches!(&*text, "" | "~" | "null" | "Null" | "NULL");
                let value = if is_nothing { Value::Nothing } else { Value::Scalar((&*text).into()) };
                self.put(Node { place, value }, anchor, 1)
            }
            Event::Alias { anchor_id: anchor, .. } => {
                let (node, nodes) =
                    self.anchors.get(&anchor).cloned().ok_or("an alias refers to its own parent")?;
                if self.open.len() + depth(&node) > DEPTH_MAX {
                    return Err(format!("nests deeper than {DEPTH_MAX}"));
                }
                self.repeated_bytes += text_bytes(&node);
                if self.repeated_bytes > REPEATED_BYTES_MAX {
                    return Err(format!(
                        "aliases repeat more than {REPEATED_BYTES_MAX} bytes; split the file"
                    ));
                }
                self.put(node, 0, nodes)
            }
            Event::SequenceStart { anchor_id, .. } => self.open(place, anchor_id, false),
            Event::MappingStart { anchor_id, .. } => self.open(place, anchor_id, true),
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => self.close(),
            Event::DocumentEnd { .. } => {
                self.roots.extend(self.root.take());
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn open(&mut self, place: Place, anchor: usize, is_table: bool) -> Result<(), String> {
        if self.open.len() == DEPTH_MAX {
            return Err(format!("nests deeper than {DEPTH_MAX}"));
        }
        self.open.push(Open { place, anchor, is_table, inside: Vec::new(), before: self.nodes });
        Ok(())
    }

    fn close(&mut self) -> Result<(), String> {
        let Some(Open { place, anchor, is_table, inside, before }) = self.open.pop() else { return Ok(()) };
        let value =
            if is_table { Value::Table(merged(pairs(inside))?.into()) } else { Value::List(inside.into()) };
        // The children are already counted.
        let nodes = self.nodes - before;
        self.nodes = before;
        self.put(Node { place, value }, anchor, nodes + 1)
    }

    fn put(&mut self, node: Node, anchor: usize, nodes: usize) -> Result<(), String> {
        self.nodes += nodes;
        if self.nodes > self.nodes_max {
            return Err(format!("more than {} values after expanding aliases", self.nodes_max));
        }
        if anchor > 0 {
            self.anchors.insert(anchor, (node.clone(), nodes));
        }
        match self.open.last_mut() {
            Some(open) => open.inside.push(node),
            None => self.root = Some(node),
        }
        Ok(())
    }
}

fn depth(node: &Node) -> usize {
    match &node.value {
        Value::Nothing | Value::Scalar(_) => 0,
        Value::List(nodes) => 1 + nodes.iter().map(depth).max().unwrap_or(0),
        Value::Table(pairs) => {
            1 + pairs.iter().map(|(key, value)| depth(key).max(depth(value))).max().unwrap_or(0)
        }
    }
}

fn text_bytes(node: &Node) -> usize {
    match &node.value {
        Value::Nothing => 0,
        Value::Scalar(text) => text.len(),
        Value::List(nodes) => nodes.iter().map(text_bytes).sum(),
        Value::Table(pairs) => pairs.iter().map(|(key, value)| text_bytes(key) + text_bytes(value)).sum(),
    }
}

fn pairs(inside: Vec<Node>) -> Vec<(Node, Node)> {
    let mut nodes = inside.into_iter();
    std::iter::from_fn(|| Some((nodes.next()?, nodes.next()?))).collect()
}

/// Applies merge keys: `<<: *one` or `<<: [*one, *two]` supplies the keys that a table does not set. The first wins.
fn merged(pairs: Vec<(Node, Node)>) -> Result<Vec<(Node, Node)>, String> {
    let name = |key: &Node| if let Value::Scalar(text) = &key.value { Some(text.clone()) } else { None };
    let (merges, mut own): (Vec<_>, Vec<_>) =
        pairs.into_iter().partition(|(key, _)| name(key).as_deref() == Some("<<"));
    if merges.is_empty() {
        return Ok(own);
    }

    let mut known: HashSet<_> = own.iter().map(|(key, _)| name(key)).collect();
    for (_, from) in &merges {
        for table in
            if let Value::List(tables) = &from.value { &**tables } else { std::slice::from_ref(from) }
        {
            let Value::Table(given) = &table.value else {
                return Err(format!("`<<` at {}: expected a table, got {}", from.place, table.value.kind()));
            };
            own.extend(given.iter().filter(|(key, _)| known.insert(name(key))).cloned());
        }
    }
    Ok(own)
}
