//! The places that a ranking examines, and the place of each piece of evidence. Pure.

use crate::gather::{Facts, Pattern};
use crate::lock;
use crate::map::{Edge, Origin, Place, place};
use crate::names::{Likeness, address, host_of, is_remote, likeness, names_in, service_of};
use quorate_common::model::label::Labels;
use quorate_promql::LabelSet;
use quorate_servers::program::Program;
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::sync::Mutex;

pub(crate) const HOPS_MAX: usize = 4;
const PLACES_MAX: usize = 40;

#[derive(Default)]
pub(crate) struct Scope {
    /// What the alert is about. The map may lack them.
    pub own: Vec<Place>,
    /// What its check passes through. Their other upstreams do not concern it.
    pub proxies: Vec<Place>,
    /// Both, and their dependencies.
    pub places: Vec<Place>,
    /// The servers of ownerless edges that depend on each client. Finding them can walk the whole map.
    callers: Mutex<HashMap<Place, Vec<Place>>>,
}

impl Facts {
    pub(crate) fn set_scope(&mut self) {
        let mut all = self.map.places_of(&self.subject.labels);
        all.retain(|it| !it.service.is_empty());

        let is_named =
            |it: &Place| self.subject.names.iter().any(|name| self.map.find(&it.node, name) == Some(it));
        let has_named = all.iter().any(is_named);
        let (mut own, mut proxies): (Vec<Place>, Vec<Place>) =
            all.into_iter().partition(|it| !has_named || is_named(it));
        if own.is_empty() {
            let node = self.hosts.first().map_or("", String::as_str);
            own.extend(self.subject.names.first().map(|name| place(node, name)));
        }

        let is_between = |it: &Place| {
            !own.contains(it)
                && self.is_proxy(it)
                && self.map.dependencies(it).iter().any(|edge| own.contains(&edge.server))
        };

        let upstreams = proxies.iter().flat_map(|it| self.map.dependencies(it));
        let between: Vec<Place> = upstreams.map(|edge| edge.server.clone()).filter(is_between).collect();
        proxies.extend(between);
        self.scope = Scope { own: own.clone(), places: proxies.clone(), proxies, callers: Mutex::default() };
        self.widen_scope(own);
    }

    pub(crate) fn is_proxy(&self, place: &Place) -> bool {
        let mut proxies = Program::all().filter(|program| program.proxy_requests.is_some());
        proxies.any(|proxy| self.map.find(&place.node, proxy.name) == Some(place))
    }

    /// Adds places and their dependencies, those behind failing edges first. Returns whether any was new.
    pub(crate) fn widen_scope(&mut self, start: Vec<Place>) -> bool {
        let known = self.scope.places.len();
        let mut pending: Vec<_> = start.into_iter().map(|it| (true, Reverse(0), it)).collect();
        while let Some((_, Reverse(hops), next)) = pending.pop() {
            if self.scope.places.contains(&next) {
                continue;
            }

            if self.scope.places.len() >= PLACES_MAX {
                self.warnings.push(format!("only {PLACES_MAX} services and dependencies were examined"));
                break;
            }

            if hops > HOPS_MAX {
                self.warnings.push(format!("dependencies beyond {HOPS_MAX} hops were not examined"));
                continue;
            }

            for edge in self.edges_from(&next) {
                pending.push((edge.since > 0.0, Reverse(hops + 1), edge.server.clone()));
            }

            pending.sort();
            self.scope.places.push(next);
        }

        self.scope.places.len() > known
    }

    /// A client's edges, and those of its node whose owner is not known and that do not lead back to it.
    pub(crate) fn edges_from(&self, client: &Place) -> Vec<&Edge> {
        let mut edges = self.map.dependencies(client);
        let ownerless = self.map.dependencies(&place(&client.node, ""));
        if !ownerless.is_empty() {
            let mut known = lock(&self.scope.callers);
            let callers = known.entry(client.clone()).or_insert_with(|| {
                let all = self.map.with_dependents(vec![client]);
                ownerless.iter().map(|edge| &edge.server).filter(|it| all.contains(*it)).cloned().collect()
            });
            edges.extend(ownerless.into_iter().filter(|edge| !callers.contains(&edge.server)));
        }
        edges
    }

