//! OpenAPI entries for probes, login, live updates, remote write and metrics. They are written out here because most
//! are not JSON and have no Rust type to derive a schema from.

use serde_json::{Map, Value, json};

const JSON: &str = "application/json";
const TEXT: &str = "text/plain";

/// Subscription parameters.
const WISH: [(&str, &str); 4] = [
    ("topics", "Comma-separated topics. Default: all"),
    ("cluster", "Filter by cluster"),
    ("node", "Filter by node"),
    ("after", "Sequence number of the last message received"),
];

/// Returns the path entries.
pub(crate) fn paths() -> Map<String, Value> {
    let link = object(&json!({"link": {"type": "string"}}));
    let bytes = json!({"type": "string", "format": "binary"});
    let text = json!({"type": "string"});
    let seconds = json!({"type": "integer", "minimum": 0});
    let role = json!({"$ref": "#/components/schemas/UserRole"});
    let user = object(&json!({"name": text, "role": role}));

    let session = object(&json!({"token": text, "expires_in_s": seconds, "name": text, "role": role}));
    let ticket = object(&json!({"ticket": text, "expires_in_s": seconds}));
    let methods = json!({"type": "object", "properties": {"oidc": text}});
    let flow = object(&json!({"url": text, "flow": text, "redirect_uri": text}));
    let mut callback = object(&json!({"flow": text, "state": text, "code": text}));
    callback["properties"]["iss"] = text.clone();

    let log_in = |about: &str, keys: &Value| sent(returning(about, &session), JSON, &object(keys));
    let all = json!({
        "/-/healthy": {"get": one("Liveness probe; needs no authentication", "200", TEXT, &[])},
        "/-/ready": {"get": one("Readiness probe; needs no authentication", "200", TEXT, &[])},
        "/auth/session": {
            "post": sent(returning("Logs in with a link from `quorate web`", &session), JSON, &link),
            "get": returning("Gets the current user", &user),
            "delete": one("Logs out", "200", JSON, &[]),
        },
        "/auth/methods": {"get": returning("Gets the name of the OpenID provider, if there is one", &methods)},
        "/auth/password": {
            "post": log_in("Logs in with a password", &json!({"name": text, "password": text})),
            "put": log_in("Changes the caller's password and session", &json!({"password": text, "new_password": text})),
        },
        "/auth/invitation": {
            "post": log_in("Sets an invited user's password and logs in", &json!({"invitation": text, "password": text})),
        },
        "/auth/oidc": {"post": returning("Begins a login: open `url`, and keep `flow` secret", &flow)},
        "/auth/oidc/session": {"post": sent(returning("Logs in with the provider's code", &session), JSON, &callback)},
        "/auth/ticket": {"post": returning("Creates a single-use ticket for a WebSocket", &ticket)},
        "/ws": {"get": one("WebSocket stream of current state, then its changes", "101", "", &WISH)},
        "/api/v1/events": {"get": one("Updates as server-sent events", "200", "text/event-stream", &WISH)},
        "/api/v1/write": {
            "post": sent(one("Remote write, 1.0 and 2.0", "204", "", &[]), "application/x-protobuf", &bytes),
        },
        "/metrics": {"get": one("Metrics of the aggregator and its fleet", "200", TEXT, &[])},
        "/federate": {
            "get": one("Latest values", "200", TEXT, &[("match[]!", "Series selectors; any one must match")]),
        },
    });

    if let Value::Object(paths) = all { paths } else { Map::new() }
}

/// Builds an operation with its response status and media type. A parameter name ending in `!` is required.
fn one(about: &str, status: &str, kind: &str, parameters: &[(&str, &str)]) -> Value {
    let parameter = |(name, about): &(&str, &str)| {
        let bare = name.trim_end_matches('!');
        let is_needed = name.ends_with('!');
        json!({"name": bare, "in": "query", "required": is_needed, "description": about, "schema": {"type": "string"}})
    };
    let parameters: Vec<Value> = parameters.iter().map(parameter).collect();

    let mut answer = json!({"description": "Success"});
    if !kind.is_empty() {
        let schema = if kind == JSON { json!({"type": "object"}) } else { json!({"type": "string"}) };
        answer["content"] = json!({ kind: {"schema": schema} });
    }

    let failure = json!({"schema": {"$ref": "#/components/schemas/Failure"}});
    let refusal = json!({"description": "Error", "content": { JSON: failure }});
    let responses = json!({ status: answer, "default": refusal });
    json!({"tags": ["beside"], "summary": about, "parameters": parameters, "responses": responses})
}

/// Builds an operation that responds with `data` in the JSON envelope.
fn returning(about: &str, data: &Value) -> Value {
    let mut operation = one(about, "200", JSON, &[]);
    operation["responses"]["200"]["content"][JSON]["schema"] = object(&json!({"data": data}));
    operation
}

/// The schema of an object whose properties are all required.
fn object(properties: &Value) -> Value {
    let mut required: Vec<&String> = properties.as_object().into_iter().flat_map(Map::keys).collect();
    required.sort();
    json!({"type": "object", "required": required, "properties": properties})
}

/// Adds a request body to an operation.
fn sent(mut asked: Value, kind: &str, schema: &Value) -> Value {
    asked["requestBody"] = json!({"required": true, "content": { kind: {"schema": schema} }});
    asked
}
