//! Superseded paths and types, for programs written against a release. New code does not use them.

#![allow(missing_docs, reason = "each item is documented under its current name")]

pub(crate) mod extended;
mod name_fields;

pub use crate::atomic_file as durable;
pub use crate::compress as pack;
pub use crate::sample_counts as tally;
pub use crate::systemd as notify;
pub(crate) mod telemetry_aliases {
    pub use crate::telemetry::LogLevelHandle as Telling;
}
pub use crate::host_stats as vital;
pub(crate) mod archive_aliases {
    pub use crate::archive::ArchiveSink as Take;
}
pub(crate) mod clock_slewed_aliases {
    pub use crate::clock::slewed::SlewEvent as Turn;
}
