//! The writer: admits batches, commits them to the WAL in groups, and adds them to the head.

mod rollback;

use crate::admission::{Admitted, Limits, admit};
use crate::delivery::{BatchId, Deliveries};
use crate::gaps::{GapCoalescer, Loss};
use crate::head::{Head, Part, copy_entries};
use crate::request::{AppendError, Appended, Origin, Payload, Rejection, Request};
use crate::shared::{FrozenHead, Shared, Stats};
use crate::streams::ActiveStreams;
use crate::wal::{Record, Wal};
use quorate_common::error::chain;
use quorate_common::journal::PAYLOAD_BYTES_MAX;
use quorate_common::model::time::BootTime;
use quorate_logs::{Batch, CodecError, DeletedBatches, Gap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, PoisonError};

/// A head that never fills is sealed after this fraction of the retention, so that a quiet system has about this many
/// blocks.
const QUIET_BLOCKS: i64 = 100;
const HEAD_AGE_MIN_NS: i64 = 600 * 1_000_000_000;
const EXPIRE_STREAMS_EVERY_NS: i64 = 60 * 1_000_000_000;
/// Agents name the causes of their gaps, so the number of counters needs a limit.
const GAP_CAUSES_MAX: usize = 64;
const GAP_CAUSE_BYTES_MAX: usize = 64;

pub(crate) struct Writer {
    pub shared: Arc<Shared>,
    pub wal: Wal,
    pub head: Head,
    pub deliveries: Deliveries,
    pub streams: ActiveStreams,
    pub gaps: GapCoalescer,
    pub streams_expired_ns: i64,
    pub opened: BootTime,
}

/// Batches that share one fsync, and fail together.
#[derive(Default)]
pub(crate) struct Group {
    records: Vec<(u8, Vec<u8>)>,
    /// Each batch, and the time of its oldest line.
    ids: Vec<(BatchId, i64)>,
    digests: Vec<(BatchId, u64)>,
    /// The lines of each batch.
    parts: Vec<Vec<Part>>,
    losses: Vec<Loss>,
    rejected: Vec<(&'static str, u64)>,
    /// The memory that the group uses.
    pub bytes: usize,
}

impl Writer {
    /// Adds a request to a group. The outcome holds only once the group is committed.
    pub(crate) fn stage(&mut self, request: Request, group: &mut Group) -> Result<Appended, AppendError> {
        let digest = rollback::digest(&request);
        let Request { payload, origin, deleted, detects_rollback } = request;
        let limits = self.shared.limits();
        let is_known =
            |id: &BatchId| self.deliveries.contains(id) || group.ids.iter().any(|(other, _)| other == id);

        let agent_id = origin.as_ref().map(|Origin { node, spool_id, sequence, .. }| BatchId::Agent {
            node: node.clone(),
            spool_id: *spool_id,
            sequence: *sequence,
        });
        if agent_id.as_ref().is_some_and(is_known) {
            if !detects_rollback && let (Some(origin), Payload::Encoded(encoded)) = (&origin, &payload) {
                self.declare_if_reverted(origin, encoded, &limits, group)?;
            }
            return Ok(Appended::default());
        }

        let sender = origin.as_ref().map(|origin| origin.node.clone());
        let (decoded, encoded) = match payload {
            Payload::Decoded(batch) => (Ok(batch), None),
            Payload::Encoded(encoded) => (Batch::decode(&encoded), Some(encoded)),
        };
        let Admitted { mut parts, rejected, mut losses } = match decoded {
            Ok(batch) => admit(&batch, &sender, &limits, &mut self.streams),
            Err(CodecError::Version(version)) if version > 0 => {
                return Err(AppendError::NewerFormat(version));
            }
            Err(error) => self.corrupt(origin.as_ref(), &error, &limits),
        };
        losses.extend(origin.iter().flat_map(|origin| self.missing_batches(origin, &deleted, &limits)));

        let failed =
            |error: std::io::Error| AppendError::Storage(format!("failed to encode a log batch: {error}"));
        let mut batches = match encoded {
            Some(encoded) if rejected.is_empty() => vec![encoded],
            _ => parts.iter().map(|part| part.batch.encode()).collect::<Result<_, _>>().map_err(failed)?,
        };
        let mut id = agent_id.unwrap_or_else(|| push_id(&batches));
        if is_known(&id) || parts.is_empty() && origin.is_none() {
            if losses.is_empty() {
                return Ok(Appended::default());
            }
            // Only the losses are new.
            parts = Vec::new();
            batches = Vec::new();
            id = push_id(&(limits.now_ns, group.ids.len(), rejected.first().map(|first| &first.message)));
        }

        let record = Record { id, arrival_ns: limits.now_ns, losses, batches, digest };
        let (kind, payload) = record.encode().map_err(failed)?;
        if payload.len() > PAYLOAD_BYTES_MAX {
            let text =
                format!("the batch exceeds {PAYLOAD_BYTES_MAX} bytes after compression: send smaller ones");
            return Err(AppendError::Storage(text));
        }

        let stored = parts.iter().map(|part| part.batch.len() as u64).sum();
        group.bytes += payload.len() + parts.iter().map(|part| part.batch.bytes()).sum::<usize>();
        group.records.push((kind, payload));
        group.digests.push((record.id.clone(), digest));
        group.ids.push((record.id, oldest_ns(&parts, limits.now_ns)));
        group.parts.push(parts);
        group.losses.extend(record.losses);
        group.rejected.extend(rejected.iter().map(|rejection| (rejection.reason, rejection.lines)));
        Ok(Appended { stored, rejected })
    }

