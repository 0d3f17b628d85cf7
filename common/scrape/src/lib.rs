//! Scrapes Prometheus, OpenMetrics and JSON endpoints, PostgreSQL, Redis and nginx, on an agent or on the aggregator.
//!
//! ```text
//!   config ─► scraper ─► pool (one per job) ─► scrape loop (one per target) ─► exposition ─► appender
//!                         └ discovery, relabel  └ report: the target's state, for /api/v1/targets
//! ```

mod churn;
mod client;
mod collector;
mod config;
mod discovery;
mod drop_counters;
mod error;
mod exposition;
pub mod histogram;
mod json;
mod packed;
mod pool;
mod problems;
mod protobuf;
mod relabel;
pub mod report;
mod scrape_loop;
mod scraper;
mod target;
mod target_set;
pub mod textfile;
mod timestamps;

#[doc(hidden)]
pub use config::JobTable as Node;
pub use config::{Config, JobTable, Jobs};
pub use packed::{PackableSeries, PackedAppender, PackedSink};
pub use scraper::{Destination, Scraper};
pub use timestamps::TimestampedSink;

/// The parsers on their own, for fuzzing.
#[doc(hidden)]
pub mod parsers {
    pub use crate::discovery::parse_target_file;
    pub use crate::exposition::{Format, parse};
    pub use crate::json::map_json;
    pub use crate::protobuf::protobuf_to_text;
}
