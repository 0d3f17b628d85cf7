//! Parses the reports that become observations.

use super::{Fields, ReportError, check_component_name};
use crate::observation::{Observation, ObservationKind};
use crate::{DETAILS_MAX, REPORT_BYTES_MAX, is_name, one_line};
use quorate_common::model::time::WallTime;
use serde_json::{Map, Value, json};

/// The fields of a trace's `data` that the API defines as whole numbers.
const TRACE_COUNTS: [&str; 4] =
    ["function_calls", "memory_allocations", "gc_collections", "message_queue_length"];

pub(super) fn parse(
    kind: ObservationKind,
    fields: &mut Fields,
    at: WallTime,
) -> Result<Observation, ReportError> {
    let name: String = fields.require(kind.key())?;
    if !is_name(&name) {
        return Err(ReportError::Name(kind.key()));
    }

    let component: Option<String> = match kind {
        ObservationKind::HealthCheck | ObservationKind::ResourceUsage => fields.take("component")?,
        ObservationKind::DebugTrace | ObservationKind::PerformanceAnalysis => {
            Some(fields.require("component")?)
        }
    };
    component.as_deref().map(check_component_name).transpose()?;

    if kind == ObservationKind::PerformanceAnalysis && component.as_deref() == Some("host") {
        return Err(ReportError::Fields(
            "`host` names the built-in analysis: use another `component`".to_owned(),
        ));
    }

    let rest = match kind {
        ObservationKind::HealthCheck => check(fields),
        ObservationKind::ResourceUsage => resource(&name, fields),
        ObservationKind::DebugTrace => trace(fields),
        ObservationKind::PerformanceAnalysis => analysis(fields),
    }?;
    let observation = Observation { kind, component, name, fields: without_nulls(rest), at };

    // Numbers can grow when they are written again.
    match observation.bytes() {
        0..=REPORT_BYTES_MAX => Ok(observation),
        bytes => Err(ReportError::Long(bytes)),
    }
}

fn check(fields: &mut Fields) -> Result<Value, ReportError> {
    let result = fields.require::<String>("result")?.to_ascii_lowercase();
    one_of("result", &result, &["pass", "fail", "timeout"])?;
    Ok(json!({
        "result": result,
        "duration_ms": fields.amount("duration_ms")?,
        "details": object(fields, "details")?.map(|details| details.0),
        "error": fields.take::<String>("error")?.as_deref().map(one_line),
    }))
}

fn resource(name: &str, fields: &mut Fields) -> Result<Value, ReportError> {
    one_of("resource_type", name, &["cpu", "memory", "disk", "network"])?;
    let used = fields.amount("current_used")?;
    let total = fields.amount("total_available")?;
    let derived = used.zip(total).map(|(used, total)| 100.0 * used / total).filter(|it| it.is_finite());
    let percent = fields.amount("usage_percent")?.or(derived);
    if percent.or(used).is_none() {
        return Err(ReportError::Fields("`usage_percent` or `current_used` is missing".to_owned()));
    }
    Ok(json!({"usage_percent": percent, "current_used": used, "total_available": total}))
}

fn trace(fields: &mut Fields) -> Result<Value, ReportError> {
    let mut data = object(fields, "data")?.ok_or_else(|| missing("data"))?;
    for name in TRACE_COUNTS {
        if let Some(count) = data.count(name)? {
            data.0.insert(name.to_owned(), count.into());
        }
    }
    Ok(json!({"data": data.0}))
}

fn analysis(fields: &mut Fields) -> Result<Value, ReportError> {
    let mut results = object(fields, "results")?.ok_or_else(|| missing("results"))?;
    let known = json!({
        "bottlenecks": results.take::<Vec<Value>>("bottlenecks")?.unwrap_or_default(),
        "recommendations": results.take::<Vec<String>>("recommendations")?.unwrap_or_default(),
        "performance_score": results.amount("performance_score")?,
    });
    results.0.extend(without_nulls(known));
    Ok(json!({"duration_ms": fields.amount("duration_ms")?, "results": results.0}))
}

