//! Source positions of calls and aggregations, for messages. The parser does not record them.
//!
//! Source order equals pre-order in the tree: the n-th call of a name is the n-th occurrence of that word followed by
//! an opening parenthesis.

use crate::parse::children;
use promql_parser::parser::Expr;
use std::collections::HashMap;

/// Source positions by node address. Nodes are boxed, so addresses are stable while the query lives.
#[derive(Debug, Default)]
pub struct Spans {
    /// For each call, its start and the starts of its arguments.
    calls: HashMap<usize, (String, Vec<String>)>,
}

impl Spans {
    /// Where an argument of a call or an aggregation starts, as `line:column`.
    pub fn argument(&self, expr: &Expr, at: usize) -> &str {
        self.calls.get(&key(expr)).and_then(|(_, places)| places.get(at)).map_or("1:1", String::as_str)
    }

    /// Where a call or an aggregation starts.
    pub fn call(&self, expr: &Expr) -> &str {
        self.calls.get(&key(expr)).map_or("1:1", |(start, _)| start.as_str())
    }
}

/// Identifies a call by the address of its first child: the root may move with its query, but children do not.
fn key(expr: &Expr) -> usize {
    children(expr).first().map_or(0, |first| std::ptr::from_ref(*first) as usize)
}

/// Finds all calls and aggregations.
pub(crate) fn locate(text: &str, expr: &Expr) -> Spans {
    let words = words(text);
    let lines = Lines::of(text);
    let mut spans = Spans::default();
    let mut next = HashMap::new();
    let mut open = vec![expr];
    while let Some(expr) = open.pop() {
        open.extend(children(expr).into_iter().rev());
        let name = match expr {
            Expr::Call(call) => call.func.name.to_owned(),
            Expr::Aggregate(aggregate) => aggregate.op.to_string(),
            _ => continue,
        };

        // A query may have thousands of calls, so resume after the previous call of the same name.
        let from = next.get(&name).copied().unwrap_or(0);
        let mut behind = words.iter().enumerate().skip(from);
        if let Some((at, word)) = behind.find(|(_, word)| word.text.eq_ignore_ascii_case(&name)) {
            next.insert(name, at + 1);
            let places = word.arguments.iter().map(|offset| lines.position(*offset)).collect();
            spans.calls.insert(key(expr), (lines.position(word.start), places));
        }
    }
    spans
}

/// Line and column of a byte, as `1:5`.
pub(crate) fn position(text: &str, offset: usize) -> String {
    Lines::of(text).position(offset)
}

/// The offsets at which lines start.
struct Lines(Vec<usize>);

impl Lines {
    fn of(text: &str) -> Lines {
        Lines([0].into_iter().chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect())
    }

    fn position(&self, offset: usize) -> String {
        let line = self.0.partition_point(|start| *start <= offset);
        format!("{line}:{}", offset - self.0[line - 1] + 1)
    }
}

/// The name and argument offsets of a call.
struct Word<'a> {
    text: &'a str,
    start: usize,
    arguments: Vec<usize>,
}

/// An open parenthesis.
enum Open {
    /// The arguments of this word.
    Call(usize),
    /// A label list.
    Labels,
    /// Something else.
    Other,
}

/// All calls, with their argument offsets. `sum by (a) (x)` calls `sum`.
fn words(text: &str) -> Vec<Word<'_>> {
    let mut scan = Scan::default();
    let mut at = 0;
    while let Some(byte) = text.as_bytes().get(at).copied() {
        let end = token_end(text, at, byte);
        if !byte.is_ascii_whitespace() && byte != b'#' {
            scan.take(byte, at, text.get(at..end).unwrap_or_default());
        }
        at = end;
    }
    scan.words
}

/// The state of the scan for calls.
#[derive(Default)]
struct Scan<'a> {
    words: Vec<Word<'a>>,
    open: Vec<Open>,
    /// A word that is a call if a parenthesis follows.
    pending: Option<(usize, &'a str)>,
    /// Whether labels in parentheses may follow.
    is_grouping: bool,
    /// The word whose next argument starts with the next token.
    starts: Option<usize>,
}

impl<'a> Scan<'a> {
    fn take(&mut self, byte: u8, at: usize, token: &'a str) {
        let called = self.starts.take().and_then(|word| self.words.get_mut(word));
        if byte != b')'
            && let Some(word) = called
        {
            word.arguments.push(at);
        }
        match (byte, self.open.last()) {
            (b'(', _) => self.open(),
            (b')', _) => drop(self.open.pop()),
            (_, Some(Open::Labels)) => {}
            (b',', Some(Open::Call(word))) => self.starts = Some(*word),
            _ if is_word(byte) => self.word(at, token),
            _ => self.pending = None,
        }
    }

