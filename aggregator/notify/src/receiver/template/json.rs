//! JSON: the function `toJson`, and a webhook's body, in which no value can add to the structure.

use quorate_template::{Origin, Part, Value, zoned};
use serde_json::Value as Json;

/// A value as Go encodes Alertmanager's data.
pub(super) fn encode(value: &Value) -> String {
    if let Ok(time) = zoned::format("2006-01-02T15:04:05.999999999Z07:00", value) {
        return quote(&time);
    }

    let object = |members: Vec<(String, String)>| {
        let members: Vec<String> =
            members.iter().map(|(name, json)| format!("{}:{json}", quote(name))).collect();
        format!("{{{}}}", members.join(","))
    };

    match value {
        Value::Text(text) => quote(text),
        Value::Bool(_) | Value::Int(_) => value.to_string(),
        Value::Float(number) if number.is_finite() => value.to_string(),
        Value::Duration(number) | Value::Named(number, _) => number.to_string(),
        Value::List(list) => format!("[{}]", list.iter().map(encode).collect::<Vec<_>>().join(",")),
        Value::Labels(labels) => {
            object(labels.iter().map(|(name, text)| (name.to_owned(), quote(text))).collect())
        }
        Value::Map(map) => object(map.iter().map(|(name, value)| (name.clone(), encode(value))).collect()),
        Value::Struct(fields) => {
            object(fields.iter().map(|(name, value)| (member(name), encode(value))).collect())
        }
        _ => "null".to_owned(),
    }
}

/// Joins the output of a template to a JSON document.
///
/// Inside a string, data is escaped, and so is the text of a template that was called there. Outside, data becomes one
/// string, number or boolean; only `toJson` can write more.
pub(super) fn document(parts: &[Part]) -> Result<String, String> {
    let mut writer = Writer::default();
    for Part { text, origin, depth, .. } in parts {
        match (writer.string_depth, origin) {
            (Some(opened), _) if *origin != Origin::Template || *depth > opened => writer.content(text)?,
            (_, Origin::Template) => {
                for c in text.chars() {
                    writer.syntax(c, *depth);
                }
            }
            (_, Origin::Json) => writer.out.push_str(text),
            _ if is_scalar(text) => writer.out.push_str(text),
            _ => writer.out.push_str(&quote(text)),
        }
    }

    match serde_json::from_str::<serde::de::IgnoredAny>(&writer.out) {
        Ok(_) => Ok(writer.out),
        Err(error) => Err(format!("gives invalid JSON: {error}")),
    }
}

#[derive(Default)]
struct Writer {
    out: String,
    /// Inside a string, the call depth of the template that opened it.
    string_depth: Option<usize>,
    is_after_backslash: bool,
}

impl Writer {
    fn syntax(&mut self, c: char, depth: usize) {
        let is_escaped = std::mem::take(&mut self.is_after_backslash);
        match (c, self.string_depth) {
            ('"', None) => self.string_depth = Some(depth),
            ('"', Some(_)) if !is_escaped => self.string_depth = None,
            ('\\', Some(_)) => self.is_after_backslash = !is_escaped,
            (..' ', Some(_)) => return self.out.push_str(&escape(&c.to_string())),
            _ => {}
        }
        self.out.push(c);
    }

    fn content(&mut self, text: &str) -> Result<(), String> {
        let escaped = escape(text);
        if !text.is_empty() && std::mem::take(&mut self.is_after_backslash) && escaped.starts_with('\\') {
            return Err("gives invalid JSON: a value follows a lone backslash".to_owned());
        }
        self.out.push_str(&escaped);
        Ok(())
    }
}

/// White space counts too: it separates the values of a `printf`.
fn is_scalar(text: &str) -> bool {
    let is_blank = !text.is_empty() && text.trim_ascii().is_empty();
    is_blank || serde_json::from_str::<Json>(text).is_ok_and(|json| !json.is_array() && !json.is_object())
}

fn escape(text: &str) -> String {
    let quoted = Json::from(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

fn quote(text: &str) -> String {
    format!("\"{}\"", escape(text))
}

/// The JSON name of a field. The fields of a pair keep theirs.
fn member(name: &str) -> String {
    match name.split_at_checked(1) {
        Some((first, rest)) if !["Name", "Value"].contains(&name) => first.to_lowercase() + rest,
        _ => name.to_owned(),
    }
}
