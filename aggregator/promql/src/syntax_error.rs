//! Locates syntax errors, as in `1:5: parse error: …`. The parser reports no position.
//!
//! ```text
//!               ┌ operator, bracket, comma ◄┐
//!   begin ──► operand ── number, selector ──► after ── end of input ──► no error found
//! ```
//!
//! Walks the tokens of a rejected query, without a tree or recursion. The first unexpected token is the error. If there
//! is none, it is a type error, and the position is derived from the parser's message.

use crate::span::{self, position};

/// The parser's generic error message.
const WORDLESS: &str = "invalid promql query";
/// Aggregation operators.
const FOLDS: [&str; 14] = [
    "sum",
    "avg",
    "count",
    "min",
    "max",
    "group",
    "stddev",
    "stdvar",
    "topk",
    "bottomk",
    "count_values",
    "quantile",
    "limitk",
    "limit_ratio",
];
const SIGNS: [&str; 14] = ["+", "-", "*", "/", "%", "^", "==", "!=", "<=", ">=", "<", ">", "=~", "!~"];
const COMPARISONS: [&str; 6] = ["==", "!=", "<=", ">=", "<", ">"];
const NOT_ZERO: [char; 9] = ['1', '2', '3', '4', '5', '6', '7', '8', '9'];
const JOINING_WORDS: [&str; 4] = ["and", "or", "unless", "atan2"];

/// Adds a position to the parser's message, and replaces a generic message with a specific one.
pub(crate) fn describe(text: &str, reason: &str) -> String {
    let (at, reason) = match Walk::new(text).walk() {
        Err(Fault { at, what }) if reason == WORDLESS => (at, what),
        Err(Fault { at, .. }) => (at, reason.to_owned()),
        Ok(()) => (named(text, reason), reason.to_owned()),
    };
    format!("{}: parse error: {reason}", position(text, at))
}

/// The offset of the first token that the parser's message could refer to.
fn named(text: &str, reason: &str) -> usize {
    let all: Vec<(usize, &str)> = tokens(text).collect();
    let pairs = || all.iter().zip(all.iter().skip(1));
    let first = |is_it: &dyn Fn(&str) -> bool| all.iter().find(|(_, token)| is_it(token)).map(|(at, _)| *at);
    let last_word = reason.rsplit(' ').next().unwrap_or_default();
    let found = match reason {
        _ if reason.starts_with("expected type vector in aggregation") => {
            span::arguments_of(text, &FOLDS).pop()
        }
        _ if reason.contains("in aggregation expression") => {
            span::arguments_of(text, &FOLDS).first().copied()
        }
        _ if reason.contains("must use BOOL") => first(&|token| COMPARISONS.contains(&token)),
        _ if reason.starts_with("bool modifier") => {
            pairs().find(|(_, (_, next))| next.eq_ignore_ascii_case("bool")).map(|((at, _), _)| *at)
        }
        _ if reason.starts_with("ranges only") => pairs()
            .find(|((_, own), (_, next))| matches!(*own, "]" | ")") && *next == "[")
            .map(|(_, (at, _))| *at),
        _ if reason.starts_with("duration must") => first(&|token| {
            is_number(token) && token.ends_with(char::is_alphabetic) && !token.contains(NOT_ZERO)
        }),
        _ if reason.starts_with("bad number") => first(&|token| token.starts_with(last_word)),
        _ => first_quoted(text, reason),
    };
    found.unwrap_or(0)
}

/// The offset of the word that a message quotes, or of its first argument for an argument type error. An error about an
/// operator refers to the whole expression.
fn first_quoted(text: &str, reason: &str) -> Option<usize> {
    let name = reason.split('\'').nth(1).filter(|name| !JOINING_WORDS.contains(name))?;
    if reason.starts_with("expected type") {
        return span::arguments_of(text, &[name]).first().copied();
    }
    let mut tokens = tokens(text);
    tokens.find(|(_, token)| token.eq_ignore_ascii_case(name)).map(|(at, _)| at)
}

/// An unexpected token.
struct Fault {
    at: usize,
    what: String,
}

/// An open parenthesis.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Open {
    /// Around an expression.
    Group,
    /// Around arguments. An aggregation's arguments may be followed by a grouping clause.
    Arguments { is_fold: bool },
}

struct Walk<'a> {
    text: &'a str,
    tokens: Vec<(usize, &'a str)>,
    next: usize,
    open: Vec<Open>,
}

type Walked = Result<(), Fault>;

impl<'a> Walk<'a> {
    fn new(text: &'a str) -> Walk<'a> {
        Walk { text, tokens: tokens(text).collect(), next: 0, open: Vec::new() }
    }

    /// The next token; empty at the end.
    fn peek(&self) -> &'a str {
        self.tokens.get(self.next).map_or("", |(_, token)| token)
    }

