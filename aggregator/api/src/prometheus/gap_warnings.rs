//! Query warnings for nodes that lack samples in part of the range, with the recorded cause. A graph alone may hide a
//! gap or leave it unexplained.

use quorate_common::error::chain;
use quorate_common::model::gap::{Gap, GapCause};
use quorate_common::model::node::{Member, NodeId};
use quorate_common::model::time::WallTime;
use quorate_identity::registry::Registry;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Number of most recent gaps that are cached.
const GAPS_MAX: u32 = 1_000;
/// Maximum number of gaps loaded for a range when the cache is full: a few per node.
const RANGE_GAPS_MAX: u32 = 20_000;
/// Maximum number of nodes named in warnings.
const SENTENCES_MAX: usize = 20;

/// Gaps of all nodes.
pub(crate) type Gaps = Arc<[(NodeId, Gap)]>;

/// Loads and caches recorded gaps.
#[derive(Clone)]
pub struct GapWarnings {
    registry: Option<Registry>,
    newest: Arc<Mutex<Newest>>,
}

#[derive(Default)]
struct Newest {
    gaps: Gaps,
    /// The registry's gap revision when they were loaded.
    revision: Option<u64>,
}

impl GapWarnings {
    /// Reads gaps from `registry`. Without one there are no gaps.
    pub fn new(registry: Option<Registry>) -> GapWarnings {
        GapWarnings { registry, newest: Arc::default() }
    }

    /// Returns the gaps for a range in milliseconds. In most clusters the cache holds all gaps. Otherwise the range is
    /// queried, so that one large outage does not hide earlier gaps.
    pub async fn within(&self, (from_ms, to_ms): (i64, i64)) -> Gaps {
        let newest = self.newest().await;
        let Some(registry) = self.registry.as_ref() else {
            return newest;
        };
        if newest.len() < GAPS_MAX as usize {
            return newest;
        }

        let at = |ms: i64| WallTime(ms.saturating_mul(1_000_000));
        match registry.list_missing((at(from_ms), at(to_ms)), RANGE_GAPS_MAX).await {
            Ok(gaps) => gaps.into(),
            Err(error) => {
                tracing::warn!(error = chain(&error), "failed to load gaps for the query range");
                newest
            }
        }
    }

    /// Returns the most recent gaps. Reloads only after a change, because the registry has one connection and may block
    /// on disk. On a read error, returns the cached gaps so that the query still succeeds.
    pub async fn newest(&self) -> Gaps {
        let (gaps, known) = {
            let newest = self.known();
            (newest.gaps.clone(), newest.revision)
        };
        let Some(registry) = &self.registry else { return gaps };

        // Take the revision first, so that concurrent writes trigger another reload.
        let revision = Some(registry.gap_revision());
        if known == revision {
            return gaps;
        }

        match registry.list_missing((WallTime(0), WallTime(i64::MAX)), GAPS_MAX).await {
            Ok(gaps) => {
                let gaps = Gaps::from(gaps);
                *self.known() = Newest { gaps: gaps.clone(), revision };
                gaps
            }
            Err(error) => {
                tracing::warn!(error = chain(&error), "failed to load gaps for query warnings");
                gaps
            }
        }
    }

    fn known(&self) -> MutexGuard<'_, Newest> {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The data that a node is missing.
#[derive(Default)]
struct MissingData {
    /// Gap intervals, in milliseconds.
    stretches: Vec<(i64, i64)>,
    causes: Vec<GapCause>,
    /// Samples dropped by the series limit. Other series have data for the same time.
    beyond_quota: u64,
}

impl MissingData {
    /// Length of the union of the intervals, in milliseconds.
    fn length_ms(&mut self) -> i64 {
        self.stretches.sort_unstable();
        let mut length_ms = 0;
        let mut until_ms = i64::MIN;
        for (from_ms, to_ms) in &self.stretches {
            length_ms += (to_ms - until_ms.clamp(*from_ms, *to_ms)).max(0);
            until_ms = until_ms.max(*to_ms);
        }
        length_ms
    }

