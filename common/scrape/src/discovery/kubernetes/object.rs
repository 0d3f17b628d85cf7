//! Reduces a Kubernetes object to its labels and addresses.

use crate::discovery::meta::{Meta, address, items, members, text};
use crate::relabel::LabelMap;
use serde_json::Value;

/// The types of a node's address, best first.
const NODE_ADDRESS_TYPES: [&str; 6] =
    ["InternalIP", "InternalDNS", "ExternalIP", "ExternalDNS", "LegacyHostIP", "Hostname"];
pub(super) const PREFIX: &str = "__meta_kubernetes_";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Node,
    Pod,
    Service,
    Endpoints,
    EndpointSlice,
    Namespace,
}

/// Identifies an object of a kind. The namespace of a node or namespace is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub namespace: String,
    pub name: String,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Object {
    /// The labels of all its endpoints, and of those that refer to it.
    pub labels: LabelMap,
    pub endpoints: Vec<Endpoint>,
    /// The service of endpoints or of a slice.
    pub service: Key,
    /// The address type of a slice, or the primary one of a service that has two.
    pub family: String,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Endpoint {
    /// Empty for a pod that has no address yet.
    pub host: String,
    /// Empty for a container without ports.
    pub port: String,
    pub labels: LabelMap,
    pub pod: Option<Key>,
    pub node: String,
}

impl Kind {
    /// As in `role` and in labels.
    pub(super) fn name(self) -> &'static str {
        if self == Kind::Endpoints { self.plural() } else { self.plural().trim_end_matches('s') }
    }

    pub(super) fn plural(self) -> &'static str {
        match self {
            Kind::Node => "nodes",
            Kind::Pod => "pods",
            Kind::Service => "services",
            Kind::Endpoints => "endpoints",
            Kind::EndpointSlice => "endpointslices",
            Kind::Namespace => "namespaces",
        }
    }

    pub(super) fn is_namespaced(self) -> bool {
        !matches!(self, Kind::Node | Kind::Namespace)
    }
}

impl Key {
    pub(super) fn of(item: &Value) -> Key {
        Key::in_table(&item["metadata"])
    }

    pub(super) fn global(name: &str) -> Key {
        Key { namespace: String::new(), name: name.to_owned() }
    }

    fn in_table(table: &Value) -> Key {
        Key { namespace: text(&table["namespace"]), name: text(&table["name"]) }
    }
}

impl Endpoint {
    pub(super) fn address(&self) -> String {
        address(&self.host, &self.port)
    }
}

impl Object {
    pub(super) fn read(kind: Kind, item: &Value) -> Object {
        let mut meta = Meta::new(PREFIX);
        let mut object = Object::default();
        let metadata = &item["metadata"];
        meta.copy(metadata, &[("namespace", "namespace")]);

        if kind != Kind::Namespace {
            meta.copy(metadata, &[(&format!("{}_name", kind.name()), "name")]);
        }

        for (word, member) in [("label", "labels"), ("annotation", "annotations")] {
            let prefix = format!("{}_{word}", kind.name());
            meta.copy_all(&format!("{prefix}_"), &metadata[member]);
            for (name, _) in members(&metadata[member]) {
                meta.set(&format!("{prefix}present_{name}"), "true");
            }
        }

        match kind {
            Kind::Node => object.endpoints.extend(node(item)),
            Kind::Pod => object.endpoints = pod(item, &mut meta),
            Kind::Service => {
                let is_dual =
                    item["spec"]["ipFamilyPolicy"].as_str().is_some_and(|it| it.ends_with("DualStack"));
                object.family = if is_dual { text(&item["spec"]["ipFamilies"][0]) } else { String::new() };
                object.endpoints = service(item);
            }
            Kind::Endpoints => {
                object.service = Key::of(item);
                object.endpoints = endpoints(item);
            }
            Kind::EndpointSlice => {
                object.service =
                    Key { name: text(&metadata["labels"]["kubernetes.io/service-name"]), ..Key::of(item) };
                object.family = text(&item["addressType"]);
                object.endpoints = slice(item);
                meta.set("endpointslice_address_type", &object.family);
            }
            Kind::Namespace => {}
        }

        Object { labels: meta.labels, ..object }
    }
}

fn endpoint(host: String, port: &Value, meta: Meta) -> Endpoint {
    Endpoint { host, port: text(port), labels: meta.labels, ..Endpoint::default() }
}

fn node(item: &Value) -> Option<Endpoint> {
    let status = &item["status"];
    let mut meta = Meta::new(PREFIX);
    let addresses: Vec<&Value> = items(&status["addresses"]).collect();
    let host = NODE_ADDRESS_TYPES.iter().find_map(|kind| addresses.iter().find(|it| it["type"] == *kind))?;

    // The first address of each type counts.
    for it in addresses.iter().rev() {
        meta.set(&format!("node_address_{}", text(&it["type"])), text(&it["address"]));
    }

    for condition in items(&status["conditions"]) {
        let [name, state] = ["type", "status"].map(|member| text(&condition[member]).to_lowercase());
        meta.set(&format!("node_condition_{name}"), state);
    }

    meta.copy(&item["spec"], &[("node_provider_id", "providerID")]);
    meta.labels.insert("instance".to_owned(), Key::of(item).name);
    Some(endpoint(text(&host["address"]), &status["daemonEndpoints"]["kubeletEndpoint"]["Port"], meta))
}

