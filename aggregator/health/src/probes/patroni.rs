//! What a Patroni member must report to have a vote: it is the leader, or Patroni would promote it.
//!
//! `/health` passes however far a replica lags. `/read-only?lag=` does not, but it also fails on a replica with the tag
//! `noloadbalance`, which can be promoted. Such a replica passes a second check instead, while it is streaming.

use quorate_common::quantity::Size;
use quorate_probe::{FailureDetail, HttpOptions, JsonCondition};

/// The default of Patroni's `maximum_lag_on_failover`.
pub(super) const LAG_DEFAULT: Size = Size::from_bytes(1 << 20);

/// JSONPaths that select something if a replica may not be promoted, and why. `nofailover` overrides the priority.
const BARS: [(&str, &str); 3] = [
    ("$[?$.role=='replica' && @.nofailover && @.nofailover!=false]", "it has the tag `nofailover`"),
    (
        "$[?$.role=='replica' && !@.nofailover && @.failover_priority<=0]",
        "its `failover_priority` is not positive",
    ),
    ("$[?$.role=='replica' && $.watchdog_failed==true]", "its watchdog has failed"),
];

/// Selects something if a replica is not streaming. Since 3.0.4, Patroni omits `replication_state` only in that case.
const NOT_STREAMING: &str =
    "$[?$.replication_state!='streaming' && ($.replication_state || $.patroni.version>='3.0.4')]";

/// Turns a check of `/health` into the check of a member, or into the one for `noloadbalance`.
pub(super) fn require_promotable(url: &mut String, http: &mut HttpOptions, lag: Size, is_fallback: bool) {
    http.json.push(JsonCondition::equals("$.state", "running"));
    let absent =
        |path: &str| JsonCondition { path: path.to_owned(), exists: Some(false), ..JsonCondition::default() };
    http.json.extend(BARS.map(|(path, _)| absent(path)));
    if is_fallback {
        http.json.push(JsonCondition::equals("$.tags.noloadbalance", "true"));
        http.json.push(absent(NOT_STREAMING));
    } else {
        *url = format!("{}/read-only?lag={}", url.trim_end_matches("/health"), lag.bytes());
    }
}

/// Rewords the error of a member's check.
pub(super) fn explain(failure: &FailureDetail, lag: Size) -> Option<String> {
    if failure.status == Some(503) {
        return Some(format!("cannot be promoted: PostgreSQL is not running, or lags by more than {lag}"));
    }
    let (_, why) = BARS.iter().find(|(path, _)| failure.json_path.as_deref() == Some(path))?;
    Some(format!("cannot be promoted: {why}"))
}
