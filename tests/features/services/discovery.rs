//! An agent and a real Prometheus read the same discovery configuration, and find the same targets with the same labels.

mod consul;
mod dns;
mod kubernetes;

use super::scrape::until_target;
use quorate_proto::v1::MemberRole;
use quorate_tests::built_in::with_short_for;
use quorate_tests::cluster::{Cluster, UNBOUND};
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::servers::Server;
use quorate_tests::wait::eventually;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::Path;

/// Labels that are newer than the Prometheus of some of these tests, which is 2.34, so they are not compared.
const NEWER: &str = "consul_(partition|namespace)|docker_container_image(_id)?|dns_mx_record_target|kubernetes_(\
    pod_container_(id|image)|node_provider_id|node_condition_.+|service_port_number|service_loadbalancer_ip|\
    endpoints_annotation.+|endpointslice_(label|annotation).+|\
    endpointslice_endpoint_(node_name|zone|conditions_serving|conditions_terminating))";

/// An agent and Prometheus with the same jobs. Every target is scraped at one exporter on loopback.
pub(super) struct Pair {
    pub cluster: Cluster,
    pub ours: PrometheusApi,
    theirs: PrometheusApi,
    agent: Process,
    _others: (Server, Exporter),
}

impl Pair {
    /// Each job is a name and its keys. `wrapper` is the start of a shell command that runs both programs.
    pub(super) async fn start(
        prometheus: &str,
        jobs: &[(&str, String)],
        wrapper: &str,
        agent_config: &str,
    ) -> Pair {
        let exporter = Exporter::start(|_, _| Reply::Body("answer 42\n".into())).await;
        let rules = format!(
            "[{{action: labelmap, regex: '__meta_(.+)'}}, {{action: labeldrop, regex: '{NEWER}'}}, \
             {{source_labels: [job], regex: endpoint.+, target_label: kubernetes_pod_container_init, replacement: ''}}, \
             {{source_labels: [__address__], target_label: address}}, \
             {{target_label: __address__, replacement: '{}'}}]",
            exporter.address
        );
        let job = |(name, keys): &(&str, String)| {
            format!("- {{job_name: {name}, {keys}, relabel_configs: {rules}}}\n")
        };
        let file = format!(
            "global: {{scrape_interval: 2s}}\nscrape_configs:\n{}",
            jobs.iter().map(job).collect::<String>()
        );
        let cluster = cluster(&["DiscoveryFailing"]).await;
        let server =
            Server::prometheus_from(&format!("{wrapper} {prometheus}"), cluster.dir(), &file, "").await;
        let agent = start_agent(
            &cluster,
            wrapper,
            &format!("scrape.config_file = 'prometheus.yml'\n{agent_config}"),
            &[],
        );
        let theirs = PrometheusApi { address: server.address.to_string(), token: "-".into() };
        Pair { ours: PrometheusApi::of(&cluster).await, theirs, cluster, agent, _others: (server, exporter) }
    }

    /// Waits until both have the same targets, and this many, and the agent scrapes them all.
    pub(super) async fn until_same(&self, count: usize) {
        eventually("the same targets", async || {
            let (ours, theirs) = (targets(&self.ours).await, targets(&self.theirs).await);
            let (only_ours, only_theirs): (Vec<_>, Vec<_>) =
                (ours.difference(&theirs).collect(), theirs.difference(&ours).collect());
            let seen = || {
                format!("{} targets; only ours: {only_ours:#?}; only theirs: {only_theirs:#?}", ours.len())
            };
            (ours == theirs && ours.len() == count).then_some(()).ok_or_else(seen)
        })
        .await;
        self.ours.until("count(answer)", &[count as f64]).await;
    }

