//! Handles agents that reuse batch numbers, because their state was reverted or copied.
//!
//! An agent notices that from the known sequence number. For one of an earlier release, the lines are declared lost.

use super::{Group, Writer, push_id};
use crate::admission::{FUTURE_MINUTES, Limits};
use crate::delivery::BatchId;
use crate::gaps::Loss;
use crate::request::{AppendError, Origin, Payload, Request};
use crate::wal::Record;
use quorate_logs::{Batch, Gap};

/// How far a stored line's time can be ahead of its arrival.
const AHEAD_NS_MAX: i64 = FUTURE_MINUTES * 60_000_000_000;

/// Identifies the content of an agent's batch. 0 for a marker, which has only the number of an acknowledged batch.
pub(super) fn digest(request: &Request) -> u64 {
    match (&request.origin, &request.payload) {
        (Some(origin), Payload::Encoded(encoded)) if origin.sequence > origin.acknowledged => {
            ((encoded.len() as u64) << 32) | u64::from(crc32c::crc32c(encoded))
        }
        _ => 0,
    }
}

impl Writer {
    /// The highest number of a spool that is stored or staged; 0 if there is none. `u64::MAX` if the request has that
    /// number and other content.
    pub(crate) fn known_sequence(&self, request: &Request, group: &Group) -> u64 {
        let Some(origin) = &request.origin else { return 0 };
        let stored =
            self.deliveries.watermark(&origin.node, origin.spool_id).map(|mark| (mark.sequence, mark.digest));

        let staged = group.digests.iter().filter_map(|(id, digest)| match id {
            BatchId::Agent { node, spool_id, sequence }
                if *spool_id == origin.spool_id && *node == origin.node =>
            {
                Some((*sequence, *digest))
            }
            _ => None,
        });
        let (sequence, known) = staged.chain(stored).max().unwrap_or_default();
        let differs = sequence == origin.sequence && known != 0 && ![0, known].contains(&digest(request));
        if differs { u64::MAX } else { sequence }
    }

    /// Stages a gap if a batch with a known number cannot be a duplicate.
    pub(super) fn declare_if_reverted(
        &self,
        origin: &Origin,
        encoded: &[u8],
        limits: &Limits,
        group: &mut Group,
    ) -> Result<(), AppendError> {
        let Some(gap) = self.reverted_gap(origin, encoded, limits) else { return Ok(()) };
        let id = push_id(&(limits.now_ns, &origin.node, origin.sequence));
        let losses = vec![Loss { node: origin.node.clone(), gap }];
        let record = Record { id, arrival_ns: limits.now_ns, losses, batches: Vec::new(), digest: 0 };
        let (kind, payload) = record
            .encode()
            .map_err(|error| AppendError::Storage(format!("failed to encode a log gap: {error}")))?;
        group.bytes += payload.len();
        group.records.push((kind, payload));
        group.ids.push((record.id, limits.now_ns));
        group.parts.push(Vec::new());
        group.losses.extend(record.losses);
        Ok(())
    }

    /// A duplicate has no line that was written after the spool's last batch was stored.
    fn reverted_gap(&self, origin: &Origin, encoded: &[u8], limits: &Limits) -> Option<Gap> {
        let mark = self.deliveries.watermark(&origin.node, origin.spool_id)?;
        let age_ns = self.shared.clock.now().boot.0.saturating_sub(mark.arrived.unwrap_or(self.opened).0);
        if origin.sequence > mark.sequence || age_ns <= AHEAD_NS_MAX.cast_unsigned() {
            return None;
        }

        let arrived_ns = limits.latest_now_ns.saturating_sub_unsigned(age_ns);
        let later =
            arrived_ns.saturating_add(AHEAD_NS_MAX)..limits.latest_now_ns.saturating_add(AHEAD_NS_MAX);

        let batch = Batch::decode(encoded).ok()?;
        let (oldest_ns, _) = batch.times()?;
        let is_new = batch.entries().any(|(_, entry)| later.contains(&entry.at_ns));
        let detail =
            "the agent's state was reverted or copied, so it reuses batch numbers: upgrade the agent";
        is_new.then(|| Gap {
            cause: "reverted".to_owned(),
            detail: detail.to_owned(),
            // The first batches after the revert looked like duplicates.
            from_ns: oldest_ns.min(mark.at_ns).max(limits.cutoff_ns).min(limits.now_ns),
            to_ns: limits.now_ns,
            ..Gap::default()
        })
    }
}
