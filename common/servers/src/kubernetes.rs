//! Kubernetes. Every Node is a member, but only the API servers are read. A stop must leave a ready API server, and
//! keep the pods within their PodDisruptionBudgets.

mod budget;
mod nodes;
mod read;

use crate::Kind;
use crate::adapter::clustered::{Sign, Store};
use crate::adapter::{Adapter, Assessment, Survey, View, Writes};
use crate::program::Program;
use budget::Budget;
use quorate_common::model::service_quorum::{Peer, Requirement};
use serde::{Deserialize, Serialize};
use std::time::Duration;

const NAME: &str = "kubernetes";
const PORT: u16 = 6443;

pub(crate) const KIND: Kind = Kind {
    program: Some(Program::new(NAME, &["kube-apiserver", "k3s-server"], &[PORT])),
    adapters: &[ADAPTER],
    ..Kind::new(NAME, PORT)
};

/// MicroK8s runs all components in `kubelite`, also on a worker.
pub(crate) const KUBELET: Program = Program::new("kubelet", &["kubelet", "k3s-agent", "kubelite"], &[10250]);

/// Either program is always part of a cluster.
const SIGN: Sign = Sign::Process(|_, _| true);

const ADAPTER: Adapter = Adapter {
    grace: Duration::from_secs(30),
    needs_store: Some(Store::Revisions),
    options: &["bearer_token", "http"],
    needs_tls: true,
    add_arguments: Some("API_SERVER --ca-file FILE --token-file FILE"),
    // The kernel cuts the name of kube-controller-manager.
    manages: &[NAME, "kubelet", "kube-proxy", "kube-controller", "kube-scheduler"],
    workload_cgroup: Some("kubepods"),
    ..Adapter::new::<read::KubernetesReader>(NAME, PORT, &[NAME, "kubelet"], SIGN, assess)
};

/// A Node is its position in the view's members.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Details {
    not_ready: Vec<usize>,
    /// The Nodes on which the distribution runs etcd itself, as k3s does within its own process.
    etcd_nodes: Vec<usize>,
    /// The control-plane Nodes that may run an API server whose address is that of no Node.
    possible_hosts: Vec<usize>,
    /// The API servers whose address is that of no Node, if there is no such control-plane Node.
    hostless_servers: Vec<usize>,
    /// `None` if listing them took too long.
    budgets: Option<Vec<Budget<usize>>>,
}

fn assess(survey: &Survey<'_>) -> serde_json::Result<Assessment> {
    let mut assessment = Assessment::majority(survey);
    let servers = survey.members.iter().filter(|peer| peer.votes > 0).map(|peer| peer.id.as_str());
    assessment.requirements = vec![Requirement::count("ready API servers", 1, servers)];
    assessment.need = 1;
    assessment
        .notes
        .push("a pod without a PodDisruptionBudget may stop at any time, also if it is the only one".into());

    let Some(view) = View::most_trusted(survey.views.iter().copied()) else {
        assessment.writes = Writes::Refused("no API server is ready".into());
        return Ok(assessment);
    };
    let details: Details = view.details()?;

    for peer in at(&details.not_ready, &view.members) {
        assessment.fail(&peer.id, "its Node is not Ready");
    }
    for Peer { id, name, .. } in at(&details.possible_hosts, &view.members) {
        let why = format!("{name} may run an API server that advertises an address of no Node");
        assessment.requirements.push(Requirement::keep(id, &why));
    }
    for Peer { name, .. } in at(&details.hostless_servers, &view.members) {
        let note = format!("API server {name} matches no Node, so it may still count while its host stops");
        assessment.notes.push(note);
    }
    if !details.etcd_nodes.is_empty() {
        let votes = at(&details.etcd_nodes, &view.members).map(|peer| (peer.id.as_str(), 1));
        assessment.requirements.push(Requirement::majority("Nodes that run etcd", votes));
    }

    let Some(budgets) = details.budgets else {
        let why = "its PodDisruptionBudgets were not listed in time: raise `timeout` or --read-timeout";
        assessment.requirements.push(Requirement::count(why, 1, []));
        assessment.notes.push(why.into());
        return Ok(assessment);
    };
    assessment.requirements.extend(budgets.iter().filter_map(|budget| budget.requirement(&view.members)));
    Ok(assessment)
}

fn at<'a>(positions: &'a [usize], members: &'a [Peer]) -> impl Iterator<Item = &'a Peer> {
    positions.iter().filter_map(move |position| members.get(*position))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::testing;
    use serde_json::json;

    #[test]
    fn recognises_each_distribution() {
        for process in ["kubelet", "kube-apiserver", "k3s-server", "k3s-agent", "kubelite"] {
            assert!(ADAPTER.programs.contains(&Program::of(process).unwrap().name), "{process}");
        }
    }

    #[test]
    fn notes_that_a_pod_without_a_budget_may_stop() {
        let assessment = testing::assess(&ADAPTER, &[testing::view("a", json!({"budgets": []}))]);
        assert_eq!(testing::stoppable(&assessment), "abc");
        assert!(assessment.notes.concat().contains("a pod without a PodDisruptionBudget may stop"));
    }

    #[test]
    fn names_an_api_server_without_a_host() {
        for (hostless, is_named) in [(json!([]), false), (json!([1]), true)] {
            let view = testing::view("a", json!({"budgets": [], "hostless_servers": hostless}));
            let notes = testing::assess(&ADAPTER, &[view]).notes.concat();
            assert_eq!(notes.contains("API server b matches no Node"), is_named, "{notes}");
        }
    }

    #[test]
    fn a_stop_leaves_an_api_server_and_fits_the_budgets() {
        let web = |spare: u32| json!([{"name": "web", "spare": spare, "is_stale": false, "pods": [[1, 1], [2, 2]]}]);
        for (details, alone, may_b_and_c_stop) in [
            (json!({"budgets": []}), "abc", true),
            (json!({"budgets": [], "not_ready": [1]}), "bc", true),
            (json!({"budgets": [], "possible_hosts": [1]}), "ac", false),
            (json!({"budgets": [], "etcd_nodes": [0, 1, 2]}), "abc", false),
            (json!({"budgets": web(0)}), "a", false),
            (json!({"budgets": web(1)}), "ab", false),
            (json!({"budgets": web(2)}), "abc", false),
            (json!({"budgets": web(3)}), "abc", true),
            (json!({}), "", false),
        ] {
            let mut view = testing::view("a", details.clone());
            view.members[2].votes = 0;

            let assessment = testing::assess(&ADAPTER, &[view]);
            assert_eq!(testing::stoppable(&assessment), alone, "{details}");
            assert_eq!(testing::may_stop(&assessment, "bc"), may_b_and_c_stop, "{details}");
            assert!(!testing::may_stop(&assessment, "ab"));
        }
    }
}
