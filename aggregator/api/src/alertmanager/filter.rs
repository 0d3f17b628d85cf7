//! Parses list filters as Alertmanager does: one matcher per parameter, such as `node=~"web-.*"`.

use super::refusal::{AlertmanagerError, short};
use crate::prometheus::parameter::Parameters;
use quorate_notify::matcher::{self, Dialect, Matcher, MatcherError};
use regex::Regex;

/// Maximum number of filters per request.
const FILTERS_MAX: usize = 32;

/// Parses the `filter` parameters.
pub(crate) fn filters(parameters: &Parameters) -> Result<Vec<Matcher>, AlertmanagerError> {
    let texts: Vec<&str> = parameters.all("filter").collect();
    if texts.len() > FILTERS_MAX {
        return Err(AlertmanagerError::bad(format!("{} filters, limit {FILTERS_MAX}", texts.len())));
    }
    texts.into_iter().map(|text| matcher(text).map_err(AlertmanagerError::bad)).collect()
}

/// Parses the `receiver` parameter as an anchored regular expression.
pub(crate) fn receiver(parameters: &Parameters) -> Result<Option<Regex>, AlertmanagerError> {
    let compile = |pattern: &str| {
        matcher::compile(pattern).map_err(|_| {
            AlertmanagerError::bad(format!("failed to parse receiver param: {}", no_pattern(pattern)))
        })
    };
    parameters.get("receiver").map(compile).transpose()
}

/// Parses a boolean parameter that defaults to true.
pub(crate) fn is_wanted(parameters: &Parameters, name: &str) -> Result<bool, AlertmanagerError> {
    match parameters.all(name).next() {
        None | Some("true") => Ok(true),
        Some("false") => Ok(false),
        Some(other) => {
            Err(AlertmanagerError::bad(format!("{name} is {:?}, expected true or false", short(other))))
        }
    }
}

fn matcher(text: &str) -> Result<Matcher, String> {
    Matcher::parse(text, Dialect::Alertmanager).map_err(|error| match error {
        MatcherError::Form(_) => format!("bad matcher format: {}", short(text)),
        MatcherError::Pattern(pattern) => no_pattern(&pattern),
    })
}

/// The error message for an invalid regular expression.
pub(crate) fn no_pattern(pattern: &str) -> String {
    format!("error parsing regexp: `{}` is invalid or too large", short(pattern))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_filters_like_alertmanager() {
        let check = |text: &str, expect: &str| {
            let read = matcher(text).map_or_else(|error| error, |matcher| matcher.to_string());
            assert_eq!(read, expect, "{text}");
        };
        check("a=b", r#"a="b""#);
        check(r#" a =~ "b|c" "#, r#"a=~"b|c""#);
        check(r#""service.name"=~"/a/{id}""#, r#"service.name=~"/a/{id}""#);
        check("a=", r#"a="""#);
        check(r#"a!="x\"\\y\d""#, r#"a!="x\"\\y\\d""#);
        check(r#"a="b,c=d""#, r#"a="b,c=d""#);
        for text in ["", "a", "{a=b}", "a!b"] {
            check(text, &format!("bad matcher format: {text}"));
        }
        for raw in [r#""b"#, r#"b""#, r#""A",b=c"#, r#""b\""#] {
            check(&format!("a={raw}"), &format!("bad matcher format: a={raw}"));
        }
        check("a=~(", "error parsing regexp: `(` is invalid or too large");
    }
}
