//! Gathers the evidence for a stop.
//!
//! ```text
//!   decide on what is known ─► read the stopping hosts and run their gates ─► read their peers and quorums
//! ```
//!
//! The caller then decides for the last time. A refusal that no new reading can lift ends this early.

use super::hosts::endpoint_checks;
use super::{MaintenanceHandler, with_reasons};
use quorate_checks::RequiredService;
use quorate_common::model::node::{Member, NodeId};
use quorate_health::{
    EndpointCheck, HostEvidence, InstanceAnswer, RequiredServiceImpact, Safety, SafetyCheck, StopEvidence,
    decide_stop,
};
use quorate_probe::host_services::ServicesRequest;
use quorate_proto::current;
use std::sync::PoisonError;
use std::time::Duration;

/// The wait for fresh views.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);
/// Limits what a caller who waits can cost a service.
const REFRESH_PAUSE: Duration = Duration::from_secs(10);
/// The most other nodes that are read for one decision. The rest do not count.
const CONSULTED_MAX: usize = 1000;

/// The evidence that takes time to read, and so is read before the registry is locked.
pub(super) struct Evidence {
    /// The quorums on the stopping nodes.
    quorums: Vec<String>,
    /// Their nodes with a full filesystem, or why that is not known.
    full_nodes: Result<Vec<String>, String>,
    /// Those whose views were read during the call. While it is `None`, only a refusal is final.
    fresh: Option<Vec<String>>,
    /// The request for which the hosts were read.
    request: Option<ServicesRequest>,
    checks: Vec<EndpointCheck>,
    is_strict: bool,
}

impl MaintenanceHandler {
    /// Returns the verdict if it is a refusal on what is known. Otherwise the evidence is fresh.
    pub(super) async fn gather(
        &self,
        members: &[Member],
        stopping: &[&Member],
        wants_strict: bool,
    ) -> Result<Evidence, Box<current::Safety>> {
        let mut evidence = self.known_evidence(members, stopping, wants_strict).await;
        let known = self.decide_on(members, stopping, &evidence);
        if !known.is_provisional {
            self.refresh_for_next_question(&evidence.quorums);
            return Err(Box::new(to_message(known, evidence.is_strict)));
        }

        let mut peers: Vec<NodeId> = Vec::new();
        if let Some(hosts) = &self.hosts {
            let request = hosts.new_request();
            let up = stopping.iter().filter(|node| self.is_up(members, node));
            hosts.ask(&up.map(|node| node.id).collect::<Vec<_>>(), request, true).await;

            // Without a request, every report counts, so this finds the peers that the verdict would rest on.
            peers.extend(self.decide_on(members, stopping, &evidence).consulted);
            peers.truncate(CONSULTED_MAX);
            evidence.request = Some(request);
        }

        let ask_peers = async {
            if let Some((hosts, request)) = self.hosts.as_ref().zip(evidence.request) {
                hosts.ask(&peers, request, false).await;
            }
        };
        let (fresh, ()) = tokio::join!(self.refresh(&evidence.quorums), ask_peers);
        evidence.fresh = Some(fresh);
        evidence.checks = endpoint_checks(&self.checks.services(), self.clock.now().wall);
        Ok(evidence)
    }

    pub(super) fn can_stop(
        &self,
        members: &[Member],
        stopping: &[&Member],
        read: &Evidence,
    ) -> current::Safety {
        to_message(self.decide_on(members, stopping, read), read.is_strict)
    }

    pub(super) fn is_strict(&self, wants_strict: bool) -> bool {
        wants_strict || self.stops.as_ref().is_some_and(|stops| stops.is_strict())
    }

    async fn known_evidence(&self, members: &[Member], stopping: &[&Member], wants_strict: bool) -> Evidence {
        let names = self.quorums_of(members, stopping);
        let full_nodes = match &self.quorums {
            Some(quorums) if !names.is_empty() => quorums.full_nodes(&names).await,
            _ => Ok(Vec::new()),
        };

        Evidence {
            quorums: names,
            full_nodes,
            fresh: None,
            request: None,
            checks: endpoint_checks(&self.checks.services(), self.clock.now().wall),
            is_strict: self.is_strict(wants_strict),
        }
    }

    /// Reads these quorums again, and returns those whose views arrive in time.
    async fn refresh(&self, names: &[String]) -> Vec<String> {
        let Some(quorums) = &self.quorums else { return Vec::new() };
        if names.is_empty() {
            return Vec::new();
        }

        let number = quorums.control().refresh(names.iter().map(String::as_str));
        let mut stability = self.stability.clone();
        let refreshed = stability.wait_for(|stability| stability.has_refreshed(names, number));
        drop(tokio::time::timeout(REFRESH_TIMEOUT, refreshed).await);

        let is_fresh = |name: &&String| stability.borrow().has_refreshed(std::slice::from_ref(name), number);
        names.iter().filter(is_fresh).cloned().collect()
    }

