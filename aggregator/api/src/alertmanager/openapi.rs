//! OpenAPI entries for the Alertmanager API, listed at the root only. They are written out here because Alertmanager
//! defines the format and no Rust type describes it.

use serde_json::{Map, Value, json};

/// Errors that any path can return.
const REFUSALS: [(&str, &str); 4] = [
    ("400", "Invalid input; the error names it"),
    ("429", "Too many concurrent requests, or a capacity limit is reached"),
    ("500", "Internal error"),
    ("503", "The write to disk failed; try again"),
];
/// Errors for request bodies.
const UNREAD: [(&str, &str); 3] =
    [("413", "The body is too large"), ("415", "The body is not JSON"), ("422", "A field is missing")];

/// Returns the path entries.
pub fn paths() -> Map<String, Value> {
    let id = json!([{"name": "id", "in": "path", "required": true, "schema": {"type": "string"}}]);
    let unfound = [("404", "Silence not found")];
    let all = json!({
        "/api/v2/status": {"get": one(("Gets the status, with routes in Alertmanager's format", "object"), &json!([]), &[])},
        "/api/v2/receivers": {"get": one(("Lists receivers", "array"), &json!([]), &[])},
        "/api/v2/alerts": {
            "get": one(("Lists active alerts", "array"), &filters(true), &[]),
            "post": sent(("Posts externally evaluated alerts", "null"), &alerts(), &UNREAD),
        },
        "/api/v2/alerts/groups": {"get": one(("Lists active alerts by notification group", "array"), &filters(true), &[])},
        "/api/v2/silences": {
            "get": one(("Lists silences, including recently expired ones", "array"), &filters(false), &[]),
            "post": sent(("Creates or updates a silence", "object"), &silence(), &[&UNREAD[..], &unfound].concat()),
        },
        "/api/v2/silence/{id}": {
            "get": one(("Gets a silence", "object"), &id, &unfound),
            "delete": one(("Expires a silence", "null"), &id, &unfound),
        },
    });

    if let Value::Object(paths) = all { paths } else { Map::new() }
}

fn one((about, answer): (&str, &str), parameters: &Value, more: &[(&str, &str)]) -> Value {
    let mut responses = Map::new();
    let ok = match answer {
        "null" => json!({"description": "Done"}),
        kind => {
            json!({"description": "Successful", "content": {"application/json": {"schema": {"type": kind}}}})
        }
    };
    responses.insert("200".to_owned(), ok);

    // A string, or an object with code and message. Rejections by the HTTP server use the JSON envelope.
    let refusal = json!({"application/json": {"schema": {"type": ["string", "object"]}}});
    for (status, why) in REFUSALS.iter().chain(more) {
        responses.insert((*status).to_owned(), json!({"description": why, "content": refusal}));
    }

    json!({"tags": ["alertmanager"], "summary": about, "parameters": parameters, "responses": responses})
}

fn sent(about: (&str, &str), schema: &Value, more: &[(&str, &str)]) -> Value {
    let mut all = one(about, &json!([]), more);
    all["requestBody"] = json!({"required": true, "content": {"application/json": {"schema": schema}}});
    all
}

fn filters(is_of_alerts: bool) -> Value {
    let parameter = |name: &str, about: &str, schema: Value| json!({"name": name, "in": "query", "description": about, "schema": schema});
    let mut all = vec![parameter(
        "filter",
        "Matchers that must all match, such as node=~\"web-.*\"",
        json!({"anyOf": [{"type": "array", "items": {"type": "string"}, "minItems": 1}, {"type": "string"}]}),
    )];

    if is_of_alerts {
        let yes = || json!({"type": "boolean", "default": true});
        all.extend([
            parameter("active", "Include active alerts", yes()),
            parameter("silenced", "Include silenced and acknowledged alerts", yes()),
            parameter("inhibited", "Include inhibited alerts", yes()),
            parameter("receiver", "Regular expression for receiver names", json!({"type": "string"})),
        ]);
    }
    all.into()
}

fn texts() -> Value {
    json!({"type": "object", "additionalProperties": {"type": "string"}})
}

/// A nullable string. It has no date-time format, because Go's zero time stands for an unset value.
fn text() -> Value {
    json!({"type": ["string", "null"]})
}

fn alerts() -> Value {
    let alert = json!({
        "type": "object",
        "required": ["labels"],
        "properties": {
            "labels": texts(),
            "annotations": {"anyOf": [texts(), {"type": "null"}]},
            "startsAt": text(),
            "endsAt": text(),
            "generatorURL": text(),
        },
    });
    json!({"type": "array", "items": alert})
}

fn silence() -> Value {
    let matcher = json!({
        "type": "object",
        "required": ["name", "value", "isRegex"],
        "properties": {
            "name": {"type": "string"},
            "value": {"type": "string"},
            "isRegex": {"type": "boolean"},
            "isEqual": {"type": ["boolean", "null"], "default": true},
        },
    });
    json!({
        "type": "object",
        "required": ["matchers", "startsAt", "endsAt", "createdBy", "comment"],
        "properties": {
            "id": text(),
            "matchers": {"type": "array", "minItems": 1, "items": matcher},
            "startsAt": {"type": "string"},
            "endsAt": {"type": "string"},
            "createdBy": {"type": "string"},
            "comment": {"type": "string"},
        },
    })
}
