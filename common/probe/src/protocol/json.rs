//! Evaluates conditions on a JSON document.

use super::{compile, excerpt};
use crate::options::JsonCondition;
use regex::bytes::Regex;
use serde_json::Value;
use serde_json_path::JsonPath;
use std::borrow::Cow;

const PATH_BYTES_MAX: usize = 512;
/// Parsing takes exponential time in the nesting of filters, and evaluation in the number of descendant segments.
const FILTERS_MAX: usize = 3;
const PARENTHESES_MAX: usize = 6;
const DESCENDANTS_MAX: usize = 2;

pub(super) struct JsonMatcher {
    pub condition: JsonCondition,
    path: JsonPath,
    pattern: Option<Regex>,
}

impl JsonMatcher {
    pub(crate) fn new(condition: &JsonCondition) -> Result<JsonMatcher, String> {
        let text = &condition.path;
        let invalid = |cause: &str| format!("`http.json`: path `{}` {cause}", excerpt(text.as_bytes()));
        let limits = [("?", FILTERS_MAX), ("(", PARENTHESES_MAX), ("..", DESCENDANTS_MAX)];
        if text.len() > PATH_BYTES_MAX || limits.iter().any(|(mark, max)| text.matches(mark).count() > *max) {
            return Err(invalid("is too complex: split it into several conditions"));
        }

        let path = JsonPath::parse(text)
            .map_err(|error| invalid(&format!("is not a JSONPath such as $.status: {error}")))?;
        let bare = JsonCondition { path: text.clone(), exists: Some(false), ..JsonCondition::default() };
        if condition.exists == Some(false) && *condition != bare {
            return Err(invalid("has `exists = false`, so there is no value to compare"));
        }

        let pattern =
            condition.matches.as_deref().map(|pattern| compile("http.json", pattern)).transpose()?;
        Ok(JsonMatcher { condition: condition.clone(), path, pattern })
    }

    pub(crate) fn verify(&self, document: &Value) -> Result<(), String> {
        let path = &self.condition.path;
        let values = self.path.query(document).all();
        match (self.condition.exists.unwrap_or(true), values.is_empty()) {
            (true, true) => Err(format!("`{path}` is missing")),
            (false, false) => Err(format!("`{path}` exists, expected it to be absent")),
            _ => values.into_iter().try_for_each(|value| match self.unmet(value) {
                Some(expected) => Err(format!("`{path}` is {}, expected {expected}", describe(value))),
                None => Ok(()),
            }),
        }
    }

    /// The first comparison that a value fails.
    fn unmet(&self, value: &Value) -> Option<String> {
        let JsonCondition { equals, not_equals, gt, ge, lt, le, .. } = &self.condition;
        if let Some(expected) = equals.as_ref().filter(|expected| !is_equal(value, expected)) {
            return Some(expected.to_string());
        }
        if not_equals.as_ref().is_some_and(|other| is_equal(value, other)) {
            return Some("another value".to_owned());
        }

        if let Some(pattern) =
            self.pattern.as_ref().filter(|pattern| !pattern.is_match(text(value).as_bytes()))
        {
            return Some(format!("a match of `{pattern}`"));
        }

        let number = text(value).parse::<f64>().ok();
        let bounds = [
            (gt, ">", f64::gt as fn(&f64, &f64) -> bool),
            (ge, ">=", f64::ge),
            (lt, "<", f64::lt),
            (le, "<=", f64::le),
        ];

        bounds.into_iter().find_map(|(bound, sign, holds)| {
            let bound = bound.as_ref()?;
            let is_met = number.zip(bound.as_f64()).is_some_and(|(number, bound)| holds(&number, &bound));
            (!is_met).then(|| format!("a number {sign} {bound}"))
        })
    }
}

fn is_equal(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Number(one), Value::Number(other)) if one.is_f64() || other.is_f64() => {
            one.as_f64() == other.as_f64()
        }
        _ => one == other || text(one) == text(other),
    }
}

fn text(value: &Value) -> Cow<'_, str> {
    value.as_str().map_or_else(|| value.to_string().into(), Cow::Borrowed)
}

/// Only a scalar is quoted: an object may hold more than the check was meant to reveal.
fn describe(value: &Value) -> String {
    match value {
        Value::Object(_) => "an object".to_owned(),
        Value::Array(items) => format!("an array of {}", items.len()),
        scalar => excerpt(scalar.to_string().as_bytes()),
    }
}
