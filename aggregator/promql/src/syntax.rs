//! Runs `promql-parser`, but gives strings and regular expressions the meaning that they have in Prometheus.
//!
//! The parser's lexer reads escapes between backticks, and its grammar compiles matchers in the syntax of the `regex`
//! crate, without a limit. So it sees neither:
//!
//! ```text
//!   x{a=~`\w+`, b='\x41'} ─ rewrite ─► x{a=~"<0>", b="A"} ─ parser ─► tree ─ restore ─► tree with pattern 0
//! ```

use crate::complexity::{self, Excess, QUOTED_MAX};
use crate::pattern::{self, PatternBudget};
use crate::{span, string};
use promql_parser::label::{MatchOp, Matchers};
use promql_parser::parser::{Expr, lexer, parse};
use promql_parser::util::escape_string;
use quorate_regexp::{Pattern, Usage, excerpt};
use regex::Regex;

/// Longest accepted query or selector.
pub const QUERY_BYTES_MAX: usize = 1 << 20;
/// The most of it that may be outside lists of values.
const UNLISTED_BYTES_MAX: usize = 64 << 10;
/// Starts a placeholder. It is a private-use character.
const MARK: char = '\u{e000}';

/// Why a text is not an expression.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SyntaxError {
    /// An error without a known position.
    #[error("{0}")]
    Invalid(String),
    /// An invalid string or pattern at this byte offset.
    #[error("{1}")]
    String(usize, String),
    /// The escapes of the string at this byte offset do not form UTF-8.
    #[error("{1} is not valid UTF-8")]
    NotUtf8(usize, String),
    /// It exceeds a complexity limit.
    #[error(transparent)]
    Excess(#[from] Excess),
}

/// A compiled pattern of a matcher.
struct Compiled {
    source: String,
    regex: Regex,
    list_bytes: usize,
}

/// Parses and type-checks an expression. The tree may be too deep for recursion.
pub fn parse_expr(text: &str, budget: &mut PatternBudget) -> Result<Expr, SyntaxError> {
    if text.len() > QUERY_BYTES_MAX {
        return Err(SyntaxError::Invalid(format!("query of {} bytes, limit {QUERY_BYTES_MAX}", text.len())));
    }

    let mut patterns = Vec::new();
    let rewritten = rewrite(text, &mut patterns, budget)?;

    // The complexity check needs valid tokens.
    lexer(&rewritten).map_err(SyntaxError::Invalid)?;
    complexity::check(&rewritten)?;

    let mut expr = parse(&rewritten).map_err(|mut reason| {
        for (number, pattern) in patterns.iter().enumerate() {
            reason = reason.replace(&pattern.placeholder(number), &excerpt(&pattern.source));
        }
        SyntaxError::Invalid(reason)
    })?;
    restore(&mut expr, &patterns, budget)?;
    Ok(expr)
}

/// Drops comments, puts every string in double quotes, and replaces the patterns of matchers by placeholders.
fn rewrite(
    text: &str,
    patterns: &mut Vec<Compiled>,
    budget: &mut PatternBudget,
) -> Result<String, SyntaxError> {
    let mut out = String::new();
    let mut previous = "";
    let mut unlisted_bytes = 0;
    let mut count = |bytes: usize| {
        unlisted_bytes += bytes;
        let message = || format!("query too long: limit {UNLISTED_BYTES_MAX} bytes outside lists of values");
        if unlisted_bytes > UNLISTED_BYTES_MAX { Err(SyntaxError::Invalid(message())) } else { Ok(()) }
    };

    for (at, token) in span::tokens(text) {
        if token.starts_with(|c: char| c.is_ascii_whitespace() || c == '#') {
            count(token.len())?;
            out.push_str(if token.starts_with('#') { " " } else { token });
            continue;
        }

        let is_pattern = matches!(std::mem::replace(&mut previous, token), "=~" | "!~");
        if !token.starts_with(['"', '\'', '`']) {
            count(token.len())?;
            out.push_str(token);
            continue;
        }

        let bytes = string::unquote(token).map_err(|reason| SyntaxError::String(at, reason))?;
        let value = String::from_utf8(bytes).map_err(|_| SyntaxError::NotUtf8(at, excerpt(token)))?;
        if !is_pattern {
            count(token.len())?;
            out.extend(["\"", &escape_string(&value), "\""]);
            continue;
        }

        let number = patterns.iter().position(|known| known.source == value).unwrap_or(patterns.len());
        if let Some(known) = patterns.get(number) {
            count(value.len() - known.list_bytes + 2)?;
        } else if number == QUOTED_MAX {
            return Err(Excess::Quoted.into());
        } else {
            let pattern = Pattern::parse_lenient(&value, Usage::Match)
                .map_err(|cause| SyntaxError::String(at, pattern::invalid(&value, &cause)))?;
            count(value.len() - pattern.list_bytes() + 2)?;
            let regex = budget.compile(&value, &pattern)?;
            patterns.push(Compiled { source: value, regex, list_bytes: pattern.list_bytes() });
        }

        out.extend(patterns.get(number).map(|pattern| format!("\"{}\"", pattern.placeholder(number))));
    }
    Ok(out)
}

impl Compiled {
    /// It matches the empty string if the pattern does, because the parser refuses selectors that match everything.
    fn placeholder(&self, number: usize) -> String {
        format!("{MARK}{number};{}", if self.regex.is_match("") { "|" } else { "" })
    }
}

