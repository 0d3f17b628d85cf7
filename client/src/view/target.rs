//! Scrape targets.

use super::Stamp;
use super::wire::{Nullable, views};
use quorate_proto::v1;
use std::collections::BTreeMap;

views! {
    /// Targets, failing ones first.
    struct TargetList from v1::ListTargetsResponse {
        targets: Vec<Target>,
        left_out: u64,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        unreachable_shards: Vec<String>,
    }

    /// A scraped endpoint, or a node's agent. Only labels are omitted, so that the other CSV columns keep their place.
    struct Target from v1::Target {
        job: String,
        node: Nullable<String>,
        url: String,
        state: String,
        last_error: Nullable<String>,
        last_scrape: Nullable<Stamp>,
        scrape_seconds: Nullable<f64>,
        interval: String,
        timeout: String,
        scraper: Nullable<String>,
        shard: Nullable<String>,
        labels: BTreeMap<String, String>,
        discovered_labels: BTreeMap<String, String>,
    }
}
