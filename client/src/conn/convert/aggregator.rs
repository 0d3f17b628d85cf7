//! Converts the aggregator's status response.

use super::{all, stamp};
use crate::view;
use quorate_proto::v1;

impl From<v1::GetStatusResponse> for view::Aggregator {
    fn from(message: v1::GetStatusResponse) -> Self {
        view::Aggregator {
            name: message.name,
            version: message.version,
            started: stamp(message.started),
            timestamp: stamp(message.timestamp),
            resident_bytes: message.resident_bytes,
            configuration: message.configuration.map(Into::into),
            certificates: all(message.certificates),
            listeners: all(message.doors),
            limits: all(message.limits),
            refused: message.refused.into_iter().collect(),
            newer_agents: message.newer_agents,
            clock_ahead_ms: message.clock_ahead_ms,
            history: message.history.map(Into::into),
            lease: message.lease.map(Into::into),
            shards: all(message.shards),
        }
    }
}

impl From<v1::Lease> for view::Lease {
    fn from(v1::Lease { leader, term, is_held, standbys }: v1::Lease) -> Self {
        let standby = |v1::Standby { name, is_ready }| view::Standby { name, is_ready };
        view::Lease { leader, term, is_held, standbys: standbys.into_iter().map(standby).collect() }
    }
}

impl From<v1::ShardStatus> for view::ShardStatus {
    fn from(message: v1::ShardStatus) -> Self {
        let v1::ShardStatus { name, is_local, addresses, clusters, unreachable, config_differs } = message;
        view::ShardStatus { name, is_local, addresses, clusters, unreachable, config_differs }
    }
}

impl From<v1::StoredHistory> for view::StoredHistory {
    fn from(message: v1::StoredHistory) -> Self {
        let v1::StoredHistory { files, bytes, verified, damaged, quarantined, is_failing } = message;
        let corrupt = |v1::SpoiltFile { name, bytes }| view::CorruptFile { name, bytes };
        let damaged = damaged.into_iter().map(corrupt).collect();
        let quarantined = quarantined.into_iter().map(corrupt).collect();
        view::StoredHistory { files, bytes, verified, damaged, quarantined, is_failing }
    }
}

impl From<v1::Configuration> for view::Configuration {
    fn from(message: v1::Configuration) -> Self {
        let reload = |last: v1::Reload| view::Reload { at: stamp(last.at), ok: last.ok, text: last.text };
        view::Configuration {
            revision: message.revision,
            since: stamp(message.since),
            files: message.files,
            last_reload: message.last_reload.map(reload),
            needs_restart: message.needs_restart,
        }
    }
}

impl From<v1::Certificate> for view::Certificate {
    fn from(message: v1::Certificate) -> Self {
        let (not_before, not_after) = (stamp(message.not_before), stamp(message.not_after));
        view::Certificate { subject: message.subject, not_before, not_after }
    }
}

impl From<v1::Door> for view::Listener {
    fn from(message: v1::Door) -> Self {
        view::Listener {
            name: message.name,
            address: message.address,
            open: message.open,
            accepted: message.accepted,
            handshakes: message.handshakes,
            accept_errors: message.accept_errors,
        }
    }
}

impl From<v1::Limit> for view::Limit {
    fn from(message: v1::Limit) -> Self {
        view::Limit { key: message.key, value: message.value, hits: message.bitten, reason: message.reason }
    }
}
