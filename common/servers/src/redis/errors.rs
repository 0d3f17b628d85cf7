//! How Redis and its drivers word their errors. Some drivers remove the code from the start of a reply.

use crate::errors::Errors;
use crate::errors::Fault::{self, ConnectionLimit, Rejected, State, Unreachable};

pub(super) const ERRORS: Errors = Errors {
    drivers: r"(\b|io|p)redis(\b|conn|command|timeout|exception)|jedis|lettuce|valkey",
    classes: CLASSES,
};

#[rustfmt::skip]
const CLASSES: &[(Fault, &str, &str)] = &[
    (State, "memory limit (maxmemory) reached", r"when used memory"),
    (Rejected, "login rejected",
        r"\bnoauth\b|\bwrongpass\b|invalid username-password pair|err invalid password
        without any password configured|but no password is set|running in protected mode
        authentication required\."),
    (Rejected, "privilege missing", r"\bnoperm\b|no permissions to (run|access)"),
    (ConnectionLimit, "connection limit reached", r"max number of clients"),
    (State, "writes refused by a read-only replica", r"against a read only|on readonly replica"),
    (State, "writes refused because saving to disk fails",
        r"\bmisconf\b|configured to save rdb snapshots|errors writing to the aof"),
    (State, "writes refused for too few replicas", r"not enough good (replicas|slaves)"),
    (Rejected, "blocked by a script", r"is busy running a|slow script detected"),
    (State, "data still loading", r"is loading the dataset"),
    (State, "primary or cluster down",
        r"\b(masterdown|clusterdown)\b|link with master is down|no master found for"),
    (Rejected, "key of the wrong type",
        r"holding the wrong kind of value|value is not an integer or out of range"),
    (Rejected, "unknown command or script", r"(err|responseerror:) unknown command|no matching script"),
    (Rejected, "output buffer limit reached", r"overcoming of output buffer limits"),
    (Unreachable, "connection lost",
        r"max retries per request|socket closed unexpectedly|stream isn't writeable"),
];
