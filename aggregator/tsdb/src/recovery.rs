//! Opening a store: WAL replay, and what is done with damaged files.

pub(crate) mod open;
pub(crate) mod quarantine;
pub(crate) mod replay;
pub(crate) mod salvage;