    /// The alert's hosts, and the nodes of the scope.
    pub(crate) fn scope_nodes(&self) -> BTreeSet<&str> {
        let all = self.hosts.iter().chain(self.scope.places.iter().map(|it| &it.node));
        all.map(String::as_str).filter(|node| !node.is_empty()).collect()
    }

    /// Whether a node or an `instance` is the alert's host.
    pub(crate) fn is_here(&self, node: &str) -> bool {
        let instance = Some(self.subject.labels.get("instance")).filter(|instance| is_remote(instance));
        !node.is_empty()
            && self.hosts.iter().map(String::as_str).chain(instance).any(|own| host_of(own) == host_of(node))
    }

    /// The place of a service, unit, container or process. Either argument may be empty.
    pub(crate) fn place_of(&self, node: &str, name: &str) -> Place {
        let mapped = if node.is_empty() { None } else { self.map.find(node, name) };
        let is_own = self.subject.likeness(name) == Likeness::Same
            && (node.is_empty() || self.subject.node().is_empty() || self.is_here(node));
        let is_it = |it: &&Place| {
            (node.is_empty() || it.node.is_empty() || it.node == node)
                && (likeness(&it.service, name) == Likeness::Same
                    || self.map.find(&it.node, name) == Some(*it))
        };
        let known = if is_own { mapped.or(self.scope.own.first()) } else { mapped };
        known.or_else(|| self.scope.places.iter().find(is_it)).cloned().unwrap_or_else(|| place(node, name))
    }

    pub(crate) fn place_of_stream(&self, labels: &Labels) -> Place {
        let node = labels.get("node").unwrap_or_default();
        let mut names = names_in(|name| labels.get(name));
        let known = names.find(|name| {
            self.map.find(node, name).is_some() || self.subject.likeness(name) == Likeness::Same
        });
        self.place_of(node, known.unwrap_or_else(|| service_of(labels)))
    }

    pub(crate) fn place_of_alert(&self, labels: &LabelSet) -> Place {
        let name = names_in(|name| Some(labels.get(name))).next().unwrap_or(labels.get("subject"));
        let mapped = self.map.places_of(labels).into_iter().find(|it| !it.service.is_empty());
        mapped.unwrap_or_else(|| self.place_of(labels.get("node"), name))
    }

    pub(crate) fn place_of_check(&self, name: &str) -> Place {
        let edges = self.map.dependencies(&place("", name));
        let checked = edges.into_iter().filter(|edge| edge.origin == Origin::Check);
        checked.min_by_key(|edge| Reverse(edge.state)).map(|edge| edge.server.clone()).unwrap_or_else(|| {
            let service = self.services.iter().find(|service| service.name == name);
            self.place_of(service.and_then(|service| service.host.as_deref()).unwrap_or_default(), name)
        })
    }

    /// The other service that an error of `client` is about.
    pub(crate) fn party_of(&self, client: &Place, pattern: &Pattern) -> Option<Place> {
        let class = pattern.diagnosis.class.filter(|class| class.blame.is_remote())?;
        let party = &pattern.diagnosis.party;
        let is_unnamed = party.host.is_empty() && party.socket.is_empty();
        let kind = self.map.vertex(client).map(|it| it.kind.as_str()).or(pattern.stream.get("kind"));
        if is_unnamed && !class.server.is_empty() && kind == Some(class.server) {
            return None;
        }

        let ownerless = || self.map.resolve(&place(&client.node, ""), party, class.server);
        let sole = || {
            let edges = self.edges_from(client);
            let server = &edges.first()?.server;
            let is_sole = edges.iter().all(|edge| edge.server == *server && edge.client == *client);
            (is_sole && is_unnamed && class.server.is_empty()).then(|| server.clone())
        };

        let checked = || {
            let wanted = format!("{}:{}", party.host, party.port?);
            let mut services = self.services.iter();
            let service = services.find(|it| it.results.iter().any(|run| address(&run.endpoint) == wanted));
            let mut names = self.service_states.iter().map(|series| series.labels.get("service"));
            let named = names.find(|name| *name == party.host || *name == class.server);
            Some(self.place_of_check(service.map(|it| it.name.as_str()).or(named)?))
        };

        let server = self.map.resolve(client, party, class.server).or_else(ownerless).or_else(sole);
        server.or_else(checked).filter(|server| server != client)
    }
}
