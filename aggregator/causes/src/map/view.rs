//! The map as the APIs show it: a selected part with its health, and the dependents of nodes that are to stop.

use super::lookup::is_named;
use super::{Edge, EdgeState, Health, Map, Origin, Place, Vertex};
use crate::handle::{CauseError, Causes};
use crate::text::cut;
use quorate_alerting::Alert;
use quorate_alerting::database::Filter;
use quorate_common::model::alert::Severity;
use quorate_common::model::time::WallTime;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

const VERTICES_MAX: usize = 5000;
const EDGES_MAX: usize = 15_000;
const ALERTS_MAX: usize = 1000;
/// The most warnings about nodes, and the most names in a sentence.
const LISTED_MAX: usize = 20;
/// With the wait for fresh views, it is within the time that another shard waits for a stop's verdict.
const NOTES_WAIT: Duration = Duration::from_secs(1);

/// A part of the dependency map.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MapView {
    /// By node and service.
    pub vertices: Vec<VertexView>,
    /// By client.
    pub edges: Vec<EdgeView>,
    /// What it lacks.
    pub warnings: Vec<String>,
}

/// A service on a node, a check, a quorum or an outside address.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct VertexView {
    /// Unique in the map.
    pub id: String,
    /// Empty unless it is on a node.
    pub node: String,
    /// Empty for the node itself.
    pub service: String,
    /// The kind of server, `check` or `quorum`; may be empty.
    pub kind: String,
    /// Whether it is an address of no single node.
    pub is_outside: bool,
    /// `up`, `degraded`, `down`, `unchecked` or `unknown`.
    pub health: &'static str,
    /// Its listeners.
    pub addresses: Vec<String>,
    /// Its firing and acknowledged alerts.
    pub alert_ids: Vec<String>,
    /// The number of inbound connections.
    pub clients: u32,
}

/// A dependency.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct EdgeView {
    /// The ID of the vertex that connects.
    pub client: String,
    /// The ID of the vertex that accepts.
    pub server: String,
    /// What the client connects to.
    pub address: String,
    /// `unknown`, `idle`, `ok`, `hanging` or `failing`.
    pub state: &'static str,
    /// `socket`, `declared`, `check` or `quorum`.
    pub origin: &'static str,
    /// Those that are open or were just closed.
    pub connections: u32,
}

impl Causes {
    /// The vertices of a node and service, with all their dependencies and dependents. An empty name matches all.
    ///
    /// # Errors
    /// Nothing matches the names, or the alerts of a past time cannot be read.
    pub async fn map_view(
        &self,
        node: String,
        service: String,
        at: Option<WallTime>,
    ) -> Result<MapView, CauseError> {
        let mut alerts: Vec<Arc<Alert>> = Vec::new();
        if at.is_some() {
            alerts
                .extend(self.alerts.list(&Filter { to: at, ..Filter::default() }, ALERTS_MAX).await?.alerts);
        }

        let is_cut = alerts.len() >= ALERTS_MAX;
        alerts.extend(self.alerts.shown().borrow().alerts.iter().cloned());
        let time = at.unwrap_or(WallTime(i64::MAX));
        alerts.retain(|it| {
            it.fired.is_some_and(|fired| fired <= time) && it.resolved.is_none_or(|(end, _)| end > time)
        });
        alerts.sort_by_key(|alert| alert.id.clone());
        alerts.dedup_by_key(|alert| alert.id.clone());

        let mut view = self
            .with_map(at, move |map| map.view(&node, &service, &alerts))
            .await
            .ok_or(CauseError::Busy)??;
        if is_cut {
            view.warnings.push(format!("only the last {ALERTS_MAX} alerts before that time were read"));
        }
        Ok(view)
    }

