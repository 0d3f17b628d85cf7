//! Tests of the labels that are newer than the Prometheus of the integration tests.

use super::object::{Key, Kind, Object};
use super::targets::groups;
use super::watch::{Cache, Store};
use serde_json::{Value, json};

fn store(all: &[(Kind, Value)]) -> Store {
    let cache = |(kind, item): &(Kind, Value)| Cache {
        kind: *kind,
        namespace: String::new(),
        objects: Some([(Key::of(item), Object::read(*kind, item))].into()),
        error: None,
    };
    Store(all.iter().map(cache).collect())
}

/// Each target's address and some of its labels.
fn rows(role: Kind, store: &Store, names: &str) -> Vec<String> {
    let row = |group: &std::sync::Arc<super::super::TargetGroup>| {
        let value = |name| group.labels.get(&format!("__meta_kubernetes_{name}")).map_or("-", String::as_str);
        format!("{} {}", group.addresses[0], names.split(' ').map(value).collect::<Vec<_>>().join(" "))
    };
    groups(role, store).iter().flat_map(|(_, groups)| groups.iter().flatten()).map(row).collect()
}

fn pod() -> (Kind, Value) {
    let container = json!({"name": "c", "image": "i", "ports": [{"containerPort": 80}]});
    let status = json!({"podIP": "fd00::1", "containerStatuses": [{"name": "c", "containerID": "x://1"}]});
    let spec = json!({"nodeName": "n", "containers": [container]});
    (Kind::Pod, json!({"metadata": {"namespace": "ns", "name": "p"}, "spec": spec, "status": status}))
}

#[test]
fn pods_get_the_labels_of_their_node_and_namespace() {
    let named = |kind, name| (kind, json!({"metadata": {"name": name, "labels": {"a.b": name}}}));
    let names = "pod_container_id pod_container_image node_name node_label_a_b namespace_label_a_b";
    let all = store(&[pod(), named(Kind::Node, "n"), named(Kind::Namespace, "ns")]);
    assert_eq!(rows(Kind::Pod, &all, names), ["[fd00::1]:80 x://1 i n n ns"]);
    assert!(rows(Kind::Pod, &store(&[pod(), named(Kind::Node, "other")]), names).is_empty());
}

#[test]
fn a_forbidden_namespace_does_not_affect_the_others() {
    let mut all = store(&[pod()]);
    all.0[0].namespace = "ns".into();
    all.0.push(Cache { kind: Kind::Pod, namespace: "closed".into(), objects: None, error: None });
    assert!(!all.is_settled());
    all.0[1].error = Some("forbidden".into());
    assert!(all.is_settled());
    let counts: Vec<_> = groups(Kind::Pod, &all).into_iter().map(|(_, it)| it.map(|it| it.len())).collect();
    assert_eq!(counts, [Some(1), None]);
}

#[test]
fn a_dual_stack_service_has_the_targets_of_its_primary_family() {
    let spec = json!({"type": "LoadBalancer", "loadBalancerIP": "192.0.2.1", "ports": [{"port": 8}],
        "ipFamilyPolicy": "PreferDualStack", "ipFamilies": ["IPv6", "IPv4"]});
    let service = (Kind::Service, json!({"metadata": {"namespace": "ns", "name": "s"}, "spec": spec}));
    let slice = |family: &str, ip: &str| {
        let metadata =
            json!({"namespace": "ns", "name": family, "labels": {"kubernetes.io/service-name": "s"}});
        let member = json!({"addresses": [ip], "zone": "z", "conditions": {"serving": false},
            "targetRef": {"kind": "Pod", "namespace": "ns", "name": "p"}});
        let item = json!({"metadata": metadata, "addressType": family, "endpoints": [member], "ports": [{"port": 80}]});
        (Kind::EndpointSlice, item)
    };
    let all = store(&[pod(), service, slice("IPv4", "10.0.0.1"), slice("IPv6", "fd00::1")]);
    let names = "endpointslice_endpoint_zone endpointslice_endpoint_conditions_serving pod_container_image pod_container_id";
    assert_eq!(rows(Kind::EndpointSlice, &all, names), ["[fd00::1]:80 z false i -"]);
    assert_eq!(
        rows(Kind::Service, &all, "service_port_number service_loadbalancer_ip"),
        ["s.ns.svc:8 8 192.0.2.1"]
    );
}
