//! The final check of a pair: the last leader's ledgers claim no more than the remote store has, and cover every frame.

use super::Pair;
use crate::sim::aggregator::NODE;
use quorate_common::model::session::Epoch;
use quorate_tsdb::Append;
use std::collections::BTreeMap;

/// The spool keeps at most the open segment and the one before it.
const HELD_FRAMES_MAX: u64 = 128;

impl Pair {
    /// Whether the agent is with the leader, and has released all but its newest frames.
    pub(super) fn is_settled(&self) -> bool {
        let (epoch, newest) = (self.agent.epoch, self.agent.spool.newest());
        let held = self.agent.log.held();
        self.link.as_ref().is_some_and(|link| link.host == self.database.holder)
            && self.hosts[self.database.holder]
                .leader
                .as_ref()
                .is_some_and(|leader| leader.aggregator.store.durable(NODE, epoch).watermark() == newest)
            && !self.agent.log.has_due()
            && held.iter().all(|held| held.epoch == epoch && newest - held.first < HELD_FRAMES_MAX)
    }

    pub(super) fn verdict(&mut self) -> Result<(), String> {
        let leader = self.hosts[self.database.holder].leader.as_ref().ok_or("there is no leader")?;
        self.remote.samples.extend(leader.samples());
        let mut present = BTreeMap::<Epoch, u64>::new();
        for (&(series, at), &value) in &self.remote.samples {
            let collected = self.time.second_of(at).and_then(|second| self.truth.sampled(series, second));
            let collected = collected.filter(|collected| collected.cell as f64 == value);
            let collected = collected.ok_or_else(|| format!("series {series} was not {value} at {at:?}"))?;
            *present.entry(collected.epoch).or_default() += 1;
        }
        for (epoch, truth) in self.truth.epochs() {
            let tally = leader.aggregator.store.durable(NODE, *epoch).tally();
            let (collected, present) =
                (truth.totals.last().copied().unwrap_or(0), present.get(epoch).copied().unwrap_or(0));
            let is_lossless = self.exports && self.is_roomy;
            let problem = if tally.stored > present {
                "samples count as stored and are gone"
            } else if tally.all() != collected && (self.exports || *epoch == self.agent.epoch) {
                // Without an exporter, the end of an earlier epoch may be newer than the last checkpoint.
                "samples are neither stored nor declared lost"
            } else if is_lossless && present < collected {
                "samples that the agent could have resent are gone"
            } else if is_lossless && tally.stored < collected && self.met.sessions_with_a_former_leader == 0 {
                // A former leader does not know what its successor has replicated.
                "stored samples are declared lost"
            } else {
                self.met.samples_declared_lost += tally.all() - tally.stored;
                continue;
            };
            return Err(format!("{epoch:?}: {problem}: {collected} collected, {present} present, {tally:?}"));
        }
        Ok(())
    }
}
