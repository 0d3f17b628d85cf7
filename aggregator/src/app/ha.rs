//! High availability and sharding.

pub(crate) mod checkpoint;
mod intermediates;
pub(crate) mod leader;
pub(crate) mod shards;
