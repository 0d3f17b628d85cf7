//! The OpenAPI document, from which the web dashboard's TypeScript types are generated.

use quorate_api::rest::openapi::whole;
use serde_json::Value;
use std::collections::BTreeSet;

/// The document with sorted keys and one path or schema per line, which keeps diffs small.
pub fn document() -> String {
    let mut document = whole().expect("the document is JSON");
    document.sort_all_objects();
    format!("{}\n", format_value("", &document, ""))
}

fn format_value(key: &str, value: &Value, indent: &str) -> String {
    let object = value.as_object().filter(|_| ["", "paths", "components", "schemas"].contains(&key));
    let Some(object) = object else { return value.to_string() };
    let inner = format!("{indent}  ");
    let entry = |(key, value): (&String, &Value)| {
        format!("{inner}{}: {}", Value::from(key.as_str()), format_value(key, value, &inner))
    };
    format!("{{\n{}\n{indent}}}", object.iter().map(entry).collect::<Vec<_>>().join(",\n"))
}

/// Client generators name their functions and types after these.
#[test]
fn operation_ids_are_unique() {
    let document: Value = serde_json::from_str(&document()).unwrap();
    let paths = document["paths"].as_object().unwrap().values();
    let operations = paths.flat_map(|path| path.as_object().unwrap().values());
    let mut seen = BTreeSet::new();
    for id in operations.filter_map(|operation| operation["operationId"].as_str()) {
        assert!(seen.insert(id), "operationId `{id}` is used twice");
    }
    assert!(seen.contains("list_nodes"), "{seen:?}");
}
