//! True, not true, or unknown: decided beside the expression, which knows nothing of nodes.
//!
//! ```text
//!   node of the alert    said farewell, or is not declared any more          gone
//!                        not up, or what was read of it is old               unknown
//!   no node of ours      nothing that was read is fresh, or a node that      unknown
//!                        is not up has it
//!   else                 a result that is no number; none, and whoever       missing
//!                        wrote its series fell silent
//!                        a result                                            holds
//!                        none, and no `recover`, or that has a result,       clear
//!                        or the series are not there any more
//!                        none                                                between both thresholds
//! ```
//!
//! Rules about nodes themselves rest on the judge's verdicts, which are never old: for them a node that is down is down,
//! and only one that is late, or not known, is not judged yet. While many nodes are lost together, that is told once:
//! nothing else begins about the cluster or those nodes. Another node of it that is lost later is told of.

use super::present::Ground;
use super::sight::{AGE_MAX, Input, Sight, Trace, World, metric};
use super::state::{Event, Finding, Life};
use crate::query::promql::{LabelSet, Query};
use quorate_common::catalog;
use quorate_common::model::alert::Ending;
use quorate_common::model::cluster::{ClusterVerdict, NodeVerdict};
use quorate_common::model::node::Liveness;

/// What one rule is judged by at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Verdicts<'a> {
    /// What it saw.
    pub sight: &'a Sight,
    /// Whom it saw.
    pub world: &'a World,
    /// Whether it tells of mass losses themselves.
    pub is_mass_loss: bool,
}

impl Verdicts<'_> {
    /// What happens to an alert with these labels, which had this result.
    pub fn of(&self, labels: &LabelSet, value: Option<f64>, life: &Life) -> Event {
        let name = labels.get("node");
        let node = self.world.snapshot.node(name);
        let liveness = node.map(|node| node.liveness);
        let trace = self.sight.written.get(labels);
        // Whoever writes beside our nodes may have nodes of his own.
        let is_forgotten = !name.is_empty() && node.is_none() && value.is_none() && trace.is_none();
        if liveness == Some(Liveness::Left) || is_forgotten {
            return Event::Gone(Ending::NodeGone);
        }
        let cluster = node.map_or(labels.get("cluster"), |node| &*node.member.cluster);
        let cluster = self.world.snapshot.cluster(cluster);
        let is_unknown = match self.sight.ground {
            Ground::Verdicts => {
                self.is_undecided(liveness, value, cluster) || self.is_covered((node, cluster), life)
            }
            Ground::History => {
                liveness.is_some_and(|liveness| liveness != Liveness::Up)
                    || self.is_old(labels, node.is_some())
            }
        };
        Event::Seen(match value {
            _ if is_unknown => Finding::Unknown,
            Some(value) if value.is_nan() => Finding::Missing,
            Some(_) => Finding::Holds,
            None if trace == Some(&Trace::Lost) && life.is_active() && !life.has_recovered() => {
                Finding::Missing
            }
            None => self.recovery(labels),
        })
    }

    /// Whether the judge has not made up its mind.
    fn is_undecided(
        &self,
        liveness: Option<Liveness>,
        value: Option<f64>,
        cluster: Option<&ClusterVerdict>,
    ) -> bool {
        match liveness {
            Some(liveness) => matches!(liveness, Liveness::Suspect | Liveness::Unknown),
            None => value.is_none() && cluster.is_some_and(|cluster| !cluster.unknown_nodes.is_empty()),
        }
    }

    /// Whether a mass loss tells of it already: of its cluster, and of each node that was lost in it.
    fn is_covered(
        &self,
        (node, cluster): (Option<&NodeVerdict>, Option<&ClusterVerdict>),
        life: &Life,
    ) -> bool {
        let is_lost = cluster.is_some_and(|cluster| cluster.mass_loss.is_some());
        let is_part = node.is_none_or(|node| node.is_folded);
        is_lost && is_part && !self.is_mass_loss && !life.is_open()
    }

    /// Whether what the alert rests on is too old. Of many series of one metric the newest counts: others may have
    /// ended without a word.
    fn is_old(&self, labels: &LabelSet, is_of_node: bool) -> bool {
        let inputs = &self.sight.inputs;
        // That something was fresh once counts only where nothing is known of now.
        let (past, now): (Vec<&Input>, Vec<&Input>) = inputs.behind(labels).partition(|input| input.is_past);
        let own = if now.is_empty() { past } else { now };
        if !is_of_node {
            let has_fresh = own.iter().any(|input| input.age <= AGE_MAX);
            let is_hidden = inputs.is_hidden && labels.get("node").is_empty();
            return !has_fresh && (!own.is_empty() || is_hidden);
        }
        own.iter().any(|old| {
            old.age > AGE_MAX && !own.iter().any(|new| new.age <= AGE_MAX && metric(new) == metric(old))
        })
    }

    /// There is no result.
    fn recovery(&self, labels: &LabelSet) -> Finding {
        let has_recovered = self.sight.recovered.as_ref().is_none_or(|recovered| recovered.contains(labels));
        let is_there =
            self.sight.ground == Ground::Verdicts || self.sight.inputs.behind(labels).next().is_some();
        if has_recovered || !is_there { Finding::Clear } else { Finding::Between }
    }
}

/// Whether a rule tells of mass losses.
pub fn is_mass_loss(query: &Query) -> bool {
    let name = Some(catalog::MASS_LOSS.name);
    query.selections().iter().any(|(selection, _)| selection.name.as_deref() == name)
}

#[cfg(test)]
mod tests;