/// A field that holds the application's own fields.
fn object(fields: &mut Fields, name: &str) -> Result<Option<Fields>, ReportError> {
    let Some(given) = fields.take::<Map<String, Value>>(name)? else { return Ok(None) };
    if given.len() > DETAILS_MAX {
        let problem = format!("`{name}` has {} entries, limit {DETAILS_MAX}", given.len());
        return Err(ReportError::Fields(problem));
    }
    let given = without_nulls(given.into()).into_iter();
    Ok(Some(Fields(given.map(|(name, value)| (one_line(&name), value)).collect())))
}

fn one_of(field: &str, word: &str, known: &[&str]) -> Result<(), ReportError> {
    if known.contains(&word) {
        return Ok(());
    }
    Err(ReportError::Fields(format!(
        "`{field}` is `{}`, expected one of {}",
        one_line(word),
        known.join(", ")
    )))
}

fn missing(name: &str) -> ReportError {
    ReportError::Fields(format!("`{name}` is missing"))
}

fn without_nulls(object: Value) -> Map<String, Value> {
    let Value::Object(mut fields) = object else { return Map::new() };
    fields.retain(|_, value| !value.is_null());
    fields
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AnyReport, parse_any_reports};

    fn parse(body: &Value) -> Result<Value, String> {
        match parse_any_reports(body.to_string().as_bytes(), WallTime(7)).unwrap().remove(0) {
            Ok(AnyReport::Observation(observation)) if observation.is_valid() => {
                Ok(observation.fields.into())
            }
            Ok(other) => panic!("{other:?}"),
            Err(error) => Err(error.to_string()),
        }
    }

    #[test]
    fn parses_each_kind() {
        for (body, expect) in [
            (
                json!({"check_name": "stores", "result": "FAIL", "duration_ms": "12", "error": "no\nquorum",
                    "details": {"stores_checked": 3}, "node": "other", "timestamp": 1}),
                json!({"result": "fail", "duration_ms": 12.0, "error": "no quorum", "details": {"stores_checked": 3}}),
            ),
            (json!({"check_name": "a", "result": "pass", "error": null}), json!({"result": "pass"})),
            (
                json!({"resource_type": "memory", "current_used": 1, "total_available": 4}),
                json!({"usage_percent": 25.0, "current_used": 1.0, "total_available": 4.0}),
            ),
            (
                json!({"component": "db", "trace_type": "gc", "data": {"function_calls": 5.0, "heap": "big"}}),
                json!({"data": {"function_calls": 5, "heap": "big"}}),
            ),
            (
                json!({"component": "db", "analysis_type": "a", "results": {"bottlenecks": ["disk_io"]}}),
                json!({"results": {"bottlenecks": ["disk_io"], "recommendations": []}}),
            ),
        ] {
            assert_eq!(parse(&body), Ok(expect), "{body}");
        }
    }

    #[test]
    fn errors_name_the_field() {
        let many: Map<String, Value> = (0..65).map(|at| (at.to_string(), 1.into())).collect();
        for (body, expect) in [
            (json!({"check_name": "a"}), "`result` is missing"),
            (json!({"check_name": " ", "result": "pass"}), "`check_name` must have"),
            (json!({"check_name": "a", "result": "ok"}), "expected one of pass, fail, timeout"),
            (json!({"check_name": "a", "result": "pass", "ttl": 5}), "unknown field `ttl`"),
            (json!({"resource_type": "gpu", "usage_percent": 1}), "`resource_type` is `gpu`"),
            (json!({"resource_type": "cpu"}), "`usage_percent` or `current_used` is missing"),
            (json!({"trace_type": "a", "data": {}}), "`component` is missing"),
            (json!({"component": "agent", "trace_type": "a", "data": {}}), "reserved"),
            (json!({"component": "db", "trace_type": "a", "data": many}), "`data` has 65 entries"),
            (json!({"component": "db", "trace_type": "a", "data": {"gc_collections": -1}}), "is negative"),
            (json!({"component": "db", "analysis_type": "a"}), "`results` is missing"),
            (
                json!({"component": "host", "analysis_type": "a"}),
                "`host` names the built-in analysis: use another `component`",
            ),
            (
                json!({"component": "db", "analysis_type": "a", "results": {"bottlenecks": 1}}),
                "`bottlenecks`",
            ),
        ] {
            let error = parse(&body).unwrap_err();
            assert!(error.contains(expect), "{body}: {error}");
        }
    }
}
