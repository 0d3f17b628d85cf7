//! What runs in front of the gRPC services: the listener, authorization and per-call limits.

pub mod auth;
pub mod call_limits;
pub mod denial_audit;
pub mod listener;
pub(crate) mod read_timeout;
pub mod unsent_replies;