    /// A loss of unknown size since a spool's last stored batch.
    fn loss_since_watermark(
        &self,
        origin: Option<&Origin>,
        cause: &str,
        detail: String,
        limits: &Limits,
    ) -> Loss {
        let mark = origin.and_then(|origin| self.deliveries.watermark(&origin.node, origin.spool_id));
        let from_ns = mark.map_or(limits.cutoff_ns, |mark| mark.at_ns).min(limits.now_ns);
        let gap = Gap { cause: cause.to_owned(), detail, from_ns, to_ns: limits.now_ns, ..Gap::default() };
        Loss { node: origin.map(|origin| origin.node.clone()).unwrap_or_default(), gap }
    }

    /// Resending would not repair a corrupt batch, so it is declared lost and acknowledged.
    fn corrupt(&self, origin: Option<&Origin>, error: &CodecError, limits: &Limits) -> Admitted {
        let reason = "corrupt_batch";
        let message = format!("a batch was dropped: {}", chain(error));
        let loss = self.loss_since_watermark(origin, reason, message.clone(), limits);
        Admitted {
            parts: Vec::new(),
            rejected: vec![Rejection { reason, lines: 0, message }],
            losses: vec![loss],
        }
    }

    /// The batches that the agent has seen acknowledged, and that the store does not have.
    fn missing_batches(&self, origin: &Origin, deleted: &[DeletedBatches], limits: &Limits) -> Vec<Loss> {
        let mark = self.deliveries.watermark(&origin.node, origin.spool_id);
        let missing = origin.acknowledged.saturating_sub(mark.map_or(0, |mark| mark.sequence));
        if missing == 0 {
            return Vec::new();
        }

        if let Some(gaps) =
            self.shared.pair.get().and_then(|pair| pair.missing_batches(&self.shared, mark, deleted))
        {
            return gaps.into_iter().map(|gap| Loss { node: origin.node.clone(), gap }).collect();
        }

        let detail = format!(
            "this aggregator lacks {missing} acknowledged {}: it took over from another leader or shard, it was \
             restored from a backup, or its log directory was deleted or damaged",
            if missing == 1 { "batch" } else { "batches" }
        );
        vec![self.loss_since_watermark(Some(origin), "restored", detail, limits)]
    }