    fn is_word(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.peek().eq_ignore_ascii_case(word))
    }

    fn take(&mut self, words: &[&str]) -> bool {
        let is_next = self.is_word(words);
        self.next += usize::from(is_next);
        is_next
    }

    /// Reports the next token as unexpected.
    fn stumble(&self, expected: &str) -> Walked {
        let at = self.tokens.get(self.next).map_or(self.text.len(), |(at, _)| *at);
        let what = match self.peek() {
            "" if !self.open.is_empty() => "unclosed left parenthesis".to_owned(),
            "" => format!("unexpected end of input, expected {expected}"),
            token => format!("unexpected {token:?}, expected {expected}"),
        };
        Err(Fault { at, what })
    }

    fn expect(&mut self, is_it: impl Fn(&str) -> bool, expected: &str) -> Walked {
        if !is_it(self.peek()) {
            return self.stumble(expected);
        }
        self.next += 1;
        Ok(())
    }

    fn walk(&mut self) -> Walked {
        loop {
            if !self.operand()? {
                continue;
            }
            while !self.after()? {
                if self.next >= self.tokens.len() {
                    return if self.open.is_empty() { Ok(()) } else { self.stumble("\")\"") };
                }
            }
        }
    }

    /// Consumes an operand. Returns false if it only opened a parenthesis.
    fn operand(&mut self) -> Result<bool, Fault> {
        while self.take(&["+", "-"]) {}
        let token = self.peek();
        if token == "{" {
            return self.matchers().map(|()| true);
        }

        if self.take(&["("]) {
            self.open.push(Open::Group);
            return Ok(false);
        }

        if !(is_number(token) || is_text(token) || is_name(token)) || self.is_word(&JOINING_WORDS) {
            return self.stumble("an expression").map(|()| true);
        }

        let is_fold = self.take(&FOLDS);
        self.next += usize::from(!is_fold);

        if is_fold && self.take(&["by", "without"]) {
            self.labels()?;
        }

        if is_name(token) && self.take(&["("]) {
            self.open.push(Open::Arguments { is_fold });
            return Ok(self.peek() == ")");
        }

        match self.peek() {
            "{" if is_name(token) => self.matchers().map(|()| true),
            _ => Ok(true),
        }
    }

    /// Consumes what may follow an operand. Returns true if another operand must follow.
    fn after(&mut self) -> Result<bool, Fault> {
        if self.take(&["["]) {
            return self.range().map(|()| false);
        }

        if self.take(&["offset"]) {
            self.take(&["-", "+"]);
            return self.expect(is_number, "a duration").map(|()| false);
        }

        if self.take(&["@"]) {
            return self.moment().map(|()| false);
        }
        if self.take(&SIGNS) || self.take(&JOINING_WORDS) {
            return self.matching().map(|()| true);
        }

        match (self.peek(), self.open.last().copied()) {
            (")", Some(open)) => {
                self.next += 1;
                self.open.pop();
                if open == (Open::Arguments { is_fold: true }) && self.take(&["by", "without"]) {
                    self.labels()?;
                }
                Ok(false)
            }
            (",", Some(Open::Arguments { .. })) => {
                self.next += 1;
                Ok(true)
            }
            ("", _) if self.next >= self.tokens.len() => Ok(false),
            _ => self.stumble("an operator or end of input").map(|()| false),
        }
    }

    /// Consumes an operator's matching modifiers.
    fn matching(&mut self) -> Walked {
        self.take(&["bool"]);
        if self.take(&["on", "ignoring"]) {
            self.labels()?;
            // An expression in parentheses may follow as well.
            if self.take(&["group_left", "group_right"]) && self.peek() == "(" {
                let before = self.next;
                if self.labels().is_err() {
                    self.next = before;
                }
            }
        }
        Ok(())
    }

    fn labels(&mut self) -> Walked {
        self.expect(|token| token == "(", "\"(\"")?;
        while !self.take(&[")"]) {
            self.expect(|token| is_name(token) || is_text(token), "a label name")?;
            if self.peek() != ")" {
                self.expect(|token| token == ",", "\",\" or \")\"")?;
            }
        }
        Ok(())
    }

    fn matchers(&mut self) -> Walked {
        self.next += 1;
        while !self.take(&["}"]) {
            self.expect(|token| is_name(token) || is_text(token), "a label name or \"}\"")?;
            if !matches!(self.peek(), "," | "}") {
                self.expect(|token| matches!(token, "=" | "!=" | "=~" | "!~"), "=, !=, =~ or !~")?;
                self.expect(is_text, "a quoted string")?;
            }
            if self.peek() != "}" && !self.take(&["or"]) {
                self.expect(|token| token == ",", "\",\" or \"}\"")?;
            }
        }
        Ok(())
    }

    fn range(&mut self) -> Walked {
        self.expect(is_number, "a duration")?;
        if self.take(&[":"]) && self.peek() != "]" {
            self.expect(is_number, "a duration")?;
        }
        self.expect(|token| token == "]", "\"]\"")
    }

    fn moment(&mut self) -> Walked {
        if self.take(&["start", "end"]) {
            self.expect(|token| token == "(", "\"(\"")?;
            return self.expect(|token| token == ")", "\")\"");
        }
        self.take(&["-", "+"]);
        self.expect(is_number, "a time, start() or end()")
    }
}

