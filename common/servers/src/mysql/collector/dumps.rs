//! Recognizes the findings that a dump explains. Pure.

use super::answers::Answers;
use crate::collector::Finding;
use quorate_common::model::time::BootTime;
use std::collections::BTreeMap;

const PURGE_SECONDS: u64 = 600;
/// The time for replication to resume, and then for its lag to fall further.
const PROGRESS_SECONDS: u64 = 120;
const CATCH_UP_SECONDS: u64 = 10_800;

#[derive(Default)]
pub(super) struct Dumps {
    ran: Option<BootTime>,
    /// When a dump last ran while only the SQL thread was stopped.
    paused: Option<BootTime>,
    /// Each channel's lowest lag since then, and its time.
    lowest: BTreeMap<String, (f64, BootTime)>,
}

impl Dumps {
    /// Sets those findings to -1, which fires no alert, but holds one.
    pub(super) fn excuse(&mut self, answers: &Answers, now: BootTime, found: &mut [Finding]) {
        if answers.sum("sessions", "dumps") > 0.0 {
            self.ran = Some(now);
            let channels = answers.rows("channels");
            if channels.iter().all(|it| it.is_on("slave_io_running"))
                && channels.iter().any(|it| !it.is_on("slave_sql_running"))
            {
                self.paused = Some(now);
                self.lowest.clear();
            }
        }

        let within =
            |at: Option<BootTime>, seconds: u64| at.is_some_and(|at| now.since(at).as_secs() < seconds);
        for finding in found {
            let is_explained = match finding.name {
                "history_length" => within(self.ran, PURGE_SECONDS),
                "replication_stopped" => within(self.paused, PROGRESS_SECONDS),
                "replication_lag" if within(self.paused, CATCH_UP_SECONDS) => {
                    let lowest = self.lowest.entry(finding.subject.clone()).or_insert((finding.value, now));
                    if finding.value < lowest.0 {
                        *lowest = (finding.value, now);
                    }
                    within(Some(lowest.1), PROGRESS_SECONDS)
                }
                _ => false,
            };
            if is_explained {
                finding.value = -1.0;
            }
        }
    }
}
