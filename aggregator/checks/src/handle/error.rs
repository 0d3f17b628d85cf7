//! The errors of requests about checks.

use super::API_CHECKS_MAX;
use quorate_common::error::Kind;
use quorate_identity::registry::RegistryError;

/// Why a request about checks failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CheckError {
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// No service has this name.
    #[error("service `{0}` is not known")]
    NoService(String),
    /// No central check has this name.
    #[error("check `{0}` is not defined on the aggregator")]
    NoCheck(String),
    /// The name is taken.
    #[error(
        "check `{0}` already exists: choose another name, or replace it with --replace, with PUT or without `create_only`"
    )]
    Exists(String),
    /// The check is from the configuration.
    #[error("check `{0}` is defined in the aggregator's configuration or SERVICE_ENDPOINTS: change it there")]
    ReadOnly(String),
    /// The check does not wait for heartbeats.
    #[error("check `{0}` takes no heartbeats: only one with the URL `push:` does")]
    NotPush(String),
    /// Another shard waits for the check's heartbeats.
    #[error("check `{0}` runs on shard {1}: send its heartbeats to that shard's leader")]
    OtherShard(String, String),
    /// The limit on checks is reached.
    #[error("{API_CHECKS_MAX} checks were already created through the API: remove some")]
    Full,
    /// Too many concurrent reads.
    #[error("too many concurrent reads of service history: try again")]
    Busy,
    /// The aggregator is shutting down.
    #[error("the aggregator is shutting down")]
    Stopped,
    /// The registry cannot be read or written.
    #[error("failed to store the change")]
    Registry(#[from] RegistryError),
}

impl CheckError {
    /// Its class, for the status code.
    pub fn kind(&self) -> Kind {
        match self {
            CheckError::Invalid(_) => Kind::Invalid,
            CheckError::NoService(_) | CheckError::NoCheck(_) => Kind::NotFound,
            CheckError::Exists(_)
            | CheckError::ReadOnly(_)
            | CheckError::NotPush(_)
            | CheckError::OtherShard(..) => Kind::Conflict,
            CheckError::Full | CheckError::Busy => Kind::Exhausted,
            CheckError::Stopped | CheckError::Registry(_) => Kind::Unavailable,
        }
    }
}
