//! Request parameters, from the query string and from a form body.

use super::failure::{self, invalid};
use super::time;
use crate::http::envelope::{Failure, FailureKind};
use axum::body::to_bytes;
use axum::extract::{FromRequest, Request};
use axum::http::header::CONTENT_TYPE;
use quorate_promql::{PatternBudget, QUERY_BYTES_MAX, Query};
use quorate_query::selector::Selector;
use std::time::Duration;

/// Maximum form size: the longest query, with the usual share of escapes.
const FORM_BYTES_MAX: usize = 2 * QUERY_BYTES_MAX;
/// Maximum number of parameters. Lookups are linear.
const COUNT_MAX: usize = 1_000;

/// Name-value pairs, with those from the body first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Parameters(Vec<(String, String)>);

impl<S: Sync> FromRequest<S> for Parameters {
    type Rejection = Failure;

    async fn from_request(request: Request, _: &S) -> Result<Parameters, Failure> {
        let query = request.uri().query().unwrap_or("").to_owned();
        let kind = request.headers().get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or("");
        let mut pairs = Vec::new();
        if kind.to_ascii_lowercase().starts_with("application/x-www-form-urlencoded") {
            let body = to_bytes(request.into_body(), FORM_BYTES_MAX).await.map_err(|error| unread(&error))?;
            pairs = parse(&body)?;
        }
        pairs.extend(parse(query.as_bytes())?);
        if pairs.len() > COUNT_MAX {
            return Err(Failure::bad(format!("too many parameters, limit {COUNT_MAX}")));
        }
        Ok(Parameters(pairs))
    }
}

impl Parameters {
    /// All values of a name.
    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(own, _)| own == name).map(|(_, value)| &**value)
    }

    /// The first value of a name, or `None` if it is empty.
    pub(crate) fn get<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        self.all(name).next().filter(|value| !value.is_empty())
    }

    /// A time in milliseconds.
    pub(crate) fn time(&self, name: &str) -> Result<Option<i64>, Failure> {
        let parse = |text| time::parse_time(text).map_err(|error| invalid(name, error));
        self.get(name).map(parse).transpose()
    }

    /// A required time, in milliseconds.
    pub(crate) fn time_of(&self, name: &str) -> Result<i64, Failure> {
        let missing = || invalid(name, "cannot parse \"\" to a valid timestamp");
        self.time(name)?.ok_or_else(missing)
    }

    /// A duration in milliseconds, which may be negative.
    pub(crate) fn duration_ms(&self, name: &str) -> Result<Option<i64>, Failure> {
        let parse = |text| time::parse_duration_ms(text).map_err(|error| invalid(name, error));
        self.get(name).map(parse).transpose()
    }

    /// A duration; negative values become zero.
    pub(crate) fn duration(&self, name: &str) -> Result<Option<Duration>, Failure> {
        let ms = self.duration_ms(name)?;
        Ok(ms.map(|ms| Duration::from_millis(u64::try_from(ms).unwrap_or(0))))
    }

    /// A result limit. Absent or 0 means unlimited.
    pub(crate) fn limit(&self, name: &str) -> Result<usize, Failure> {
        let Some(text) = self.get(name) else { return Ok(usize::MAX) };
        let limit = text
            .parse::<i64>()
            .map_err(|_| invalid(name, format_args!("strconv.Atoi: parsing {text:?}: invalid syntax")))?;
        match usize::try_from(limit) {
            Ok(0) => Ok(usize::MAX),
            Ok(limit) => Ok(limit),
            Err(_) => Err(invalid(name, "limit must be non-negative")),
        }
    }

    /// The `match[]` selectors. An empty list means all series.
    pub(crate) fn selectors(&self) -> Result<Vec<Selector>, Failure> {
        let mut budget = PatternBudget::default();
        self.all("match[]").map(|text| selector(text, &mut budget)).collect()
    }

    /// The requested time range, or `None` for all time.
    pub(crate) fn span_ms(&self) -> Result<Option<(i64, i64)>, Failure> {
        let start = self.time("start")?;
        let end = self.time("end")?;
        if let (Some(start), Some(end)) = (start, end)
            && end < start
        {
            return Err(invalid("end", "end timestamp must not be before start time"));
        }
        let is_asked = start.is_some() || end.is_some();
        Ok(is_asked.then(|| (start.unwrap_or(i64::MIN), end.unwrap_or(i64::MAX))))
    }
}

