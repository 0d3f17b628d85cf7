//! The store of a leader with a lease: which batches agents keep for the next leader, and which lines only other leaders
//! have received.
//!
//! Such lines are read from the remote store if there is one, and are otherwise declared as a `takeover` gap:
//!
//! | Sender | Their time range is known from | Declared |
//! |---|---|---|
//! | An agent | Its deleted batches | When it connects |
//! | An unreachable node | This aggregator's absence | When the wait for agents ends |
//! | A client of the push API | This aggregator's absence | At the next push; until then, queries without streams warn |

mod record;

use crate::delivery::Watermark;
use crate::shared::Shared;
use crate::snapshot::RemoteLogs;
use quorate_common::model::time::{BootTime, WallTime};
use quorate_common::rng::{Rng, SystemRng};
use quorate_logs::{Batch, DeletedBatches, Gap, HoldBack, LeaderRun, TAKEOVER_CAUSE};
use record::{Record, TimeRanges};
use std::collections::HashSet;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Batches are held this much longer. Equal lines of one second are then exported together, and numbered alike.
const MARGIN_NS: i64 = 5_000_000_000;
/// The wait for agents lasts this long after a batch with more behind it.
const BACKLOG_WAIT: Duration = Duration::from_secs(2);
/// An agent that never catches up must not extend the wait for ever.
const WAIT_MAX: Duration = Duration::from_secs(120);
/// How far ahead of its clock an agent keeps the time of a line.
const AHEAD_NS_MAX: i64 = 60_000_000_000;
const ADVICE: &str = "set `[export.logs]` to a Loki, from which either leader reads them";

/// The circumstances of a leader's start.
#[derive(Default)]
#[non_exhaustive]
pub struct Term {
    /// The leader's shard.
    pub shard: String,
    /// Whether another aggregator may have led since this one last did.
    pub is_takeover: bool,
    /// No leader received lines before this time.
    pub installed_ns: i64,
    /// How long agents need to find this leader.
    pub reconnect_time: Duration,
    /// Whether lines are exported.
    pub exports: bool,
    /// Reads the exported lines back.
    pub remote: Option<Arc<dyn RemoteLogs>>,
}

pub(crate) struct Pair {
    pub run: LeaderRun,
    pub term: Term,
    began: BootTime,
    state: Mutex<State>,
    /// Held while the record is written, so that an older one cannot replace a newer one.
    file: Mutex<()>,
}

struct State {
    record: Record,
    rule_range_ns: i64,
    /// Every line that was stored before this time is exported.
    exported_ns: i64,
    awaited_until: BootTime,
    /// The nodes that have sent a batch to this leader.
    senders: HashSet<Arc<str>>,
    /// Those whose last batch had more behind it, during the wait for agents.
    resending: HashSet<Arc<str>>,
}

impl Pair {
    pub(crate) fn begin(shared: &Shared, mut term: Term) -> Pair {
        let now = shared.clock.now();
        let newest_ns = shared.state().newest_ns();
        let mut record = Record::load(shared, term.remote.is_some());

        // Lines without a record are from a backup or an earlier release, and their gaps have the cause `restored`.
        term.is_takeover &= record.led_until_ns.is_some() || newest_ns.is_none() || term.remote.is_some();

        // A time from before a reset of the clock would make the absence empty.
        record.led_until_ns.take_if(|until_ns| *until_ns > now.wall.0.saturating_add(AHEAD_NS_MAX));
        if term.is_takeover {
            let from_ns = record.led_until_ns.unwrap_or(term.installed_ns).min(now.wall.0);
            record.absence = Some(from_ns..now.wall.0);
            match term.remote {
                // Lines may be older than the installation.
                Some(_) => record.remote.insert(record.led_until_ns.unwrap_or(i64::MIN)..now.wall.0),
                None => record.missing_pushes.insert(from_ns..now.wall.0),
            };
        }

        let awaited_until = now.boot + if term.is_takeover { term.reconnect_time } else { Duration::ZERO };
        let state = State {
            record,
            rule_range_ns: i64::MAX,
            exported_ns: i64::MIN,
            awaited_until,
            senders: HashSet::new(),
            resending: HashSet::new(),
        };

        let run = LeaderRun::new(SystemRng.u64().max(1), &term.shard);
        let pair = Pair { run, term, began: now.boot, state: Mutex::new(state), file: Mutex::default() };
        pair.record_leading(shared, now.wall.0);
        pair
    }

