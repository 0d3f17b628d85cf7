//! Refreshes of a metric query, which use the result cache.

use crate::logs::client::{SECOND_NS, now_ns};
use crate::logs::storage::start;

#[tokio::test]
async fn refresh_reads_only_new_steps_and_late_lines() {
    let (_cluster, loki) = start(&[], "").await;
    let begin_s = now_ns() / SECOND_NS - 1_000;
    let push = async |at_s: i64| {
        let lines = [format!("line {at_s}")];
        loki.push_at(&[("job", "api")], (begin_s + at_s) * SECOND_NS, &lines).await;
    };
    // The steps with a value, and whether lines were read.
    let refresh = async |shift_s: i64| {
        let [from, to] = [0, 600].map(|at_s| (begin_s + shift_s + at_s).to_string());
        let query = r#"count_over_time({job="api"} |= "line" [20s])"#;
        let fields = [("query", query), ("start", from.as_str()), ("end", to.as_str()), ("step", "10")];
        let data = &loki.json("query_range", &fields).await["data"];
        let points = data["result"][0]["values"].as_array().unwrap().iter();
        let steps: Vec<i64> = points.map(|point| point[0].as_i64().unwrap() - begin_s).collect();
        (steps, data["stats"]["summary"]["totalLinesProcessed"] != 0)
    };
    push(305).await;
    assert_eq!(refresh(0).await, (vec![310, 320], true));
    assert_eq!(refresh(10).await, (vec![310, 320], false));
    push(105).await;
    assert_eq!(refresh(20).await, (vec![110, 120, 310, 320], true));
}
