//! Merges the shards' lists. Every shard pages in the same order, so one page token is valid on all of them.

use super::unknown::{NodePage, Unknown};
use quorate_proto::convert::wall_time;
use quorate_proto::{current, v1};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

/// As in the service that lists gaps.
pub(super) const GAPS_DEFAULT: usize = 1000;

/// Sorts by `key` and keeps the first `size` items. Of equal keys, the earliest item stays. Returns whether any were
/// cut off.
pub(super) fn page<T, K: Ord>(items: &mut Vec<T>, size: usize, key: impl Fn(&T) -> K) -> bool {
    items.sort_by_cached_key(&key);
    items.dedup_by_key(|item| key(item));
    let has_more = items.len() > size;
    items.truncate(size);
    has_more
}

/// Completes and sorts the reported clusters.
pub(super) fn clusters(clusters: &mut Vec<current::ClusterHealth>, only: &str, unknown: &Unknown<'_>) {
    let missing = unknown.clusters(only, &clusters.iter().map(|it| it.cluster.as_str()).collect());
    clusters.extend(missing.iter().map(|cluster| {
        current::recode::<current::ClusterHealth>(&v1::ClusterHealth::of(cluster, unknown.now))
    }));
    page(clusters, usize::MAX, |it| it.cluster.clone());
}

/// Completes, sorts and cuts the reported nodes. Returns whether any were cut off.
pub(super) fn nodes(nodes: &mut Vec<v1::Node>, wanted: NodePage<'_>, unknown: &Unknown<'_>) -> bool {
    let missing = unknown.nodes(wanted, &nodes.iter().map(|node| node.name.as_str()).collect());
    nodes.extend(missing.iter().map(v1::Node::from));
    page(nodes, wanted.size, |node| node.name.clone())
}

pub(super) fn node_pages(
    mut pages: Vec<current::ListNodesResponse>,
    wanted: NodePage<'_>,
    unknown: &Unknown<'_>,
) -> current::ListNodesResponse {
    let had_more = pages.iter().any(|page| !page.next_page_token.is_empty());
    let mut due: std::collections::HashMap<_, _> =
        pages.iter_mut().flat_map(|page| page.due.drain()).collect();
    let mut all: Vec<v1::Node> = pages.into_iter().flat_map(|page| page.nodes).collect();
    let reported: HashSet<String> = all.iter().map(|node| node.name.clone()).collect();
    let has_more = nodes(&mut all, wanted, unknown) || had_more;
    let mut response = current::ListNodesResponse::default();
    if has_more && let Some(last) = all.last() {
        response.next_page_token = last.name.clone();
    }
    response.unreported_nodes =
        all.iter().map(|node| &node.name).filter(|name| !reported.contains(*name)).cloned().collect();
    response.lists_unreported_nodes = true;
    response.due = all.iter().filter_map(|node| due.remove_entry(&node.name)).collect();
    response.nodes = all;
    response.unreachable_shards = unknown.unreachable.to_vec();
    response
}

pub(super) fn alert_pages(
    pages: Vec<current::ListAlertsResponse>,
    size: usize,
) -> current::ListAlertsResponse {
    let had_more = pages.iter().any(|page| !page.next_page_token.is_empty());
    let mut alerts: Vec<current::Alert> = pages.into_iter().flat_map(|page| page.alerts).collect();
    let since = |alert: &current::Alert| wall_time(&alert.since.unwrap_or_default());
    let has_more = page(&mut alerts, size, |it| Reverse((since(it).as_millis(), it.id.clone()))) || had_more;
    let next =
        if has_more { alerts.last().map(|last| format!("{}-{}", since(last).0, last.id)) } else { None };
    let mut response = current::ListAlertsResponse::default();
    response.alerts = alerts;
    response.next_page_token = next.unwrap_or_default();
    response
}

/// Keeps the newest gaps, up to the request's `limit`.
pub(super) fn gaps(lists: Vec<v1::ListGapsResponse>, limit: u32) -> v1::ListGapsResponse {
    let left_out: u64 = lists.iter().map(|list| list.left_out).sum();
    let mut gaps: Vec<v1::Gap> = lists.into_iter().flat_map(|list| list.gaps).collect();
    gaps.sort_by_key(|gap| Reverse(gap.from.as_ref().map(wall_time)));
    let cut = gaps.drain(gaps.len().min(if limit == 0 { GAPS_DEFAULT } else { limit as usize })..).count();
    v1::ListGapsResponse { gaps, left_out: left_out + cut as u64, ..Default::default() }
}