/// Puts the patterns into the matchers, and checks the size of those of `label_replace`. Not recursive.
fn restore(expr: &mut Expr, patterns: &[Compiled], budget: &mut PatternBudget) -> Result<(), SyntaxError> {
    let mut open = vec![expr];
    while let Some(expr) = open.pop() {
        match expr {
            Expr::VectorSelector(selector) => restore_matchers(&mut selector.matchers, patterns)?,
            Expr::MatrixSelector(range) => restore_matchers(&mut range.vs.matchers, patterns)?,
            Expr::Aggregate(aggregate) => {
                open.extend(aggregate.param.as_deref_mut());
                open.push(&mut aggregate.expr);
            }
            Expr::Unary(unary) => open.push(&mut unary.expr),
            Expr::Binary(binary) => open.extend([&mut *binary.lhs, &mut *binary.rhs]),
            Expr::Paren(paren) => open.push(&mut paren.expr),
            Expr::Subquery(subquery) => open.push(&mut subquery.expr),
            Expr::Call(call) => {
                // As in Prometheus, invalid syntax here is an error only at evaluation.
                if call.func.name == "label_replace"
                    && let Some(Expr::StringLiteral(source)) =
                        call.args.args.last().map(|last| crate::parse::bare(last))
                    && !pattern::is_small(&source.val)
                    && let Ok(pattern) = Pattern::parse_lenient(&source.val, Usage::Capture)
                {
                    budget.compile(&source.val, &pattern)?;
                }
                open.extend(call.args.args.iter_mut().map(|arg| &mut **arg));
            }
            Expr::NumberLiteral(_) | Expr::StringLiteral(_) | Expr::Extension(_) => {}
        }
    }
    Ok(())
}

fn restore_matchers(matchers: &mut Matchers, patterns: &[Compiled]) -> Result<(), SyntaxError> {
    for matcher in matchers.matchers.iter_mut().chain(matchers.or_matchers.iter_mut().flatten()) {
        if let MatchOp::Re(regex) | MatchOp::NotRe(regex) = &mut matcher.op {
            let number = matcher.value.trim_matches([MARK, ';', '|']).parse::<usize>().ok();
            let pattern = number.and_then(|number| patterns.get(number));
            let pattern = pattern.ok_or_else(|| SyntaxError::Invalid("invalid label matcher".to_owned()))?;
            *regex = pattern.regex.clone();
            matcher.value = pattern.source.clone();
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::labels::LabelSet;
    use crate::parse::Query;

    fn selects(selector: &str, value: &str) -> bool {
        let (selection, _) = Query::parse(selector).unwrap().selections().remove(0);
        selection.matches(&LabelSet::new([("__name__", "x"), ("a", value)]))
    }

    #[test]
    fn matchers_have_go_syntax_in_every_kind_of_string() {
        for (selector, matching, other) in [
            (r"x{a=~`q\d+\.b`}", "q12.b", "q1-b"),
            (r"x{a=`c:\`} # `", r"c:\", "c:"),
            (r#"x{a=~"[\\w-.]+"}"#, "web-1.eu", "é"),
            (r#"sum(rate(x{a!~'\\<none\\>'}[1m]))"#, "none", "<none>"),
            (r#"topk(1, -(x{a="" or a=~"/orders/{id}.*"}))"#, "/orders/{id}\n", "/orders/1"),
            (r#"x{a="\xc3\xa9"}"#, "é", "Ã©"),
            (r#"x{a=~"\\u00e9"}"#, "é", "e"),
        ] {
            assert!(selects(selector, matching) && !selects(selector, other), "{selector}");
        }
    }

    #[test]
    fn placeholders_never_show() {
        let reports = |text: &str| Query::parse(text).map(|query| query.expr().to_string());
        assert_eq!(
            reports(r"topk(scalar(y{b!~``}), x{a=~`\d`})").unwrap(),
            r#"topk(scalar(y{b!~""}), x{a=~"\\d"})"#
        );
        assert!(reports("x{__name__=~`a.*`}").unwrap_err().to_string().ends_with("twice: 'x' or 'a.*'"));
        for (text, is_valid) in
            [("{a=~`.*`}", false), ("{a=~`.+`}", true), ("{a!~`.+`}", false), ("{a!~``}", true)]
        {
            assert_eq!(reports(text).is_ok(), is_valid, "{text}");
        }
    }

    #[test]
    fn accepts_a_variable_with_2000_values_many_times() {
        let host = |at: usize| format!("ip-10-1-{}-{}.ec2.internal:9100", at / 250, at % 250);
        let list = (0..2000).map(host).collect::<Vec<_>>().join("|").replace('.', r"\\.");
        let selector = format!(r#"x{{a=~"({list})"}}"#);
        assert!(selects(&selector, &host(1999)) && !selects(&selector, &host(2000)));
        assert_eq!(Query::parse(&vec![selector; 12].join(" + ")).unwrap().selectors(), 12);
        let error = Query::parse(&format!(r#"x{{a=~"{}"}}"#, "a?".repeat(40_000))).unwrap_err().to_string();
        assert!(error.ends_with("limit 65536 bytes outside lists of values"), "{error}");
    }

    #[test]
    fn quoted_names_survive_formatting() {
        let text = r#"sum by ("service.name") ({"shop.cart.items", 'k8s.pod'=~`a.*`}) * on ("é") group_left ("a b") y"#;
        let query = Query::parse(text).unwrap();
        assert_eq!(
            Query::parse(&query.expr().prettify()).unwrap().expr().to_string(),
            query.expr().to_string()
        );
        let names: Vec<_> =
            query.selections().into_iter().filter_map(|(selection, _)| selection.name).collect();
        assert_eq!(names, ["y", "shop.cart.items"]);
    }
}