    fn word(&mut self, at: usize, token: &'a str) {
        match token.to_ascii_lowercase().as_str() {
            "by" | "without" => self.is_grouping = true,
            "on" | "ignoring" | "group_left" | "group_right" => {
                self.pending = None;
                self.is_grouping = true;
            }
            _ => self.pending = Some((at, token)),
        }
    }

    fn open(&mut self) {
        let kind = match (std::mem::take(&mut self.is_grouping), self.pending.take()) {
            (true, pending) => {
                self.pending = pending;
                Open::Labels
            }
            (false, Some((start, text))) => {
                self.words.push(Word { text, start, arguments: Vec::new() });
                let word = self.words.len() - 1;
                self.starts = Some(word);
                Open::Call(word)
            }
            (false, None) => Open::Other,
        };
        self.open.push(kind);
    }
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte == b':'
}

/// Whether the token at an offset is the n-th argument of a call of some name, maybe in parentheses.
pub(crate) fn is_argument(text: &str, (name, nth): (&str, usize), at: usize) -> bool {
    words(text).iter().filter(|word| word.text.eq_ignore_ascii_case(name)).any(|word| {
        let before = word.arguments.get(nth).and_then(|start| text.get(*start..at));
        before.is_some_and(|before| before.chars().all(|c| c == '(' || c.is_whitespace()))
    })
}

/// The argument offsets of the first call of any of these names.
pub(crate) fn arguments_of(text: &str, names: &[&str]) -> Vec<usize> {
    let is_called = |word: &Word<'_>| names.iter().any(|name| word.text.eq_ignore_ascii_case(name));
    words(text).into_iter().find(is_called).map(|word| word.arguments).unwrap_or_default()
}

/// All tokens with their offsets, including whitespace and comments.
pub(crate) fn tokens(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut at = 0;
    std::iter::from_fn(move || {
        let byte = text.as_bytes().get(at).copied()?;
        let end = token_end(text, at, byte);
        let start = std::mem::replace(&mut at, end);
        Some((start, text.get(start..at).unwrap_or_default()))
    })
}

/// The end of the token that starts at `at`.
fn token_end(text: &str, at: usize, byte: u8) -> usize {
    let rest = text.as_bytes().get(at..).unwrap_or_default();
    let length = match byte {
        b'#' => rest.iter().position(|byte| matches!(byte, b'\n' | b'\r')).unwrap_or(rest.len()),
        b'"' | b'\'' | b'`' => {
            let mut bytes = rest.iter().enumerate().skip(1);
            loop {
                match bytes.next() {
                    Some((_, b'\\')) if byte != b'`' => drop(bytes.next()),
                    Some((end, own)) if *own == byte => break end + 1,
                    Some(_) => {}
                    None => break rest.len(),
                }
            }
        }
        b'0'..=b'9' | b'.' => number_end(rest),
        b'=' | b'!' | b'<' | b'>' if matches!(rest.get(1), Some(b'=' | b'~')) => 2,
        // The colon of a subquery is a token of its own.
        b':' if !rest.get(1).is_some_and(|next| is_word(*next) && !next.is_ascii_digit()) => 1,
        _ if is_word(byte) => rest.iter().position(|byte| !is_word(*byte)).unwrap_or(rest.len()),
        // A character may have several bytes.
        _ => 1 + rest.iter().skip(1).take_while(|byte| **byte & 0xc0 == 0x80).count(),
    };
    at + length.max(1)
}

/// The length of a number or duration: `1.5e-3`, `0x1f`, `1h30m`.
fn number_end(rest: &[u8]) -> usize {
    let mut before = b'0';
    let is_hex = matches!(rest, [b'0', b'x' | b'X', ..]);
    let is_over = |byte: &u8| {
        let is_exponent = !is_hex && matches!(before, b'e' | b'E') && matches!(byte, b'+' | b'-');
        before = *byte;
        !(byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_') || is_exponent)
    };
    rest.iter().position(is_over).unwrap_or(rest.len())
}

#[cfg(test)]
mod tests {
    use crate::parse::Query;

    #[test]
    fn locates_arguments() {
        for (text, at, expect) in [
            ("rate(x[5m])", 0, "1:6"),
            ("histogram_quantile(0.8, x)", 1, "1:25"),
            ("histogram_quantile (0.8,\n  x)", 1, "2:3"),
            ("sum by (a) (x)", 0, "1:13"),
            ("quantile without (a, b) (2, x)", 0, "1:26"),
            ("label_replace(x, \"a,(\", 'b)', `c`, \"d\")", 2, "1:25"),
        ] {
            let query = Query::parse(text).unwrap();
            assert_eq!(query.spans().argument(query.expr(), at), expect, "{text}");
        }
    }
}