    /// A refusal may rest on a costly reading that is a minute old, such as of pods that have been drained since.
    fn refresh_for_next_question(&self, names: &[String]) {
        let Some(quorums) = &self.quorums else { return };
        let now = self.clock.now().boot;
        let mut refreshed = self.refreshed.lock().unwrap_or_else(PoisonError::into_inner);
        refreshed.retain(|_, at| now.since(*at) < REFRESH_PAUSE);

        let due: Vec<&String> = names.iter().filter(|name| !refreshed.contains_key(*name)).collect();
        if !due.is_empty() {
            quorums.control().refresh(due.iter().map(|name| name.as_str()));
            refreshed.extend(due.into_iter().map(|name| (name.clone(), now)));
        }
    }

    fn quorums_of(&self, members: &[Member], stopping: &[&Member]) -> Vec<String> {
        let config = self.config.borrow();
        let stability = self.stability.borrow();
        let check = SafetyCheck::new(&stability, &config, members, &|_, _| None, self.clock.now().boot);
        check.iter().flat_map(|check| check.quorums_of(stopping)).map(|quorum| quorum.name.clone()).collect()
    }

    pub(super) fn is_up(&self, members: &[Member], node: &Member) -> bool {
        let config = self.config.borrow();
        let stability = self.stability.borrow();
        let check = SafetyCheck::new(&stability, &config, members, &|_, _| None, self.clock.now().boot);
        check.is_ok_and(|check| check.results_valid_after(node.name.as_str()).is_some())
    }

    fn decide_on(&self, members: &[Member], stopping: &[&Member], read: &Evidence) -> Safety {
        // Decoding records must not delay the task that waits for the locks of `decide`.
        let decoded = self.quorums.as_ref().map(|quorums| quorums.listeners_near(members, stopping));
        let decoded = decoded.unwrap_or_default();
        let listeners = |node| match (decoded.get(&node), &self.quorums) {
            (Some(listeners), _) => listeners.clone(),
            (None, Some(quorums)) => quorums.listeners(node),
            (None, None) => Vec::new(),
        };
        let declarations = self.stops.as_ref().map(|stops| stops.declarations()).unwrap_or_default();

        let decide = |hosts: Option<HostEvidence<'_>>| {
            self.decide(members, |check, services| {
                let mut evidence = StopEvidence::new(&listeners);
                evidence.required = services.iter().map(|service| impact(service, check, stopping)).collect();
                evidence.full_nodes.clone_from(&read.full_nodes);
                evidence.fresh_quorums.clone_from(&read.fresh);
                evidence.declarations = &declarations;
                evidence.is_strict = read.is_strict;

                evidence.hosts = hosts;
                if let Some(hosts) = &mut evidence.hosts {
                    hosts.checks = &read.checks;
                    hosts.request = read.request;
                }
                decide_stop(check, stopping, &evidence)
            })
        };

        match &self.hosts {
            Some(hosts) => hosts.with_evidence(members, |evidence| decide(Some(evidence))),
            None => decide(None),
        }
    }
}

/// What a stop does to a required service, according to its checks.
pub(super) fn impact(
    service: &RequiredService,
    check: &SafetyCheck<'_>,
    stopping: &[&Member],
) -> RequiredServiceImpact {
    let mut impact = RequiredServiceImpact::default();
    impact.why_lost = service.why_lost_without(stopping, &|name| check.reliable_after(name));
    impact.is_always_lost = impact.why_lost.is_some() && service.always_needs(stopping);
    impact.note = service.unplaced_note(stopping);
    impact.unplaced = service.unplaced_addresses(stopping);
    impact
}

pub(super) fn to_message(verdict: Safety, is_strict: bool) -> current::Safety {
    let mut safety = with_reasons(verdict.reasons);
    safety.notes = verdict.notes;
    safety.obstacles = verdict.obstacles;
    safety.permanent = verdict.is_permanent;
    safety.instances = verdict.instances.into_iter().map(answer_message).collect();
    safety.strict = is_strict;
    safety
}

fn answer_message(instance: InstanceAnswer) -> current::InstanceAnswer {
    let mut message = current::InstanceAnswer::default();
    message.node = instance.node;
    message.service = instance.service;
    message.answer = instance.answer.as_str().to_owned();
    message.basis = instance.basis;
    message.command = instance.command;
    message
}