    pub(crate) fn hold_back(&self, shared: &Shared) -> HoldBack {
        let now_ns = shared.clock.now().wall.0;
        let state = self.state();
        let unread_ns = now_ns.saturating_sub(state.rule_range_ns);
        let released_ns = if self.term.exports { unread_ns.min(state.exported_ns) } else { unread_ns };
        HoldBack::new(now_ns, released_ns.saturating_sub(MARGIN_NS), state.exported_ns)
    }

    pub(crate) fn set_rule_range(&self, range: Duration) {
        self.state().rule_range_ns = i64::try_from(range.as_nanos()).unwrap_or(i64::MAX);
    }

    pub(crate) fn set_exported(&self, at_ns: i64) {
        self.state().exported_ns = at_ns;
    }

    pub(crate) fn record_leading(&self, shared: &Shared, at_ns: i64) {
        self.state().record.led_until_ns = Some(at_ns);
        self.save(shared);
    }

    pub(crate) fn note_batch(&self, shared: &Shared, node: &Arc<str>, is_backlog: bool) {
        let now = shared.clock.now().boot;
        let mut state = self.state();
        state.senders.insert(node.clone());
        if is_backlog && now < state.awaited_until {
            state.awaited_until = state.awaited_until.max(now + BACKLOG_WAIT).min(self.began + WAIT_MAX);
            state.resending.insert(node.clone());
        } else {
            state.resending.remove(node);
        }
    }

    pub(crate) fn is_awaiting_resends(&self, shared: &Shared) -> bool {
        shared.clock.now().boot < self.state().awaited_until
    }

    /// When this aggregator last took over.
    pub(crate) fn takeover_ns(&self) -> Option<i64> {
        self.state().record.absence.as_ref().map(|absence| absence.end)
    }

    /// The parts of a range that are read from the remote store, oldest first.
    pub(crate) fn remote_ranges(&self, range: &Range<i64>) -> Vec<Range<i64>> {
        self.state().record.remote.within(range)
    }

    /// A warning for queries while agents resend their batches.
    pub(crate) fn resend_warning(&self, shared: &Shared) -> Option<String> {
        let count = self.state().resending.len();
        let agents = if count == 1 { "1 agent is".to_owned() } else { format!("{count} agents are") };
        (count > 0 && self.is_awaiting_resends(shared)).then(|| {
            format!("log lines may be missing (takeover): {agents} still sending them to the new leader")
        })
    }

    /// A warning for each part of a range whose gap of pushed lines is not declared yet.
    pub(crate) fn push_warnings(&self, range: &Range<i64>) -> Vec<String> {
        let warning = |Range { start, end }| {
            let from = WallTime(start);
            let to = WallTime(end);
            format!(
                "any log lines that were pushed from {from} to {to} are on another leader's disk (takeover): {ADVICE}"
            )
        };
        self.state().record.missing_pushes.within(range).into_iter().map(warning).collect()
    }

