//! The paths and type names of release 0.1.0, for programs written against it. New code does not use them.

#![allow(missing_docs, reason = "each item is documented under its current name")]

pub(crate) mod configuration;

pub mod answer {
    pub use crate::requests::{RequestHandler as Answerer, *};
}
pub(crate) mod encode_aliases {
    pub use crate::encode::{TickBuilder as Cutter, TickSequence as Stretch};
}
pub(crate) mod doctor_aliases {
    pub use crate::doctor::CheckedConfig as Examined;
}
pub(crate) mod identity_aliases {
    pub use crate::identity::ValidityPeriod as Life;
}
pub(crate) mod sample_aliases {
    pub use crate::sample::CommandError as AskError;
}
pub(crate) mod send_aliases {
    pub use crate::send::SendStatus as Standing;
}
pub(crate) mod session_aliases {
    pub use crate::session::{AgentInfo as Introduction, HeldFrames as Holding};
}
pub(crate) mod skew_aliases {
    pub use crate::skew::SkewHint as Doubt;
}
pub(crate) mod spool_aliases {
    pub use crate::spool::{SpoolSummary as Shown, SpoolWorker as Keeper};
}