    /// The warning text, without the node name.
    fn words(&mut self, range_ms: i64) -> String {
        let mut words = Vec::new();
        if !self.stretches.is_empty() {
            let percent = 100 * self.length_ms() / range_ms.max(1);
            let share = if percent == 0 { "less than 1".to_owned() } else { percent.to_string() };
            let causes: Vec<String> =
                self.causes.iter().map(|cause| cause.as_str().replace('_', " ")).collect();
            words.push(format!("has no samples for {share} % of this range: {}", causes.join(", ")));
        }
        if self.beyond_quota > 0 {
            words.push(format!("exceeded its series limit: {} samples were dropped", self.beyond_quota));
        }
        words.join(", and ")
    }
}

/// Builds a warning for each queried node with gaps, such as `node db-3 has no samples for 12 % of this range: link
/// down`. Also reports nodes that exceeded their series limit.
pub(crate) fn sentences<'a>(
    gaps: &Gaps,
    from_ms: i64,
    to_ms: i64,
    members: impl Iterator<Item = &'a Member>,
    is_asked: impl Fn(&Member) -> bool,
) -> Vec<String> {
    let mut lacks: BTreeMap<NodeId, MissingData> = BTreeMap::new();

    // Skip gaps that were backfilled or that affect only one collector.
    for (node, gap) in gaps.iter().filter(|(_, gap)| gap.filled.is_none() && gap.collector.is_none()) {
        let end_ms = gap.to.map_or(to_ms, WallTime::as_millis).min(to_ms);
        let begin_ms = gap.from.as_millis().max(from_ms);
        let is_quota = gap.cause == GapCause::Quota;
        if is_quota && gap.samples > 0 && begin_ms <= end_ms {
            lacks.entry(*node).or_default().beyond_quota += gap.samples;
        } else if !is_quota && begin_ms < end_ms {
            let lack = lacks.entry(*node).or_default();
            lack.stretches.push((begin_ms, end_ms));
            if !lack.causes.contains(&gap.cause) {
                lack.causes.push(gap.cause);
            }
        }
    }

    let asked = members.filter(|member| lacks.contains_key(&member.id) && is_asked(member));
    let mut lines: Vec<String> = Vec::new();
    for member in asked.collect::<Vec<_>>() {
        let Some(lack) = lacks.get_mut(&member.id) else { continue };
        lines.push(format!("node {} {}", member.name, lack.words(to_ms - from_ms)));
    }

    let rest = lines.len().saturating_sub(SENTENCES_MAX);
    lines.truncate(SENTENCES_MAX);

    if rest > 0 {
        lines.push(format!("{rest} more nodes have no samples for a part of this range"));
    }
    lines
}

#[cfg(test)]
pub(crate) mod tests {
    use super::super::tests::world::snapshot;
    use super::*;

    /// A fixed set of gaps, without a registry.
    pub(crate) fn known(gaps: Vec<(NodeId, Gap)>) -> GapWarnings {
        let newest = Newest { gaps: gaps.into(), revision: None };
        GapWarnings { registry: None, newest: Arc::new(Mutex::new(newest)) }
    }

    /// A gap in seconds.
    pub(crate) fn gap(from: i64, to: Option<i64>, cause: GapCause) -> Gap {
        let at = |seconds: i64| WallTime(seconds * 1_000_000_000);
        Gap { collector: None, from: at(from), to: to.map(at), cause, samples: 0, filled: None }
    }

    fn check(gaps: &[(i64, Gap)], expect: &[&str]) {
        let gaps: Gaps = gaps.iter().map(|(node, gap)| (NodeId(*node), gap.clone())).collect();
        let snapshot = snapshot();
        let members = snapshot.nodes.iter().map(|node| &node.member);
        assert_eq!(sentences(&gaps, 100_000, 200_000, members, |_| true), expect, "{gaps:?}");
    }

    #[test]
    fn reports_gaps_as_share_of_range() {
        let link = |from, to| gap(from, to, GapCause::LinkDown);
        let filled = Gap { filled: Some(WallTime(1)), ..link(100, None) };
        let collector = Gap { collector: Some("cpu".into()), ..link(100, None) };
        check(
            &[(1, link(0, Some(100))), (1, link(200, None)), (2, filled), (2, collector), (9, link(0, None))],
            &[],
        );
        check(
            &[
                (2, link(188, None)),
                (1, link(150, Some(160))),
                (1, link(155, Some(170))),
                (1, link(0, Some(101))),
            ],
            &[
                "node n1 has no samples for 21 % of this range: link down",
                "node n2 has no samples for 12 % of this range: link down",
            ],
        );
        check(
            &[
                (1, gap(199, None, GapCause::HostDown)),
                (2, gap(0, None, GapCause::Overflow)),
                (2, link(1, None)),
            ],
            &[
                "node n1 has no samples for 1 % of this range: host down",
                "node n2 has no samples for 100 % of this range: overflow, link down",
            ],
        );
        let quota = |from, to, samples| Gap { samples, ..gap(from, Some(to), GapCause::Quota) };
        check(
            &[(1, quota(150, 150, 7)), (1, quota(160, 190, 5)), (2, quota(90, 99, 9)), (1, link(150, None))],
            &["node n1 has no samples for 50 % of this range: link down, and exceeded its series limit: \
               12 samples were dropped"],
        );
    }
}
