//! Parses the JSON that applications post: one object, an array, or one object per line.

mod observation;

use crate::observation::{Observation, ObservationKind};
use crate::record::{Measurement, OperationRecord, Percentile};
use crate::{
    COMPONENTS_MAX, DETAILS_MAX, NAME_BYTES_MAX, OPERATIONS_MAX, REASON, REPORT_BYTES_MAX, TTL_RANGE,
    is_name, one_line,
};
use quorate_common::model::node::Health;
use quorate_common::model::time::WallTime;
use quorate_common::quantity::Period;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::time::Duration;

const REPORTS_MAX: usize = 10_000;

/// One item of a request.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum AnyReport {
    /// Health, throughput or latency.
    Report(Report),
    /// Any other kind.
    Observation(Observation),
}

/// A report of health, throughput or latency.
#[derive(Clone, Debug, PartialEq)]
pub enum Report {
    /// The health of a component.
    Health(HealthReport),
    /// The throughput or latency of an operation.
    Operation(OperationRecord),
}

/// The health of a component, as it reports it.
#[derive(Clone, Debug, PartialEq)]
pub struct HealthReport {
    /// Its name.
    pub component: String,
    /// Its health.
    pub status: Health,
    /// Its details, including the reason if it gave one.
    pub details: BTreeMap<String, String>,
    /// How long the report is valid; `None` for the agent's default.
    pub ttl: Option<Duration>,
}

/// Why a request or one of its reports was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum ReportError {
    #[error("the body is not valid JSON: {0}")]
    Syntax(String),
    #[error(
        "the body has no reports: send a JSON object such as {{\"component\":\"db\",\"status\":\"healthy\"}}"
    )]
    Empty,
    #[error("more than {REPORTS_MAX} reports in one request: split it")]
    Many,
    #[error("the report has {0} bytes, limit {REPORT_BYTES_MAX}: send fewer details")]
    Long(usize),
    #[error("{0}")]
    Fields(String),
    #[error(
        "a report is an object with `status` (health), `latency_ms` (latency), `count` or `rate_per_sec` \
         (throughput), `check_name`, `resource_type`, `trace_type` or `analysis_type`"
    )]
    Kind,
    #[error("`{0}` must have 1 to {NAME_BYTES_MAX} bytes and no control characters")]
    Name(&'static str),
    #[error("the component name `{0}` is reserved for the agent: choose another")]
    Reserved(String),
    #[error("`status` is `{0}`, expected `healthy`, `degraded` or `unhealthy`")]
    Status(String),
    #[error("`ttl` must be a number of seconds or a duration such as \"90s\", from 1s to 35d")]
    Ttl,
    #[error("`details` has {0} entries, limit {DETAILS_MAX}")]
    Details(usize),
    #[error("`{0}` is negative")]
    Negative(&'static str),
    #[error("this node has {COMPONENTS_MAX} components: remove one with DELETE /v1/components/NAME")]
    Components,
    #[error("this node has {OPERATIONS_MAX} throughput and latency records: use fewer operation names")]
    Operations,
    #[error("component `{0}` is in `receiver.expected_components`: remove it there and reload the agent")]
    Expected(String),
}

/// Checks the name of a component.
///
/// # Errors
/// It is malformed, or belongs to the agent's own components.
pub fn check_component_name(name: &str) -> Result<(), ReportError> {
    if !is_name(name) {
        return Err(ReportError::Name("component"));
    }
    match name == "agent" || name.starts_with("collector/") {
        true => Err(ReportError::Reserved(name.to_owned())),
        false => Ok(()),
    }
}

/// As [`parse_any_reports`], but rejects observations.
///
/// # Errors
/// The body has no reports, or too many.
pub fn parse_reports(
    body: &[u8],
    at: WallTime,
) -> Result<impl Iterator<Item = Result<Report, ReportError>>, ReportError> {
    Ok(parse_any_reports(body, at)?.into_iter().map(|report| match report? {
        AnyReport::Report(report) => Ok(report),
        AnyReport::Observation(_) => Err(ReportError::Kind),
    }))
}

/// Parses a request that arrived `at` this time. Each report succeeds or fails alone.
///
/// # Errors
/// The body has no reports, or too many.
pub fn parse_any_reports(
    body: &[u8],
    at: WallTime,
) -> Result<Vec<Result<AnyReport, ReportError>>, ReportError> {
    let syntax = |error: serde_json::Error| ReportError::Syntax(error.to_string());
    let body = &without_non_finite(body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body).trim_ascii())[..];
    let items: Vec<Result<&RawValue, ReportError>> = if body.starts_with(b"[") {
        serde_json::from_slice::<Vec<&RawValue>>(body).map_err(syntax)?.into_iter().map(Ok).collect()
    } else {
        let lines = || body.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).filter(|it| !it.is_empty());
        let is_object = |line: &[u8]| line.starts_with(b"{") && line.ends_with(b"}");
        match serde_json::from_slice::<&RawValue>(body) {
            Ok(one) => vec![Ok(one)],
            Err(_) if body.is_empty() => Vec::new(),
            Err(_) if lines().any(is_object) => {
                lines().take(REPORTS_MAX + 1).map(|it| serde_json::from_slice(it).map_err(syntax)).collect()
            }
            Err(error) => return Err(syntax(error)),
        }
    };

    match items.len() {
        0 => Err(ReportError::Empty),
        1..=REPORTS_MAX => Ok(items.into_iter().map(|item| report(item?.get(), at)).collect()),
        _ => Err(ReportError::Many),
    }
}

