//! Joins the objects of a role with the services, pods, nodes and namespaces that they refer to.

use super::object::{Endpoint, Key, Kind, Object};
use super::watch::{Cache, Store};
use crate::discovery::TargetGroup;
use crate::discovery::discoverer::Update;
use crate::relabel::LabelMap;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Only the role `pod` has it.
const CONTAINER_ID: &str = "__meta_kubernetes_pod_container_id";

/// The groups of each namespace that is selected. One that cannot be read does not affect the others.
pub(super) fn groups(role: Kind, store: &Store) -> Update {
    let part = |cache: &Cache| {
        let objects = if store.is_complete(&cache.namespace) { cache.objects.as_ref() } else { None };
        let groups =
            objects.map(|all| all.iter().flat_map(|(key, it)| of_object(role, key, it, store)).collect());
        (cache.namespace.clone(), groups)
    };
    store.0.iter().filter(|cache| cache.kind == role).map(part).collect()
}

fn of_object(role: Kind, key: &Key, object: &Object, store: &Store) -> Vec<Arc<TargetGroup>> {
    let service = store.get(Kind::Service, &object.service);

    // A dual-stack service has each pod in two slices.
    if role == Kind::EndpointSlice
        && service.is_some_and(|it| !it.family.is_empty() && it.family != object.family)
    {
        return Vec::new();
    }

    let namespace = store.get(Kind::Namespace, &Key::global(&key.namespace));
    let group = |endpoint: &Endpoint, more: &[Option<&LabelMap>]| {
        let shared = [service, namespace, Some(object)].into_iter().flatten().map(|it| &it.labels);
        let all = shared.chain(more.iter().flatten().copied()).chain([&endpoint.labels]).flatten();
        let kept = all.filter(|(name, _)| role == Kind::Pod || *name != CONTAINER_ID);
        let labels = kept.map(|(name, value)| (name.clone(), value.clone())).collect();
        Arc::new(TargetGroup { addresses: vec![endpoint.address()], labels })
    };

    let mut groups = Vec::new();
    let mut ports_of_pods = BTreeMap::<&Key, (&Object, Vec<&str>)>::new();
    for endpoint in object.endpoints.iter().filter(|endpoint| !endpoint.host.is_empty()) {
        let node = store.get(Kind::Node, &Key::global(&endpoint.node));

        // A selector for nodes also selects their pods.
        if role == Kind::Pod && node.is_none() && store.all(Kind::Node).next().is_some() {
            continue;
        }

        let pod = endpoint.pod.as_ref().and_then(|key| Some((key, store.get(Kind::Pod, key)?)));
        let mut more = [node.map(|node| &node.labels), None, None];
        if let Some((key, pod)) = pod {
            let container = pod.endpoints.iter().rfind(|it| !it.port.is_empty() && it.port == endpoint.port);
            more[1] = Some(&pod.labels);
            more[2] = container.map(|container| &container.labels);
            ports_of_pods.entry(key).or_insert((pod, Vec::new())).1.push(&endpoint.port);
        }

        groups.push(group(endpoint, &more));
    }

    // The ports of those pods that the service does not expose are targets too.
    for (pod, exposed) in ports_of_pods.into_values() {
        let is_further =
            |it: &&Endpoint| !it.host.is_empty() && !it.port.is_empty() && !exposed.contains(&&*it.port);
        groups.extend(pod.endpoints.iter().filter(is_further).map(|it| group(it, &[Some(&pod.labels)])));
    }
    groups
}
