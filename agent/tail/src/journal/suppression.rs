//! Turns journald's notices of dropped messages into gaps.

use super::entry::{Entry, unit_label};
use crate::settings::JournalSettings;
use quorate_logs::Gap;
use std::collections::HashMap;

/// The default of `RateLimitIntervalSec`.
const INTERVAL_NS: i64 = 30_000_000_000;
const UNITS_MAX: usize = 4096;

/// The time of each unit's last entry. journald writes its notice only when the unit logs again, maybe hours later.
#[derive(Default)]
pub(super) struct Suppressions {
    /// A unit that is not in `last_ns` has logged nothing since then.
    tracked_since_ns: Option<i64>,
    last_ns: HashMap<String, i64>,
}

impl Suppressions {
    /// Notes an entry. Returns the loss that it reports, unless that unit is not collected.
    pub(super) fn observe(&mut self, entry: &Entry, at_ns: i64, settings: &JournalSettings) -> Option<Gap> {
        let tracked_since_ns = *self.tracked_since_ns.get_or_insert(at_ns);
        self.note_entry(entry, at_ns);

        let message = entry.is_from_journald().then(|| entry.message())?;
        let (lines, unit, cause, detail) = match message.split(' ').collect::<Vec<_>>()[..] {
            // Before version 236, the unit is a control group.
            ["Suppressed", lines, "messages", "from", path] => (
                lines,
                path.rsplit('/').next()?,
                "journal_rate_limit",
                "journald dropped messages beyond its rate limit: raise LogRateLimitBurst in the unit, or \
                 RateLimitBurst in journald.conf",
            ),
            ["Missed", lines, "kernel", "messages"] => (
                lines,
                "",
                "kernel_buffer_full",
                "the kernel logged faster than journald read: raise its `log_buf_len`",
            ),
            _ => return None,
        };

        let name = if unit.is_empty() { "kernel" } else { unit };
        // The containers of Docker share its limit, and may be selected by their own names.
        let may_affect_containers = unit == "docker.service" && !settings.excludes(unit);
        let is_wanted = settings.collects(&[name]) || may_affect_containers;
        if !is_wanted {
            return None;
        }

        let last_entry_ns = self.last_ns.get(unit).copied().unwrap_or(tracked_since_ns);
        let label = unit_label(unit);
        let labels = [("unit", &*label)].into_iter().chain(settings.labels.iter());
        Some(Gap {
            cause: cause.to_owned(),
            detail: detail.to_owned(),
            stream: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            from_ns: last_entry_ns.saturating_sub(INTERVAL_NS),
            to_ns: at_ns,
            lines: lines.parse().ok(),
        })
    }

    /// Records the time of a unit's entry. With too many units, tracking starts again.
    fn note_entry(&mut self, entry: &Entry, at_ns: i64) {
        let unit = entry.unit();
        if let Some(last_ns) = self.last_ns.get_mut(&*unit) {
            *last_ns = at_ns;
        } else if self.last_ns.len() < UNITS_MAX {
            self.last_ns.insert(unit.into_owned(), at_ns);
        } else {
            self.tracked_since_ns = Some(at_ns);
            self.last_ns = HashMap::new();
        }
    }
}
