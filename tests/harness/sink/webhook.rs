//! Reads the bodies that a webhook receiver has received.

use super::Received;
use serde_json::Value;

/// The alerts that each notification was sent for, in order.
///
/// A body also lists the other open alerts of its group, which are left out. A body with nothing new is a duplicate or
/// a reminder, and all its alerts count again.
pub fn notified_alerts(received: &[Received]) -> Vec<Value> {
    let mut notified: Vec<Value> = Vec::new();
    for page in received {
        let Value::Array(listed) = page.json()["alerts"].take() else { panic!("no alerts in {page:?}") };
        let is_new = |alert: &&Value| {
            let is_same =
                |old: &Value| ["labels", "status", "startsAt"].iter().all(|key| old[key] == alert[key]);
            !notified.iter().any(is_same)
        };
        let new: Vec<Value> = listed.iter().filter(is_new).cloned().collect();
        notified.extend(if new.is_empty() { listed } else { new });
    }
    notified
}
