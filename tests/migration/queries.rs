//! UTF-8 names, Go's regular expressions and long Grafana variables, through each API of a real aggregator.

use prost::Message;
use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1::{self, create_token_request::Subject};
use quorate_tests::cluster::Cluster;
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::wait::eventually;
use quorate_tests::{http, programs};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[derive(Message)]
struct WriteRequest {
    #[prost(message, repeated, tag = "1")]
    series: Vec<Series>,
}

#[derive(Message)]
struct Series {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample>,
}

#[derive(Message)]
struct Label {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Message)]
struct Sample {
    #[prost(double, tag = "1")]
    value: f64,
    #[prost(int64, tag = "2")]
    at_ms: i64,
}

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
    let writer = v1::HttpDeclaration { name: "writer".into(), role: v1::Role::Operator.into() };
    let (token, at_ms) =
        (cluster.token(Subject::Http(writer)).await.token, SystemClock.now().wall.as_millis());
    let series = |number| {
        let labels = [("__name__", "host.load"), ("__replica__", "a"), ("host.name", &host(number))];
        let labels = labels.map(|(name, value)| Label { name: name.into(), value: value.into() }).into();
        Series { labels, samples: vec![Sample { value: 1.0, at_ms: at_ms - 1000 }] }
    };
    let request = WriteRequest { series: (0..2100).map(series).collect() };
    let body = snap::raw::Encoder::new().compress_vec(&request.encode_to_vec()).unwrap();
    let head = format!(
        "POST /api/v1/write HTTP/1.0\r\nHost: {}\r\nAuthorization: Bearer {token}\r\nContent-Encoding: snappy\r\n\
         Content-Type: application/x-protobuf\r\nContent-Length: {}\r\n\r\n",
        cluster.ports.http,
        body.len()
    );
    let (mut stream, mut answer) =
        (tokio::net::TcpStream::connect(&cluster.ports.http).await.unwrap(), String::new());
    stream.write_all(&[head.as_bytes(), &body].concat()).await.unwrap();
    stream.read_to_string(&mut answer).await.unwrap();
    assert_eq!(answer.split(' ').nth(1), Some("204"), "{answer}");
}

fn encoded(text: &str) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"-._".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}

async fn post(api: &PrometheusApi, path: &str, name: &str, value: &str) -> Value {
    let form = ("application/x-www-form-urlencoded", &*format!("{name}={}", encoded(value)));
    let mut answer = http::post(&api.address, &format!("/api/v1/{path}"), &api.token, form).await.json();
    assert_eq!(answer["status"], "success", "{answer}");
    answer["data"].take()
}

async fn check_queries(api: &PrometheusApi) {
    let cart = r#"{"shop.cart.items", "service.name"="cart"}"#;
    for (query, labels, value) in [
        (format!(r#"sum by ("service.name", __tmp) ({cart})"#), json!({"service.name": "cart"}), 3.0),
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
            encoded(&selector)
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
