//! High availability and sharding.

pub(crate) mod checkpoint;
pub(crate) mod leader;
pub(crate) mod shards;
