//! Follows a failure along the map: which dependencies it involves, and which candidates are effects of others.

use super::overload;
use super::signs::{NewError, Signs, is_broken, is_recent, passes_checks};
use super::weights::{self, Relation};
use crate::candidate::{ALERT, CHANGE, Candidate, LOG, Role, SERIES};
use crate::errors::Blame;
use crate::gather::Facts;
use crate::map::{EdgeState, Place, place};
use crate::scope::HOPS_MAX;
use crate::text::cut;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone)]
pub(super) struct Route {
    pub relation: Relation,
    /// From the alert's place to this one.
    pub path: Vec<Place>,
}

#[derive(Default)]
pub(super) struct Graph {
    /// The best route to each service and host.
    pub routes: BTreeMap<Place, Route>,
    /// The servers that may have made each client fail.
    servers: BTreeMap<Place, BTreeSet<Place>>,
}

impl Graph {
    pub(super) fn of(facts: &Facts, signs: &Signs<'_>) -> Graph {
        let mut graph = Graph::default();
        let scope = &facts.scope;
        for own in &scope.own {
            graph.offer(own, Relation::Own, &[]);
        }

        let mut clients = scope.own.clone();
        for _ in 0..HOPS_MAX {
            clients = clients.iter().flat_map(|client| graph.follow(facts, signs, client)).collect();
        }

        let is_behind = graph.routes.values().any(|route| route.relation == Relation::Implicated)
            || scope.own.iter().any(|own| signs.fault_at(own).is_some());
        for proxy in &scope.proxies {
            let relation = if is_behind { Relation::Bystander } else { Relation::Proxy };
            graph.offer(proxy, relation, scope.own.get(..1).unwrap_or_default());
            graph.servers.entry(proxy.clone()).or_default().extend(scope.own.iter().cloned());
        }

        let mut services: Vec<(Place, Route)> = graph.routes.clone().into_iter().collect();
        services.sort_by_key(|(_, route)| route.path.len());

        for (service, route) in services.iter().filter(|(it, _)| !it.node.is_empty()) {
            let relation = if route.relation.is_involved() { Relation::Host } else { Relation::Cleared };
            graph.offer(&place(&service.node, ""), relation, &route.path);
        }
        graph
    }

    /// Returns whether the route is the best so far.
    fn offer(&mut self, to: &Place, relation: Relation, via: &[Place]) -> bool {
        let is_better = self.routes.get(to).is_none_or(|known| relation.weight() > known.relation.weight());
        if is_better {
            self.routes
                .insert(to.clone(), Route { relation, path: via.iter().chain([to]).cloned().collect() });
        }
        is_better
    }

    /// Relates a client's servers, and returns those whose route improved.
    fn follow(&mut self, facts: &Facts, signs: &Signs<'_>, client: &Place) -> Vec<Place> {
        let Some(route) = self.routes.get(client).cloned() else { return Vec::new() };

        // A proxy's upstreams are independent, so the restart of one says nothing about its failure.
        let is_restart = |server: &Place| signs.restarted.contains(server) && facts.is_proxy(client);
        let errors: Vec<&NewError<'_>> =
            signs.errors.iter().filter(|it| it.source == *client && !is_restart(it.blamed())).collect();
        let direct = match route.relation {
            Relation::Own | Relation::Implicated => Relation::Implicated,
            _ => Relation::Troubled,
        };
        let mut hops: Vec<(&Place, Relation)> =
            errors.iter().filter_map(|it| Some((it.party.as_ref()?, direct))).collect();
        let names_a_server = !hops.is_empty();

        // Such an error may come from a server's wrong or missing answer.
        let is_vague = errors.iter().any(|it| match it.blame() {
            Some(Blame::Own | Blame::Rejected) => false,
            Some(Blame::Unreachable) => true,
            Some(Blame::Symptom) | None => !it.pattern.diagnosis.exception.is_empty(),
        });

        let has_troubled =
            facts.map.dependencies(client).iter().any(|it| signs.troubled.contains(&it.server));
        for edge in facts.edges_from(client).into_iter().filter(|it| facts.scope.places.contains(&it.server))
        {
            let relation = match (is_broken(facts, edge), signs.troubled.contains(&edge.server)) {
                _ if names_a_server => Relation::Cleared,
                (false, false) if edge.client != *client => Relation::Cleared,
                _ if is_restart(&edge.server) => Relation::Quiet,
                _ if edge.client != *client => Relation::Suspect,
                (true, _) => direct,
                (_, true) => Relation::Troubled,
                _ if has_troubled && passes_checks(facts, &edge.server) => Relation::Quiet,
                _ if is_vague && route.relation.is_involved() => Relation::Suspect,
                _ => Relation::Quiet,
            };
            hops.push((&edge.server, relation));
        }

        let mut improved = Vec::new();
        for (server, relation) in hops {
            let relation = if route.relation == Relation::Cleared { Relation::Cleared } else { relation };
            if relation != Relation::Cleared {
                self.servers.entry(client.clone()).or_default().insert(server.clone());
            }
            if !route.path.contains(server) && self.offer(server, relation, &route.path) {
                improved.push(server.clone());
            }
        }
        improved
    }