/// Replaces `NaN` and `Infinity` with `null`. Python writes them although they are not JSON, and a syntax error would
/// cost the whole array.
fn without_non_finite(mut rest: &[u8]) -> Vec<u8> {
    let mut json = Vec::with_capacity(rest.len());
    let mut in_string = false;
    let mut is_escaped = false;
    while let Some((&byte, after)) = rest.split_first() {
        let mut words = ["NaN", "Infinity", "-Infinity"].into_iter();
        if !in_string && let Some(after) = words.find_map(|word| rest.strip_prefix(word.as_bytes())) {
            json.extend(b"null");
            rest = after;
            continue;
        }
        in_string = byte != b'\n' && in_string != (byte == b'"' && !is_escaped);
        is_escaped = byte == b'\\' && !is_escaped;
        json.push(byte);
        rest = after;
    }
    json
}

fn report(text: &str, at: WallTime) -> Result<AnyReport, ReportError> {
    if text.len() > REPORT_BYTES_MAX {
        return Err(ReportError::Long(text.len()));
    }

    let mut fields: serde_json::Map<String, Value> =
        serde_json::from_str(text).map_err(|_| ReportError::Kind)?;

    // The agent sets these itself. They are accepted so that a complete record can be posted as it is.
    fields.retain(|name, value| !value.is_null() && !["node", "timestamp", "last_check"].contains(&&**name));
    let mut fields = Fields(fields);
    let has = |name: &str| fields.0.contains_key(name);
    let report = if let Some(kind) = ObservationKind::ALL.into_iter().find(|kind| has(kind.key())) {
        AnyReport::Observation(observation::parse(kind, &mut fields, at)?)
    } else if has("status") {
        AnyReport::Report(Report::Health(health(&mut fields)?))
    } else if has("latency_ms") || has("count") || has("rate_per_sec") {
        AnyReport::Report(Report::Operation(operation(&mut fields, at)?))
    } else {
        return Err(ReportError::Kind);
    };

    fields.take::<IgnoredAny>("type")?;
    match fields.0.keys().next() {
        Some(name) => Err(ReportError::Fields(format!(
            "unknown field `{}` for this kind of report: a component's own fields belong in `details`",
            one_line(name)
        ))),
        None => Ok(report),
    }
}