    /// Accounts for a spool's deleted batches after `mark`, and returns the gaps of those that the remote store lacks.
    /// `None` if there was no takeover that explains them.
    pub(crate) fn missing_batches(
        &self,
        shared: &Shared,
        mark: Option<Watermark>,
        deleted: &[DeletedBatches],
    ) -> Option<Vec<Gap>> {
        let stored = mark.map_or(0, |mark| mark.sequence);
        let absence = self.state().record.absence.clone()?;
        let missing: Vec<_> = deleted.iter().filter(|batches| batches.last > stored).collect();

        // An agent of an earlier release does not describe its batches, nor did it before its upgrade.
        let undescribed =
            missing.first().is_none_or(|first| first.first > stored.saturating_add(1)).then(|| {
                let from_ns = mark.map_or(self.term.installed_ns, |mark| mark.at_ns).min(absence.end);
                let next_ns = missing.first().map(|first| first.from_ns).filter(|at_ns| *at_ns > from_ns);
                (from_ns, next_ns.unwrap_or(i64::MAX).min(absence.end))
            });

        let is_own = |batches: &DeletedBatches| batches.shard.is_empty() || batches.shard == self.run.shard;
        let times = |is_wanted: &dyn Fn(&DeletedBatches) -> bool, more: Option<(i64, i64)>| {
            let all = missing.iter().filter(|it| is_wanted(it)).map(|it| (it.from_ns, it.to_ns)).chain(more);
            let (from_ns, to_ns) = all.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))?;
            // One line with a wrong date must not extend the range far into the future.
            Some((from_ns, to_ns.min(shared.clock.now().wall.0.saturating_add(AHEAD_NS_MAX))))
        };
        let own = times(&is_own, undescribed);
        let mut gaps = Vec::new();
        let mut declare = |cause: &str, detail: &str, times: Option<(i64, i64)>| {
            let gap = times.and_then(|(from_ns, to_ns)| gap(shared, detail.to_owned(), from_ns, to_ns));
            gaps.extend(gap.map(|gap| Gap { cause: cause.to_owned(), ..gap }));
        };
        declare(
            "restored",
            "the node came from another shard, which has them",
            times(&|it| !is_own(it), None),
        );

        if self.term.remote.is_none() {
            let detail =
                format!("this aggregator took over from another leader, whose disk has them: {ADVICE}");
            declare(TAKEOVER_CAUSE, &detail, own);
            return Some(gaps);
        }

        if own.is_some_and(|(from_ns, to_ns)| self.state().record.remote.insert(from_ns..to_ns + 1)) {
            self.save(shared);
        }

        let detail = "this aggregator took over from another leader, which may not have exported them: the agent was of \
                      an earlier release, its spool or disk was full, or the export was not enabled yet";
        declare(TAKEOVER_CAUSE, detail, times(&|it| is_own(it) && !it.is_exported, undescribed));
        Some(gaps)
    }

    /// The gaps of nodes that cannot report what they sent during this aggregator's absence.
    pub(crate) fn unreachable(&self, shared: &Shared, nodes: &[(String, i64)]) -> Batch {
        let mut batch = Batch::default();
        let absence = self.state().record.absence.clone();
        let Some(absence) = absence else { return batch };
        if self.term.remote.is_some() {
            return batch;
        }

        let detail =
            format!("this aggregator took over from another leader while the node was unreachable: {ADVICE}");
        for (node, last_ns) in nodes.iter().filter(|(node, _)| !self.state().senders.contains(node.as_str()))
        {
            let gap = gap(shared, detail.clone(), absence.start, absence.end.min(*last_ns));
            gap.inspect(|gap| gap.push_to(&mut batch, node));
        }
        batch
    }

    /// The undeclared gaps of pushed lines. They wait for a push, so that installations without any get no warnings.
    pub(crate) fn missing_pushes(&self, shared: &Shared) -> Option<Batch> {
        let ranges = self.state().record.missing_pushes.within(&(i64::MIN..i64::MAX));
        let mut batch = Batch::default();
        for range in ranges {
            let detail = format!(
                "this aggregator took over from another leader, whose disk has the pushed lines: {ADVICE}"
            );
            gap(shared, detail, range.start, range.end).inspect(|gap| gap.push_to(&mut batch, ""));
        }
        (!batch.is_empty()).then_some(batch)
    }

    pub(crate) fn forget_missing_pushes(&self) {
        self.state().record.missing_pushes = TimeRanges::default();
    }

    fn save(&self, shared: &Shared) {
        let _file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        let cutoff_ns = shared.limits().cutoff_ns;
        self.state().record.expire(cutoff_ns);
        let record = self.state().record.clone();
        // The next call tries again. Until then, a restart only assumes a longer absence.
        if let Err(error) = record.store(shared) {
            tracing::debug!(%error, "failed to record the takeovers of the log store");
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A takeover gap over the part of a range that has not expired, if any.
fn gap(shared: &Shared, detail: String, from_ns: i64, to_ns: i64) -> Option<Gap> {
    let from_ns = from_ns.max(shared.limits().cutoff_ns);
    (from_ns <= to_ns).then(|| Gap {
        cause: TAKEOVER_CAUSE.to_owned(),
        detail,
        from_ns,
        to_ns,
        ..Gap::default()
    })
}
