//! The oracle: recomputes what virtual agents sent and compares it with the aggregator's public API.
//!
//! Samples are matched to ticks by counting back from the last. A node's timestamps are late by the delay of its fastest
//! message so far, and a busy machine may delay all of them. So a timestamp may be late by no more than the one before
//! it, and is never early, each within half an interval.

use super::Member;
use super::script::Profile;
use crate::wait::WAIT_MAX;
use anyhow::{Context, ensure};
use quorate_common::model::time::WallTime;
use quorate_proto::v1;
use quorate_proto::v1::cluster_service_client::ClusterServiceClient;
use quorate_proto::v1::query_service_client::QueryServiceClient;
use std::ops::RangeInclusive;
use tonic::transport::Channel;

/// Query the whole window of recent history.
const SECONDS: u32 = 900;
const ANSWER_BYTES_MAX: usize = 64 << 20;

/// Verifies stored data against what was sent.
#[derive(Clone, Debug)]
pub struct Oracle {
    profile: Profile,
    channel: Channel,
}

/// The result of a successful check of one member.
#[derive(Clone, Debug, PartialEq)]
pub struct Found {
    /// Ticks that can be read back, without a hole.
    pub ticks: RangeInclusive<u64>,
    /// Values that were compared.
    pub values: u64,
    /// Its sample counts, which add up.
    pub delivery: v1::Delivery,
}

impl Oracle {
    /// Creates an oracle for nodes of one profile. `channel` needs at least the viewer role.
    pub fn new(profile: Profile, channel: Channel) -> Oracle {
        Oracle { profile, channel }
    }

    /// Checks that the given series of a member have the right value exactly once per tick, without gaps.
    ///
    /// # Errors
    /// The first mismatch.
    pub async fn check(&self, member: &Member, slots: &[usize]) -> anyhow::Result<Found> {
        let delivery = self.delivery(&member.name).await?;
        let (mut ticks, mut values) = (None, 0);
        for &slot in slots {
            let kept = self.history(member, slot).await?;
            values += kept.len() as u64;
            let found =
                self.compare(member, slot, &kept).with_context(|| format!("{} slot {slot}", member.name))?;
            let same = ticks.get_or_insert(found.clone());
            ensure!(*same == found, "{}: ticks {same:?} of one series, {found:?} of another", member.name);
        }
        let ticks = ticks.with_context(|| format!("{}: nothing was compared", member.name))?;
        Ok(Found { ticks, values, delivery })
    }

    /// Fetches a node's sample counts.
    ///
    /// # Errors
    /// The node never reported, or collected is not the sum of stored and dropped.
    pub async fn delivery(&self, name: &str) -> anyhow::Result<v1::Delivery> {
        let request = v1::GetNodeRequest { name: name.to_owned() };
        let answer = ClusterServiceClient::new(self.channel.clone()).get_node(request).await?.into_inner();
        let delivery = answer.delivery.with_context(|| format!("`{name}` never reported"))?;
        let dropped: u64 = delivery.dropped_by_cause.values().sum();
        ensure!(delivery.collected == delivery.stored + dropped, "`{name}` does not add up: {delivery:?}");
        Ok(delivery)
    }

    fn compare(
        &self,
        member: &Member,
        slot: usize,
        kept: &[(WallTime, f64)],
    ) -> anyhow::Result<RangeInclusive<u64>> {
        let source = self.profile.source(member.node);
        let last = self.tick(member, kept.last().context("nothing is stored")?.0)?.min(member.sent());
        let before = last.checked_sub(kept.len() as u64);
        let first = 1 + before.with_context(|| format!("{} samples up to tick {last}", kept.len()))?;
        let mut late_before = WAIT_MAX.as_secs() * 1000 / u64::from(self.profile.interval_ms);
        for (tick, (at, value)) in (first..).zip(kept) {
            let late = self.tick(member, *at)?.checked_sub(tick);
            let late = late.filter(|late| *late <= late_before);
            late_before =
                late.with_context(|| format!("tick {tick} is at {at}: a sample is missing or repeated"))?;
            let sent = source.value(slot, tick);
            ensure!(*value == sent, "tick {tick} is {value}, sent {sent}");
        }
        Ok(first..=last)
    }

    /// The tick that a timestamp belongs to.
    fn tick(&self, member: &Member, at: WallTime) -> anyhow::Result<u64> {
        let interval = i64::from(self.profile.interval_ms) * 1_000_000;
        let after = at.0 - member.first.wall.0 + interval / 2;
        ensure!(after >= 0, "{at} is before the first tick");
        Ok((after / interval).cast_unsigned() + 1)
    }

    /// A series' samples since the member started. Earlier ones may come from another node of the same name.
    async fn history(&self, member: &Member, slot: usize) -> anyhow::Result<Vec<(WallTime, f64)>> {
        let name = &member.name;
        let specs = self.profile.layout.specs()?;
        let metric = &specs.get(slot).context("there is no such slot")?.metric.name;
        let selector = format!("{metric}{{node=\"{name}\",slot=\"{slot}\"}}");
        let begin = member.first.wall.0 - i64::from(self.profile.interval_ms) * 500_000;
        let request = v1::QueryRecentRequest { selector, seconds: SECONDS, limit: 2 };
        let mut client =
            QueryServiceClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX);
        let series = client.query_recent(request).await?.into_inner().series;
        ensure!(series.len() == 1, "{} series match slot {slot} of `{name}`", series.len());
        let samples = series.into_iter().flat_map(|series| series.samples);
        samples
            .map(|sample| {
                let at = sample.timestamp.context("a sample has no time")?;
                Ok((WallTime(at.seconds * 1_000_000_000 + i64::from(at.nanos)), sample.value))
            })
            .filter(|sample| sample.as_ref().map_or(true, |(at, _)| at.0 >= begin))
            .collect()
    }
}
