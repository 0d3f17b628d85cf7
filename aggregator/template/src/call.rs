//! Template functions: their definition, access to arguments, and Go's built-ins.

use crate::budget::{Budget, STEP_COST, check_length};
use crate::printf::printf;
use crate::value::Value;
use crate::{Context, escape};
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

type Run = fn((&dyn Context, &mut Budget), &[Value]) -> Result<Value, String>;

/// A function.
#[derive(Clone, Copy)]
pub struct Function {
    /// Its name in templates.
    pub name: &'static str,
    /// Set if the function short-circuits.
    pub(crate) logic: Option<Logic>,
    /// The implementation.
    pub(crate) run: Run,
    /// Minimum and maximum argument count.
    arguments: (usize, usize),
}

/// Where `and` and `or` stop evaluating.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Logic {
    /// At the first false argument.
    And,
    /// At the first true argument.
    Or,
}

/// A function with its minimum and maximum argument count.
pub const fn plain(name: &'static str, arguments: (usize, usize), run: Run) -> Function {
    Function { name, logic: None, run, arguments }
}

/// Any number of arguments.
pub const MANY: usize = usize::MAX;

pub(crate) const BUILT_INS: &[Function] = &[
    Function { logic: Some(Logic::And), ..plain("and", (1, MANY), |_, values| last(values)) },
    Function { logic: Some(Logic::Or), ..plain("or", (1, MANY), |_, values| last(values)) },
    plain("not", (1, 1), |_, values| Ok(Value::Bool(!one(values).is_true()))),
    plain("eq", (2, MANY), |_, values| {
        let (first, rest) = values.split_first().ok_or("nothing to compare")?;
        let equal = |other: &Value| first.compare(other).map(|order| order == Some(Ordering::Equal));
        rest.iter().try_fold(false, |any, other| Ok(equal(other)? || any)).map(Value::Bool)
    }),
    plain("ne", (2, 2), |_, values| order(values, |order| order != Some(Ordering::Equal))),
    plain("lt", (2, 2), |_, values| order(values, |order| order == Some(Ordering::Less))),
    plain("le", (2, 2), |_, values| order(values, |order| order.is_some_and(Ordering::is_le))),
    // Go negates `le` and `lt`, so these two are true for NaN.
    plain("gt", (2, 2), |_, values| order(values, |order| order.is_none_or(Ordering::is_gt))),
    plain("ge", (2, 2), |_, values| order(values, |order| order.is_none_or(Ordering::is_ge))),
    plain("len", (1, 1), |_, values| length(&one(values))),
    plain("index", (1, MANY), |_, values| {
        values.iter().skip(1).try_fold(one(values), |value, key| index(&value, key))
    }),
    plain("slice", (1, 4), |(_, budget), values| slice(values, budget)),
    plain("call", (1, MANY), |_, _| Err("the first argument is not a function".to_owned())),
    plain("html", (0, MANY), |(_, budget), values| escaped(values, escape::html, budget)),
    plain("js", (0, MANY), |(_, budget), values| escaped(values, escape::js, budget)),
    plain("urlquery", (0, MANY), |(_, budget), values| escaped(values, escape::url_query, budget)),
    plain("println", (0, MANY), |(_, budget), values| {
        check_printable(values, budget)?;
        Ok(Value::text(values.iter().map(printed).collect::<Vec<_>>().join(" ") + "\n"))
    }),
    plain("print", (0, MANY), |(_, budget), values| {
        check_printable(values, budget).map(|()| Value::text(print(values, printed)))
    }),
    plain("printf", (1, MANY), |(_, budget), values| {
        check_printable(values, budget)?;
        printf(&text(values, 0)?, values.get(1..).unwrap_or(&[]), budget.text_bytes_max()).map(Value::text)
    }),
];

impl Function {
    /// Whether it accepts this many arguments.
    pub fn takes(&self, given: usize) -> bool {
        (self.arguments.0..=self.arguments.1).contains(&given)
    }

