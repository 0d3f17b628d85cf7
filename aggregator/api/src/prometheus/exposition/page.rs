//! Notification metrics: pages sent, rejected, abandoned and queued.

use super::family::{Family, yes};
use quorate_common::catalog;
use quorate_notify::handle::Status;
use quorate_notify::receiver::Code;

/// Collects the notification metric families.
pub(crate) fn families(status: &Status) -> [Family; 4] {
    let mut pages = Family::of(&catalog::PAGES);
    let mut waiting = Family::of(&catalog::PAGES_WAITING);
    let mut failing = Family::of(&catalog::RECEIVER_FAILING);
    for receiver in &status.receivers {
        let name = ("receiver", &*receiver.name);
        for (result, count) in [("sent", receiver.taken), ("dead", receiver.dead)] {
            pages.push(&[name, ("result", result)], count as f64);
        }
        // Include zero counts: `increase` misses the first event of a series that starts with it.
        for code in Code::ALL {
            let count = receiver.refused.get(code).copied().unwrap_or_default();
            pages.push(&[("code", code.as_str()), name, ("result", "refused")], count as f64);
        }
        waiting.push(&[name], receiver.waiting as f64);
        failing.push(&[name], yes(receiver.failing.is_some()));
    }

    [pages, waiting, failing, Family::single(&catalog::INCIDENTS, status.incidents as f64)]
}
