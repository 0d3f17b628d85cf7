//! The sample windows of one node.

use super::frame_collector::FrameCollector;
use super::plan::{Part, Plan, Term};
use super::sample_window::SampleWindow;
use quorate_common::model::node::{Member, NodeId};
use quorate_common::model::time::WallTime;
use quorate_query::tsdb_source::begin_of;
use quorate_tsdb::{Observer, Select, SeriesId, SessionLayout};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// One node's frame collector and sample windows.
#[derive(Debug)]
pub(crate) struct NodeState {
    member: Member,
    collector: Arc<FrameCollector>,
    plan: Arc<Plan>,
    /// The number of columns in the layout that the plan was last checked against.
    columns: usize,
    /// One for each part of the plan.
    windows: Vec<SampleWindow>,
    /// The store's revision count for past data at the last read; `None` unless that read was complete.
    revisions: Option<u64>,
    /// The last evaluation time. Samples before its ranges have been dropped.
    at_ms: i64,
    bytes: usize,
}

/// How a node's windows were brought up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Update {
    /// The collected samples were appended.
    Appended,
    /// They were planned again and read from the store.
    Reloaded,
}

impl NodeState {
    /// Creates empty state for a node.
    pub(crate) fn new(member: Member) -> NodeState {
        let (collector, plan, windows) = Default::default();
        NodeState { member, collector, plan, columns: 0, windows, revisions: None, at_ms: i64::MIN, bytes: 0 }
    }

    /// Appends the collected samples, or re-reads the store if they are incomplete. Returns `None` if the store does
    /// not support observers.
    pub(crate) fn update(
        &mut self,
        terms: &[Term],
        member: &Member,
        store: &dyn Select,
        at_ms: i64,
    ) -> Option<Update> {
        let revisions = store.edition(member.id)?.revisions;
        let collected = self.collector.take();
        let is_later = at_ms >= std::mem::replace(&mut self.at_ms, at_ms);
        let is_whole =
            is_later && !collected.is_lost && self.revisions == Some(revisions) && self.member == *member;
        let update = if is_whole && (!collected.is_changed || self.accept_layout(terms, store)?) {
            for ((window, part), rows) in self.windows.iter_mut().zip(&self.plan.parts).zip(collected.rows) {
                for row in rows.times.into_iter().zip(rows.values.chunks_exact(part.columns.len().max(1))) {
                    window.push(row, at_ms);
                }
                window.expire(at_ms);
            }
            Update::Appended
        } else {
            self.member = member.clone();
            let unread = store.unread();
            self.read(terms, store, at_ms)?;
            self.revisions = (store.unread() == unread).then_some(revisions);
            Update::Reloaded
        };

        let windows: usize = self.windows.iter().map(|window| size_of_val(window) + window.bytes()).sum();
        let held = size_of::<(NodeState, FrameCollector)>() + self.plan.bytes() + windows;
        self.collector.set_limit(held);

        // The buffer will grow as large again before the next evaluation.
        self.bytes = held + collected.bytes;
        Some(update)
    }

    /// After a layout change: whether every needed column is still in place.
    fn accept_layout(&mut self, terms: &[Term], store: &dyn Select) -> Option<bool> {
        let layout = self.subscribe(store)?;
        // An ended series may have returned and ended again, which leaves the plan as it was.
        let mut added =
            layout.columns.iter().skip(std::mem::replace(&mut self.columns, layout.columns.len()));
        let has_ended = self.plan.parts.iter().any(|part| part.group.is_none());
        let may_have_missed = has_ended && added.any(|column| column.id.is_none());
        let is_same =
            !may_have_missed && Plan::new(terms, &self.member, store, &layout, self.at_ms) == *self.plan;
        if is_same {
            self.collector.accept(layout.shape);
        }
        Some(is_same)
    }

    fn read(&mut self, terms: &[Term], store: &dyn Select, at_ms: i64) -> Option<()> {
        let layout = self.subscribe(store)?;
        self.plan = Arc::new(Plan::new(terms, &self.member, store, &layout, at_ms));
        self.columns = layout.columns.len();

        // Subscribe before reading, so that no sample is missed. Duplicates are dropped.
        self.collector.begin(self.plan.clone(), layout.shape);
        self.windows = Vec::with_capacity(self.plan.parts.len());

        // Each read decodes whole frames, so the parts with the same range share one.
        for parts in self.plan.parts.chunk_by(|one, next| one.retention.back_ms == next.retention.back_ms) {
            let series: Vec<SeriesId> = parts.iter().flat_map(|part| &part.columns).map(|it| it.id).collect();
            let from = begin_of(at_ms.saturating_sub(parts.first()?.retention.back_ms));
            let mut lists = store.samples(self.member.id, &series, from, WallTime(i64::MAX)).into_iter();
            for part in parts {
                let lists: Vec<_> = part.columns.iter().map(|_| lists.next().unwrap_or_default()).collect();
                self.windows.push(SampleWindow::read(part.retention, &lists, at_ms));
            }
        }
        Some(())
    }

    fn subscribe(&self, store: &dyn Select) -> Option<SessionLayout> {
        let observer: Arc<dyn Observer> = self.collector.clone();
        store.listen(self.member.id, &observer)
    }

    /// Its size in memory after the last update.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The parts of its plan, with their windows.
    pub(crate) fn parts(&self) -> impl Iterator<Item = (&Part, &SampleWindow)> {
        self.plan.parts.iter().zip(&self.windows)
    }
}

/// Drops the state of nodes that are no longer members.
pub(crate) fn retain_members<T>(nodes: &mut HashMap<NodeId, T>, members: &[Member]) {
    if members.iter().filter(|member| nodes.contains_key(&member.id)).count() < nodes.len() {
        let members: HashSet<NodeId> = members.iter().map(|member| member.id).collect();
        nodes.retain(|node, _| members.contains(node));
    }
}
