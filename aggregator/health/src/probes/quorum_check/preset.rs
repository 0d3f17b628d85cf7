//! The value of `preset`.

use quorate_probe::adapter::Adapter;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::sync::LazyLock;

/// A kind of service. The named ones also have a health URL, for members whose views cannot be read: behind an older
/// agent or a plain `agent_check`, or at etcd's port for metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Preset {
    /// `/health` reads through Raft, so it passes only on a member that is part of a quorum.
    Etcd,
    /// `/primary` passes on the member that holds the leader lock.
    Patroni,
    /// `/v1/status/leader` returns the leader's address, or an empty string. It needs no ACL token.
    Consul,
    Other(&'static str),
}

impl Preset {
    pub(super) fn kind(self) -> &'static str {
        match self {
            Preset::Etcd => "etcd",
            Preset::Patroni => "patroni",
            Preset::Consul => "consul",
            Preset::Other(kind) => kind,
        }
    }

    pub(super) fn adapter(self) -> Option<&'static Adapter> {
        Adapter::named(self.kind())
    }
}

impl Serialize for Preset {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.kind())
    }
}

impl<'de> Deserialize<'de> for Preset {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Preset, D::Error> {
        static KINDS: LazyLock<Vec<&str>> =
            LazyLock::new(|| Adapter::all().map(|adapter| adapter.kind).collect());
        let text = String::deserialize(deserializer)?;
        let kind =
            Adapter::named(&text).ok_or_else(|| serde::de::Error::unknown_variant(&text, &KINDS))?.kind;
        let named =
            [Preset::Etcd, Preset::Patroni, Preset::Consul].into_iter().find(|preset| preset.kind() == kind);
        Ok(named.unwrap_or(Preset::Other(kind)))
    }
}
