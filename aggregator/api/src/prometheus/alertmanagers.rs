//! Lists the Alertmanagers that receivers forward alerts to.

use crate::grpc::notify::NotifyHandler;
use crate::http::envelope::Success;
use crate::rest::bridge::Bridge;
use quorate_notify::egress::Url;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// `GET /api/v1/alertmanagers`. They are not discovered, so none is ever dropped.
pub(crate) async fn list(notify: Bridge<NotifyHandler>) -> Success<Value> {
    let routing = notify.service.notify.settings().borrow().terms.clone();
    let urls: BTreeSet<String> = routing.alertmanagers().map(alerts_url).collect();
    let active: Vec<Value> = urls.iter().map(|url| json!({"url": url})).collect();
    Success::of(json!({"activeAlertmanagers": active, "droppedAlertmanagers": []}))
}

/// Hides a configured path or query, which may be secret.
fn alerts_url(base: &Url) -> String {
    let scheme = if base.is_tls { "https" } else { "http" };
    let path = if base.path == "/" { "" } else { "/…" };
    format!("{scheme}://{}{path}/api/v2/alerts", base.authority)
}
