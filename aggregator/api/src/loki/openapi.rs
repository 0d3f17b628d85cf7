//! OpenAPI entries for Loki's API. They are written out here because parameters come from both the query string and a
//! form, which no Rust type describes.

use serde_json::{Map, Value, json};

/// The path, summary and parameters of the routes that accept GET and POST. `!` marks a required parameter.
const QUERIES: [(&str, &str, &str); 14] = [
    ("query", "Evaluates a LogQL metric query at one time", "query! time"),
    (
        "query_range",
        "Runs a LogQL query over a range",
        "query! start end since limit direction step interval",
    ),
    ("format_query", "Formats a LogQL query", "query!"),
    ("labels", "Lists the label names of log streams", "query start end since"),
    ("label", "Lists the label names of log streams, like `labels`", "query start end since"),
    ("label/{name}/values", "Lists the values of a stream label", "query start end since"),
    ("series", "Lists log streams", "match[] start end since"),
    ("index/stats", "Counts streams, chunks, lines and bytes", "query start end since"),
    ("index/volume", "Gets bytes by labels", "query start end since limit targetLabels aggregateBy"),
    (
        "index/volume_range",
        "Gets bytes by labels and step",
        "query start end since step limit targetLabels aggregateBy",
    ),
    ("detected_labels", "Lists stream labels with their number of values", "query start end since"),
    ("detected_fields", "Lists the fields of the newest lines", "query! start end since limit line_limit"),
    (
        "detected_field/{name}/values",
        "Lists the values of a field",
        "query! start end since limit line_limit",
    ),
    ("patterns", "Groups similar lines and counts them by step", "query! start end since step limit"),
];

/// Returns the path entries.
pub(crate) fn paths() -> Map<String, Value> {
    let mut paths = Map::new();
    for (path, summary, names) in QUERIES {
        let get = operation(summary, "200", parameters(path, names));
        let mut post = operation(summary, "200", parameters(path, ""));
        post["requestBody"] =
            json!({"content": {"application/x-www-form-urlencoded": {"schema": form(names)}}});
        paths.insert(format!("/loki/api/v1/{path}"), json!({"get": get, "post": post}));
    }

    let build = operation("Gets the emulated Loki version", "200", Vec::new());
    paths.insert("/loki/api/v1/status/buildinfo".to_owned(), json!({"get": build}));
    let tail = parameters("tail", "query! start limit delay_for");
    let tail = operation("WebSocket stream of the newest lines, then of new ones", "101", tail);
    paths.insert(super::TAIL_PATH.to_owned(), json!({"get": tail}));

    let mut push = operation("Stores log lines, and responds once they are durable", "204", Vec::new());
    push["requestBody"] = json!({"required": true, "content": {
        "application/json": {"schema": {"type": "object"}},
        "application/x-protobuf": {"schema": {"type": "string", "format": "binary"}},
    }});
    paths.insert(super::PUSH_PATH.to_owned(), json!({"post": push}));
    paths
}

fn operation(summary: &str, status: &str, parameters: Vec<Value>) -> Value {
    let mut success = json!({"description": "Success"});
    if status == "200" {
        success["content"] = json!({"application/json": {"schema": {"type": "object"}}});
    }
    let error = json!({"description": "Error", "content": {
        "text/plain": {"schema": {"type": "string"}},
        "application/json": {"schema": {"type": "object"}},
    }});
    let responses = json!({ status: success, "default": error });
    json!({"tags": ["loki"], "summary": summary, "parameters": parameters, "responses": responses})
}

fn parameters(path: &str, names: &str) -> Vec<Value> {
    let parameter = |marked: &str, place: &str| {
        let name = marked.trim_end_matches('!');
        let required = name != marked;
        let schema = json!({"type": "string"});
        json!({"name": name, "in": place, "required": required, "description": about(name), "schema": schema})
    };
    let in_path = path.contains("{name}").then(|| parameter("name!", "path"));
    in_path.into_iter().chain(names.split_whitespace().map(|name| parameter(name, "query"))).collect()
}

fn form(names: &str) -> Value {
    let property = |name: &str| (name.to_owned(), json!({"type": "string", "description": about(name)}));
    let properties: Map<String, Value> = names.replace('!', "").split_whitespace().map(property).collect();
    let required: Vec<&str> = names.split_whitespace().filter_map(|name| name.strip_suffix('!')).collect();
    json!({"type": "object", "properties": properties, "required": required})
}

fn about(name: &str) -> &'static str {
    match name {
        "query" => "LogQL query or stream selector",
        "match[]" => "Stream selectors; any one must match",
        "time" => "Evaluation time. Default: now",
        "start" => "Inclusive start: Unix nanoseconds, Unix seconds or RFC 3339",
        "end" => "Exclusive end. Default: now",
        "since" => "Duration before the end, used without `start`",
        "limit" => "Maximum number of results",
        "line_limit" => "Number of lines to sample. Default: 100",
        "direction" => "`backward` (newest first, the default) or `forward`",
        "step" => "Step width: seconds or a duration",
        "interval" => "Minimum time between returned lines",
        "delay_for" => "Seconds to hold new lines back and sort them, at most 5",
        "targetLabels" => "Comma-separated labels to group by",
        "aggregateBy" => "`series` (the default) or `labels`",
        _ => "Label or field name",
    }
}
