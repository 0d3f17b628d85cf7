//! Change events: users' own, and those of edits and reloads.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::request;
use quorate_tests::programs;
use quorate_tests::sink::{Sink, Turn, always};
use serde_json::{Value, json};

const ADD: &str = "POST /api/v1/changes";
const LIST: &str = "GET /api/v1/changes";

#[tokio::test]
async fn events_are_validated_stay_text_and_hold_no_secrets() {
    let web = Sink::web(None, always(Turn::status(200))).await;
    let url = |version: u32| format!("http://{}/v{version}?token=hunter{version}", web.address);
    let config = |version| {
        format!("[[check]]\nname = 'shop'\nurl = '{}'\nbearer_token = 'hunter{version}'\n", url(version))
    };
    let cluster = Cluster::configured(programs!(), &[], Some(&config(1))).await;
    let token = cluster.http_token("robot", v1::Role::Admin).await.token;
    let send = async |line: &str, body: &str| request(&cluster.ports.http, &token, line, body).await;

    for (body, problem) in [
        (json!({"text": " \n"}), "is empty"),
        (json!({"text": "é".repeat(1001)}), "longer than 1000 characters"),
        (json!({"text": "x", "node": "n".repeat(257)}), "longer than 256 characters"),
        (json!({"text": "x", "kind": "Big Deploy"}), "must be one word"),
        (json!({"text": "x", "time": "2200-01-01T00:00:00Z"}), "between 1970 and now"),
        (json!({"text": "x", "time": "soon"}), "time: "),
        (json!({"text": "x", "host": "n1"}), "host"),
    ] {
        let answer = send(ADD, &body.to_string()).await;
        assert!(answer.status == 400 && answer.body.contains(problem), "{body}: {answer:?}");
    }
    for (query, problem) in [("limit=5001", "limit 5000"), ("from=20&to=10", "after its end")] {
        let answer = send(&format!("{LIST}?{query}"), "").await;
        assert!(answer.status == 400 && answer.body.contains(problem), "{query}: {answer:?}");
    }
    assert_eq!(send(LIST, "").await.json()["data"]["events"], json!([]));

    let body = json!({"text": "<b>2.4</b> '); --\nnext\u{0}\u{1b}[2J", "node": "a'b"});
    let stored = r"<b>2.4</b> '); -- next\u{0}\u{1b}[2J";
    let added = send(ADD, &body.to_string()).await.json();
    let event = &added["data"];
    assert!(event["text"] == stored && event["user"] == "token:robot", "{added}");
    assert!(added["warnings"][0].as_str().unwrap().starts_with("no node is named `a'b`"), "{added}");
    assert_eq!(send(&format!("{LIST}?node=a%27b"), "").await.json()["data"]["events"], json!([event]));
    assert!(cluster.cli("events").await.contains(stored));
    let delete = format!("DELETE /api/v1/changes/{}", event["id"].as_str().unwrap());
    assert_eq!([send(&delete, "").await.status, send(&delete, "").await.status], [200, 404]);

    cluster.cli(&format!("services add api {}", url(2))).await;
    cluster.cli(&format!("services add api {} --replace", url(3))).await;
    cluster.configure(&config(4));
    assert_eq!(send("POST /-/reload", "").await.status, 200);
    let listed = send(LIST, "").await;
    let line =
        |it: &Value| ["kind", "service", "user", "text"].map(|key| it[key].as_str().unwrap()).join("|");
    let mut lines: Vec<String> =
        listed.json()["data"]["events"].as_array().unwrap().iter().map(line).collect();
    lines.sort();
    let expected = [
        "config|api|admin|check api was created",
        "config|api|admin|check api was edited",
        "config|shop||check shop was changed by a reload",
        "config|||the aggregator reloaded its configuration, with changes in check",
    ];
    assert_eq!(lines, expected);
    assert!(!listed.body.contains("hunter"), "{}", listed.body);
}
