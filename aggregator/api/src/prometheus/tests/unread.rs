//! Responses when the store has read errors.

use super::world::{Client, api};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_limits::Limits;
use quorate_tsdb::{Bucket, Resolution, Sample, Select, SeriesId};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A store that returns nothing and counts a read error on each lookup.
#[derive(Default)]
struct Failing(AtomicU64);

impl Select for Failing {
    fn find(&self, _: NodeId, _: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Vec::new()
    }

    fn samples(&self, _: NodeId, _: &[SeriesId], _: WallTime, _: WallTime) -> Vec<Vec<Sample>> {
        Vec::new()
    }

    fn rolled(&self, _: NodeId, _: &[SeriesId], _: Resolution, _: WallTime, _: WallTime) -> Vec<Vec<Bucket>> {
        Vec::new()
    }

    fn unread(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[tokio::test]
async fn warns_about_read_errors() {
    let client = Client(api(Arc::new(Failing::default()), Limits::default()).router());
    for (path, is_warned) in [("query?query=x", true), ("labels", true), ("query?query=1", false)] {
        let (_, answer) = client.get(&format!("/api/v1/{path}")).await;
        let warning = answer["warnings"][0].as_str().unwrap_or_default();
        assert_eq!(warning.starts_with("some stored data could not be read"), is_warned, "{path}: {answer}");
    }
}
