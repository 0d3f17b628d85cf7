//! Turns one round's samples and backlog into requests. Blocks on the disk, and while the senders are busy.

use super::Members;
use super::batch::{Batch, normalize};
use super::label_limits::{Excess, LabelLimits};
use bytes::Bytes;
use quorate_common::clock::Clock;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_query::selector::{Owner, seen};
use quorate_tsdb::db::Db;
use quorate_tsdb::feed::TimeRanges;
use quorate_tsdb::{Sample, Select, SeriesId, UnframedSample};
use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// How much of an owner's backlog one round reads, and how many series at once.
const SLICE_NS: i64 = 15 * 60_000_000_000;
const SERIES_AT_ONCE: usize = 256;
/// After this time, a round leaves the other owners' backlog to the next one, so that the feed does not overflow.
const BACKLOG_TIME: Duration = Duration::from_secs(1);
const END: WallTime = WallTime(i64::MAX);

/// A batch and its request body.
pub(super) type Request = (Batch, Bytes);

/// What to send of one owner.
pub(super) enum Job {
    /// All its unsent samples, as the feed gave them.
    Fresh(Vec<Box<[UnframedSample]>>),
    /// The oldest slice of its unsent ranges.
    Backlog(TimeRanges),
}

/// What a round has read.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// Each owner that was read, and up to which time.
    pub read: Vec<(NodeId, WallTime)>,
    /// The same for slices in which the store skipped unreadable data.
    pub damaged: Vec<(NodeId, WallTime)>,
    /// Nodes with series but without labels, because the registry does not list them.
    pub unknown: Vec<NodeId>,
    /// The series beyond the label limits.
    pub excess: Excess,
}

#[derive(Clone)]
pub(super) struct Reader {
    pub store: Arc<Db>,
    pub members: Members,
    pub external_labels: Arc<BTreeMap<String, String>>,
    pub clock: Arc<dyn Clock>,
    pub limits: Option<LabelLimits>,
}

/// Collects series into requests. Its methods return `None` once the senders have given up.
struct Output<'a> {
    external_labels: &'a BTreeMap<String, String>,
    limits: Option<LabelLimits>,
    excess: Excess,
    batch: Batch,
    requests: mpsc::Sender<Request>,
}

impl Reader {
    /// Runs the jobs in order. `None` if the senders gave up.
    pub(crate) fn run(&self, jobs: Vec<(NodeId, Job)>, requests: mpsc::Sender<Request>) -> Option<Outcome> {
        let members = (self.members)(&jobs.iter().map(|(id, _)| *id).collect());
        let members: HashMap<_, _> = members.into_iter().map(|member| (member.id, member)).collect();

        let mut output = Output {
            external_labels: &self.external_labels,
            limits: self.limits,
            excess: Excess::default(),
            batch: Batch::default(),
            requests,
        };

        let mut outcome = Outcome::default();
        let mut backlog_began = None;
        for (id, job) in jobs {
            let owner = if id.0 < 0 { Some(Owner::Writer(id)) } else { members.get(&id).map(Owner::Node) };
            match (owner, job) {
                // The store counted the unsent samples when it forgot the node.
                (None, _) if self.store.find(id, &|_| true).is_empty() => outcome.read.push((id, END)),
                (None, _) => outcome.unknown.push(id),
                (Some(owner), Job::Fresh(writes)) => {
                    self.fresh(owner, writes, &mut output)?;
                    outcome.read.push((id, END));
                }
                (Some(owner), Job::Backlog(ranges)) => {
                    let now = self.clock.now().boot;
                    let unread = self.store.unread();
                    if now.since(*backlog_began.get_or_insert(now)) < BACKLOG_TIME {
                        let last = self.backlog(owner, ranges, &mut output)?;
                        let list = if self.store.unread() == unread {
                            &mut outcome.read
                        } else {
                            &mut outcome.damaged
                        };
                        list.push((id, last));
                    }
                }
            }
        }

        output.flush().map(|()| Outcome { excess: output.excess, ..outcome })
    }

    fn fresh(
        &self,
        owner: Owner<'_>,
        writes: Vec<Box<[UnframedSample]>>,
        output: &mut Output<'_>,
    ) -> Option<()> {
        let mut samples = writes.concat();
        drop(writes);
        // The stable sort merges the writes, each of which is mostly in order.
        samples.sort_by_key(|one| (one.id, one.sample.at));
        samples.dedup_by_key(|one| (one.id, one.sample.at.as_millis()));
        let series: Vec<&[UnframedSample]> = samples.chunk_by(|one, next| one.id == next.id).collect();
        for some in series.chunks(SERIES_AT_ONCE) {
            let ids: Vec<SeriesId> = some.iter().map(|own| own[0].id).collect();
            let specs = self.store.specs(owner.id(), &ids);
            output.add(owner, &specs, some.iter().map(|own| own.iter().map(|one| one.sample)))?;
        }
        Some(())
    }

    /// Returns the time up to which the ranges were read.
    fn backlog(&self, owner: Owner<'_>, mut ranges: TimeRanges, output: &mut Output<'_>) -> Option<WallTime> {
        let store = &self.store;
        let id = owner.id();
        let Some(first) = ranges.start().and_then(|start| store.next_stored(id, start)) else {
            return Some(END);
        };

        let last = WallTime(first.0.saturating_add(SLICE_NS));
        let slice = ranges.split_through(last);
        let present: HashSet<SeriesId> =
            slice.iter().flat_map(|(from, to)| store.present(id, from, to).unwrap_or_default()).collect();
        let mut series = Vec::from_iter(present);
        series.sort_unstable();

        for ids in series.chunks(SERIES_AT_ONCE) {
            let mut lists = vec![Vec::new(); ids.len()];
            for (from, to) in slice.iter() {
                for (list, read) in lists.iter_mut().zip(store.samples(id, ids, from, to)) {
                    list.extend(read);
                }
            }
            output.add(owner, &store.specs(id, ids), lists.into_iter().map(Vec::into_iter))?;
        }

        // An open-ended range is complete once it passes the newest sample. The feed has every later write.
        Some(store.next_stored(id, WallTime(last.0.saturating_add(1))).map_or(END, |_| last))
    }
}

impl Output<'_> {
    /// Adds whole series. Requests run concurrently, so the parts of a split one could arrive out of order.
    fn add(
        &mut self,
        owner: Owner<'_>,
        specs: &[Option<SeriesSpec>],
        lists: impl Iterator<Item = impl ExactSizeIterator<Item = Sample>>,
    ) -> Option<()> {
        let mut labels = Vec::new();
        let external = self.external_labels;
        for (spec, samples) in specs.iter().zip(lists) {
            let Some(spec) = spec.as_ref() else { continue };
            if samples.len() == 0 {
                continue;
            }

            labels.clear();
            labels.extend(seen(owner, spec));
            labels
                .extend(external.iter().map(|(name, value)| (Cow::Borrowed(name.as_str()), value.as_str())));
            normalize(&mut labels);
            if self.limits.is_none_or(|limits| limits.admits(&labels, samples.len(), &mut self.excess)) {
                self.batch.push(&labels, samples);
            }
            if self.batch.is_full() {
                self.flush()?;
            }
        }
        Some(())
    }

    fn flush(&mut self) -> Option<()> {
        let batch = std::mem::take(&mut self.batch);
        if batch.len() == 0 {
            return Some(());
        }
        let body = batch.encode(&(0..batch.len()));
        self.requests.blocking_send((batch, body)).ok()
    }
}
