//! What clients of Prometheus' API get, at the root and under the prefix: each documented endpoint, Debian's promtool
//! and Python's `prometheus-api-client`.

use quorate_proto::v1::Role;
use quorate_tests::cluster::Cluster;
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::http::{get, request};
use quorate_tests::programs;
use quorate_tests::scraping::PrometheusApi;
use serde_json::{Value, json};
use std::path::Path;
use tokio::process::Command;

const PREFIXES: [&str; 2] = ["", "/prometheus"];

const ANSWERED: &[&str] = &[
    "GET /",
    "GET /-/healthy",
    "GET /-/ready",
    "POST /-/reload",
    "PUT /-/reload",
    "GET /metrics",
    "GET /federate?match[]=orders_total",
    "GET /api/v1/query?query=1",
    "GET /api/v1/query_range?query=1&start=1&end=2&step=1",
    "GET /api/v1/query_exemplars?query=up",
    "GET /api/v1/format_query?query=up",
    "GET /api/v1/parse_query?query=up",
    "GET /api/v1/series?match[]=up",
    "GET /api/v1/labels",
    "GET /api/v1/label/job/values",
    "GET /api/v1/metadata",
    "GET /api/v1/scrape_pools",
    "GET /api/v1/targets",
    "GET /api/v1/targets/metadata",
    "GET /api/v1/rules",
    "GET /api/v1/alerts",
    "GET /api/v1/alertmanagers",
    "GET /api/v1/status/buildinfo",
    "GET /api/v1/status/config",
    "GET /api/v1/status/flags",
    "GET /api/v1/status/runtimeinfo",
    "GET /api/v1/status/tsdb",
];

const UNSUPPORTED: &[&str] = &[
    "POST /-/quit",
    "GET /debug/pprof/heap",
    "POST /api/v1/read",
    "POST /api/v1/otlp/v1/metrics",
    "POST /api/v1/admin/tsdb/snapshot",
    "PUT /api/v1/admin/tsdb/delete_series?match[]=up",
    "POST /api/v1/admin/tsdb/clean_tombstones",
    "GET /api/v1/status/tsdb/blocks",
    "GET /api/v1/status/walreplay",
    "GET /api/v1/status/self_metrics",
    "GET /api/v1/notifications",
    "GET /api/v1/notifications/live",
    "GET /api/v1/targets/relabel_steps",
    "GET /api/v1/search/metric_names",
    "GET /api/v1/features",
    "GET /api/v1/openapi.yaml",
];

/// An aggregator that has scraped `orders_total` from the job `shop`.
struct Shop {
    cluster: Cluster,
    api: PrometheusApi,
    /// It also stands in for two Alertmanagers.
    exporter: Exporter,
}

impl Shop {
    async fn start() -> Shop {
        let metrics = "# HELP orders_total Orders.\n# TYPE orders_total counter\norders_total 7\n";
        let exporter = Exporter::start(move |_, _| Reply::Body(metrics.into())).await;
        let address = &exporter.address;
        let config = format!(
            "[notify.receiver.plain.alertmanager]\nurl = 'http://{address}'\n\
             [notify.receiver.signed.alertmanager]\nurl = 'http://{address}/secret?key=secret'\n\
             [[scrape.scrape_configs]]\njob_name = 'shop'\nscrape_interval = '1s'\n\
             static_configs = [{{ targets = ['{address}'] }}]\n"
        );

        let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
        let api = PrometheusApi::of(&cluster).await;
        api.until("count(count_over_time(orders_total[1m]) > 2)", &[1.0]).await;
        Shop { cluster, api, exporter }
    }

    /// Whether a program succeeds, and what it prints.
    async fn run(&self, program: &str, args: &[&str]) -> (bool, String) {
        let output = Command::new(program).args(args).current_dir(self.cluster.dir()).output().await.unwrap();
        let written = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8_lossy(&written).into_owned())
    }

    async fn promtool(&self, words: &str) -> (bool, String) {
        self.run("promtool", &words.split(' ').collect::<Vec<_>>()).await
    }
}

