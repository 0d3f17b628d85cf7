//! Measurements that the benchmarks run at full size, and the tests in `tests/failures/load.rs` run briefly.

pub mod agent;
pub mod burner;
pub mod crowd;
pub mod fleet;
pub mod ingest;
pub mod load;
pub mod meter;
pub mod node;
pub mod peer;
pub mod record;
pub mod replay;
pub mod server;
pub mod wire;
pub mod year;
