//! Complexity limits for query text, checked before parsing.
//!
//! The parser builds a tree as deep as the expression nests, with no way to intervene. A few KiB of text could overflow
//! the stack. This module tokenizes by the same rules as the parser's lexer, so that no input can evade the check.

pub use quorate_regexp::compile_translated as compile_pattern;

/// Maximum possible tree depth. Parsing is not recursive, but dropping the tree is.
const LEVELS_MAX: usize = 2_048;
/// Maximum tokens outside braces, strings and comments. The parser visits the whole subtree of each operator.
const WORDS_MAX: usize = 8_192;
/// Maximum quoted strings.
pub(crate) const QUOTED_MAX: usize = 1_024;
/// Maximum compiled regex size, apart from lists of values and character classes.
pub(crate) const PATTERN_BYTES_MAX: usize = 1 << 19;

/// The complexity limit that a query exceeds.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Excess {
    /// The expression could nest too deeply.
    #[error("expression may nest up to {0} levels, limit {LEVELS_MAX}")]
    Levels(usize),
    /// The expression has too many tokens.
    #[error("{0} tokens outside braces and strings, limit {WORDS_MAX}")]
    Words(usize),
    /// Too many quoted strings.
    #[error("too many quoted strings, limit {QUOTED_MAX}")]
    Quoted,
    /// A regex would take too much memory.
    #[error("pattern `{0}` takes more than {PATTERN_BYTES_MAX} bytes of memory")]
    Pattern(String),
}

/// Checks a query that the parser's lexer has accepted.
pub fn check(text: &str) -> Result<(), Excess> {
    let parts = split(text);
    let levels = parts.levels();
    if levels > LEVELS_MAX {
        return Err(Excess::Levels(levels));
    }
    if parts.words > WORDS_MAX {
        return Err(Excess::Words(parts.words));
    }
    if parts.quoted.len() > QUOTED_MAX {
        return Err(Excess::Quoted);
    }
    Ok(())
}

#[derive(Default)]
struct Parts<'a> {
    /// Tokens outside braces, strings and comments.
    words: usize,
    /// The current parenthesis level, and in `open` the enclosing ones.
    inner: Inner,
    open: Vec<Inner>,
    /// Strings, including their quotes.
    quoted: Vec<&'a str>,
}

/// The content of one pair of parentheses.
#[derive(Clone, Copy, Default)]
struct Inner {
    /// Its tokens, which bound the tree levels that they can form.
    own: usize,
    /// The depth of its deepest nested group.
    below: usize,
}

impl Inner {
    /// Returns the enclosing group after this one is closed.
    fn close(self, outer: Inner) -> Inner {
        Inner { below: outer.below.max(1 + self.own + self.below), ..outer }
    }
}

impl Parts<'_> {
    fn word(&mut self) {
        self.words += 1;
        self.inner.own += 1;
    }

    fn open(&mut self) {
        self.words += 1;
        self.open.push(std::mem::take(&mut self.inner));
    }

    fn close(&mut self) {
        self.words += 1;
        if let Some(outer) = self.open.pop() {
            self.inner = self.inner.close(outer);
        }
    }

    /// An upper bound on the tree depth.
    fn levels(&self) -> usize {
        let whole = self.open.iter().rev().fold(self.inner, |inner, outer| inner.close(*outer));
        whole.own + whole.below
    }
}

fn split(text: &str) -> Parts<'_> {
    let mut parts = Parts::default();
    let mut is_inside = false;
    let mut is_word = false;
    let mut bytes = text.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        let was_word = is_word;
        is_word = byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b':' | b'.');

        match byte {
            b'{' => is_inside = true,
            b'}' => is_inside = false,
            b'#' => drop(bytes.by_ref().find(|(_, byte)| matches!(byte, b'\n' | b'\r'))),
            quote @ (b'"' | b'\'' | b'`') => {
                let end = loop {
                    match bytes.next() {
                        // To the lexer a backslash hides a quote of every kind.
                        Some((_, b'\\')) => drop(bytes.next()),
                        Some((end, byte)) if byte == quote => break end + 1,
                        Some(_) => {}
                        None => break text.len(),
                    }
                };
                parts.quoted.extend(text.get(at..end));
            }
            _ if is_inside || byte.is_ascii_whitespace() || was_word && is_word => {}
            b'(' => parts.open(),
            b')' => parts.close(),
            _ => parts.word(),
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_that(text: &str, expect: Result<(), &str>) {
        assert_eq!(
            check(text).map_err(|excess| excess.to_string()),
            expect.map_err(str::to_owned),
            "{text:.80}"
        );
    }

    #[test]
    fn limits_nesting_depth_and_token_count() {
        for deep in
            ["(", "-", "a+", "abs(", "a[1m:", "a or ", "(#{\n", "(#{\r", "'\\'{'+", "`\\`{`+", "\"{\"+"]
        {
            let text = deep.repeat(2500);
            assert!(matches!(check(&text), Err(Excess::Levels(_))), "{deep}");
            assert!(split(&text).levels() >= 2500, "{deep}");
        }
        check_that(&"(".repeat(2048), Ok(()));
        check_that(&"(".repeat(2049), Err("expression may nest up to 2049 levels, limit 2048"));
        check_that(&format!("f({})", "(a+a),".repeat(1300)), Ok(()));
        let wide = format!("f({})", "(a+a),".repeat(1400));
        check_that(&wide, Err("8403 tokens outside braces and strings, limit 8192"));
        check_that(&format!(r#"{{a="{}"}} # {}"#, "-".repeat(5000), "(".repeat(5000)), Ok(()));
    }

    #[test]
    fn finds_strings_like_the_lexer() {
        let quoted = split(r#"a{b="x",c=~'y\'"',d=`z\`"`} # "no" "#).quoted;
        assert_eq!(quoted, [r#""x""#, r#"'y\'"'"#, r#"`z\`"`"#]);
        assert_eq!(split("a{b=\"é\\").quoted, ["\"é\\"], "unterminated");
    }

    #[test]
    fn limits_the_number_of_strings() {
        let many = |count: usize| format!("{{{}}}", vec![r#"a="é""#; count].join(","));
        check_that(&many(1024), Ok(()));
        check_that(&many(1025), Err("too many quoted strings, limit 1024"));
    }
}