#[tokio::test]
async fn documented_endpoints_answer_or_name_an_alternative() {
    let shop = Shop::start().await;
    let PrometheusApi { address, token: viewer } = &shop.api;
    let admin = shop.cluster.http_token("admin", Role::Admin).await.token;

    for prefix in PREFIXES {
        let prefixed = |line: &str| line.replace(' ', &format!(" {prefix}"));
        for line in ANSWERED.iter().copied().map(prefixed) {
            let mut answer = request(address, viewer, &line, "").await;
            if line.ends_with("/-/reload") {
                assert_eq!(answer.status, 403, "{line}");
                answer = request(address, &admin, &line, "").await;
            }
            assert!(answer.status == 200 && !answer.body.is_empty(), "{line}: {answer:?}");
        }

        for line in UNSUPPORTED.iter().copied().map(prefixed) {
            let answer = request(address, viewer, &line, "").await;
            assert_eq!((answer.status, &answer.json()["errorType"]), (404, &json!("not_found")), "{line}");
            assert!(answer.body.contains("Quorate does not support"), "{line}: {answer:?}");
            assert_eq!(request(address, "qrt_wrong", &line, "").await.status, 401, "{line}");
        }
    }

    alertmanagers_are_listed_without_secrets(&shop).await;
    pages_of_rules_have_each_group_once(&shop.api).await;
}

async fn alertmanagers_are_listed_without_secrets(shop: &Shop) {
    let url = |path: &str| json!({"url": format!("http://{}{path}/api/v2/alerts", shop.exporter.address)});
    assert_eq!(shop.api.get("alertmanagers").await["activeAlertmanagers"], json!([url(""), url("/…")]));
}

async fn pages_of_rules_have_each_group_once(api: &PrometheusApi) {
    let names = |page: &Value| -> Vec<Value> {
        page["groups"].as_array().unwrap().iter().map(|group| group["name"].clone()).collect()
    };
    let all = names(&api.get("rules").await);
    assert!(all.len() > 2, "{all:?}");

    let mut token = Some(String::new());
    for expect in all.chunks(2) {
        let page = api.get(&format!("rules?group_limit=2&group_next_token={}", token.unwrap())).await;
        assert_eq!(names(&page), expect);
        token = page["groupNextToken"].as_str().map(str::to_owned);
    }
    assert_eq!(token, None);

    let stale = get(&api.address, "/api/v1/rules?group_limit=2&group_next_token=gone", &api.token).await;
    assert_eq!(stale.status, 400, "{stale:?}");
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn promtool_authenticates_with_token_as_password() {
    let shop = Shop::start().await;
    let PrometheusApi { address, token } = &shop.api;
    let rules = "groups: [{name: shop, rules: [{record: 'shop:orders', expr: 'sum(orders_total)'}]}]";
    std::fs::write(shop.cluster.dir().join("backfill.yml"), rules).unwrap();
    let now = shop.api.query("ceil(vector(time()))").await[0].1;
    let range = format!("--start={} --end={now} --eval-interval=1s", now - 60.0);

    for prefix in PREFIXES {
        let url = format!("http://any:{token}@{address}{prefix}");
        let blocks = format!("blocks{prefix}");
        for (words, expect) in [
            (format!("query instant {url} orders_total"), "=> 7 @"),
            (format!("query range {url} sum(orders_total)"), "7 @["),
            (format!("query series --match=orders_total {url}"), r#"job="shop""#),
            (format!("query labels {url} job"), "shop"),
            (format!("debug metrics {url}"), "complete"),
            (
                format!(
                    "tsdb create-blocks-from rules {range} --url={url} --output-dir={blocks} backfill.yml"
                ),
                "shop:orders",
            ),
        ] {
            let (is_done, text) = shop.promtool(&words).await;
            assert!(is_done && text.contains(expect), "{words}: {text}");
        }

        // promtool also succeeds with an error page as the metrics, or without a sample to backfill.
        let (_, metrics) = shop.run("tar", &["-xzOf", "debug.tar.gz"]).await;
        assert!(metrics.contains("quorate_build_info{"), "{metrics}");
        assert!(std::fs::read_dir(shop.cluster.dir().join(blocks)).unwrap().next().is_some());

        let (is_done, text) = shop.promtool(&format!("query instant {url} rate(orders_total)")).await;
        assert!(!is_done && text.contains("bad_data"), "{text}");
    }

    let (is_done, text) = shop.promtool(&format!("query instant http://any:qrt_wrong@{address} 1")).await;
    assert!(!is_done, "{text}");
}

#[tokio::test]
#[ignore = "needs Python"]
async fn prometheus_api_client_reads_what_was_scraped() {
    let shop = Shop::start().await;
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("harness/python/prometheus_api.py");
    for prefix in PREFIXES {
        let url = format!("http://{}{prefix}", shop.api.address);
        let (is_done, text) = shop.run("python3", &[script.to_str().unwrap(), &url, &shop.api.token]).await;
        assert!(is_done, "{url}: {text}");
    }
}