/// The `data` of `/api/v1/targets`, from all active targets and the rest of each shard's response.
pub(super) fn targets(active: Vec<Value>, bodies: Vec<Value>) -> Value {
    let mut dropped = Vec::new();
    let mut counts = BTreeMap::<String, u64>::new();
    for mut body in bodies {
        if let Some(targets) = body.pointer_mut("/data/droppedTargets").and_then(Value::as_array_mut) {
            dropped.append(targets);
        }
        for (pool, count) in body["data"]["droppedTargetCounts"].as_object().into_iter().flatten() {
            *counts.entry(pool.clone()).or_default() += count.as_u64().unwrap_or(0);
        }
    }
    let lists = [("activeTargets", active.into()), ("droppedTargets", dropped.into())];
    Value::from_iter(lists.into_iter().chain([("droppedTargetCounts", json!(counts))]))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::grpc::alert::pagination::behind;
    use quorate_common::model::node::{Member, MemberRole, NodeId};
    use quorate_common::model::time::WallTime;
    use quorate_identity::auth_cache::AuthCache;
    use quorate_identity::placement::{Placement, Shard};
    use quorate_proto::convert::timestamp;
    use std::sync::Arc;

    /// As shard `a` sees it. Each node is in the cluster that its last letter names, and so is each shard.
    pub(crate) fn auth_cache(names: &[&str]) -> Arc<AuthCache> {
        let member = |(name, id): (&&str, i64)| Member {
            id: NodeId(id),
            name: name.parse().unwrap(),
            cluster: name[name.len() - 1..].into(),
            role: MemberRole::Voter,
            zone: None,
            weight: 1,
            maintenance: None,
            barred: None,
        };
        let shard = |name: &str| Shard {
            name: name.into(),
            addresses: vec![format!("{name}:1")],
            clusters: Vec::from_iter((name != "a").then(|| name.into())),
        };
        let placement = Placement::new(&["a", "b", "c"].map(shard), "a").unwrap();
        let members = names.iter().zip(1..).map(member).collect();
        let auth_cache = AuthCache::new("q", members, Default::default(), Default::default());
        Arc::new(auth_cache.with_placement(Some(Arc::new(placement))))
    }

    pub(crate) fn down(name: &str) -> [v1::UnreachableShard; 1] {
        [v1::UnreachableShard { name: name.into(), reason: "refused".into(), since: None }]
    }

    #[test]
    fn node_pages_list_every_node_once_with_a_shard_down() {
        let names = ["n1b", "n2b", "n3b", "n4c", "n5a", "n6c", "n7b", "n8c", "n9c"];
        let unknown = Unknown { auth_cache: auth_cache(&names), unreachable: &down("c"), now: WallTime(0) };
        for size in 1..=10 {
            let (mut listed, mut after) = (Vec::new(), String::new());
            loop {
                let of_shard = |shard| {
                    let mut rest = names.iter().filter(|name| name.ends_with(shard) && **name > &*after);
                    let node = |name: &&str| v1::Node { name: (*name).into(), ..Default::default() };
                    let nodes = rest.by_ref().take(size).map(node).collect();
                    let next_page_token = rest.next().map(|_| "more".to_owned()).unwrap_or_default();
                    current::recode(&v1::ListNodesResponse { nodes, next_page_token, ..Default::default() })
                };
                let wanted = NodePage { cluster: "", after: &after, size };
                let page = node_pages(['a', 'b'].map(of_shard).into(), wanted, &unknown);
                let names = page.nodes.iter().map(|node| &node.name);
                assert!(names.filter(|name| name.ends_with('c')).eq(&page.unreported_nodes), "{page:?}");
                assert!(page.lists_unreported_nodes);
                listed.extend(page.nodes);
                after = page.next_page_token;
                if after.is_empty() {
                    break;
                }
            }
            assert_eq!(listed.iter().map(|node| &*node.name).collect::<Vec<_>>(), names, "{size}");
            assert!(listed.iter().all(|it| (it.health() == v1::Health::Unknown) == it.name.ends_with('c')));
        }
    }

    #[test]
    fn unreported_clusters_are_unknown_with_their_cause() {
        let unknown =
            Unknown { auth_cache: auth_cache(&["n1b", "n2c"]), unreachable: &down("c"), now: WallTime(0) };
        let mut all = Vec::new();
        clusters(&mut all, "", &unknown);
        assert!(all.iter().all(|it| it.quorum_status() == v1::QuorumStatus::Unknown));
        assert!(all[0].reasons[0].starts_with("shard b does not monitor it"));
        assert_eq!(all[1].reasons, ["shard c is unreachable: refused"]);
    }

    #[test]
    fn alert_pages_continue_after_the_last_merged_alert() {
        let page = |alerts: &[(&str, i64)]| {
            let alert = |(id, ms): &(&str, i64)| v1::Alert {
                id: (*id).into(),
                since: Some(timestamp(WallTime(ms * 1_000_000))),
                ..Default::default()
            };
            current::recode(&v1::ListAlertsResponse {
                alerts: alerts.iter().map(alert).collect(),
                ..Default::default()
            })
        };
        let merged = alert_pages(vec![page(&[("a", 5), ("d", 1)]), page(&[("c", 9), ("b", 5)])], 2);
        assert_eq!(merged.alerts.iter().map(|it| &*it.id).collect::<Vec<_>>(), ["c", "b"]);
        assert_eq!(behind(&merged.next_page_token), Some((WallTime(5_000_000), "b".into())));
    }
}
