//! Queries on parsed fields read the log blocks of release 7011a342, which have no field index.

use crate::release::Release;
use crate::upgrade::{Source, Upgrade};
use quorate_tests::http::escape;
use serde_json::json;

/// Soon after the fixture's block, which has 20 lines `ts=… level=info line=N` at each of two times.
const END_S: i64 = 1_798_369_900;

#[tokio::test]
async fn fields_are_parsed_from_a_block_without_a_field_index() {
    let upgrade = Upgrade::start(&Release::named("0.1.0-7011a342"), Source::StateDirectory).await;
    let ask = async |query: &str| {
        let range = format!("start={}&end={END_S}&step=600", END_S - 600);
        let path = format!("/loki/api/v1/query_range?query={}&{range}", escape(query));
        upgrade.request(&path).await["data"]["result"].take()
    };
    let found = ask(r#"{job="app"} | logfmt | line="7""#).await;
    assert_eq!(found[0]["values"], json!([["1798369500000000000", "ts=1798369500 level=info line=7"]]));
    let counted = ask(r#"sum by (ts) (count_over_time({job="app"} | logfmt | ts="1798369500" [20m]))"#).await;
    assert_eq!(counted[0]["metric"], json!({"ts": "1798369500"}));
    assert_eq!(counted[0]["values"].as_array().unwrap().last().unwrap()[1], "20", "{counted}");
}