    /// The argument count, for error messages.
    pub fn arity(&self) -> String {
        match self.arguments {
            (1, 1) => "1 argument".to_owned(),
            (least, MANY) => format!("{least} or more arguments"),
            (least, most) if least == most => format!("{least} arguments"),
            (least, most) => format!("{least} to {most} arguments"),
        }
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Function) -> bool {
        self.name == other.name
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// The first argument.
pub fn one(values: &[Value]) -> Value {
    values.first().cloned().unwrap_or(Value::Nil)
}

/// The second argument.
pub fn second(values: &[Value]) -> Value {
    values.get(1).cloned().unwrap_or(Value::Nil)
}

fn last(values: &[Value]) -> Result<Value, String> {
    Ok(values.last().cloned().unwrap_or(Value::Nil))
}

/// An argument that must be a string.
pub fn text(values: &[Value], at: usize) -> Result<Arc<str>, String> {
    match values.get(at) {
        Some(Value::Text(text)) => Ok(Arc::clone(text)),
        other => Err(format!("expected a string, got {}", other.unwrap_or(&Value::Nil))),
    }
}

fn order(values: &[Value], is_so: fn(Option<Ordering>) -> bool) -> Result<Value, String> {
    one(values).compare(&second(values)).map(|order| Value::Bool(is_so(order)))
}

/// Fails if the printed arguments would exceed the string length limit.
fn check_printable(values: &[Value], budget: &Budget) -> Result<(), String> {
    let add = |bytes: usize, value: &Value| {
        let bytes = bytes + value.size();
        check_length(bytes, budget.text_bytes_max()).map(|()| bytes)
    };
    values.iter().try_fold(0, add).map(drop)
}

fn escaped(values: &[Value], escape: fn(&str) -> String, budget: &Budget) -> Result<Value, String> {
    check_printable(values, budget).map(|()| Value::text(escape(&print(values, Value::to_string))))
}

/// A value as the `print` functions show it.
fn printed(value: &Value) -> String {
    if *value == Value::Nil { "<nil>".to_owned() } else { value.to_string() }
}

/// Concatenates values, with a space between two non-strings.
fn print(values: &[Value], show: fn(&Value) -> String) -> String {
    let mut out = String::new();
    let mut was_text = true;
    for value in values {
        let is_text = matches!(value, Value::Text(_));
        out.push_str(if is_text || was_text { "" } else { " " });
        out.push_str(&show(value));
        was_text = is_text;
    }
    out
}

fn length(value: &Value) -> Result<Value, String> {
    let length = match value {
        Value::Text(text) => text.len(),
        Value::List(list) => list.len(),
        Value::Map(map) => map.len(),
        Value::Labels(labels) => labels.iter().count(),
        other => return Err(format!("{other} has no length")),
    };
    Ok(Value::Int(i64::try_from(length).unwrap_or(i64::MAX)))
}

fn index(value: &Value, key: &Value) -> Result<Value, String> {
    match (value, key) {
        (Value::Labels(labels), Value::Text(name)) => Ok(Value::text(labels.get(name))),
        (Value::Map(map), Value::Text(name)) => Ok(map.get(&**name).cloned().unwrap_or(Value::Nil)),
        (Value::List(list), Value::Int(at)) => {
            let element = usize::try_from(*at).ok().and_then(|at| list.get(at));
            element.cloned().ok_or_else(|| format!("index {at} is out of range"))
        }
        (Value::Text(text), Value::Int(at)) => {
            let byte = usize::try_from(*at).ok().and_then(|at| text.as_bytes().get(at));
            byte.map(|byte| Value::Int((*byte).into())).ok_or_else(|| format!("index {at} is out of range"))
        }
        _ => Err(format!("cannot index {value} with {key}")),
    }
}

/// A part of a list, or of a string's bytes.
fn slice(values: &[Value], budget: &mut Budget) -> Result<Value, String> {
    let bound = |at: usize, default: usize| match values.get(at) {
        None => Ok(default),
        Some(Value::Int(bound @ 0..)) => Ok(usize::try_from(*bound).unwrap_or(usize::MAX)),
        Some(other) => Err(format!("{other} is not an index")),
    };

    let part = match one(values) {
        Value::Text(text) => {
            let bytes = text.as_bytes().get(bound(1, 0)?..bound(2, text.len())?);
            bytes.map(|bytes| Value::text(String::from_utf8_lossy(bytes)))
        }
        Value::List(list) => {
            let part = list.get(bound(1, 0)?..bound(2, list.len())?);
            budget.spend(part.map_or(0, <[Value]>::len) * STEP_COST)?;
            part.map(|part| Value::List(part.into()))
        }
        other => return Err(format!("cannot slice {other}")),
    };

    part.ok_or_else(|| "an index is out of range".to_owned())
}

/// Capitalizes the first letter of every word.
pub fn title(text: &str) -> String {
    let mut is_inside = false;
    let raise = |c: char| {
        let is_part = if c.is_ascii() { c.is_ascii_alphanumeric() || c == '_' } else { !c.is_whitespace() };
        if std::mem::replace(&mut is_inside, is_part) { c } else { upper(c) }
    };
    text.chars().map(raise).collect()
}

/// A letter in upper case. As in Go, one letter never becomes two, so `ß` stays.
pub fn upper(letter: char) -> char {
    let mut upper = letter.to_uppercase();
    match upper.next() {
        Some(only) if upper.next().is_none() => only,
        _ => letter,
    }
}
