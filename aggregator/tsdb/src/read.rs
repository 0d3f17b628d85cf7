//! Reading samples from the head, blocks and rollups.

pub(crate) mod change_log;
pub(crate) mod data_version;
pub(crate) mod plan;
pub(crate) mod projection;
pub(crate) mod reader;
pub(crate) mod select;
