//! Queries on parsed fields, before and after the lines are sealed into a block with a field index.

use crate::logs::client::{Loki, SECOND_NS, now_ns};
use crate::logs::storage::start;
use quorate_tests::wait::until;
use rustix::process::Signal;

/// Counts by status, the lines of one user, and the bytes of text that the count read.
async fn results(loki: &Loki, at_ns: i64) -> (Vec<String>, Vec<String>, u64) {
    let query = r#"sum by (status) (count_over_time({job="api"} | json | __error__="" [1m]))"#;
    let data = &loki.json("query", &[("query", query), ("time", &at_ns.to_string())]).await["data"];
    let series = data["result"].as_array().unwrap().iter();
    let counts =
        series.map(|one| format!("{} {}", one["metric"]["status"], one["value"][1]).replace('"', ""));
    let lines = loki.lines(r#"{job="api"} | json | user="711""#).await;
    (counts.collect(), lines, data["stats"]["summary"]["totalBytesProcessed"].as_u64().unwrap())
}

#[tokio::test]
async fn results_are_the_same_from_the_head_a_block_and_a_backup() {
    let (mut cluster, loki) = start(&[], "").await;
    let request = |user: usize| format!(r#"{{"status":{},"user":{user}}}"#, [200, 200, 500][user % 3]);
    let odd = [r#"{"status":"\u003500","user":"\u003711"}"#, r#"{"status":500,"user":711"#, "user=711"];
    let lines: Vec<String> = (0..900).map(request).chain(odd.map(str::to_owned)).collect();
    let at_ns = now_ns() - 30 * SECOND_NS;
    loki.push_at(&[("job", "api")], at_ns - SECOND_NS, &lines).await;
    let (counts, of_user, bytes) = results(&loki, at_ns).await;
    assert_eq!(counts, ["200 600", "500 301"]);
    assert_eq!(of_user, [&request(711), odd[0], odd[1]]);
    assert!(bytes > 0);

    let sealed = (counts, of_user, 0);
    for _ in 0..36 {
        loki.push(&[("job", "filler"), ("level", "info")], &vec![" ".repeat(250_000); 4]).await;
    }
    until("the block", async || results(&loki, at_ns).await == sealed).await;

    let archive = cluster.dir().join("backup.tar");
    let archive = archive.to_str().unwrap();
    assert_eq!(cluster.run_client(&["backup", archive]).await.code, Some(0));
    cluster.aggregator.signal(Signal::TERM);
    assert!(cluster.aggregator.ended().await.success());
    assert_eq!(cluster.run_aggregator(&["restore", "--force", archive]).await.code, Some(0));
    let cluster = cluster.revive_aggregator().await;
    assert_eq!(results(&loki.at(&cluster), at_ns).await, sealed);
}
