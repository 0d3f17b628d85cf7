//! The fake aggregator's `ClusterService`.

use super::{Fake, at, invalid};
use quorate_proto::v1::cluster_service_server::ClusterService;
use quorate_proto::v1::{watch_response::Event, *};
use tonic::{Request, Response, Status};

/// One healthy cluster and one degraded cluster.
pub(crate) fn health() -> GetHealthResponse {
    let demo = ClusterHealth {
        cluster: "demo".into(),
        status: Health::Healthy.into(),
        healthy_nodes: 3,
        total_nodes: 3,
        quorum_status: QuorumStatus::Available.into(),
        quorum: Some(Quorum { total: 3, need: 2, alive: 3, unknown: 0, margin: Some(1), zones: Vec::new() }),
        since: at(10_000),
        timestamp: at(0),
        ..ClusterHealth::default()
    };
    let zone = |zone: &str, weight, alive, decides| ZoneRisk { zone: zone.into(), weight, alive, decides };
    let zones = vec![zone("rack-a", 2, 2, true), zone("rack-b", 1, 0, false)];
    let prod = ClusterHealth {
        cluster: "prod".into(),
        status: Health::Degraded.into(),
        reasons: vec!["node n3 is down: no heartbeat for 4 s".into(), "quorum at risk: evil\u{1b}[2J".into()],
        healthy_nodes: 2,
        degraded_nodes: vec!["n2".into()],
        unhealthy_nodes: vec!["n3".into()],
        quorum_status: QuorumStatus::AtRisk.into(),
        quorum: Some(Quorum { total: 3, need: 2, alive: 2, unknown: 0, margin: Some(0), zones }),
        since: at(100),
        ..demo.clone()
    };
    GetHealthResponse { clusters: vec![demo, prod], timestamp: at(0), ..Default::default() }
}

fn node(name: &str, liveness: Liveness, health: Health) -> Node {
    let facts = HostFacts {
        hostname: format!("host-{name}"),
        os: "Debian GNU/Linux 12".into(),
        kernel: "6.1.0".into(),
        arch: "x86_64".into(),
        cpu_model: "A CPU".into(),
        cpu_count: 8,
        memory_bytes: 16 << 30,
        agent_version: "0.1.0".into(),
        missing_rights: vec!["read /proc/1/io".into()],
    };
    Node {
        name: name.into(),
        cluster: "prod".into(),
        role: MemberRole::Voter.into(),
        zone: "rack-a".into(),
        weight: 1,
        liveness: liveness.into(),
        health: health.into(),
        since: at(100),
        last_heard: at(0),
        facts: Some(facts),
        ..Node::default()
    }
}

fn nodes() -> Vec<Node> {
    let n2 = Node {
        weight: 2,
        maintenance: true,
        maintenance_until: at(0),
        maintenance_reason: "new disk".into(),
        reasons: vec!["clock is 3 s off".into()],
        ..node("n2", Liveness::Up, Health::Degraded)
    };
    let n3 = Node {
        zone: "rack-b".into(),
        flapping: true,
        reasons: vec!["no heartbeat".into()],
        last_heard: at(100),
        ..node("n3", Liveness::Down, Health::Unhealthy)
    };
    let n4 = Node {
        role: MemberRole::Observer.into(),
        zone: String::new(),
        since: None,
        last_heard: None,
        facts: None,
        ..node("n4", Liveness::Unknown, Health::Unknown)
    };
    vec![node("n1", Liveness::Up, Health::Healthy), n2, n3, n4]
}

#[tonic::async_trait]
impl ClusterService for Fake {
    type WatchStream = tokio_stream::Iter<std::vec::IntoIter<Result<WatchResponse, Status>>>;

    async fn get_health(
        &self,
        request: Request<GetHealthRequest>,
    ) -> Result<Response<GetHealthResponse>, Status> {
        let wanted = request.into_inner().cluster;
        let mut answer = health();
        answer.clusters.retain(|cluster| wanted.is_empty() || cluster.cluster == wanted);
        if answer.clusters.is_empty() {
            return Err(Status::not_found(format!("no cluster `{wanted}`")));
        }
        Ok(Response::new(answer))
    }

    async fn list_nodes(
        &self,
        request: Request<ListNodesRequest>,
    ) -> Result<Response<ListNodesResponse>, Status> {
        let first: usize = request.into_inner().page_token.parse().unwrap_or(0);
        let next = first + self.page;
        let all = nodes();
        let next_page_token = if next < all.len() { next.to_string() } else { String::new() };
        let nodes = all.into_iter().skip(first).take(self.page).collect();
        Ok(Response::new(ListNodesResponse { nodes, next_page_token, ..Default::default() }))
    }

    async fn get_node(&self, request: Request<GetNodeRequest>) -> Result<Response<GetNodeResponse>, Status> {
        let name = request.into_inner().name;
        let found = nodes().into_iter().find(|node| node.name == name);
        let Some(node) = found else { return Err(invalid("name", &format!("`{name}` is not a name"))) };
        let details = [("response_time_ms", "1"), ("offset_ms", "3000")];
        let component = ComponentHealth {
            component: "clock".into(),
            node: name.clone(),
            status: Health::Degraded.into(),
            details: details.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
            last_check: at(0),
            timestamp: at(0),
        };
        let usage = |kind: ResourceType, usage_percent, total_available| ResourceUsage {
            resource_type: kind.into(),
            node: name.clone(),
            usage_percent: Some(usage_percent),
            total_available,
            current_used: total_available.map(|total: f64| total * usage_percent / 100.0),
            timestamp: at(0),
        };
        let memory = usage(ResourceType::Memory, 50.0, Some(17_179_869_184.0));
        let dropped_by_cause = [("too_old".to_owned(), 60)].into();
        Ok(Response::new(GetNodeResponse {
            node: Some(node),
            components: vec![component],
            resources: vec![usage(ResourceType::Cpu, 12.5, None), memory],
            delivery: Some(Delivery { collected: 1000, stored: 900, dropped_by_cause, series: 120 }),
            identity: Some(NodeIdentity {
                generation: 3,
                enrolled: at(86_400),
                certified: at(3600),
                revoked: None,
                frozen: (name == "n3").then(|| at(60)).flatten(),
            }),
            gaps_of_day: Some(3),
        }))
    }

    async fn watch(&self, _: Request<WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        if self.refuse_watch {
            return Err(Status::permission_denied("access revoked"));
        }
        let step = |kind: &str, subject: &str, from: &str, to: &str, reason: &str| Transition {
            at: at(0),
            kind: kind.into(),
            subject: subject.into(),
            from: from.into(),
            to: to.into(),
            reason: reason.into(),
        };
        let full =
            FullState { revision: 1, clusters: health().clusters, nodes: nodes(), ..Default::default() };
        let n1 =
            Node { reasons: vec!["no heartbeat".into()], ..node("n1", Liveness::Down, Health::Unhealthy) };
        let changes = Changes {
            revision: 2,
            clusters: Vec::new(),
            nodes: vec![n1],
            removed_nodes: vec!["n9".into()],
            transitions: vec![
                step("node", "n1", "up", "down", "no heartbeat for 4 s"),
                step("quorum", "prod", "at_risk", "lost", ""),
                step("rebooted", "n2", "", "", "new boot"),
            ],
        };
        let events = vec![Event::Full(full), Event::Changes(changes)];
        let events: Vec<_> =
            events.into_iter().map(|event| Ok(WatchResponse { event: Some(event) })).collect();
        Ok(Response::new(tokio_stream::iter(events)))
    }
}