    /// Makes a group durable, and then visible.
    pub(crate) fn commit(&mut self, group: Group) -> Result<(), AppendError> {
        if group.records.is_empty() {
            return Ok(());
        }

        self.call_observers(group.parts.iter().flatten().map(|part| &part.batch), false);
        let written = self.make_room().and_then(|()| self.wal.write(&self.shared, &group.records));
        self.report(written.as_ref().err());

        if written.is_err() {
            self.hold_pushes(group);
            return written;
        }

        let now_ns = self.shared.clock.now().wall.0;
        let mut declared = Batch::default();
        self.head.since_ns.get_or_insert(now_ns);

        let arrived = self.shared.clock.now().boot;
        for (id, at_ns) in &group.ids {
            self.deliveries.insert(id, *at_ns);
            self.deliveries.note_arrival(id, arrived);
        }

        for (id, digest) in &group.digests {
            self.deliveries.note_digest(id, *digest);
        }

        for loss in group.losses {
            self.gaps.add(loss, now_ns, &mut declared);
        }

        {
            let mut state = self.shared.state();
            for (id, _) in &group.ids {
                state.unstored.drop_superseded(id);
            }
            let stats = &mut state.stats;
            stats.lines += group.parts.iter().flatten().map(|part| part.batch.len() as u64).sum::<u64>();
            for (reason, lines) in &group.rejected {
                *stats.rejected.entry(reason).or_default() += lines;
            }
        }

        self.publish(group.parts.into_iter().flatten().collect(), &declared);
        Ok(())
    }

    /// Shows the pushes of a failed group until their clients retry them. An agent's stream holds its own batches.
    fn hold_pushes(&self, group: Group) {
        let now_ns = self.shared.clock.now().wall.0;
        let mut state = self.shared.state();
        for ((id, _), parts) in group.ids.into_iter().zip(group.parts) {
            if matches!(id, BatchId::Push { .. }) {
                state.unstored.hold(id, parts, now_ns, self.shared.sizes.head_bytes);
            }
        }
    }

    /// The WAL can outgrow the head, because it also records rejections.
    fn is_full(&self) -> bool {
        self.head.bytes().max(self.wal.unsealed_bytes) >= self.shared.sizes.head_bytes
    }

    /// Waits until the head can take more lines, and checks the free disk space.
    pub(crate) fn make_room(&mut self) -> Result<(), AppendError> {
        if self.is_full() {
            let state = self.shared.changed.wait_while(self.shared.state(), |state| {
                !state.frozen.is_empty() && state.seal_failure.is_none() && !state.is_closed
            });
            let state = state.unwrap_or_else(PoisonError::into_inner);
            if !state.frozen.is_empty() {
                return Err(state.seal_failure.clone().map_or(AppendError::Closed, AppendError::Storage));
            }
            drop(state);
            self.freeze();
        }

        let min = self.shared.state().config.disk_free_min;
        match self.shared.disk.free(&self.shared.directory) {
            Ok(free) if free < min.bytes() => Err(AppendError::DiskFull { free, min }),
            // If the directory is broken, the write reports it.
            _ => Ok(()),
        }
    }

    fn report(&self, error: Option<&AppendError>) {
        let failure = error.map(ToString::to_string);
        let previous = std::mem::replace(&mut self.shared.state().stats.failure, failure.clone());
        match (previous, failure) {
            (None, Some(error)) => tracing::error!(class = "failure", error, "failed to store logs"),
            (Some(_), None) => tracing::info!(class = "success", "storing logs again"),
            _ => {}
        }
    }

    /// Shows parts and declared gaps to queries and subscribers.
    fn publish(&mut self, mut parts: Vec<Part>, declared: &Batch) {
        for gap in declared.entries().filter_map(|(_, entry)| Gap::parse(entry.line)) {
            let state = if gap.cause == quorate_logs::TAKEOVER_CAUSE { "are missing" } else { "were lost" };
            tracing::warn!(cause = gap.cause, lines = gap.lines, detail = gap.detail, "log lines {state}");
        }

        copy_entries(&mut parts, declared, declared.streams(), |_, _| true);
        let added = self.head.add(parts);
        let causes: Vec<String> = added.iter().flat_map(|batch| gap_causes(batch)).collect();
        let mut state = self.shared.state();
        for cause in causes {
            count_gap(&mut state.stats, cause);
        }

        state.stats.streams = self.streams.count() as u64;
        state.head.clone_from(&self.head.segments);
        state.unstored.release(&self.deliveries);

        for batch in &added {
            // This fails if there are no subscribers.
            self.shared.subscribers.send(batch.clone()).ok();
        }

        drop(state);
        self.call_observers(added.iter().map(|batch| &**batch), true);
    }

