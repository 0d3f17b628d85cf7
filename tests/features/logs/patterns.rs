//! Log patterns over REST, gRPC and Loki's API.

use crate::logs::client::{Loki, SECOND_NS, now_ns, start};
use quorate_proto::v1;
use quorate_proto::v1::log_pattern_service_client::LogPatternServiceClient;
use quorate_tests::http::{self, Answer, form};
use serde_json::{Value, json};

const SHOP: &str = r#"{job="shop"}"#;
const REFUSED: &str = r#"level=error msg="connection refused" peer=<_>"#;

/// Stores a line at each of these ages in seconds, with the age in place of `#`.
async fn push(loki: &Loki, now_s: i64, line: &str, ages: impl Iterator<Item = i64>) {
    let entry =
        |age: i64| json!([((now_s - age) * SECOND_NS).to_string(), line.replace('#', &age.to_string())]);
    let values: Value = ages.map(entry).collect();
    let answer = loki.push_json(&json!({"streams": [{"stream": {"job": "shop"}, "values": values}]})).await;
    assert_eq!(answer.status, 204, "{}", answer.body);
}

async fn rest(loki: &Loki, params: &[(&str, &str)]) -> Answer {
    http::get(&loki.address, &format!("/api/v1/logs/patterns?{}", form(params)), &loki.token).await
}

async fn trends(loki: &Loki, query: &str) -> Value {
    let found = rest(loki, &[("query", query)]).await.json();
    let patterns = found["data"]["patterns"].as_array().unwrap_or_else(|| panic!("{found}"));
    patterns.iter().map(|one| json!([one["trend"], one["level"], one["count"], one["pattern"]])).collect()
}

#[tokio::test]
async fn finds_the_new_error_in_a_young_stream() {
    let (cluster, operator) = start().await;
    let (loki, now_s) = (Loki::new(&cluster, v1::Role::Viewer).await, now_ns() / SECOND_NS);
    push(&operator, now_s, r#"level=info msg="order placed" id=#"#, (1..1200).step_by(2)).await;
    push(&operator, now_s, r#"level=warn msg="query slow" ms=#"#, (150..1200).step_by(30).chain(1..101))
        .await;
    push(&operator, now_s, r#"level=error msg="connection refused" peer=db-#"#, (1..120).step_by(10)).await;

    let expect = json!([
        ["new", "error", 12, REFUSED],
        ["surging", "warn", 135, r#"level=warn msg="query slow" ms=<_>"#],
        ["steady", "info", 600, r#"level=info msg="order placed" id=<_>"#],
    ]);
    assert_eq!(trends(&loki, SHOP).await, expect);
    let filtered = format!("{SHOP} |> `{REFUSED}`");
    assert_eq!(loki.lines(&filtered).await.len(), 12);
    assert_eq!(trends(&loki, &filtered).await, json!([expect[0]]));

    let mut request = v1::ListLogPatternsRequest::default();
    (request.query, request.limit) = (SHOP.to_owned(), 1);
    let mut client = LogPatternServiceClient::new(cluster.channel.clone());
    let listed = client.list_log_patterns(request).await.unwrap().into_inner();
    let counts = &listed.patterns[0].counts;
    assert_eq!((listed.omitted, counts.len(), counts[50..].iter().sum::<u64>()), (2, 60, 12));

    let found = loki.json("patterns", &[("query", SHOP), ("step", "60"), ("limit", "1")]).await;
    let samples: Vec<(i64, u64)> = serde_json::from_value(found["data"][0]["samples"].clone()).unwrap();
    assert!(
        samples.iter().all(|(at_s, _)| at_s % 60 == 0 && (now_s - 1260..now_s).contains(at_s)),
        "{found}"
    );
    assert_eq!(samples.iter().map(|(_, count)| count).sum::<u64>(), 600);
    assert_eq!(found["data"][0]["level"], "info");
    assert_eq!(found["warnings"], json!(["2 rarer patterns are left out: raise `limit`"]));

    let all_time = rest(&loki, &[("query", SHOP), ("from", "0"), ("to", "9000000000")]).await;
    assert_eq!(all_time.json()["data"]["patterns"].as_array().map(Vec::len), Some(3), "{}", all_time.body);
    for (params, text) in [
        (&[("query", r#"rate({job="shop"}[1m])"#)][..], "only a log query has patterns"),
        (&[("query", "{job=")][..], "parse error"),
        (&[("query", SHOP), ("from", "9000000000")][..], "must not be after `to`"),
        (&[("query", SHOP), ("limit", "1001")][..], "between 1 and 1000"),
    ] {
        let answer = rest(&loki, params).await;
        assert!(answer.status == 400 && answer.body.contains(text), "{answer:?}");
    }
}
