//! Keeps the remote store's label limits current, and reports the series that exceed them.

use super::label_limits::{Excess, LabelLimits};
use crate::Client;
use quorate_common::model::time::BootTime;
use std::time::Duration;

/// The time between reads of the limits, and between warnings. A proxy hides the restart that changes a limit.
const EVERY: Duration = Duration::from_secs(60);
/// The export waits for the page.
const READ_DEADLINE: Duration = Duration::from_secs(5);

pub(super) struct LimitMonitor {
    client: Client,
    limits: Option<LabelLimits>,
    read_at: Option<BootTime>,
    warned_at: Option<BootTime>,
}

impl LimitMonitor {
    pub(super) fn new(client: Client) -> LimitMonitor {
        LimitMonitor { client, limits: None, read_at: None, warned_at: None }
    }

    /// The store may have restarted with other limits.
    pub(super) fn invalidate(&mut self) {
        self.read_at = None;
    }

    /// The limits of a store that is VictoriaMetrics. If it does not respond, they stay as they were.
    pub(super) async fn limits(&mut self, now: BootTime) -> LabelLimits {
        if self.read_at.is_none_or(|at| now.since(at) >= EVERY) {
            self.read_at = Some(now);
            let url = self.client.url().clone();
            let page =
                tokio::time::timeout(READ_DEADLINE, self.client.get(&LabelLimits::page_path(&url))).await;
            if let Ok(Some(page)) = page {
                self.limits = LabelLimits::parse(&page, &url);
            }
        }
        self.limits.unwrap_or(LabelLimits::ASSUMED)
    }

    pub(super) fn report(&mut self, excess: &Excess, now: BootTime) {
        let Excess { series, skipped, example } = excess;
        if *series == 0 || self.warned_at.is_some_and(|at| now.since(at) < EVERY) {
            return;
        }

        self.warned_at = Some(now);
        let text = match skipped {
            0 => {
                "VictoriaMetrics may drop or merge series for their labels, and its limits are unknown: check its flags"
            }
            _ => {
                "export skipped series beyond the label limits of VictoriaMetrics: raise its flag, or drop labels"
            }
        };
        tracing::warn!(class = "failure", series, example, "{text}");
    }
}