    /// A place, and all that may have made it fail.
    fn upstream<'a>(&'a self, start: &'a Place) -> BTreeSet<&'a Place> {
        let mut seen = BTreeSet::new();
        let mut pending = vec![start];
        while let Some(next) = pending.pop() {
            if seen.insert(next) {
                pending.extend(self.servers.get(next).into_iter().flatten());
            }
        }
        seen
    }

    /// Weakens the candidates that a convincing one at a dependency explains.
    pub(super) fn explain_away(&self, facts: &Facts, signs: &Signs<'_>, all: &mut [Candidate]) {
        // If nothing ever listened at an address, its client is at fault.
        let is_root = |it: &&Candidate| {
            it.is_convincing()
                && it.relatedness >= Relation::Troubled.weight()
                && self.routes.contains_key(&it.place)
                && !it.place.service.starts_with(':')
                && !it.place.service.starts_with("unix:")
        };
        let roots: Vec<Candidate> = all.iter().filter(is_root).cloned().collect();
        for found in all.iter_mut().filter(|it| it.is_convincing()) {
            for root in &roots {
                // A rejected request may be the fault of the client's new version, so a log line proves less.
                let is_proven = root.kind != LOG && root.relatedness >= Relation::Implicated.weight();
                let cap = match (found.role, root.role) {
                    (Role::Effect | Role::Survived, _) => weights::EXPLAINED,
                    (Role::Change, _) if self.only_relays(facts, signs, &found.place, &root.place) => {
                        weights::EXPLAINED
                    }
                    // A client's deploy can overload a server, but does not stop it.
                    (Role::Change, Role::Outage) => weights::AMBIGUOUS,
                    (Role::Change, Role::Fault | Role::Change) if is_proven => weights::AMBIGUOUS,
                    (Role::Change, Role::Fault | Role::Effect)
                        if is_independent(facts, signs, root, found) =>
                    {
                        weights::AMBIGUOUS
                    }
                    (Role::Change, _) if fails_separately(facts, signs, root, found) => weights::AMBIGUOUS,
                    _ => continue,
                };

                if self.explains(root, found) {
                    found.strength = found.strength.min(cap);
                }
            }
        }
    }

    /// Whether the errors of a service behind a proxy name `root`, and the proxy's own point nowhere else.
    fn only_relays(&self, facts: &Facts, signs: &Signs<'_>, proxy: &Place, root: &Place) -> bool {
        if !facts.is_proxy(proxy) || signs.fault_at(proxy).is_some() {
            return false;
        }
        let behind = self.upstream(proxy);
        let mut named =
            signs.errors.iter().filter(|it| it.source == *proxy).filter_map(|it| it.party.as_ref());
        named.all(|it| signs.restarted.contains(it) || self.upstream(it).contains(root))
            && signs.errors.iter().any(|it| {
                it.party.as_ref() == Some(root)
                    && ![proxy, root].contains(&&it.source)
                    && behind.contains(&it.source)
            })
    }