    fn call_observers<'a>(&self, batches: impl Iterator<Item = &'a Batch>, is_readable: bool) {
        let batches: Vec<&Batch> = batches.collect();
        if !batches.is_empty() {
            for observer in self.shared.observers().iter() {
                observer(&batches, is_readable);
            }
        }
    }

    /// Does the work that is due: declares held gaps, expires streams, and hands a full or old head to the sealer.
    pub(crate) fn tick(&mut self) {
        let Limits { config, now_ns, .. } = self.shared.limits();
        if now_ns.saturating_sub(self.streams_expired_ns) >= EXPIRE_STREAMS_EVERY_NS {
            self.streams_expired_ns = now_ns;
            self.streams.expire(now_ns);
            let mut state = self.shared.state();
            if state.stats.failure.is_none() {
                state.unstored.expire(now_ns);
            }
        }

        self.flush_gaps(now_ns);
        let retention_ns = i64::try_from(config.retention.duration().as_nanos()).unwrap_or(i64::MAX);
        let age_max_ns = (retention_ns / QUIET_BLOCKS).max(HEAD_AGE_MIN_NS);
        let is_old = self.head.since_ns.is_some_and(|since_ns| now_ns.saturating_sub(since_ns) >= age_max_ns);
        if (is_old || self.is_full()) && self.shared.state().frozen.is_empty() {
            self.freeze();
        }
    }

    fn flush_gaps(&mut self, now_ns: i64) {
        let mut declared = Batch::default();
        self.gaps.flush(now_ns, &mut declared);
        self.publish(Vec::new(), &declared);
    }

    /// Hands the head to the sealer, which must be idle.
    pub(crate) fn freeze(&mut self) {
        let number = self.wal.rotate();
        self.freeze_as(number);
    }

    /// Like [`Writer::freeze`], for a head that has exactly the unsealed WAL files below `number`.
    pub(crate) fn freeze_as(&mut self, number: u64) {
        // The WAL files that hold these losses are about to be deleted.
        self.flush_gaps(i64::MAX);
        self.wal.unsealed_bytes = 0;
        let segments = std::mem::replace(&mut self.head, Head::after(number)).segments;
        let frozen = Arc::new(FrozenHead { number, segments, deliveries: self.deliveries.clone() });
        self.shared.update(|state| {
            state.head.clear();
            state.frozen.push(frozen);
            state.sealer_due = true;
        });
    }
}

/// The time of the oldest line, or `now_ns` if that is earlier.
pub(crate) fn oldest_ns(parts: &[Part], now_ns: i64) -> i64 {
    parts
        .iter()
        .flat_map(|part| part.batch.entries())
        .fold(now_ns, |oldest, (_, entry)| oldest.min(entry.at_ns))
}

fn push_id(content: &impl Hash) -> BatchId {
    let mut hasher = DefaultHasher::new();
    content.hash(&mut hasher);
    BatchId::Push { digest: hasher.finish() }
}

fn gap_causes(batch: &Batch) -> Vec<String> {
    let is_gap: Vec<bool> = batch.streams().iter().map(Gap::is_stream).collect();
    if !is_gap.contains(&true) {
        return Vec::new();
    }
    let gaps = batch.entries().filter(|(stream, _)| is_gap[*stream]);
    gaps.filter_map(|(_, entry)| Some(Gap::parse(entry.line)?.cause)).collect()
}

fn count_gap(stats: &mut Stats, cause: String) {
    let fits = stats.gaps.len() < GAP_CAUSES_MAX && (1..=GAP_CAUSE_BYTES_MAX).contains(&cause.len());
    let cause = if fits || stats.gaps.contains_key(&cause) { cause } else { "other".to_owned() };
    *stats.gaps.entry(cause).or_default() += 1;
}