fn pod(item: &Value, own: &mut Meta) -> Vec<Endpoint> {
    let metadata = &item["metadata"];
    let spec = &item["spec"];
    let status = &item["status"];
    own.copy(metadata, &[("pod_uid", "uid")]);
    own.copy(spec, &[("pod_node_name", "nodeName")]);
    own.copy(status, &[("pod_ip", "podIP"), ("pod_host_ip", "hostIP"), ("pod_phase", "phase")]);

    let ready = items(&status["conditions"]).find(|condition| condition["type"] == "Ready");
    own.set("pod_ready", ready.map_or_else(|| "unknown".to_owned(), |it| text(&it["status"]).to_lowercase()));

    if let Some(owner) = items(&metadata["ownerReferences"]).find(|owner| owner["controller"] == true) {
        own.copy(owner, &[("pod_controller_kind", "kind"), ("pod_controller_name", "name")]);
    }

    let mut found = Vec::new();
    let lists =
        [("containers", "containerStatuses", "false"), ("initContainers", "initContainerStatuses", "true")];
    for (containers, statuses, is_init) in lists {
        for container in items(&spec[containers]) {
            let mut meta = Meta::new(PREFIX);
            let state = items(&status[statuses]).find(|state| state["name"] == container["name"]);
            meta.copy(container, &[("pod_container_name", "name"), ("pod_container_image", "image")]);
            meta.copy(state.unwrap_or(&Value::Null), &[("pod_container_id", "containerID")]);
            meta.set("pod_container_init", is_init);

            let no_port = container["ports"][0].is_null().then_some(&Value::Null);
            for port in items(&container["ports"]).chain(no_port) {
                let mut meta = meta.clone();
                meta.copy(
                    port,
                    &[("pod_container_port_name", "name"), ("pod_container_port_protocol", "protocol")],
                );
                meta.copy(port, &[("pod_container_port_number", "containerPort")]);
                let node = text(&spec["nodeName"]);
                found.push(Endpoint {
                    node,
                    ..endpoint(text(&status["podIP"]), &port["containerPort"], meta)
                });
            }
        }
    }
    found
}

fn service(item: &Value) -> Vec<Endpoint> {
    let spec = &item["spec"];
    let Key { namespace, name } = Key::of(item);
    let mut meta = Meta::new(PREFIX);
    meta.copy(spec, &[("service_type", "type")]);

    match spec["type"] == "ExternalName" {
        true => meta.copy(spec, &[("service_external_name", "externalName")]),
        false => meta.copy(spec, &[("service_cluster_ip", "clusterIP")]),
    }

    if spec["type"] == "LoadBalancer" {
        let assigned = items(&item["status"]["loadBalancer"]["ingress"]).filter_map(|it| it["ip"].as_str());
        let assigned = Some(assigned.collect::<Vec<_>>().join(",")).filter(|ips| !ips.is_empty());
        meta.set("service_loadbalancer_ip", assigned.unwrap_or_else(|| text(&spec["loadBalancerIP"])));
    }

    let of_port = |port: &Value| {
        let mut meta = meta.clone();
        meta.copy(
            port,
            &[
                ("service_port_name", "name"),
                ("service_port_number", "port"),
                ("service_port_protocol", "protocol"),
            ],
        );
        endpoint(format!("{name}.{namespace}.svc"), &port["port"], meta)
    };

    items(&spec["ports"]).map(of_port).collect()
}

fn endpoints(item: &Value) -> Vec<Endpoint> {
    let mut found = Vec::new();
    for (subset, port) in
        items(&item["subsets"]).flat_map(|it| items(&it["ports"]).map(move |port| (it, port)))
    {
        for (list, is_ready) in [("addresses", "true"), ("notReadyAddresses", "false")] {
            for member in items(&subset[list]) {
                let mut meta = Meta::new("__meta_kubernetes_endpoint_");
                meta.set("ready", is_ready);
                meta.copy(member, &[("hostname", "hostname"), ("node_name", "nodeName")]);
                found.push(of_member(member, &member["ip"], port, meta));
            }
        }
    }
    found
}

fn slice(item: &Value) -> Vec<Endpoint> {
    let mut found = Vec::new();
    for member in items(&item["endpoints"]) {
        let mut meta = Meta::new("__meta_kubernetes_endpointslice_");
        let topology = &member["deprecatedTopology"];

        meta.copy(
            member,
            &[
                ("endpoint_hostname", "hostname"),
                ("endpoint_node_name", "nodeName"),
                ("endpoint_zone", "zone"),
            ],
        );

        meta.copy_all("endpoint_conditions_", &member["conditions"]);
        meta.copy_all("endpoint_topology_", topology);

        for (name, _) in members(topology) {
            meta.set(&format!("endpoint_topology_present_{name}"), "true");
        }

        for port in items(&item["ports"]) {
            meta.copy(port, &[("port", "port"), ("port_app_protocol", "appProtocol")]);
            found.extend(items(&member["addresses"]).map(|host| of_member(member, host, port, meta.clone())));
        }
    }
    found
}

/// One port of a member of endpoints or of a slice.
fn of_member(member: &Value, host: &Value, port: &Value, mut meta: Meta) -> Endpoint {
    let target = &member["targetRef"];
    meta.copy(port, &[("port_name", "name"), ("port_protocol", "protocol")]);
    meta.copy(target, &[("address_target_kind", "kind"), ("address_target_name", "name")]);
    Endpoint {
        pod: (target["kind"] == "Pod").then(|| Key::in_table(target)),
        node: text(if target["kind"] == "Node" { &target["name"] } else { &member["nodeName"] }),
        ..endpoint(text(host), &port["port"], meta)
    }
}
