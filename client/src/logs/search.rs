//! Turns what a user typed, and the filters beside it, into one LogQL query.
//!
//! The aggregator is the only parser. This module recognises just strings, comments and the braces of selectors.

use quorate_logs::{LEVEL_LABEL, Level};
use regex::Regex;
use std::sync::LazyLock;
use std::time::Duration;

/// A string, a comment, a line filter's operator, a word, or any other character.
static TOKEN: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r#"(?s)"(?:[^"\\]|\\.)*"?|`[^`]*`?|#[^\n]*|\|[=~]|\w+|."#).ok());
/// The beginning of a metric query: a function or an aggregation, possibly after a number or a parenthesis.
/// Any other name counts too if a selector and a range follow it, because it is then a misspelt function.
static METRIC: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let functions = r"sum|avg|min|max|count|stddev|stdvar|(?:approx_)?topk|bottomk|sort(?:_desc)?|vector|label_replace|(?:bytes_)?rate|rate_counter|\w+_over_time";
    let start = r"^(?:[(\s]|[\d.]+\s*[-+*/])*";
    let open = r"\s*(?:by|without)?\s*\(";
    Regex::new(&format!(r"(?s){start}(?:(?:{functions}){open}|\w+{open}.*\{{.*\}}.*\[\d+[a-z]\w*\])")).ok()
});

/// What a user's input is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Text to search for.
    Text,
    /// A LogQL query that returns lines.
    Logs,
    /// A LogQL query that returns series.
    Metric,
}

/// A query and the filters that narrow it.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogSearch {
    /// LogQL or text; empty for all lines.
    pub input: String,
    /// Stream labels, each with its allowed values. A label without values is not filtered.
    pub labels: Vec<(&'static str, Vec<String>)>,
    /// Texts that a line must all contain.
    pub texts: Vec<String>,
    /// The lowest level; unknown allows all.
    pub level: Level,
}

impl Kind {
    /// Decides by the beginning alone, so that broken LogQL gets the parser's error instead of no results.
    pub(crate) fn of(input: &str) -> Kind {
        let input = input.trim_start();
        let is_selector = input.trim_start_matches(['(', ' ']).starts_with('{');
        if is_selector || ["|=", "|~", "| "].iter().any(|stage| input.starts_with(stage)) {
            Kind::Logs
        } else if METRIC.as_ref().is_some_and(|metric| metric.is_match(input)) {
            Kind::Metric
        } else {
            Kind::Text
        }
    }

    /// How far back a search reaches by default. Indexes answer a text search, so it covers the default retention.
    /// LogQL may have to parse every line, so it has Loki's default.
    pub(crate) fn default_range(self) -> Duration {
        Duration::from_secs(if self == Kind::Text { 7 * 86_400 } else { 3600 })
    }
}

impl LogSearch {
    /// The kind of the input.
    pub(crate) fn kind(&self) -> Kind {
        Kind::of(&self.input)
    }

    /// The query, with the filters added to each of its selectors.
    pub(crate) fn logql(&self) -> String {
        let (query, text) = match self.kind() {
            Kind::Text => ("{}".to_owned(), Some(&self.input)),
            _ if self.input.trim_start().starts_with('|') => (format!("{{}} {}", self.input), None),
            _ => (self.input.clone(), None),
        };

        let matchers: Vec<String> =
            self.labels.iter().filter_map(|(name, values)| matcher(name, values)).collect();

        let texts = text.into_iter().chain(&self.texts).filter(|text| !text.is_empty());
        let stages: String = texts.map(|text| line_filter(text)).chain(level_filter(self.level)).collect();
        let mut result = String::new();
        for (token, end) in tokens(&query) {
            result += token;
            if token == "{" && !matchers.is_empty() {
                result += &matchers.join(", ");
                result += if query[end..].trim_start().starts_with('}') { "" } else { ", " };
            } else if token == "}" {
                result += &stages;
            }
        }
        result
    }
}

/// Matches what the positive line filters of a query match; `None` if it has none.
pub(crate) fn highlighter(query: &str) -> Option<Regex> {
    let mut patterns = Vec::new();
    let mut operator = None;
    for (token, _) in tokens(query).filter(|(token, _)| !token.trim().is_empty() && *token != "or") {
        match (operator, unquote(token)) {
            (Some("|="), Some(text)) => patterns.push(regex::escape(&text)),
            (Some("|~"), Some(pattern)) => {
                patterns.push(format!("(?:{})", quorate_regexp::translate(&pattern)))
            }
            _ => operator = Some(token),
        }
    }

    patterns.retain(|pattern| !pattern.is_empty());
    if !patterns.is_empty() { Regex::new(&patterns.join("|")).ok() } else { None }
}

