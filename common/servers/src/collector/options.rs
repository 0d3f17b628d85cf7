//! The table of a collector in a scrape job. A kind declares its keys, and `quorate-scrape` reads them.

use super::CollectorKind;
use crate::Kind;
use crate::client::ClientOptions;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The name and type of an optional key.
pub type Key = (&'static str, KeyType);

/// The type of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyType {
    /// A string. An empty one counts as absent.
    Text,
    /// A path, which starts at the directory of the configuration.
    Path,
    /// A whole number. Zero counts as absent.
    Count,
    /// Whether targets use the TLS scheme of the kind's check. By default, they do if the job has a `tls_config`.
    TlsSwitch,
}

/// The value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OptionValue {
    /// That of a [`KeyType::Text`].
    Text(String),
    /// That of a [`KeyType::Path`].
    Path(PathBuf),
    /// That of a [`KeyType::Count`].
    Count(usize),
}

/// A collector with the options that one job gives it. It holds secrets.
#[non_exhaustive]
pub struct CollectorOptions {
    /// The kind of server.
    pub kind: &'static Kind,
    /// Its collector.
    pub collector: &'static CollectorKind,
    /// The credentials, and the job's TLS options.
    pub client: ClientOptions,
    /// The value of its [`KeyType::TlsSwitch`].
    pub is_tls: bool,
    /// The other keys that are set.
    pub values: BTreeMap<&'static str, OptionValue>,
}

impl CollectorOptions {
    /// The options of an empty table; `None` if the kind has no collector.
    pub fn new(kind: &'static Kind) -> Option<CollectorOptions> {
        Some(CollectorOptions {
            kind,
            collector: kind.collector.as_ref()?,
            client: ClientOptions::default(),
            is_tls: false,
            values: BTreeMap::new(),
        })
    }

    /// The scheme of its targets' URLs, unless they are HTTP.
    pub fn scheme(&self) -> Option<&'static str> {
        match self.collector.transport {
            super::Transport::Http(_) => None,
            _ if self.is_tls => {
                let tls_scheme = self.kind.check.as_ref().and_then(|check| check.tls_schemes.first());
                Some(tls_scheme.unwrap_or(&self.kind.name))
            }
            _ => Some(self.kind.name),
        }
    }

    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        let OptionValue::Text(text) = self.values.get(key)? else { return None };
        Some(text)
    }

    pub(crate) fn path(&self, key: &str) -> Option<&Path> {
        let OptionValue::Path(path) = self.values.get(key)? else { return None };
        Some(path)
    }

    pub(crate) fn count(&self, key: &str) -> Option<usize> {
        let OptionValue::Count(count) = self.values.get(key)? else { return None };
        Some(*count)
    }
}
