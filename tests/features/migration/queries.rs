//! UTF-8 names, Go's regular expressions and long Grafana variables, through each API of a real aggregator.

use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::connection::Connection;
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::remote_write::{compress, encode_labels, put_series};
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::wait::eventually;
use quorate_tests::{http, programs};
use serde_json::{Value, json};

const EXPOSITION: &str = r#"# HELP "shop.cart.items" Items in carts.
# TYPE "shop.cart.items" gauge
{"shop.cart.items","service.name"="cart",__tmp="x"} 3
{"shop.cart.items","service.name"="wish.list"} 4
"#;

fn host(number: usize) -> String {
    format!("ip-10-1-{}-{}.ec2.internal:9100", number / 250, number % 250)
}

/// Remote-writes `host.load` for 2,100 hosts, as one replica of a pair.
async fn write_hosts(cluster: &Cluster) {
    let token = cluster.http_token("writer", v1::Role::Operator).await.token;
    let (mut body, at_ms) = (Vec::new(), SystemClock.now().wall.as_millis() - 1000);
    for number in 0..2100 {
        let labels = [("__name__", "host.load"), ("__replica__", "a"), ("host.name", &host(number))];
        put_series(&mut body, &encode_labels(labels.into_iter()), std::iter::once((at_ms, 1.0)));
    }
    let mut connection = Connection::open(cluster.ports.http.parse().unwrap(), &token).unwrap();
    assert_eq!(connection.remote_write(&compress(&body)).unwrap(), 204);
}

async fn post(api: &PrometheusApi, path: &str, name: &str, value: &str) -> Value {
    let form = ("application/x-www-form-urlencoded", &*format!("{name}={}", http::escape(value)));
    let mut answer = http::post(&api.address, &format!("/api/v1/{path}"), &api.token, form).await.json();
    assert_eq!(answer["status"], "success", "{answer}");
    answer["data"].take()
}

async fn check_queries(api: &PrometheusApi) {
    let cart = r#"{"shop.cart.items", "service.name"="cart"}"#;
    for (query, labels, value) in [
        (
            format!(r#"sum by ("service.name", __tmp) ({cart})"#),
            json!({"service.name": "cart", "__tmp": "x"}),
            3.0,
        ),
        (r#"sum without ("host.name") ({"host.load"})"#.to_owned(), json!({"__replica__": "a"}), 2100.0),
        (r#"sum({"shop.cart.items", "service.name"=~`[\w-.]+\.\w{1,64}`})"#.to_owned(), json!({}), 4.0),
        (format!(r#"count_values("cart.size", {cart})"#), json!({"cart.size": "3"}), 1.0),
        (
            format!(r#"sum by ("é") (label_replace({cart}, "é", "${{1}}s", "service.name", `(\pL+)`))"#),
            json!({"é": "carts"}),
            3.0,
        ),
        (
            format!(r#"sum by ("a b") (label_join({cart}, "a b", "/", "job", "service.name"))"#),
            json!({"a b": "shop/cart"}),
            3.0,
        ),
        (
            format!(
                r#"sum by (job) ({cart}) * on (job) group_left ("service.name") sum by (job, "service.name") ({cart})"#
            ),
            json!({"job": "shop", "service.name": "cart"}),
            9.0,
        ),
        (format!(r#"{cart} + on ("service.name") {cart}"#), json!({"service.name": "cart"}), 6.0),
        (
            format!(r#"sum by ("service.name") ({cart}) - ignoring ("service.name") vector(1)"#),
            json!({}),
            2.0,
        ),
    ] {
        assert_eq!(api.query(&query).await, [(labels, value)], "{query}");
        let formatted = post(api, "format_query", "query", &query).await;
        assert_eq!(api.query(formatted.as_str().unwrap()).await, api.query(&query).await, "{formatted}");
    }
}

async fn check_lookups(api: &PrometheusApi) {
    for name in ["service.name", "U__service_2e_name"] {
        assert_eq!(api.get(&format!("label/{name}/values")).await, json!(["cart", "wish.list"]));
    }
    let selector = format!(r#"{{"host.load", "host.name"="{}"}}"#, host(7));
    let series = json!([{"__name__": "host.load", "__replica__": "a", "host.name": host(7)}]);
    assert_eq!(post(api, "series", "match[]", &selector).await, series);
    assert_eq!(
        post(api, "labels", "match[]", &selector).await,
        json!(["__name__", "__replica__", "host.name"])
    );
    let PrometheusApi { address, token } = api;
    for (accept, expect) in [
        ("text/plain;escaping=allow-utf-8", r#"{"host.load",__replica__="a","host.name"="ip-"#),
        ("*/*", r#"host_load{__replica__="a",host_name="ip-"#),
    ] {
        let head = format!(
            "GET /federate?match[]={} HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\nAccept: {accept}",
            http::escape(&selector)
        );
        let answer = http::ask(address, &head, "").await;
        assert!(answer.body.contains(expect), "{answer:?}");
    }
}

async fn check_variable(api: &PrometheusApi) {
    let list = (0..2000).map(host).collect::<Vec<_>>().join("|").replace('.', r"\\.");
    let selector = format!(r#"{{"host.load", "host.name"=~"({list})"}}"#);
    let query = format!("count({selector}) + count({selector}) - count({})", selector.replace("=~", "!~"));
    assert_eq!(post(api, "query", "query", &query).await["result"][0]["value"][1], "3900");
    assert_eq!(post(api, "series", "match[]", &selector).await.as_array().unwrap().len(), 2000);
}

#[tokio::test]
async fn prometheus_3_names_and_long_variables_work_in_every_api() {
    let exporter = Exporter::start(|_, head| match head.contains("escaping=allow-utf-8") {
        true => Reply::Body(EXPOSITION.to_owned()),
        false => Reply::Status(406),
    })
    .await;
    let config = format!(
        "[[scrape.scrape_configs]]\njob_name = 'shop'\nscrape_interval = '1s'\nstatic_configs = [{{targets = ['{}']}}]\n",
        exporter.address
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let api = PrometheusApi::of(&cluster).await;
    write_hosts(&cluster).await;
    api.until(r#"sum({"shop.cart.items"})"#, &[7.0]).await;
    check_queries(&api).await;
    check_lookups(&api).await;
    check_variable(&api).await;
    eventually("metadata", async || {
        let found = api.get("metadata?metric=shop.cart.items").await;
        (found["shop.cart.items"][0]["help"] == "Items in carts.").then_some(()).ok_or(found.to_string())
    })
    .await;
    // What the CLI prints is a selector again.
    let name = format!(r#"{{"host.load",__replica__="a","host.name"="{}"}}"#, host(7));
    for command in ["promql", "latest"] {
        let printed = cluster.run_client(&["query", command, &name]).await;
        assert!(printed.stdout.contains(&name), "{} {}", printed.stdout, printed.stderr);
    }
}
