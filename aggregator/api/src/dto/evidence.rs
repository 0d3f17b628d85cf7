//! Evidence for every API: live node snapshots, snapshots stored with alerts, and the aggregator's debug traces.
//!
//! ```text
//!   live and stored snapshots ─► record ─┬─► REST
//!   own queues and threads ────► trace ──┴─► message ─► gRPC
//! ```

pub mod convert;
pub mod record;
pub mod trace;

use crate::dto::alert_view::AlertView;
use quorate_analysis::evidence::database::EvidenceStore;
use quorate_analysis::evidence::{EvidenceSnapshot, Occasion};
use quorate_common::error::chain;

/// The snapshots stored with an alert, oldest first. A read error is logged and yields none, so that the alert can
/// still be shown.
pub async fn of_alert(board: &AlertView, alert: &str) -> Vec<(Occasion, EvidenceSnapshot)> {
    let store = EvidenceStore::new(board.alerts.transitions().database().clone());
    store.of_alert(alert).await.unwrap_or_else(|error| {
        tracing::error!(class = "failure", error = chain(&error), alert, "failed to read evidence");
        Vec::new()
    })
}