    /// Waits for the error of a job's source and for its alert. No target may have been lost meanwhile.
    async fn until_failing(&self, job: &str, error: &str, count: usize) {
        until_target(&self.ours, job, "down", error).await;
        self.ours
            .until(
                &format!("count(ALERTS{{alertname='DiscoveryFailing',scrape_job='{job}',node='n1'}})"),
                &[1.0],
            )
            .await;
        assert_eq!(targets(&self.ours).await.len(), count);
    }
}

/// An aggregator with the node `n1`, on which these built-in rules fire sooner.
pub(super) async fn cluster(rules: &[&str]) -> Cluster {
    let cluster = Cluster::configured(programs!(), &[], Some("")).await;
    cluster.configure(&format!(
        "[rules]\ninterval = '1s'\nfiles = [{:?}]\n",
        with_short_for(cluster.dir(), rules)
    ));
    cluster.aggregator.signal(Signal::HUP);
    cluster.enrol("n1", MemberRole::Observer, "").await;
    cluster
}

fn start_agent(cluster: &Cluster, wrapper: &str, config: &str, variables: &[(&str, &str)]) -> Process {
    let (dir, file, program) = (cluster.agent_dir("n1"), cluster.dir().join("n1.toml"), programs!().agent);
    std::fs::write(&file, config).unwrap();
    let script =
        format!("exec {wrapper} {program:?} run --stop-on-stdin-eof --dir {dir:?} --config {file:?}");
    let variables = [&UNBOUND[..], variables].concat();
    Process::start_with(cluster.dir(), "n1", Path::new("sh"), &["-c", &script].map(OsStr::new), &variables)
}

/// A wrapper that runs `setup` in a private mount namespace.
fn with_mounts(setup: &str) -> String {
    format!("unshare --mount sh -c '{setup} && exec \"$@\"' sh")
}

/// The labels of each discovered target, without those of the node.
async fn targets(api: &PrometheusApi) -> BTreeSet<String> {
    let mut all = api.get("targets?state=active").await["activeTargets"].take();
    let labels =
        all.as_array_mut().into_iter().flatten().filter_map(|target| target["labels"].as_object_mut());
    let text = |labels: &mut serde_json::Map<String, Value>| {
        labels.retain(|name, _| name != "node" && name != "cluster");
        labels
            .iter()
            .map(|(name, value)| format!("{name}={value} "))
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect()
    };
    labels.filter(|labels| labels.contains_key("address")).map(text).collect()
}

#[tokio::test]
#[ignore = "needs nginx and Prometheus"]
async fn http_discovery_matches_prometheus_and_outlasts_bad_responses_and_reloads() {
    let scratch = tempfile::tempdir().unwrap();
    let serve = |text: String| {
        quorate_common::atomic_file::replace(&scratch.path().join("targets"), text.as_bytes(), 0o644).unwrap()
    };
    let second = json!({"targets": ["[::1]:3"], "labels": null});
    serve(json!([{"targets": ["a:1", "b:2"], "labels": {"team": "é \"x\"", "__meta_rack": "7", "no": ""}}, second]).to_string());
    let nginx = Server::nginx(scratch.path(), "").await;
    let source =
        format!("http_sd_configs: [{{url: 'http://{}/targets?a=b', refresh_interval: 1s}}]", nginx.address);
    let pair = Pair::start("prometheus", &[("http", source)], "", "").await;
    pair.until_same(3).await;

    serve(r#"[{"targets": ["a:1"#.into());
    pair.until_failing("http", "http_sd_configs[0]: the response is not the expected JSON", 3).await;
    let file = pair.cluster.dir().join("prometheus.yml");
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("/targets?", "/missing?")).unwrap();
    pair.agent.signal(Signal::HUP);
    pair.until_failing("http", "server returned HTTP status 404", 3).await;

    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("/missing?", "/targets?")).unwrap();
    pair.agent.signal(Signal::HUP);
    serve(json!([second]).to_string());
    pair.until_same(1).await;
    pair.ours.until("ALERTS{alertname='DiscoveryFailing'}", &[]).await;
}
