//! Minimal YAML output: maps, lists and scalars.
//!
//! A string is left unquoted only if no parser could read it as another type. All others use JSON quoting, which is
//! valid YAML.

use super::escape_json;
use serde_json::Value;

/// Words that some YAML versions parse as booleans or null.
const TAKEN: &[&str] = &["true", "false", "yes", "no", "on", "off", "null", "y", "n"];

/// Renders a value as newline-terminated YAML.
pub(crate) fn text(value: &Value) -> String {
    let mut text = String::new();
    block(value, 0, &mut text);
    text
}

/// Appends a value: its first line continues `text`, and further lines are indented by `indent`.
fn block(value: &Value, indent: usize, text: &mut String) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (at, (name, value)) in fields.iter().enumerate() {
                begin(at, indent, text);
                *text += &format!("{}:", word(name));
                below(value, indent + 2, text);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for (at, item) in items.iter().enumerate() {
                begin(at, indent, text);
                *text += "- ";
                block(item, indent + 2, text);
            }
        }
        scalar => *text += &format!("{}\n", plain(scalar)),
    }
}

/// Appends a map value: inline if it is a scalar or empty, else on the following lines.
fn below(value: &Value, indent: usize, text: &mut String) {
    let is_empty = match value {
        Value::Object(fields) => fields.is_empty(),
        Value::Array(items) => items.is_empty(),
        _ => true,
    };
    if is_empty {
        *text += &format!(" {}\n", plain(value));
    } else {
        *text += "\n";
        *text += &" ".repeat(indent);
        block(value, indent, text);
    }
}

/// Indents every entry of a block but the first, which continues the current line.
fn begin(at: usize, indent: usize, text: &mut String) {
    if at > 0 {
        *text += &" ".repeat(indent);
    }
}

fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => word(text),
        other => other.to_string(),
    }
}

fn word(text: &str) -> String {
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '/'))
        && !TAKEN.contains(&text.to_lowercase().as_str());
    if is_plain { text.to_owned() } else { escape_json(&Value::from(text).to_string()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn indents_blocks_and_quotes_ambiguous_strings() {
        let value = json!({
            "nodes": [
                {"name": "n1", "zone": "no", "facts": {"os": "Debian 12", "rights": ["a b", "c"]}},
                {"name": "1", "reasons": [], "details": {}, "x y": null},
            ],
            "left_out": 0,
            "hostile": "a\u{1b}[2J\u{9b}: #\n- b",
            "lists": [[1, 2.5], []],
        });
        let expect = r#"nodes:
  - name: n1
    zone: "no"
    facts:
      os: "Debian 12"
      rights:
        - "a b"
        - c
  - name: "1"
    reasons: []
    details: {}
    "x y": null
left_out: 0
hostile: "a\u001b[2J\u009b: #\n- b"
lists:
  - - 1
    - 2.5
  - []
"#;
        assert_eq!(text(&value), expect);
        assert_eq!(text(&json!([])), "[]\n");
        assert_eq!(text(&json!("NaN")), "NaN\n");
    }
}