fn is_number(token: &str) -> bool {
    let is_word = ["inf", "nan"].iter().any(|word| token.eq_ignore_ascii_case(word));
    is_word || token.trim_start_matches('.').starts_with(|c: char| c.is_ascii_digit())
}

/// Whether a token is a terminated string.
fn is_text(token: &str) -> bool {
    let quote = token.chars().next().filter(|quote| matches!(quote, '"' | '\'' | '`'));
    token.len() > 1 && quote.is_some_and(|quote| token.ends_with(quote))
}

fn is_name(token: &str) -> bool {
    token.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_' || c == ':') && token != ":"
}

/// All tokens except whitespace and comments, with their offsets.
fn tokens(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let all = span::tokens(text);
    all.filter(|(_, token)| !token.starts_with(|c: char| c.is_ascii_whitespace() || c == '#'))
}

#[cfg(test)]
mod tests {
    use crate::parse::Query;

    #[test]
    fn reports_error_positions() {
        for (text, expect) in [
            ("", "1:1: parse error: no expression found in input"),
            ("((", "1:3: parse error: unclosed left parenthesis"),
            ("1 +", "1:4: parse error: unexpected end of input, expected an expression"),
            ("1 + )", "1:5: parse error: unexpected right parenthesis ')'"),
            ("a b", "1:3: parse error: unexpected \"b\", expected an operator or end of input"),
            ("a{b=c}", "1:5: parse error: unexpected identifier 'c' in label matching, expected string"),
            ("a{", "1:3: parse error: unexpected end of input inside braces"),
            ("a{b=\"c}", "1:5: parse error: unterminated quoted string \""),
            ("sum(\n  a,, b)", "2:5: parse error: trailing commas not allowed in function call args"),
            ("a[5m", "1:5: parse error: unexpected end of input inside brackets"),
            ("1 + nothing(a)", "1:5: parse error: unknown function with name 'nothing'"),
            ("1 + abs()", "1:5: parse error: expected 1 argument(s) in call to 'abs', got 0"),
            ("1 + rate(a)", "1:10: parse error: expected type matrix in call to function 'rate', got vector"),
            ("1 + sum(1)", "1:9: parse error: expected type vector in aggregation expression, got scalar"),
            (
                "topk(\"a\", b)",
                "1:6: parse error: expected type scalar in aggregation expression, got string",
            ),
            ("1 == 2", "1:3: parse error: comparisons between scalars must use BOOL modifier"),
            ("1 + bool 2", "1:3: parse error: bool modifier can only be used on comparison operators"),
            ("a[5m][5m]", "1:6: parse error: ranges only allowed for vector selectors"),
            ("a[0s]", "1:3: parse error: duration must be greater than 0"),
            ("a and 1", "1:1: parse error: set operator 'and' not allowed in binary scalar expression"),
            ("a{b=~\"(\"}", "1:6: parse error: invalid regular expression \"(\": unclosed group"),
            ("a[5x]", "1:3: parse error: bad number or duration syntax: 5x"),
            ("a * on (b group_left c", "1:11: parse error: unclosed left parenthesis"),
            ("a offset b", "1:10: parse error: unexpected \"b\", expected a duration"),
            ("a @ b", "1:5: parse error: unexpected \"b\", expected a time, start() or end()"),
        ] {
            assert_eq!(Query::parse(text).unwrap_err().to_string(), expect, "{text}");
        }
    }

    #[test]
    fn terminates_on_any_input() {
        let text = "sum by (é, b) (rate(x{c=~\"d€\",'e'!=`f`}[5m:] offset -1m)) é / on (a) group_left (y @ end()) # ü\n\0 € \\ ]";
        for (from, _) in text.char_indices() {
            for (to, _) in text.char_indices().filter(|(to, _)| *to >= from) {
                let message = super::describe(&text[from..to], "invalid promql query");
                assert!(message.contains(": parse error: "), "{message}");
            }
        }
    }

    #[test]
    fn accepts_valid_queries() {
        for text in [
            "-sum by (a, b) (rate(x{c=~\"d\",\"e\"!='f'}[5m:] offset -1m)) / on (a) group_left () (y @ end()) # z",
            "sum(x) without (a) > bool 1.5e-3 or on () vector(Inf) and ignoring (b,) {__name__=`c` or d!~\"e\"}",
            "topk(2, (x offset 1h30m @ 1.5)) atan2 time() ^ - +1 + .5 * 0x1F == bool a:b",
            "x * on (a) group_right (y + 1) * \"\"",
        ] {
            assert!(super::Walk::new(text).walk().is_ok(), "{text}");
        }
    }
}