    fn explains(&self, root: &Candidate, effect: &Candidate) -> bool {
        let upstream = self.upstream(&effect.place);
        match (root.place.service.is_empty(), effect.place.service.is_empty()) {
            _ if root.place == effect.place => false,
            (true, _) => root.role == Role::Outage && upstream.iter().any(|it| it.node == root.place.node),
            (false, true) => {
                root.place.node != effect.place.node
                    && self.routes.get(&effect.place).is_some_and(|host| {
                        host.path
                            .iter()
                            .rev()
                            .nth(1)
                            .is_some_and(|service| self.upstream(service).contains(&root.place))
                    })
            }
            (false, false) => {
                upstream.contains(&root.place)
                    && (root.at < effect.at || !self.upstream(&root.place).contains(&effect.place))
            }
        }
    }

    /// Sets a candidate's path, and puts the chain before the sentence of a convincing one.
    pub(super) fn add_chain(&self, facts: &Facts, found: &mut Candidate) {
        let alone = std::slice::from_ref(&found.place);
        let path = self.routes.get(&found.place).map_or(alone, |route| route.path.as_slice()).to_vec();
        let is_dependency = |it: &Place| !it.service.is_empty() && !facts.scope.proxies.contains(it);
        if let [first, between @ .., _] = path.as_slice()
            && found.is_convincing()
            && path[1..].iter().any(is_dependency)
        {
            let mut parts = vec![format!("{} fails", cut(&first.service, 80))];
            parts.extend(between.iter().map(|it| cut(&it.service, 80)));
            found.text = format!("{} ← {}", parts.join(" ← "), found.text);
        }

        if path.iter().any(|it| facts.map.vertex(it).is_some()) {
            found.path = path;
        }
    }
}

/// Whether a changed client's errors name a server that has ended, or that failed well after the change.
fn fails_separately(facts: &Facts, signs: &Signs<'_>, root: &Candidate, change: &Candidate) -> bool {
    let errors = || signs.errors.iter().filter(|it| it.source == change.place);
    let settled = change.at.as_secs_f64() + weights::DEPLOY_REACH.delay;
    let has_ended =
        facts.map.vertex(&root.place).and_then(|it| it.closed_at).is_some_and(|at| is_recent(facts, at));
    // A deploy can saturate a server slowly, so a later symptom proves nothing.
    let is_later = matches!(root.role, Role::Fault | Role::Change)
        && root.kind == CHANGE
        && root.at.as_secs_f64() > settled
        && errors().all(|it| it.first > settled);
    (has_ended || is_later) && errors().any(|it| it.party.as_ref() == Some(&root.place))
}

/// Whether a dependency's problem accounts for a failure without its client's change.
fn is_independent(facts: &Facts, signs: &Signs<'_>, root: &Candidate, change: &Candidate) -> bool {
    if root.kind == SERIES && overload::is_foreign(facts, &root.place, &change.place) {
        return true;
    }

    let is_state = signs.fault_at(&root.place).is_some_and(|class| class.kind.is_server_state());
    if root.relatedness < Relation::Implicated.weight() {
        let has_own_errors = signs
            .errors
            .iter()
            .any(|it| it.source == change.place && it.blame().is_none_or(|blame| blame == Blame::Own));
        let is_mere_log = root.kind == LOG && !is_state;
        return root.role == Role::Fault && !is_mere_log && !has_own_errors;
    }

    let is_earlier = root.at.as_secs_f64() + weights::DEPLOY_REACH.delay < change.at.as_secs_f64();

    // A change can send a client to a wrong address, but does not cut off a known listener.
    let is_lost = facts.map.vertex(&root.place).is_some_and(|it| !it.addresses.is_empty())
        && facts
            .map
            .dependents(&root.place)
            .iter()
            .any(|it| it.state == EdgeState::Failing && is_broken(facts, it));
    let is_independent_alert = root.kind == ALERT && (is_earlier || is_lost);
    is_state || is_independent_alert
}