fn unread(error: &axum::Error) -> Failure {
    let cause = std::error::Error::source(error);
    if cause.is_some_and(|cause| cause.is::<http_body_util::LengthLimitError>()) {
        let text = format!("the form is larger than {FORM_BYTES_MAX} bytes");
        return Failure::new(FailureKind::TooLarge, text);
    }
    Failure::bad(format!("error parsing form values: {error}"))
}

fn selector(text: &str, budget: &mut PatternBudget) -> Result<Selector, Failure> {
    let refuse = |error| match Query::parse(text) {
        // Prefer the PromQL parse error, which includes a position.
        Err(error) => failure::of(&error, "match[]"),
        Ok(_) => invalid("match[]", error),
    };
    let selector = Selector::parse_within(text, budget).map_err(refuse)?;
    if !selector.is_narrow() {
        return Err(invalid("match[]", "match[] must contain at least one non-empty matcher"));
    }
    Ok(selector)
}

fn parse(form: &[u8]) -> Result<Vec<(String, String)>, Failure> {
    let pairs = form.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty());
    pairs
        .take(COUNT_MAX + 1)
        .map(|pair| {
            let mut halves = pair.splitn(2, |byte| *byte == b'=');
            let name = text(halves.next().unwrap_or_default(), "parameter name")?;
            let value = text(halves.next().unwrap_or_default(), &name)?;
            Ok((name, value))
        })
        .collect()
}

/// Decodes form-urlencoded text.
fn text(escaped: &[u8], name: &str) -> Result<String, Failure> {
    let mut plain = Vec::with_capacity(escaped.len());
    let mut rest = escaped;
    while let Some((first, more)) = rest.split_first() {
        let escape = if *first == b'%' { more.split_at_checked(2) } else { None };
        let byte = escape.and_then(|(digits, rest)| Some((hex(digits)?, rest)));
        let (byte, more) = match (first, byte) {
            (_, Some(escaped)) => escaped,
            (b'%', None) => return Err(invalid(name, "invalid URL escape")),
            (b'+', None) => (b' ', more),
            (byte, None) => (*byte, more),
        };
        plain.push(byte);
        rest = more;
    }

    String::from_utf8(plain).map_err(|_| invalid(name, "not UTF-8"))
}

fn hex(digits: &[u8]) -> Option<u8> {
    let digits = std::str::from_utf8(digits).ok().filter(|digits| !digits.starts_with('+'))?;
    u8::from_str_radix(digits, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_forms() {
        let pairs = parse(b"query=1%2B1&match[]=a&match%5B%5D=b+c&x&&y=%e2%82%ac").unwrap();
        let parameters = Parameters(pairs);
        assert_eq!(parameters.get("query"), Some("1+1"));
        assert_eq!(parameters.all("match[]").collect::<Vec<_>>(), ["a", "b c"]);
        assert_eq!((parameters.get("x"), parameters.get("y"), parameters.get("z")), (None, Some("€"), None));
        for (wrong, text) in [
            (&b"query=%ff"[..], "invalid parameter \"query\": not UTF-8"),
            (b"query=%+1", "invalid parameter \"query\": invalid URL escape"),
            (b"query=%4", "invalid parameter \"query\": invalid URL escape"),
        ] {
            assert_eq!(parse(wrong).unwrap_err().error, text);
        }
    }

    #[test]
    fn parses_limits() {
        let limit = |text: &str| Parameters(vec![("limit".into(), text.into())]).limit("limit");
        assert_eq!(
            (limit("7").unwrap(), limit("0").unwrap(), limit("").unwrap()),
            (7, usize::MAX, usize::MAX)
        );
        let error = limit("x").unwrap_err().error;
        assert_eq!(error, "invalid parameter \"limit\": strconv.Atoi: parsing \"x\": invalid syntax");
        assert!(limit("-1").is_err());
    }
}
