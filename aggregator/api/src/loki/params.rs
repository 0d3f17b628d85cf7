//! Request parameters, with Loki's formats and defaults.

use super::error::LokiError;
use super::response::Layout;
use crate::logs::{Logs, MILLI_NS, SECOND_NS};
use crate::prometheus::parameter::Parameters;
use axum::extract::{FromRequest, Request};
use quorate_common::model::time::parse_rfc3339;
use quorate_logql::parse_duration_ns;
use quorate_logs::Direction;
use quorate_promql::Grid;
use std::ops::Range;

/// The default step divides the range into about this many intervals.
const STEPS_DEFAULT: i64 = 250;
/// An integer of up to this many characters is a time in seconds, and a longer one in nanoseconds.
const SECONDS_CHARS_MAX: usize = 10;

/// The parameters from the query string and a form body.
pub(super) struct Params {
    pub all: Parameters,
    pub layout: Layout,
    pub now_ns: i64,
}

impl FromRequest<Logs> for Params {
    type Rejection = LokiError;

    async fn from_request(request: Request, logs: &Logs) -> Result<Params, LokiError> {
        let layout = Layout::requested(request.headers());
        Ok(Params { all: Parameters::from_request(request, logs).await?, layout, now_ns: logs.now_ns() })
    }
}

impl Params {
    /// The text of `query`, which is empty if it is absent.
    pub(crate) fn query(&self) -> String {
        self.all.get("query").unwrap_or_default().to_owned()
    }

    pub(crate) fn time_ns(&self, name: &str) -> Result<Option<i64>, LokiError> {
        self.parsed(name, parse_time_ns, "Unix nanoseconds, Unix seconds or an RFC 3339 time")
    }

    pub(crate) fn duration_ns(&self, name: &str) -> Result<Option<i64>, LokiError> {
        let parse = |text: &str| match text.parse::<f64>() {
            Ok(seconds) => seconds_ns(seconds),
            Err(_) => parse_duration_ns(text),
        };
        self.parsed(name, |text| parse(text).filter(|ns| *ns >= 0), "seconds or a duration such as 5m")
    }

    /// A positive number.
    pub(crate) fn limit(&self, name: &str, default: usize) -> Result<usize, LokiError> {
        let parse = |text: &str| text.parse::<u32>().ok().filter(|limit| *limit > 0);
        Ok(self.parsed(name, parse, "a positive integer")?.map_or(default, |limit| limit as usize))
    }

    pub(crate) fn direction(&self) -> Result<Direction, LokiError> {
        let parse = |text: &str| match text.to_ascii_lowercase().as_str() {
            "forward" => Some(Direction::Forward),
            "backward" => Some(Direction::Backward),
            _ => None,
        };
        Ok(self.parsed("direction", parse, "forward or backward")?.unwrap_or_default())
    }

    /// The range from `start`, `end` and `since`, which defaults to `since_ns`.
    pub(crate) fn range(&self, since_ns: i64) -> Result<Range<i64>, LokiError> {
        let end_ns = self.time_ns("end")?.unwrap_or(self.now_ns);
        let since_ns = self.duration_ns("since")?.unwrap_or(since_ns);
        let start_ns = self.time_ns("start")?.unwrap_or(end_ns.min(self.now_ns).saturating_sub(since_ns));
        if end_ns < start_ns {
            return Err(LokiError::bad("end timestamp must not be before start time"));
        }
        Ok(start_ns..end_ns)
    }

    /// The steps from the start to the end of a range.
    pub(crate) fn grid(&self, range: &Range<i64>) -> Result<Grid, LokiError> {
        let default_s = (range.end.saturating_sub(range.start) / SECOND_NS / STEPS_DEFAULT).max(1);
        let step_ms = self.duration_ns("step")?.map_or(default_s * 1000, |ns| ns / MILLI_NS);
        let grid = Grid::query(range.start.div_euclid(MILLI_NS), range.end.div_euclid(MILLI_NS), step_ms);
        grid.map_err(|error| LokiError::bad(error.to_string()))
    }

    /// Parses a parameter if it is present. The error says what was `expected`.
    pub(crate) fn parsed<T>(
        &self,
        name: &str,
        parse: impl FnOnce(&str) -> Option<T>,
        expected: &str,
    ) -> Result<Option<T>, LokiError> {
        let Some(text) = self.all.get(name) else { return Ok(None) };
        parse(text).map(Some).ok_or_else(|| {
            let shown: String = text.chars().take(80).collect();
            LokiError::bad(format!("invalid parameter \"{name}\": expected {expected}, got {shown:?}"))
        })
    }
}

/// Times beyond the range of an `i64` are clamped to it.
fn parse_time_ns(text: &str) -> Option<i64> {
    if let Ok(number) = text.parse::<i64>() {
        return Some(if text.len() <= SECONDS_CHARS_MAX { number.saturating_mul(SECOND_NS) } else { number });
    }
    match text.parse::<f64>() {
        Ok(seconds) if text.contains('.') => seconds_ns(seconds),
        _ => i64::try_from(parse_rfc3339(text)?.clamp(i64::MIN.into(), i64::MAX.into())).ok(),
    }
}

/// Rounds to microseconds, which is what an `f64` resolves of a present time.
fn seconds_ns(seconds: f64) -> Option<i64> {
    seconds.is_finite().then(|| ((seconds * 1e6).round() as i64).saturating_mul(1000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_every_time_format() {
        for (text, expect) in [
            ("1700000000", Some(1_700_000_000_000_000_000)),
            ("1700000000123456789", Some(1_700_000_000_123_456_789)),
            ("1700000000.25", Some(1_700_000_000_250_000_000)),
            ("2023-11-14T22:13:20Z", Some(1_700_000_000_000_000_000)),
            ("2023-11-14T23:13:20.000000001+01:00", Some(1_700_000_000_000_000_001)),
            ("0", Some(0)),
            ("9999999999", Some(i64::MAX)),
            ("9999-01-01T00:00:00Z", Some(i64::MAX)),
            ("99999999999999999999", None),
            ("NaN", None),
            ("yesterday", None),
        ] {
            assert_eq!(parse_time_ns(text), expect, "{text}");
        }
    }
}
