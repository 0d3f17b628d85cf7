//! Keeps a caller from reading the empty result of a wrong name as good news.

use rmcp::model::JsonObject;
use serde_json::Value;

/// The arguments in which a wrong name selects nothing, and is no error.
const FILTERS: &[&str] = &["cluster", "grep", "kind", "label", "name", "node", "query", "service"];

/// Adds a message to a reply whose filters selected nothing.
pub(super) fn explain(reply: &mut Value, arguments: &JsonObject) {
    let is_given = |name: &&str| arguments.get(*name).is_some_and(|value| !is_blank(value));
    let filters: Vec<&str> = FILTERS.iter().copied().filter(is_given).collect();
    if filters.is_empty() || !has_only_empty_lists(&reply["result"]) {
        return;
    }

    let message = format!(
        "nothing matches `{}`. A wrong name also gives this result: ask more broadly to see which names exist",
        filters.join("` and `")
    );
    if let Some(messages) = reply["messages"].as_array_mut() {
        messages.push(message.into());
    }
}

fn is_blank(value: &Value) -> bool {
    value.is_null() || value.as_str() == Some("") || value.as_array().is_some_and(Vec::is_empty)
}

fn has_only_empty_lists(result: &Value) -> bool {
    let Some(fields) = result.as_object() else { return false };
    let lists: Vec<&Vec<Value>> = fields.values().filter_map(Value::as_array).collect();
    !lists.is_empty() && lists.iter().all(|list| list.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn messages(result: &Value, arguments: &Value) -> String {
        let mut reply = json!({"messages": [], "result": result});
        explain(&mut reply, arguments.as_object().unwrap());
        reply["messages"].to_string()
    }

    #[test]
    fn only_an_empty_selection_is_explained() {
        let empty = json!({"events": [], "limit_reached": false});
        let filters = json!({"node": "n1", "service": "shpo", "since": "1h"});
        assert!(messages(&empty, &filters).contains("nothing matches `node` and `service`."));

        assert_eq!(messages(&json!({"events": [1], "warnings": []}), &filters), "[]");
        assert_eq!(messages(&json!({"value": 1}), &filters), "[]");
        assert_eq!(messages(&empty, &json!({"node": "", "label": [], "limit": 5})), "[]");
    }
}
