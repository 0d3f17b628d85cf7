//! Background jobs that publish state: to files, to Redis, and into the aggregator's own history.

pub mod redis_keys;
pub mod state_files;
