//! The reachability matrix of a cluster's voters, and the sides that it splits them into.
//!
//! A probe that has never succeeded proves no partition, because a firewall may drop it. Two voters are on different
//! sides only if a link between them is broken and neither reaches the other.

use super::Sweep;
use super::address::{Addresses, Endpoint};
use super::exchange::{Status, Target};
use crate::EvaluatedNode;
use quorate_common::model::findings::LinkState;
use quorate_common::model::node::{Liveness, NodeId};
use quorate_common::model::time::{BootTime, Now};
use std::collections::BTreeMap;
use std::time::Duration;

/// Larger clusters get no matrix, whose cost grows with the square of the voters.
pub(super) const VOTERS_MAX: usize = 15;
/// Longer than the probe interval, so that one lost probe breaks no link.
const BROKEN_AFTER: Duration = Duration::from_millis(2500);
/// How long a state stands without a result, as after a restart.
const RESULT_WAIT: Duration = Duration::from_secs(15);

/// The links of all clusters, by probing and probed node.
#[derive(Debug, Default)]
pub(super) struct Links {
    current: BTreeMap<(NodeId, NodeId), Link>,
    before: BTreeMap<(NodeId, NodeId), Link>,
}

#[derive(Debug, Default)]
struct Link {
    endpoint: Option<Endpoint>,
    state: Option<LinkState>,
    failing_since: Option<Now>,
    waiting_since: Option<BootTime>,
}

impl Links {
    /// Continues from an earlier run's state.
    pub(super) fn restore(&mut self, pair: (NodeId, NodeId), state: LinkState) {
        self.current.insert(pair, Link { state: Some(state), ..Link::default() });
    }

    /// Starts a sweep. Links that it does not evaluate are forgotten.
    pub(super) fn begin(&mut self) {
        self.before = std::mem::take(&mut self.current);
    }

    /// Probes between the voters of one cluster, and adds each one's row to its findings.
    pub(super) fn evaluate(
        &mut self,
        voters: &mut [&mut EvaluatedNode],
        addresses: &Addresses,
        sweep: &mut Sweep<'_>,
    ) {
        let endpoint = |node: &EvaluatedNode| {
            let host = addresses.of(node).ok().filter(|host| !host.is_loopback())?;
            Some(Endpoint { host, port: sweep.config.probe_port_of(&node.verdict.member.cluster) })
        };
        let endpoints: Vec<Option<Endpoint>> = voters.iter().map(|node| endpoint(node)).collect();
        for from in 0..voters.len() {
            for (to, endpoint) in endpoints.iter().enumerate().filter(|(to, _)| *to != from) {
                let Some(endpoint) = endpoint else { continue };
                if let Some(state) = self.follow(voters[from], voters[to], endpoint, sweep) {
                    let peer = voters[to].verdict.member.name.clone();
                    voters[from].verdict.links.insert(peer, state);
                }
            }
        }
    }

    fn follow(
        &mut self,
        from: &EvaluatedNode,
        to: &EvaluatedNode,
        endpoint: &Endpoint,
        sweep: &mut Sweep<'_>,
    ) -> Option<LinkState> {
        let prober = from.verdict.member.id;
        let link = self.link_at((prober, to.verdict.member.id), endpoint);
        let outcome = sweep.exchange.ask(Some(prober), Target::Link(endpoint.clone()));

        if from.found != Liveness::Up {
            link.failing_since = None;
            link.waiting_since = None;
            return if is_out(from) { None } else { link.state };
        }

        match outcome.map(|outcome| outcome.status) {
            None => link.await_result(sweep.now.boot),
            Some(Status::Silent) => link.fail(to, sweep),
            Some(status) if status.is_response() => link.succeed(),
            Some(_) => link.forget(),
        }
        link.state
    }

    /// Carries a link over into this sweep. One whose endpoint has changed starts afresh.
    fn link_at(&mut self, pair: (NodeId, NodeId), endpoint: &Endpoint) -> &mut Link {
        let known =
            self.before.remove(&pair).filter(|link| link.endpoint.as_ref().is_none_or(|old| old == endpoint));
        let link = self.current.entry(pair).or_insert(known.unwrap_or_default());
        link.endpoint.get_or_insert_with(|| endpoint.clone());
        link
    }
}

impl Link {
    fn await_result(&mut self, now: BootTime) {
        let since = *self.waiting_since.get_or_insert(now);
        if now.since(since) >= RESULT_WAIT {
            self.forget();
        }
    }