fn health(fields: &mut Fields) -> Result<HealthReport, ReportError> {
    let component: String = fields.require("component")?;
    check_component_name(&component)?;

    let word: String = fields.require("status")?;
    let status = word.to_ascii_lowercase().parse().ok().filter(|status| *status != Health::Unknown);
    let status = status.ok_or_else(|| ReportError::Status(one_line(&word)))?;
    let given: BTreeMap<String, Value> = fields.take("details")?.unwrap_or_default();
    if given.len() > DETAILS_MAX {
        return Err(ReportError::Details(given.len()));
    }

    let text = |value: &Value| value.as_str().map_or_else(|| one_line(&value.to_string()), one_line);
    let given = given.iter().filter(|(_, value)| !value.is_null());
    let mut details: BTreeMap<_, _> = given.map(|(name, value)| (one_line(name), text(value))).collect();
    details.extend(fields.take::<String>(REASON)?.map(|reason| (REASON.to_owned(), one_line(&reason))));
    let ttl = fields.0.remove("ttl").map(|value| ttl(&value).ok_or(ReportError::Ttl)).transpose()?;
    Ok(HealthReport { component, status, details, ttl })
}

fn ttl(value: &Value) -> Option<Duration> {
    let ttl = match value {
        Value::String(text) => {
            text.parse().map(Duration::from_secs).or_else(|_| text.parse().map(Period::duration)).ok()?
        }
        other => Duration::try_from_secs_f64(other.as_f64()?).ok()?,
    };
    TTL_RANGE.contains(&ttl).then_some(ttl)
}

fn operation(fields: &mut Fields, at: WallTime) -> Result<OperationRecord, ReportError> {
    let component: Option<String> = fields.take("component")?;
    let operation: String = fields.require("operation")?;
    component.as_deref().map(check_component_name).transpose()?;

    if !is_name(&operation) {
        return Err(ReportError::Name("operation"));
    }

    let measurement = if let Some(latency_ms) = fields.amount("latency_ms")? {
        let percentile = fields.take::<Percentile>("percentile")?.unwrap_or_default();
        Measurement::Latency { latency_ms, percentile, sample_count: fields.count("sample_count")? }
    } else {
        let count = fields.count("count")?;
        let duration_ms = fields.amount("duration_ms")?;
        let derived = count.zip(duration_ms).map(|(count, ms)| count as f64 * 1000.0 / ms);
        let rate_per_sec = fields.amount("rate_per_sec")?.or(derived).filter(|rate| rate.is_finite());
        Measurement::Throughput { count, duration_ms, rate_per_sec }
    };
    Ok(OperationRecord { component, operation, measurement, at })
}

/// The fields of a report that have not been read yet.
struct Fields(serde_json::Map<String, Value>);

impl Fields {
    fn take<T: for<'de> Deserialize<'de>>(&mut self, name: &str) -> Result<Option<T>, ReportError> {
        let value = self.0.remove(name).map(serde_json::from_value).transpose();
        value.map_err(|error| ReportError::Fields(one_line(&format!("`{name}`: {error}"))))
    }

    fn require<T: for<'de> Deserialize<'de>>(&mut self, name: &str) -> Result<T, ReportError> {
        self.take(name)?.ok_or_else(|| ReportError::Fields(format!("`{name}` is missing")))
    }

    fn amount(&mut self, name: &'static str) -> Result<Option<f64>, ReportError> {
        // Shell scripts often quote numbers.
        if let Some(value) = self.0.get_mut(name)
            && let Some(number) = value.as_str().and_then(|text| text.parse().ok())
        {
            *value = Value::Number(number);
        }
        match self.take::<f64>(name)? {
            Some(amount) if amount < 0.0 => Err(ReportError::Negative(name)),
            amount => Ok(amount),
        }
    }

