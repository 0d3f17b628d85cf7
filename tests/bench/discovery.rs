//! How soon a change in a real Kubernetes API server with 5,000 pods is applied, compared with Prometheus.
//!
//! The aggregator and Prometheus scrape every pod at one exporter. The time runs from a new pod's address until a query
//! returns its first sample.

use crate::report::{Figure, with_command};
use crate::store::Cores;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::kubernetes::Kubernetes;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::servers::{Server, UPSTREAM_PROMETHEUS, is_installed};
use quorate_tests::wait::until;
use quorate_tests::{Programs, usage};
use serde_json::json;
use std::time::Duration;

const PODS: usize = 5_000;
const TRIALS: usize = 10;
const PEER: &str = "Prometheus 2.34 (conda-forge) with the same job, in the same run";

pub async fn measure(programs: &Programs) -> anyhow::Result<Vec<Figure>> {
    let (_cores, scratch) = (Cores::all()?, tempfile::tempdir()?);
    if !is_installed("kube-apiserver") || !is_installed(UPSTREAM_PROMETHEUS) {
        println!("discovery: skipped, because its servers are not on PATH; run `.ci/services make bench`");
        return Ok(Vec::new());
    }
    let mut server = Kubernetes::start(scratch.path()).await;
    for number in 0..PODS {
        run_pod(&mut server, &format!("pod-{number}")).await;
    }
    let exporter = Exporter::start(|_, _| Reply::Body("answer 42\n".into())).await;
    let config = format!(
        "scrape_configs:\n- job_name: pods\n  scrape_interval: 15s\n  kubernetes_sd_configs: [{{role: pod, {}}}]\n  \
         relabel_configs: [{{action: labelmap, regex: __meta_kubernetes_pod_label_(.+)}}, \
         {{source_labels: [__meta_kubernetes_pod_name], target_label: pod}}, {{target_label: __address__, replacement: '{}'}}]\n",
        server.access(),
        exporter.address
    );
    let prometheus = Server::prometheus_from(UPSTREAM_PROMETHEUS, scratch.path(), &config, "").await;
    let section = format!("scrape.config_file = {:?}", scratch.path().join("prometheus.yml"));
    let cluster = Cluster::configured(programs.clone(), &[], Some(&section)).await;
    let apis = [
        PrometheusApi::of(&cluster).await,
        PrometheusApi { address: prometheus.address.to_string(), token: "-".into() },
    ];
    for api in &apis {
        api.until("count(answer)", &[PODS as f64]).await;
    }
    let mut longest = [Duration::ZERO; 2];
    for trial in 0..TRIALS {
        let name = format!("new-{trial}");
        run_pod(&mut server, &name).await;
        let (start, query) = (now(), format!("answer{{pod='{name}'}}"));
        let scraped = async |api: &PrometheusApi| {
            until(&query, async || !api.query(&query).await.is_empty()).await;
            now().since(start)
        };
        // Prometheus takes up to an interval each time, so it has fewer trials.
        let spans = tokio::join!(scraped(&apis[0]), async {
            if trial < 2 { scraped(&apis[1]).await } else { Duration::ZERO }
        });
        longest = [longest[0].max(spans.0), longest[1].max(spans.1)];
    }
    let memory = (usage::resident_mib(cluster.aggregator.pid)?, usage::resident_mib(prometheus.process.pid)?);
    let figures = [
        Figure::new("discovery.change_s", longest[0].as_secs_f64(), "s")
            .goal(2.0)
            .peer(PEER, longest[1].as_secs_f64()),
        Figure::new("discovery.rss_mib", memory.0, "MiB").peer(PEER, memory.1),
    ];
    Ok(with_command("--part discovery", figures))
}

async fn run_pod(server: &mut Kubernetes, name: &str) {
    let metadata = json!({"name": name, "labels": {"app": "shop", "tier": "web", "release": "7"}, "annotations": {"team": "a"}});
    let container =
        json!({"name": "app", "image": "shop:7", "ports": [{"name": "http", "containerPort": 8080}]});
    server.run_pod(metadata, json!({"containers": [container]}), "127.0.0.1").await;
}
