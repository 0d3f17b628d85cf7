//! A recursive descent parser. This file has the token cursor; the grammar is in `stages` and `metric`.

mod lexer;
mod metric;
mod stages;

use crate::pipeline::line_filter::LineRegex;
use crate::units::excerpt;
use crate::{LogQuery, Query, Selector};
use lexer::{Kind, Token};
use quorate_promql::{Error, QUERY_BYTES_MAX};
use quorate_regexp::{Pattern, Usage};
use regex::Regex;

/// The most bytes of a query outside the lists of values in its label matchers.
const UNLISTED_BYTES_MAX: usize = 64 << 10;
const DEPTH_MAX: usize = 64;
/// Limits of one regex: its source outside lists, its Unicode classes, which expand before any other limit applies.
const REGEX_SOURCE_BYTES_MAX: usize = 16 << 10;
const REGEX_CLASSES_MAX: usize = 64;
/// Size classes of compiled regexes, and the total for one query.
const REGEX_BYTES: [usize; 3] = [64 << 10, 2 << 20, 8 << 20];
/// Only lists of values and character classes may need the last class.
const REGEX_UNLISTED_BYTES_MAX: usize = REGEX_BYTES[1];
const REGEX_TOTAL_BYTES_MAX: usize = 16 << 20;

struct SyntaxError {
    /// The byte offset.
    at: usize,
    message: String,
}

type Parsed<T> = Result<T, SyntaxError>;

pub(crate) fn query(text: &str, is_valid_regex: fn(&str) -> bool) -> Result<Query, Error> {
    parse(text, |parser| {
        parser.is_valid_regex = is_valid_regex;
        let is_logs =
            parser.tokens.iter().find(|token| token.text != "(").is_some_and(|token| token.text == "{");
        if !is_logs {
            return parser.metric_query().map(Query::Metric);
        }

        let pipeline = parser.log_query()?;
        match parser.peek().text {
            "[" => {
                Err(parser
                    .error("a range needs a function around it, such as rate(...) or count_over_time(...)"))
            }
            _ => Ok(Query::Logs(LogQuery { text: parser.formatted(), pipeline })),
        }
    })
}

pub(crate) fn selector(text: &str) -> Result<Selector, Error> {
    parse(text, Parser::selector)
}

/// Quotes a string for LogQL and PromQL, which both accept JSON's escapes.
pub(crate) fn quote(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn parse<'a, T>(text: &'a str, rule: impl FnOnce(&mut Parser<'a>) -> Parsed<T>) -> Result<T, Error> {
    if text.len() > QUERY_BYTES_MAX {
        return Err(Error::Parse(format!(
            "parse error: the query has {} bytes, limit {QUERY_BYTES_MAX}",
            text.len()
        )));
    }

    let parsed = lexer::tokens(text).and_then(|tokens| {
        let check_length = |list_bytes: usize| match text.len() - list_bytes {
            ..=UNLISTED_BYTES_MAX => Ok(()),
            _ => {
                let message =
                    format!("query too long: limit {UNLISTED_BYTES_MAX} bytes outside lists of values");
                Err(SyntaxError { at: 0, message })
            }
        };

        // Which patterns are lists is known only after parsing.
        let patterns = tokens.windows(2).filter(|pair| matches!(pair[0].text, "=~" | "!~"));
        check_length(patterns.map(|pair| pair[1].text.len()).sum())?;

        let (regex_bytes, list_bytes, aggregations) = Default::default();
        let mut parser = Parser {
            tokens,
            next: 0,
            depth: 0,
            regex_bytes,
            list_bytes,
            aggregations,
            is_valid_regex: |_| false,
        };
        let result = rule(&mut parser)?;
        check_length(parser.list_bytes)?;

        if parser.peek().kind == Kind::End {
            Ok(result)
        } else {
            Err(parser.unexpected("the end of the query"))
        }
    });

    parsed.map_err(|SyntaxError { at, message }| {
        let before = text.get(..at).unwrap_or(text);
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        Error::Parse(format!("parse error at line {line}, col {column}: {message}"))
    })
}

struct Parser<'a> {
    /// Ends with `Kind::End`, which `next` never passes.
    tokens: Vec<Token<'a>>,
    next: usize,
    depth: usize,
    regex_bytes: usize,
    /// The query text that lists of values take.
    list_bytes: usize,
    aggregations: Vec<crate::metric::RangeAggregation>,
    /// Whether a source is known to compile.
    is_valid_regex: fn(&str) -> bool,
}

