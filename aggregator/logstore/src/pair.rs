//! The store of a leader with a lease: which batches agents keep for the next leader, and which lines only other leaders
//! have received.
//!
//! Such lines are read from the remote store if there is one, and are otherwise declared as a `takeover` gap:
//!
//! | Sender | Their time range is known from | Declared |
//! |---|---|---|
//! | An agent | Its deleted batches | When it connects |
//! | An unreachable node | This aggregator's absence | When the wait for agents ends |
//! | A client of the push API | This aggregator's absence | At the next push |

mod record;

use crate::delivery::Watermark;
use crate::shared::Shared;
use crate::snapshot::RemoteLogs;
use quorate_common::model::time::BootTime;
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
}

impl Pair {
    pub(crate) fn begin(shared: &Shared, term: Term) -> Pair {
        let (now, mut record) = (shared.clock.now(), Record::load(shared));
        if term.is_takeover {
            let led_until_ns = record.led_until_ns.or_else(|| shared.state().newest_ns());
            let from_ns = led_until_ns.unwrap_or(term.installed_ns).min(now.wall.0);
            record.absence = Some(from_ns..now.wall.0);
            match term.remote {
                // Lines may be older than the installation.
                Some(_) => record.remote.insert(led_until_ns.unwrap_or(i64::MIN)..now.wall.0),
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
        };
        let run = LeaderRun::new(SystemRng.u64().max(1), &term.shard);
        let pair = Pair { run, term, began: now.boot, state: Mutex::new(state), file: Mutex::default() };
        pair.record_leading(shared, now.wall.0);
        pair
    }

    pub(crate) fn hold_back(&self, shared: &Shared) -> HoldBack {
        let (now_ns, state) = (shared.clock.now().wall.0, self.state());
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
        let (now, mut state) = (shared.clock.now().boot, self.state());
        state.senders.insert(node.clone());
        if is_backlog && now < state.awaited_until {
            state.awaited_until = state.awaited_until.max(now + BACKLOG_WAIT).min(self.began + WAIT_MAX);
        }
    }

    pub(crate) fn is_awaiting_resends(&self, shared: &Shared) -> bool {
        shared.clock.now().boot < self.state().awaited_until
    }

    /// The parts of a range that are read from the remote store, oldest first.
    pub(crate) fn remote_ranges(&self, range: &Range<i64>) -> Vec<Range<i64>> {
        self.state().record.remote.within(range)
    }

    /// Whether a takeover is why the batches after `stored` are missing, rather than a move from another shard.
    pub(crate) fn explains(&self, stored: u64, deleted: &[DeletedBatches]) -> bool {
        let is_own = |batches: &DeletedBatches| batches.shard.is_empty() || batches.shard == self.run.shard;
        self.state().record.absence.is_some() && deleted.iter().filter(|it| it.last > stored).all(is_own)
    }

    /// Accounts for a spool's deleted batches after `mark`. Returns a gap unless the remote store has them all.
    pub(crate) fn missing_batches(
        &self,
        shared: &Shared,
        mark: Option<Watermark>,
        deleted: &[DeletedBatches],
    ) -> Option<Gap> {
        let (stored, absence) = (mark.map_or(0, |mark| mark.sequence), self.state().record.absence.clone()?);
        let missing = deleted.iter().filter(|batches| batches.last > stored);
        // An agent of an earlier release does not describe its batches.
        let is_described =
            missing.clone().next().is_some_and(|first| first.first <= stored.saturating_add(1));
        let from_ns = mark.map_or(self.term.installed_ns, |mark| mark.at_ns).min(absence.end);
        let undescribed = (!is_described).then_some((from_ns, absence.end, false));
        let all = missing.map(|it| (it.from_ns, it.to_ns, it.is_exported)).chain(undescribed);
        let extent = |without_exported: bool| {
            let parts = all.clone().filter(|(.., is_exported)| !(without_exported && *is_exported));
            parts.map(|(from_ns, to_ns, _)| (from_ns, to_ns)).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
        };
        let (from_ns, to_ns) = extent(false)?;
        if self.term.remote.is_none() {
            let detail =
                format!("this aggregator took over from another leader, whose disk has them: {ADVICE}");
            return gap(shared, detail, from_ns, to_ns);
        }
        if self.state().record.remote.insert(from_ns..to_ns.saturating_add(1)) {
            self.save(shared);
        }
        let detail = "this aggregator took over from another leader, which may not have exported them: upgrade the \
                      agent, or raise its `logs.spool_size_max`";
        extent(true).and_then(|(from_ns, to_ns)| gap(shared, detail.to_owned(), from_ns, to_ns))
    }

    /// The gaps of nodes that cannot report what they sent during this aggregator's absence.
    pub(crate) fn unreachable(&self, shared: &Shared, nodes: &[(String, i64)]) -> Batch {
        let (mut batch, absence) = (Batch::default(), self.state().record.absence.clone());
        let Some(absence) = absence.filter(|_| self.term.remote.is_none()) else { return batch };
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
        let (ranges, mut batch) =
            (self.state().record.missing_pushes.within(&(i64::MIN..i64::MAX)), Batch::default());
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
