//! A leader that is paused past its lease, and resumes beside the standby that took over.

use super::{World, at};
use crate::dispatcher::Dispatcher;
use crate::dispatcher::simulation::Mutant;
use crate::mute::MuteInputs;
use quorate_common::model::time::BootTime;
use quorate_common::rng::Rng;
use quorate_db::election::{Tenure, Timing};
use std::time::Duration;

const LEASE_MS: i64 = 5_000;

/// The former leader.
pub(super) struct PausedLeader {
    pager: Dispatcher,
    tenure: Tenure,
    resumes_at: i64,
}

impl World {
    /// The standby takes over from the stored state. The leader last renewed a lease time ago.
    pub(super) fn take_over(&mut self) -> Result<(), String> {
        self.met.one("taken over");
        let timing = Timing { lease: Duration::from_millis(LEASE_MS.unsigned_abs()) };
        let (pager, tenure) = (self.pager.clone(), Tenure::new(timing, boot(self.now - LEASE_MS)));
        let resumes_at = self.now + self.rng.below(40).cast_signed() * 1_000;
        self.paused = Some(PausedLeader { pager, tenure, resumes_at });
        self.kill()
    }

    /// Runs the former leader until its next renewal tells it of the new term. Its writes are fenced.
    pub(super) fn resume_paused(&mut self) -> Result<(), String> {
        let now = self.now;
        let Some(mut paused) = self.paused.take_if(|paused| paused.resumes_at <= now) else { return Ok(()) };
        paused.pager.advance(&MuteInputs { silences: self.silences(), ..MuteInputs::default() }, at(now));
        paused.pager.take();
        paused.pager.settle(false);
        let may_notify = paused.tenure.may_notify(boot(now)) || self.is(Mutant::LeaseNotChecked);
        match paused.pager.send(at(now)).first().filter(|_| may_notify) {
            Some((_, page)) => Err(format!("a former leader sent {} to {}", page.kind, page.receiver)),
            None => Ok(()),
        }
    }
}

fn boot(ms: i64) -> BootTime {
    BootTime(ms.unsigned_abs() * 1_000_000)
}
