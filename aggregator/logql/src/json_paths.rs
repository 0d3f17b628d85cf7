//! The keys from which `| json` builds each label name.

use crate::pipeline::append_sanitized;
use serde_json::Value;
use std::collections::HashMap;

/// Nested keys repeat their prefixes, so the result could be far larger than the line.
const NAMES_MAX: usize = 5000;
const NAME_BYTES_MAX: usize = 256;

/// The path of keys behind each label of a JSON line, such as `["user", "id"]` for `user_id`.
pub fn json_paths(line: &str) -> HashMap<String, Vec<String>> {
    let mut paths = HashMap::new();
    walk(&serde_json::from_str(line).unwrap_or_default(), "", &mut Vec::new(), &mut paths);
    paths
}

/// serde_json limits the depth of this recursion.
fn walk(value: &Value, name: &str, path: &mut Vec<String>, paths: &mut HashMap<String, Vec<String>>) {
    match value {
        _ if paths.len() >= NAMES_MAX || name.len() > NAME_BYTES_MAX => {}
        Value::Object(members) => {
            for (key, value) in members {
                let mut name = if name.is_empty() { String::new() } else { format!("{name}_") };
                append_sanitized(&mut name, key);
                path.push(key.clone());
                walk(value, &name, path, paths);
                path.pop();
            }
        }
        Value::Array(_) | Value::Null => {}
        _ => drop(paths.entry(name.to_owned()).or_insert_with(|| path.clone())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_original_keys() {
        let paths = json_paths(r#"{"user":{"e-mail":"a","tags":[1]},"2fa":true}"#);
        assert!(
            paths.len() == 2 && paths["user_e_mail"] == ["user", "e-mail"] && paths["_2fa"] == ["2fa"],
            "{paths:?}"
        );
    }
}