    /// Accepts `3.0`, which is how some languages write every number.
    fn count(&mut self, name: &'static str) -> Result<Option<u64>, ReportError> {
        match self.amount(name)? {
            Some(count) if count.fract() != 0.0 => {
                Err(ReportError::Fields(format!("`{name}` must be a whole number")))
            }
            count => Ok(count.map(|count| count as u64)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(body: &str) -> Vec<Result<Report, ReportError>> {
        parse_reports(body.as_bytes(), WallTime(7)).map_or_else(|error| vec![Err(error)], Iterator::collect)
    }

    #[test]
    fn parses_a_complete_health_record() {
        let body = r#"{"component":"store","node":"other","status":"Degraded","ttl":"90s","reason":"slow\ndisk",
            "details":{"store_id":"s1","response_time_ms":12.5,"gone":null,"peers":[1]},"last_check":1,"timestamp":2}"#;
        let details =
            [("peers", "[1]"), ("reason", "slow disk"), ("response_time_ms", "12.5"), ("store_id", "s1")];
        let expect = HealthReport {
            component: "store".into(),
            status: Health::Degraded,
            details: details.into_iter().map(|(name, value)| (name.into(), value.into())).collect(),
            ttl: Some(Duration::from_secs(90)),
        };
        assert_eq!(parse(&format!("\u{feff}{body}\r\n")), [Ok(Report::Health(expect))]);
    }

    #[test]
    fn derives_the_rate_and_defaults_the_percentile() {
        let check = |fields: &str, measurement| {
            let record =
                OperationRecord { component: None, operation: "write".into(), measurement, at: WallTime(7) };
            assert_eq!(
                parse(&format!(r#"{{"operation":"write",{fields}}}"#)),
                [Ok(Report::Operation(record))]
            );
        };
        let throughput =
            |count, duration_ms, rate_per_sec| Measurement::Throughput { count, duration_ms, rate_per_sec };
        check(r#""count":50.0,"duration_ms":2000"#, throughput(Some(50), Some(2000.0), Some(25.0)));
        check(r#""count":5,"duration_ms":0"#, throughput(Some(5), Some(0.0), None));
        check(r#""count":"5","rate_per_sec":NaN"#, throughput(Some(5), None, None));
        check(r#""rate_per_sec":3"#, throughput(None, None, Some(3.0)));
        let latency =
            Measurement::Latency { latency_ms: 4.0, percentile: Percentile::Avg, sample_count: None };
        check(r#""latency_ms":4"#, latency);
    }

    #[test]
    fn errors_name_the_cause() {
        for (body, expect) in [
            ("", "no reports"),
            ("[]", "no reports"),
            ("component=db", "not valid JSON"),
            ("7", "a report is an object"),
            (r#"{"component":"db"}"#, "a report is an object with `status`"),
            (r#"{"status":"healthy"}"#, "`component` is missing"),
            (r#"{"component":"","status":"healthy"}"#, "`component` must have"),
            (r#"{"component":"agent","status":"healthy"}"#, "reserved"),
            (r#"{"component":"db","status":"unknown"}"#, "expected `healthy`, `degraded` or `unhealthy`"),
            (r#"{"component":"db","status":"healthy","tll":5}"#, "unknown field `tll`"),
            (r#"{"component":"db","status":"healthy","ttl":0}"#, "`ttl` must be"),
            (r#"{"component":"db","status":"healthy","ttl":1e300}"#, "`ttl` must be"),
            (r#"{"component":"db","status":"healthy","details":[]}"#, "`details`: invalid type"),
            (r#"{"operation":"a","latency_ms":-1}"#, "`latency_ms` is negative"),
            (r#"{"operation":"a","latency_ms":1,"percentile":"p42"}"#, "expected one of `p50`"),
            (r#"{"operation":"a","count":1.5}"#, "`count` must be a whole number"),
        ] {
            let error = parse(body).remove(0).unwrap_err().to_string();
            assert!(error.contains(expect), "{body}: {error}");
        }
    }

    #[test]
    fn non_finite_numbers_become_null_outside_strings_only() {
        let json = without_non_finite(br#"["NaN\"NaN\\",NaN,-Infinity]"#);
        assert_eq!(json, br#"["NaN\"NaN\\",null,null]"#);
    }

    #[test]
    fn a_bad_report_costs_only_itself() {
        let good = r#"{"component":"db","status":"healthy"}"#;
        for body in [format!("[{good},{{}},{good}]"), format!("{good}\r\n{{oops\n\n{good}\n")] {
            assert_eq!(parse(&body).iter().map(Result::is_ok).collect::<Vec<_>>(), [true, false, true]);
        }
    }
}
