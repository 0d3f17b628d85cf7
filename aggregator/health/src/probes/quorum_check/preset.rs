//! The value of `preset`.

use quorate_probe::adapter::Adapter;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::sync::LazyLock;

/// A kind of service, by the name of its adapter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Preset(&'static str);

impl Preset {
    pub(super) fn kind(self) -> &'static str {
        self.0
    }

    pub(super) fn adapter(self) -> Option<&'static Adapter> {
        Adapter::named(self.0)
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
        let adapter =
            Adapter::named(&text).ok_or_else(|| serde::de::Error::unknown_variant(&text, &KINDS))?;
        Ok(Preset(adapter.kind))
    }
}
