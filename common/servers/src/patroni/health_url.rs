//! What a Patroni member must report to have a vote: it is the leader, or Patroni would promote it.
//!
//! `/health` passes however far a replica lags. `/read-only?lag=` does not, but it also fails on a replica with the tag
//! `noloadbalance`, which can be promoted. Such a replica passes a second check instead, while it is streaming.

use crate::adapter::{Conditions, HealthUrl, LagLimit};
use quorate_common::quantity::Size;

pub(super) const HEALTH_URL: HealthUrl = HealthUrl {
    path: "/health",
    conditions: Conditions {
        json_equals: &[("$.state", "running")],
        json_absent: &[NO_FAILOVER, NO_PRIORITY, FAILED_WATCHDOG],
        ..Conditions::NONE
    },
    // It passes on the member that holds the leader lock.
    leader_path: Some("/primary"),
    lag_limit: Some(LagLimit {
        default: Size::from_bytes(1 << 20),
        path: "/read-only?lag=",
        fallback: Conditions {
            json_equals: &[("$.tags.noloadbalance", "true")],
            json_absent: &[NOT_STREAMING],
            ..Conditions::NONE
        },
        explain,
    }),
};

// These select something if a replica may not be promoted. `nofailover` overrides the priority.
const NO_FAILOVER: &str = "$[?$.role=='replica' && @.nofailover && @.nofailover!=false]";
const NO_PRIORITY: &str = "$[?$.role=='replica' && !@.nofailover && @.failover_priority<=0]";
const FAILED_WATCHDOG: &str = "$[?$.role=='replica' && $.watchdog_failed==true]";

/// Selects something if a replica is not streaming. Since 3.0.4, Patroni omits `replication_state` only in that case.
const NOT_STREAMING: &str =
    "$[?$.replication_state!='streaming' && ($.replication_state || $.patroni.version>='3.0.4')]";

fn explain(status: Option<u16>, json_path: Option<&str>, lag: Size) -> Option<String> {
    if status == Some(503) {
        return Some(format!("cannot be promoted: PostgreSQL is not running, or lags by more than {lag}"));
    }

    let why = match json_path? {
        NO_FAILOVER => "it has the tag `nofailover`",
        NO_PRIORITY => "its `failover_priority` is not positive",
        FAILED_WATCHDOG => "its watchdog has failed",
        _ => return None,
    };
    Some(format!("cannot be promoted: {why}"))
}
