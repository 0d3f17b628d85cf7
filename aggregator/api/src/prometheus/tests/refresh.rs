//! Refreshes of a range query, which use the result cache.

use super::world::{BEGIN_S, Client, NOW_S, api, store};
use quorate_common::model::label::Labels;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::WallTime;
use quorate_limits::Limits;
use quorate_query::cache::results::step_counts;
use quorate_tsdb::{Append, Sample, UnframedSample};
use std::sync::Arc;

#[tokio::test]
async fn refresh_shows_late_samples_and_deletions() {
    let store = Arc::new(store());
    let client = Client(api(store.clone(), Limits::default()).router());
    let count_series = async |shift_s: i64| {
        let (start, end) = (BEGIN_S + shift_s, NOW_S + shift_s);
        let path = format!("/api/v1/query_range?query=node_load1&start={start}&end={end}&step=10");
        let cached = client.data(&path).await;
        assert_eq!(cached, client.data(&format!("{path}&nocache=1")).await);
        cached["result"].as_array().unwrap().len()
    };
    assert_eq!((count_series(0).await, count_series(10).await), (2, 2));
    assert!(step_counts().any(|(result, steps)| result == "hit" && steps >= 59));

    let spec = quorate_tsdb::owner::series("node_load1".into(), Labels::new([("job", "late")]).unwrap());
    let sample = Sample { at: WallTime((BEGIN_S + 100) * 1_000_000_000), value: 1.0 };
    store.put(
        NodeId(-1),
        SeriesClass::Other,
        &[UnframedSample { id: store.intern(NodeId(-1), &spec), sample }],
    );
    assert_eq!(count_series(20).await, 3);
    store.forget(NodeId(2));
    assert_eq!(count_series(30).await, 2);
}