/// The matchers in a query's selectors that need a label: the name, and the value unless it is a regex.
pub(crate) fn required_labels(query: &str) -> Vec<(&str, Option<String>)> {
    let tokens: Vec<&str> =
        tokens(query).map(|(token, _)| token).filter(|it| !it.trim().is_empty()).collect();
    let selectors = tokens.split(|token| *token == "{").skip(1);
    let matchers = selectors.filter_map(|rest| rest.split(|token| *token == "}").next());
    matchers
        .flat_map(|matchers| matchers.split(|token| *token == ","))
        .filter_map(|matcher| match *matcher {
            [name, "=", value] => unquote(value).filter(|it| !it.is_empty()).map(|value| (name, Some(value))),
            [name, "=", "~", pattern] => {
                let regex = quorate_regexp::anchored(&unquote(pattern)?).ok()?;
                (!regex.is_match("")).then_some((name, None))
            }
            _ => None,
        })
        .collect()
}

fn unquote(token: &str) -> Option<String> {
    match token.strip_prefix('`') {
        Some(raw) => raw.strip_suffix('`').map(str::to_owned),
        None => serde_json::from_str(token).ok(),
    }
}

/// The tokens, which together are the whole query, each with its end.
fn tokens(query: &str) -> impl Iterator<Item = (&str, usize)> {
    TOKEN.iter().flat_map(move |token| token.find_iter(query)).map(|found| (found.as_str(), found.end()))
}

fn matcher(name: &str, values: &[String]) -> Option<String> {
    match values {
        [] => None,
        [value] => Some(format!("{name}={}", quote(value))),
        _ => {
            let patterns: Vec<String> = values.iter().map(|value| regex::escape(value)).collect();
            Some(format!("{name}=~{}", quote(&patterns.join("|"))))
        }
    }
}

/// Ignores case unless the text has a capital letter, as journalctl does.
fn line_filter(text: &str) -> String {
    if text.chars().any(char::is_uppercase) || !text.chars().any(char::is_lowercase) {
        format!(" |= {}", quote(text))
    } else {
        format!(" |~ {}", quote(&format!("(?i){}", regex::escape(text))))
    }
}

fn level_filter(lowest: Level) -> Option<String> {
    let names: Vec<&str> = Level::ALL.into_iter().filter(|level| *level >= lowest).map(Level::name).collect();
    (lowest != Level::Unknown).then(|| format!(" | {LEVEL_LABEL}=~\"{}\"", names.join("|")))
}

/// The escapes that JSON writes are all valid in LogQL.
fn quote(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_text_from_logql() {
        let check =
            |kind, inputs: &[&str]| inputs.iter().for_each(|it| assert_eq!(Kind::of(it), kind, "{it}"));
        check(
            Kind::Text,
            &["", "4bf92f35", "rate limit", "count by user", "main()", "[error]", "a={b}", "500"],
        );
        check(Kind::Logs, &["{}", " {node=", "|= \"a\"", "| json", "({a=\"b\"})"]);
        check(Kind::Metric, &["rate({}[1m])", "sum by (a) (x", "100 * (sum(x))", "count_over_time ("]);
        check(
            Kind::Metric,
            &["count_over_tme({a=`b`}[5m])", "Sum(rate({}[5m]))", "Sum by (a) (rate({}[1h]))"],
        );
        check(Kind::Text, &["render({a: 1})", "Count(x)", "f({}, a[0])"]);
    }

    #[test]
    fn adds_filters_to_every_selector() {
        let check = |input: &str, expect: &str| {
            let labels = vec![("node", vec!["n\"1".into()]), ("unit", vec![])];
            let search = LogSearch { input: input.into(), labels, texts: vec![], level: Level::Critical };
            let expect =
                expect.replace('N', r#"node="n\"1""#).replace('L', r#"| detected_level=~"critical|fatal""#);
            assert_eq!(search.logql(), expect);
        };
        check("", "{N} L");
        check(r#"a.b "c""#, r#"{N} |~ "(?i)a\\.b \"c\"" L"#);
        check("A\\\n\u{1b}", r#"{N} |= "A\\\n\u001b" L"#);
        check("| json", "{N} L | json");
        check(r#"{a="}\"{"} | line_format `{{.b}}` # {"#, r#"{N, a="}\"{"} L | line_format `{{.b}}` # {"#);
        check("rate({ }[1m]) / rate({a=`b`}[1m])", "rate({N } L[1m]) / rate({N, a=`b`} L[1m])");
        let labels = vec![("job", vec!["a.b".into(), "c".into()])];
        assert_eq!(LogSearch { labels, ..LogSearch::default() }.logql(), r#"{job=~"a\\.b|c"}"#);
    }

    #[test]
    fn highlights_only_positive_line_filters() {
        let regex = highlighter(r#"{a="x"} |= "a." or `b` != "x" |~ "(?i)c+" |= "" | d="x""#).unwrap();
        let found: Vec<_> = regex.find_iter("x a. ax b B cC").map(|it| it.as_str()).collect();
        assert_eq!(found, ["a.", "b", "cC"]);
        assert!(highlighter(r#"{a="x"} | json"#).is_none());
    }
}
