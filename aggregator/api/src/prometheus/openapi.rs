//! OpenAPI entries for the Prometheus API, listed at the root only. They are written out here because parameters come
//! from both the query string and a form, which no Rust type describes.

use quorate_query::resolution::RequestedResolution;
use serde_json::{Map, Value, json};

/// A Prometheus duration. Plain seconds are also accepted.
const DURATION: &str = "^([0-9]{1,3}h)?([0-9]{1,3}m)?[0-9]{1,3}s$";

/// Path, summary, whether POST is accepted, parameters (`!` marks required ones) and JSON type of `data`. The `timeout`
/// parameter is omitted, because a schema cannot promise that a query finishes in time.
const ROWS: [(&str, &str, bool, &[&str], &str); 18] = [
    (
        "query",
        "Evaluates an instant query at a single time",
        true,
        &["query!", "time", "limit", "resolution"],
        "object",
    ),
    (
        "query_range",
        "Evaluates a range query over a series of steps",
        true,
        &["query!", "start!", "end!", "step!", "limit", "resolution", "nocache"],
        "object",
    ),
    ("query_exemplars", "Lists exemplars (always empty)", true, &["query!", "start", "end"], "array"),
    ("format_query", "Formats an expression", true, &["query!"], "string"),
    ("parse_query", "Parses an expression", true, &["query!"], "object"),
    ("labels", "Lists label names", true, &["match[]", "start", "end", "limit"], "array"),
    ("series", "Finds series", true, &["match[]!", "start", "end", "limit"], "array"),
    ("label/{name}/values", "Lists label values", false, &["match[]", "start", "end", "limit"], "array"),
    ("metadata", "Lists metric metadata", false, &["metric", "limit", "limit_per_metric"], "object"),
    ("alertmanagers", "Lists the URLs of Alertmanager receivers", false, &[], "object"),
    ("targets", "Lists scrape targets and agents", false, &["state", "scrapePool"], "object"),
    (
        "targets/metadata",
        "Lists metric metadata by target; the limit counts targets",
        false,
        &["match_target", "metric", "limit"],
        "array",
    ),
    ("scrape_pools", "Lists scrape jobs", false, &[], "object"),
    ("status/buildinfo", "Gets the emulated Prometheus version", false, &[], "object"),
    ("status/config", "Gets the configuration's location", false, &[], "object"),
    ("status/flags", "Gets query limits", false, &[], "object"),
    ("status/runtimeinfo", "Gets runtime information", false, &[], "object"),
    ("status/tsdb", "Gets cardinality statistics", false, &["limit"], "object"),
];

/// Returns the path entries.
pub fn paths() -> Map<String, Value> {
    let path = |(path, about, is_posted, parameters, data): (&str, &str, bool, &[&str], &str)| {
        let mut ways = Map::new();
        ways.insert("get".to_owned(), asked(path, about, parameters, data));
        if is_posted {
            ways.insert("post".to_owned(), posted(about, parameters, data));
        }
        (format!("/api/v1/{path}"), Value::Object(ways))
    };
    ROWS.into_iter().map(path).collect()
}

fn asked(path: &str, about: &str, parameters: &[&str], data: &str) -> Value {
    let one = |name: &str, place: &str, is_required: bool| {
        let (schema, about) = schema_of(name);
        json!({"name": name, "in": place, "required": is_required, "description": about, "schema": schema})
    };
    let in_path = path.contains("{name}").then(|| one("name", "path", true));
    let rest = parameters.iter().map(|name| one(name.trim_end_matches('!'), "query", name.ends_with('!')));
    let parameters: Vec<Value> = in_path.into_iter().chain(rest).collect();
    json!({"tags": ["prometheus"], "summary": about, "parameters": parameters, "responses": responses(data)})
}

fn posted(about: &str, parameters: &[&str], data: &str) -> Value {
    let schema = |name: &&str| {
        let name = name.trim_end_matches('!');
        let (mut schema, about) = schema_of(name);
        schema["description"] = json!(about);
        (name.to_owned(), schema)
    };

    let required: Vec<&str> = parameters.iter().filter_map(|name| name.strip_suffix('!')).collect();
    let properties: Map<String, Value> = parameters.iter().map(schema).collect();
    let is_needed = !required.is_empty();
    let form = json!({"type": "object", "properties": properties, "required": required});
    let body =
        json!({"required": is_needed, "content": {"application/x-www-form-urlencoded": {"schema": form}}});
    json!({"tags": ["prometheus"], "summary": about, "requestBody": body, "responses": responses(data)})
}

/// Returns a parameter's schema and description. An empty time or duration counts as absent.
fn schema_of(name: &str) -> (Value, &'static str) {
    let time = json!({"anyOf": [
        {"type": "number"},
        {"type": "string", "format": "date-time"},
        {"const": ""},
    ]});

    let duration = json!({"anyOf": [
        {"type": "number", "exclusiveMinimum": 0},
        {"type": "string", "pattern": DURATION},
        {"const": ""},
    ]});

    let choice = |words: &[&str]| json!({"type": "string", "enum": words});
    match name {
        "query" => (json!({"type": "string", "minLength": 1}), "PromQL expression"),
        "match[]" => (
            json!({"anyOf": [{"type": "array", "items": {"type": "string"}, "minItems": 1}, {"type": "string"}]}),
            "Series selectors; any one must match",
        ),
        "time" => (time, "Evaluation time. Default: now"),
        "start" => (time, "Start time"),
        "end" => (time, "End time; must not be before the start"),
        "step" => (duration, "Step width; a range may have at most 11,000 steps"),
        "limit" => (json!({"type": "integer", "minimum": 0}), "Maximum number of results; 0 for all"),
        "limit_per_metric" => {
            (json!({"type": "integer", "minimum": 0}), "Maximum entries per metric; 0 for all")
        }
        "nocache" => (json!({"type": "boolean"}), "Bypass the result cache"),
        "resolution" => (
            choice(&RequestedResolution::WORDS.map(|(word, _)| word)),
            "Data to read: raw samples, one-minute or one-hour rollups, or automatic selection",
        ),
        "state" => (choice(&["active", "dropped", "any"]), "Filter by target state"),
        "name" => (json!({"type": "string", "minLength": 1}), "Label name"),
        "match_target" => (json!({"type": "string"}), "Selector for the labels of targets"),
        "metric" => (json!({"type": "string"}), "Filter by metric name"),
        _ => (json!({"type": "string"}), "Filter by scrape pool"),
    }
}

fn responses(data: &str) -> Value {
    let texts = json!({"type": "array", "items": {"type": "string"}});
    let answer = json!({
        "type": "object",
        "required": ["status", "data"],
        "properties": {"status": {"const": "success"}, "data": {"type": data}, "warnings": texts, "infos": texts},
    });

    let refusal = json!({"$ref": "#/components/schemas/Failure"});
    let with = |about: &str, schema: &Value| json!({"description": about, "content": {"application/json": {"schema": schema}}});
    json!({
        "200": with("The result, with any warnings and infos", &answer),
        "400": with("Invalid parameter; the error names it", &refusal),
        "413": with("The form is too large", &refusal),
        "422": with("The expression cannot be evaluated or exceeds a limit", &refusal),
        "429": with("Too many concurrent requests", &refusal),
        "503": with("The query timed out, or query memory is exhausted", &refusal),
    })
}