impl<'a> Parser<'a> {
    fn peek(&self) -> &Token<'a> {
        self.ahead(0)
    }

    fn ahead(&self, count: usize) -> &Token<'a> {
        &self.tokens[(self.next + count).min(self.tokens.len() - 1)]
    }

    fn advance(&mut self) -> &'a str {
        let text = self.peek().text;
        self.next = (self.next + 1).min(self.tokens.len() - 1);
        text
    }

    /// Whether the next token is this symbol or keyword. Keywords ignore case.
    fn is(&self, text: &str) -> bool {
        self.peek().text.eq_ignore_ascii_case(text)
    }

    fn take(&mut self, text: &str) -> bool {
        self.take_any(&[text]).is_some()
    }

    fn take_any<'t>(&mut self, texts: &[&'t str]) -> Option<&'t str> {
        let found = texts.iter().find(|text| self.is(text))?;
        self.advance();
        Some(found)
    }

    fn expect(&mut self, text: &str) -> Parsed<()> {
        if self.take(text) { Ok(()) } else { Err(self.unexpected(&format!("`{text}`"))) }
    }

    /// Formats the next token without a space before it.
    fn attach(&mut self) -> &mut Self {
        self.tokens[self.next].is_attached = true;
        self
    }

    fn name(&mut self) -> Parsed<String> {
        match self.peek().kind {
            Kind::Word => Ok(self.advance().to_owned()),
            _ => Err(self.unexpected("a label name")),
        }
    }

    fn string(&mut self) -> Parsed<String> {
        self.string_as(|text| Ok(text.to_owned()))
    }

    /// Converts the next string. An error points at it.
    fn string_as<T>(&mut self, convert: impl FnOnce(&str) -> Result<T, String>) -> Parsed<T> {
        let Kind::String(text) = &self.peek().kind else { return Err(self.unexpected("a quoted string")) };
        let value = convert(text).map_err(|message| self.error(message))?;
        self.advance();
        Ok(value)
    }

    /// Compiles the next string as a Go regex.
    fn regex(&mut self, usage: Usage) -> Parsed<(String, Regex)> {
        let mut total_bytes = self.regex_bytes;
        let quoted_bytes = self.peek().text.len();
        let (source, (regex, unlisted_bytes)) =
            self.string_as(|source| Ok((source.to_owned(), compile(source, usage, &mut total_bytes)?)))?;
        self.regex_bytes = total_bytes;
        self.list_bytes += quoted_bytes.saturating_sub(unlisted_bytes);
        Ok((source, regex))
    }

    fn line_regex(&mut self) -> Parsed<LineRegex> {
        let is_valid = matches!(&self.peek().kind, Kind::String(source) if (self.is_valid_regex)(source));
        if !is_valid || self.regex_bytes >= REGEX_TOTAL_BYTES_MAX {
            return self.regex(Usage::Search).map(|(_, regex)| LineRegex::compiled(regex));
        }
        self.regex_bytes += REGEX_BYTES[0];
        self.string_as(|source| Ok(LineRegex::lazy(Pattern::parse(source, Usage::Search)?.as_str())))
    }

    /// One or more items with commas between them.
    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// Applies a rule that may recurse.
    fn nested<T>(&mut self, rule: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        if self.depth == DEPTH_MAX {
            return Err(self.error(format!("the query nests deeper than {DEPTH_MAX}")));
        }
        self.depth += 1;
        let result = rule(self);
        self.depth -= 1;
        result
    }

    fn error(&self, message: impl Into<String>) -> SyntaxError {
        SyntaxError { at: self.peek().at, message: message.into() }
    }

    fn unexpected(&self, expected: &str) -> SyntaxError {
        let found = match self.peek() {
            Token { kind: Kind::End, .. } => "end of query".to_owned(),
            Token { kind: Kind::String(text), .. } => format!("string {:?}", excerpt(text)),
            token => format!("`{}`", excerpt(token.text)),
        };
        self.error(format!("syntax error: unexpected {found}, expecting {expected}"))
    }

    /// The query on one line, with standard spacing and without comments.
    fn formatted(&self) -> String {
        let mut out = String::new();
        let mut previous = "(";
        for token in &self.tokens {
            let is_attached = token.is_attached || matches!(token.text, ")" | "}" | "[" | "]" | "," | "");
            if !is_attached && !matches!(previous, "(" | "{" | "[") {
                out.push(' ');
            }
            out.push_str(token.text);
            previous = token.text;
        }
        out
    }
}

/// Returns the regex, and how much of its source is outside lists of values.
fn compile(source: &str, usage: Usage, total_bytes: &mut usize) -> Result<(Regex, usize), String> {
    let invalid = |cause: &str| format!("invalid regex {:?}: {cause}", excerpt(source));
    let pattern = Pattern::parse(source, usage).map_err(|cause| invalid(&cause))?;
    let unlisted_bytes = source.len() - pattern.list_bytes();
    let classes = source.matches("\\p").count() + source.matches("\\P").count();
    if unlisted_bytes > REGEX_SOURCE_BYTES_MAX || classes > REGEX_CLASSES_MAX {
        let limits =
            format!("the limits are {REGEX_SOURCE_BYTES_MAX} bytes and {REGEX_CLASSES_MAX} Unicode classes");
        return Err(invalid(&limits));
    }

    for bytes_max in REGEX_BYTES {
        if bytes_max > REGEX_UNLISTED_BYTES_MAX && !pattern.is_fast_within(REGEX_UNLISTED_BYTES_MAX) {
            break;
        }
        *total_bytes += bytes_max;
        if *total_bytes > REGEX_TOTAL_BYTES_MAX {
            return Err("the query has too many regular expressions".to_owned());
        }
        match pattern.compile(bytes_max) {
            Ok(regex) => return Ok((regex, unlisted_bytes)),
            Err(regex::Error::CompiledTooBig(_)) => {}
            Err(error) => return Err(invalid(&quorate_regexp::cause(&error))),
        }
    }

    Err(invalid("it is too large; use fewer or smaller repetitions"))
}
