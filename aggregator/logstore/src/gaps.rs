//! Turns losses into entries of the gap stream, at a limited rate.
//!
//! The first loss of a node and cause is declared at once. Further ones are merged and declared every 30 seconds. The
//! WAL holds the losses and not the entries made from them, so a crash neither drops nor repeats a declaration.

use quorate_logs::{Batch, Gap, TAKEOVER_CAUSE};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

const INTERVAL_NS: i64 = 30_000_000_000;

/// Lines that the aggregator rejected or lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Loss {
    /// Empty if the lines did not come from one agent.
    pub node: Arc<str>,
    pub gap: Gap,
}

/// Extends a gap by further lines. `label` looks up a label of their stream.
pub(crate) fn merge_into<'a>(
    gap: &mut Gap,
    from_ns: i64,
    to_ns: i64,
    lines: Option<u64>,
    label: impl Fn(&str) -> Option<&'a str>,
) {
    gap.from_ns = gap.from_ns.min(from_ns);
    gap.to_ns = gap.to_ns.max(to_ns);
    gap.lines = gap.lines.zip(lines).map(|(old, new)| old.saturating_add(new));
    gap.stream.retain(|name, value| label(name) == Some(value));
}

/// For each node and cause, the time of the last declaration and the losses since then.
#[derive(Default)]
pub(crate) struct GapCoalescer(BTreeMap<(Arc<str>, String), (i64, Option<Gap>)>);

impl GapCoalescer {
    /// Declares a loss in `out`, or holds it back.
    pub(crate) fn add(&mut self, Loss { node, gap }: Loss, now_ns: i64, out: &mut Batch) {
        // A merged range would include the lines between two takeovers, which are not missing.
        if gap.cause == TAKEOVER_CAUSE {
            return gap.push_to(out, &node);
        }
        match self.0.entry((node.clone(), gap.cause.clone())) {
            Entry::Vacant(vacant) => {
                gap.push_to(out, &node);
                vacant.insert((now_ns, None));
            }
            Entry::Occupied(occupied) => match &mut occupied.into_mut().1 {
                Some(held) => {
                    let label = |name: &str| gap.stream.get(name).map(String::as_str);
                    merge_into(held, gap.from_ns, gap.to_ns, gap.lines, label);
                }
                empty => *empty = Some(gap),
            },
        }
    }

    /// Declares the held losses that are due. At `i64::MAX`, all are.
    pub(crate) fn flush(&mut self, now_ns: i64, out: &mut Batch) {
        self.0.retain(|(node, _), (declared_ns, held)| {
            if now_ns.saturating_sub(*declared_ns) < INTERVAL_NS {
                return true;
            }
            *declared_ns = now_ns;
            held.take().inspect(|gap| gap.push_to(out, node)).is_some() && now_ns < i64::MAX
        });
    }
}
