//! The Alertmanager discovery endpoint. It is always empty, because Quorate sends notifications itself.

use crate::http::envelope::Success;
use serde_json::{Value, json};

/// `GET /api/v1/alertmanagers`.
pub(crate) async fn alertmanagers() -> Success<Value> {
    Success::of(json!({"activeAlertmanagers": [], "droppedAlertmanagers": []}))
}