    fn fail(&mut self, peer: &EvaluatedNode, sweep: &Sweep<'_>) {
        let since = *self.failing_since.get_or_insert(sweep.now);

        // A peer that has just died is not out yet; a later heartbeat shows that it is alive.
        let is_explained =
            is_out(peer) || peer.verdict.last_heard.is_some_and(|last_frame| last_frame > since.wall);
        if is_explained && sweep.now.boot >= sweep.lateness.deadline(since.boot, BROKEN_AFTER) {
            let has_worked = matches!(self.state, Some(LinkState::Reachable | LinkState::Broken));
            self.state = Some(if has_worked { LinkState::Broken } else { LinkState::Blocked });
        }
    }

    fn succeed(&mut self) {
        self.state = Some(LinkState::Reachable);
        self.failing_since = None;
        self.waiting_since = None;
    }

    fn forget(&mut self) {
        self.state = None;
        self.failing_since = None;
    }
}

fn is_out(node: &EvaluatedNode) -> bool {
    matches!(node.verdict.liveness, Liveness::Down | Liveness::Left)
}

/// Groups of voters, as indices.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Split {
    /// The sides that the aggregator has contact with.
    pub(super) sides: Vec<Vec<usize>>,
    /// The voters that are out and that no peer reaches.
    pub(super) unreachable: Vec<usize>,
}

/// Splits voters by their links. A voter without contact joins a peer that reaches it, but connects no two sides.
pub(super) fn split(has_contact: &[bool], link: impl Fn(usize, usize) -> Option<LinkState>) -> Split {
    let is = |from, to, state| link(from, to) == Some(state);
    let either = |a, b, state| is(a, b, state) || is(b, a, state);
    let is_joined = |a, b| either(a, b, LinkState::Reachable) || !either(a, b, LinkState::Broken);
    let (present, absent): (Vec<usize>, Vec<usize>) =
        (0..has_contact.len()).partition(|voter| has_contact[*voter]);

    let mut split = Split::default();
    for &voter in &present {
        let joined = split.sides.extract_if(.., |side| side.iter().any(|other| is_joined(voter, *other)));
        let side = joined.flatten().chain([voter]).collect();
        split.sides.push(side);
    }

    for voter in absent {
        let reaches = |peer: &usize| has_contact[*peer] && is(*peer, voter, LinkState::Reachable);
        match split.sides.iter_mut().find(|side| side.iter().any(reaches)) {
            Some(side) => side.push(voter),
            None if present.iter().any(|peer| is(*peer, voter, LinkState::Broken)) => {
                split.unreachable.push(voter)
            }
            None => {}
        }
    }

    for side in &mut split.sides {
        side.sort_unstable();
    }

    split.sides.sort();
    split
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// One row per voter: `+` reachable, `x` broken, `b` blocked, `.` not probed; a row of `-` has no contact.
    fn check(matrix: &str, sides: &[&[usize]], unreachable: &[usize]) {
        let rows: Vec<&[u8]> = matrix.split(' ').map(str::as_bytes).collect();
        let has_contact: Vec<bool> = rows.iter().map(|row| row[0] != b'-').collect();
        let found = split(&has_contact, |from, to| match rows[from][to] {
            b'+' => Some(LinkState::Reachable),
            b'x' => Some(LinkState::Broken),
            b'b' => Some(LinkState::Blocked),
            _ => None,
        });
        assert_eq!(found.sides, sides, "{matrix}");
        assert_eq!(found.unreachable, unreachable, "{matrix}");
    }

    #[test]
    fn splits_only_where_links_are_known_to_be_broken() {
        check(".++ +.+ ++.", &[&[0, 1, 2]], &[]);
        check("... ... ...", &[&[0, 1, 2]], &[]);
        check(".bb b.b bb.", &[&[0, 1, 2]], &[]);
        check(".+x +.x xx.", &[&[0, 1], &[2]], &[]);
        check(".+x +.x ...", &[&[0, 1], &[2]], &[]);
        check(".+x ... ...", &[&[0, 1, 2]], &[]);
        check(".xx x.x xx.", &[&[0], &[1], &[2]], &[]);
        check(".x+ x.+ ++.", &[&[0, 1, 2]], &[]);
        check(".x +.", &[&[0, 1]], &[]);
        check(".+x +.x ---", &[&[0, 1]], &[2]);
        check(".xx x.+ ---", &[&[0], &[1, 2]], &[]);
        check(".+. +.. ---", &[&[0, 1]], &[]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn recovers_any_clean_partition(groups in prop::collection::vec(0..4u8, 1..=VOTERS_MAX)) {
            let state = |a: usize, b: usize| if groups[a] == groups[b] { LinkState::Reachable } else { LinkState::Broken };
            let mut expect: Vec<Vec<usize>> =
                (0..4).map(|group| (0..groups.len()).filter(|at| groups[*at] == group).collect()).collect();
            expect.retain(|side| !side.is_empty());
            expect.sort();
            prop_assert_eq!(split(&vec![true; groups.len()], |a, b| Some(state(a, b))).sides, expect);
        }
    }
}
