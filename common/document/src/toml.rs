//! TOML parsing with source positions.

use super::{DEPTH_MAX, DocumentError, Node, Place, Value};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// Stack that the parser may use per brace in a malformed file, regardless of the real nesting depth.
const BRACE_BYTES: usize = 6 << 10;
/// Maximum number of braces. A rule with templates has about a dozen.
const BRACES_MAX: usize = 50_000;
/// Base stack size of the parser thread.
const STACK_BYTES: usize = 1 << 20;
/// Maximum number of errors reported per file.
const BROKEN_MAX: usize = 50;

/// Parses a document into its root table.
pub(crate) fn read(text: &str) -> Result<Node, Vec<DocumentError>> {
    let lines = Lines::of(text);
    let start = lines.place(0);
    let braces = text.matches('{').count();
    if braces > BRACES_MAX {
        return Err(vec![DocumentError { place: start, message: format!("more than {BRACES_MAX} braces") }]);
    }

    let run = || parse(text, &lines);
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES + braces * BRACE_BYTES);
    let parsed = std::thread::scope(|scope| thread.spawn_scoped(scope, run).map(|thread| thread.join()));
    match parsed {
        Ok(Ok(parsed)) => parsed,
        Ok(Err(_)) => {
            Err(vec![DocumentError { place: start, message: "the TOML parser panicked".to_owned() }])
        }
        Err(error) => {
            Err(vec![DocumentError { place: start, message: format!("failed to start the parser: {error}") }])
        }
    }
}

fn parse(text: &str, lines: &Lines<'_>) -> Result<Node, Vec<DocumentError>> {
    let (document, errors) = DeTable::parse_recoverable(text);
    if errors.is_empty() {
        return table(document.get_ref(), lines.place(0), lines, 0).map_err(|broken| vec![broken]);
    }

    let broken = |error: &toml::de::Error| DocumentError {
        place: lines.place(error.span().map_or(0, |span| span.start)),
        message: error.message().lines().next().unwrap_or_default().to_owned(),
    };
    let mut all: Vec<DocumentError> = errors.iter().map(broken).collect();

    // Nested unclosed brackets each report the same error at the same position.
    all.dedup();
    all.truncate(BROKEN_MAX);
    Err(all)
}

fn table(table: &DeTable<'_>, place: Place, lines: &Lines<'_>, depth: usize) -> Result<Node, DocumentError> {
    if depth == DEPTH_MAX {
        return Err(DocumentError { place, message: format!("nests deeper than {DEPTH_MAX}") });
    }
    let entry = |(key, value): (&Spanned<std::borrow::Cow<'_, str>>, &Spanned<DeValue<'_>>)| {
        let name = Value::Scalar((&**key.get_ref()).into());
        Ok((Node { place: lines.place(key.span().start), value: name }, node(value, lines, depth + 1)?))
    };
    let entries = table.iter().map(entry).collect::<Result<Vec<_>, DocumentError>>()?;
    Ok(Node { place, value: Value::Table(entries.into()) })
}

fn node(spanned: &Spanned<DeValue<'_>>, lines: &Lines<'_>, depth: usize) -> Result<Node, DocumentError> {
    let place = lines.place(spanned.span().start);
    let text = match spanned.get_ref() {
        DeValue::String(text) => text.to_string(),
        DeValue::Integer(number) => number.to_string(),
        DeValue::Float(number) => number.to_string(),
        DeValue::Boolean(truth) => truth.to_string(),
        DeValue::Datetime(time) => time.to_string(),
        DeValue::Table(inner) => return table(inner, place, lines, depth),
        DeValue::Array(_) if depth == DEPTH_MAX => {
            return Err(DocumentError { place, message: format!("nests deeper than {DEPTH_MAX}") });
        }
        DeValue::Array(items) => {
            let items =
                items.iter().map(|item| node(item, lines, depth + 1)).collect::<Result<Vec<_>, _>>()?;
            return Ok(Node { place, value: Value::List(items.into()) });
        }
    };

    Ok(Node { place, value: Value::Scalar(text.into()) })
}

/// The start offset of each line.
struct Lines<'a> {
    text: &'a str,
    starts: Vec<usize>,
}

impl Lines<'_> {
    fn of(text: &str) -> Lines<'_> {
        let starts = std::iter::once(0).chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect();
        Lines { text, starts }
    }

    fn place(&self, byte: usize) -> Place {
        let line = self.starts.partition_point(|start| *start <= byte);
        let start = line.checked_sub(1).and_then(|line| self.starts.get(line)).copied().unwrap_or(0);
        let column = self.text.get(start..byte).map_or(0, |before| before.chars().count()) + 1;
        let number = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        Place { line: number(line), column: number(column) }
    }
}
