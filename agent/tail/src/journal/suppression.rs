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
    first_ns: Option<i64>,
    last_ns: HashMap<String, i64>,
}

impl Suppressions {
    /// Notes an entry. Returns the loss that it reports, unless that unit is not collected.
    pub(super) fn observe(&mut self, entry: &Entry, at_ns: i64, settings: &JournalSettings) -> Option<Gap> {
        let first_ns = *self.first_ns.get_or_insert(at_ns);
        let unit = entry.unit();
        let has_room = self.last_ns.len() < UNITS_MAX;
        match self.last_ns.get_mut(&*unit) {
            Some(last_ns) => *last_ns = at_ns,
            None if has_room => drop(self.last_ns.insert(unit.into_owned(), at_ns)),
            None => {
                self.first_ns = Some(at_ns);
                self.last_ns = HashMap::new();
            }
        }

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

        // The containers of Docker share its limit, and may be selected by their own names.
        let name = if unit.is_empty() { "kernel" } else { unit };
        if !settings.collects(&[name]) && (unit != "docker.service" || settings.excludes(unit)) {
            return None;
        }

        let label = unit_label(unit);
        let labels = [("unit", &*label)].into_iter().chain(settings.labels.iter());
        Some(Gap {
            cause: cause.to_owned(),
            detail: detail.to_owned(),
            stream: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            from_ns: self.last_ns.get(unit).unwrap_or(&first_ns).saturating_sub(INTERVAL_NS),
            to_ns: at_ns,
            lines: lines.parse().ok(),
        })
    }
}
