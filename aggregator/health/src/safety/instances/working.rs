//! Decides whether a peer can take over an instance's work.

use super::answer::{Answer, Verdict, text};
use super::fleet::{EndpointCheck, Fleet, Instance};
use quorate_common::model::node::Member;
use quorate_probe::host_services::Pool;
use std::net::SocketAddr;

/// Why the peers that a verdict has tried do not count.
#[derive(Clone, Copy, Default)]
pub(super) struct Doubts {
    /// One has no fresh report.
    has_missed_report: bool,
    /// One is out or at fault, so that its return settles the verdict.
    has_absent_peer: bool,
}

impl<'a> Fleet<'a> {
    /// Runs `judge`, and adjusts its verdict to why the peers that it tried do not count.
    pub(super) fn with_doubts(&self, judge: impl FnOnce() -> Verdict) -> Verdict {
        let outer = self.doubts.take();
        let mut verdict = judge();
        let doubts = self.doubts.replace(outer);

        if doubts.has_missed_report && verdict.answer == Answer::Interrupts {
            verdict.answer = Answer::Unknown;
        }
        // An acceptance would outlast the peer's absence.
        if doubts.has_absent_peer {
            verdict.command.get_or_insert_default();
        }
        verdict
    }

    /// Records that a peer is out or at fault.
    pub(super) fn absent(&self, why: String) -> String {
        self.doubts.set(Doubts { has_absent_peer: true, ..self.doubts.get() });
        why
    }

    /// Whether requests test the server at an address of a node. One that only listens may fail them all.
    pub(super) fn is_tested(&self, node: &'a Member, address: SocketAddr) -> bool {
        let valid_after = self.check.results_valid_after(node.name.as_str());
        let is_test = |check: &&EndpointCheck| {
            check.has_answer && check.port == address.port() && check.checked_at > valid_after
        };

        let mut servers = self.services_of(node).into_iter().filter(|server| server.accepts(address));
        servers.any(|server| self.checks_of(server).iter().any(is_test) || self.has_tested_pools(server))
    }

    /// A proxy answers with what its servers answer, so their health checks from its host test it.
    fn has_tested_pools(&self, proxy: Instance<'_>) -> bool {
        let pools = &proxy.service.pools;
        let is_dead_already =
            |pool: &Pool| self.stopping_pools().any(|own| own.name == pool.name && is_dead(own));
        let works = |pool: &Pool| !pool.passing.is_empty();
        let is_accounted_for = |pool: &Pool| works(pool) || pool.members.is_empty() || is_dead_already(pool);
        !proxy.service.has_unread_pools && pools.iter().any(works) && pools.iter().all(is_accounted_for)
    }

    fn stopping_pools(&self) -> impl Iterator<Item = &'a Pool> {
        let reports = self.stopping.iter().filter_map(|node| self.report(node));
        reports.flat_map(|report| &report.services).flat_map(|service| &service.pools)
    }

    /// Whether a node keeps running a wanted service that can take over work, or else why not.
    pub(super) fn working_on(
        &self,
        name: &str,
        is_wanted: impl Fn(Instance<'a>) -> bool,
    ) -> Result<(), String> {
        let members = self.check.members;
        let found = members.binary_search_by(|member| member.name.as_str().cmp(name));
        let node = found.ok().and_then(|at| members.get(at)).ok_or(format!("{name} is not a known node"))?;
        if let Some(why) = self.why_out(node) {
            return Err(self.absent(why));
        }

        self.running_on(node, is_wanted)
    }

    /// The same for the moment, also if the node is in maintenance.
    pub(super) fn running_on(
        &self,
        node: &'a Member,
        is_wanted: impl Fn(Instance<'a>) -> bool,
    ) -> Result<(), String> {
        let name = &node.name;
        let services = self.services_of(node);
        if !self.report(node).is_some_and(|report| self.is_fresh(report)) {
            self.doubts.set(Doubts { has_missed_report: true, ..self.doubts.get() });
            return Err(self.absent(format!("the agent of {name} has not listed its services")));
        }

        let mut wanted = services.into_iter().filter(|peer| is_wanted(*peer)).peekable();
        if wanted.peek().is_none() {
            return Err(self.absent(format!("it does not run on {name}")));
        }
        match wanted.find_map(|peer| self.problem(peer)) {
            Some(problem) => Err(self.absent(format!("on {name}, {problem}"))),
            None => Ok(()),
        }
    }

    fn problem(&self, peer: Instance<'a>) -> Option<String> {
        if peer.service.is_halted {
            return Some("its process is halted".to_owned());
        }
        if let Some(problem) = &peer.service.problem {
            return Some(text(problem));
        }
        if let Some(pool) = self.dead_pool(peer) {
            return Some(format!("no server of its pool {} works", text(&pool.name)));
        }

        let checks = self.checks_of(peer);
        if let Some(failing) = checks.iter().find(|endpoint| endpoint.is_failing) {
            return Some(format!("its check {} fails", failing.name));
        }

        let latest = checks.iter().max_by_key(|endpoint| endpoint.checked_at)?;
        let is_outdated = latest.checked_at? <= self.check.results_valid_after(peer.node.name.as_str())?;
        is_outdated.then(|| format!("its check {} has not run since the node returned", latest.name))
    }

    /// A pool without a working server, whose namesake in a stopping proxy has one.
    fn dead_pool(&self, proxy: Instance<'a>) -> Option<&'a Pool> {
        // Health checks run only for a request.
        self.evidence.request?;

        let works_on_stopping =
            |pool: &Pool| self.stopping_pools().any(|own| own.name == pool.name && !is_dead(own));
        proxy.service.pools.iter().find(|pool| is_dead(pool) && works_on_stopping(pool))
    }
}

fn is_dead(pool: &Pool) -> bool {
    !pool.members.is_empty() && pool.failing == pool.members
}
