//! The status and receiver endpoints.

use super::Alertmanager;
use super::dto::NOBODY;
use super::routing::config;
use axum::Json;
use axum::extract::State;
use serde_json::{Value, json};

/// The Alertmanager version that this API emulates. amtool and karma check it.
const SPOKEN_VERSION: &str = "0.25.0";

/// `GET /api/v2/status`.
pub(crate) async fn status(State(api): State<Alertmanager>) -> Json<Value> {
    let terms = api.pages.notify.settings().borrow().terms.clone();
    Json(json!({
        // A single aggregator has no peers.
        "cluster": {"status": "disabled", "peers": []},
        "config": {"original": config(&terms)},
        "uptime": api.started.to_string(),
        "versionInfo": {
            "version": SPOKEN_VERSION,
            "revision": concat!("quorate-", env!("CARGO_PKG_VERSION")),
            "branch": "",
            "buildUser": "",
            "buildDate": "",
            "goVersion": "",
        },
    }))
}

/// `GET /api/v2/receivers`.
pub(crate) async fn receivers(State(api): State<Alertmanager>) -> Json<Vec<Value>> {
    let terms = api.pages.notify.settings().borrow().terms.clone();
    let names = terms.people().map(|name| &**name);
    Json(names.chain([NOBODY]).map(|name| json!({"name": name})).collect())
}