    /// Sentences that name the services elsewhere that depend on these nodes.
    pub async fn dependent_notes(&self, nodes: &[String]) -> Vec<String> {
        let stopping = nodes.to_vec();
        let fresh = self.with_map(None, move |map| map.dependent_notes(&stopping));
        let fresh = tokio::time::timeout(NOTES_WAIT, fresh).await.ok().flatten();
        fresh.unwrap_or_else(|| self.cached_map().dependent_notes(nodes))
    }
}

impl Map {
    pub(super) fn view(
        &self,
        node: &str,
        service: &str,
        alerts: &[Arc<Alert>],
    ) -> Result<MapView, CauseError> {
        let is_selected = |it: &&Vertex| {
            ["", it.place.node.as_str()].contains(&node) && (service.is_empty() || is_named(it, service))
        };
        let selected: Vec<&Place> =
            self.vertices.values().filter(is_selected).map(|vertex| &vertex.place).collect();

        let is_empty_node = service.is_empty() && (node.is_empty() || self.silent.contains(node));
        if selected.is_empty() && !is_empty_node {
            let names =
                [("service", service), ("node", node)].into_iter().filter(|(_, name)| !name.is_empty());
            let names: Vec<String> =
                names.map(|(noun, name)| format!("{noun} `{}`", cut(name, 80))).collect();
            return Err(CauseError::NotFound(format!("the map has no {}", names.join(" on "))));
        }

        let mut places = self.with_dependencies(selected.clone());
        places.extend(self.with_dependents(selected));
        let nodes: BTreeSet<&str> = places.iter().map(|place| place.node.as_str()).collect();
        places.retain(|place| !place.service.is_empty() || self.by_client.contains_key(*place));

        let edges = places.iter().flat_map(|place| self.dependencies(place));
        let edges: Vec<&Edge> = edges.filter(|edge| places.contains(&edge.server)).collect();
        let shown: BTreeSet<&Place> = places.iter().copied().take(VERTICES_MAX).collect();
        let by_place = self.alerts_by_place(alerts);
        let vertices = shown.iter().filter_map(|place| self.vertex(place));

        let alerts_of = |place: &Place| by_place.get(place).map(Vec::as_slice).unwrap_or_default();
        let between =
            edges.iter().copied().filter(|edge| shown.contains(&edge.client) && shown.contains(&edge.server));
        let mut view = MapView {
            vertices: vertices.map(|vertex| self.vertex_view(vertex, alerts_of(&vertex.place))).collect(),
            edges: between.take(EDGES_MAX).map(edge_view).collect(),
            warnings: self.view_warnings(&nodes),
        };
        let omitted = (places.len() - view.vertices.len(), edges.len() - view.edges.len());
        if omitted != (0, 0) {
            view.warnings.push(format!(
                "{} services and {} edges are omitted: select a node or service",
                omitted.0, omitted.1
            ));
        }
        Ok(view)
    }

    pub(super) fn dependent_notes(&self, nodes: &[String]) -> Vec<String> {
        let is_elsewhere = |place: &&Place| !place.node.is_empty() && !nodes.contains(&place.node);
        let stopping: Vec<&Place> =
            nodes.iter().flat_map(|node| self.on_node(node)).map(|vertex| &vertex.place).collect();
        let direct = stopping.iter().flat_map(|place| self.dependents(place)).map(|edge| &edge.client);
        let direct: BTreeSet<&Place> = direct.filter(is_elsewhere).collect();

        let all = self.with_dependents(stopping).into_iter().filter(is_elsewhere);
        let indirect = all.filter(|place| !direct.contains(place));
        let mut notes = Vec::new();
        let subject = list(nodes.iter().cloned()).unwrap_or_default();
        notes.extend(
            list(direct.iter().copied().map(title))
                .map(|names| format!("direct dependents of {subject}: {names}")),
        );
        notes.extend(
            list(indirect.map(title)).map(|names| format!("indirect dependents of {subject}: {names}")),
        );

        if self.is_used() {
            let partial: BTreeSet<&String> = self.silent.iter().chain(self.unseen.keys()).collect();
            let partial = partial.into_iter().filter(|node| !nodes.contains(node)).cloned();
            notes.extend(
                list(partial).map(|names| format!("dependents on {names} may be missing: see `quorate map`")),
            );
            if self.is_sharded {
                notes.push(format!("dependents of {subject} in other shards are not known"));
            }
        }
        notes
    }

    fn view_warnings(&self, nodes: &BTreeSet<&str>) -> Vec<String> {
        let silent = list(self.silent.iter().cloned()).map(|names| {
            format!("no connections are reported by {names}: that needs a running, current agent with `[map]` enabled, and a unit, container or instance")
        });
        let mut unseen = nodes.iter().filter_map(|node| self.unseen.get(*node)).flatten();
        let mut warnings: Vec<String> =
            silent.into_iter().chain(unseen.by_ref().take(LISTED_MAX).cloned()).collect();
        let more = unseen.count();
        if more > 0 {
            warnings.push(format!("{more} more warnings are omitted: select a node or service"));
        }
        warnings
    }

    /// An alert is not counted against the proxy in front of its service.
    fn alerts_by_place<'a>(&self, alerts: &'a [Arc<Alert>]) -> HashMap<Place, Vec<&'a Alert>> {
        let mut by_place: HashMap<Place, Vec<&Alert>> = HashMap::new();
        for alert in alerts {
            let places = self.places_of(&alert.labels);
            for place in
                places.iter().filter(|place| place.node.is_empty() || place.service == places[0].service)
            {
                by_place.entry(place.clone()).or_default().push(alert);
            }
        }
        by_place
    }

    fn vertex_view(&self, vertex: &Vertex, alerts: &[&Alert]) -> VertexView {
        let Vertex { place, kind, addresses, is_outside, closed_at, .. } = vertex.clone();
        let mut health = match self.health.get(&place) {
            Some(health) if *health != Health::Unknown => *health,
            _ if closed_at.is_some() || self.down.contains_key(&place.node) => Health::Down,
            None if !self.silent.contains(&place.node) => Health::Unchecked,
            _ => Health::Unknown,
        };
        if closed_at.is_some() || alerts.iter().any(|alert| alert.severity > Severity::Info) {
            health = health.max(Health::Degraded);
        }

        VertexView {
            id: id(&place),
            clients: self.clients.get(&place).copied().unwrap_or_default(),
            node: place.node,
            service: place.service,
            kind,
            is_outside,
            health: match health {
                Health::Unchecked => "unchecked",
                Health::Up => "up",
                Health::Unknown => "unknown",
                Health::Degraded => "degraded",
                Health::Down => "down",
            },
            addresses,
            alert_ids: alerts.iter().map(|alert| alert.id.to_string()).collect(),
        }
    }
}

fn edge_view(edge: &Edge) -> EdgeView {
    EdgeView {
        client: id(&edge.client),
        server: id(&edge.server),
        address: edge.address.clone(),
        state: match edge.state {
            EdgeState::Unknown => "unknown",
            EdgeState::Idle => "idle",
            EdgeState::Ok => "ok",
            EdgeState::Hanging => "hanging",
            EdgeState::Failing => "failing",
        },
        origin: match edge.origin {
            Origin::Socket => "socket",
            Origin::Declared => "declared",
            Origin::Check => "check",
            Origin::Quorum => "quorum",
        },
        connections: edge.connections,
    }
}

/// A node's name has no slash.
fn id(place: &Place) -> String {
    format!("{}/{}", place.node, place.service)
}

fn title(place: &Place) -> String {
    let service = if place.service.is_empty() { "an unknown program" } else { place.service.as_str() };
    format!("{} on {}", cut(service, 80), place.node)
}

/// The first names and the number of the others; `None` without any.
fn list(mut names: impl Iterator<Item = String>) -> Option<String> {
    let first = names.by_ref().take(LISTED_MAX).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => Some(first).filter(|first| !first.is_empty()),
        more => Some(format!("{first} and {more} more")),
    }
}
