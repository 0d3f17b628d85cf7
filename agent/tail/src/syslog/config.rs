//! The `[logs.syslog]` section of the agent's configuration.

use crate::settings::labels;
use crate::time::TimeParser;
use quorate_common::model::label::Labels;
use quorate_logs::Gap;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

/// A listener for syslog messages.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SyslogConfig {
    /// Whether the agent listens. Syslog has no authentication: every host that reaches the port can send lines.
    pub enabled: bool,
    /// Addresses, each for both UDP and TCP. `0.0.0.0:1514` accepts other hosts.
    pub listen: Vec<SocketAddr>,
    /// The `job` label.
    pub name: String,
    /// The zone of times that have no offset. If empty, the host's.
    pub time_zone: String,
    /// Whether a line has the time in its message. If not, it has the time of arrival.
    pub use_sender_time: bool,
    /// More stream labels.
    pub labels: BTreeMap<String, String>,
}

impl Default for SyslogConfig {
    fn default() -> SyslogConfig {
        SyslogConfig {
            enabled: false,
            listen: vec![(Ipv4Addr::LOCALHOST, 1514).into()],
            name: "syslog".to_owned(),
            time_zone: String::new(),
            use_sender_time: true,
            labels: BTreeMap::new(),
        }
    }
}

pub(crate) struct SyslogSettings {
    pub name: String,
    pub listen: Vec<SocketAddr>,
    pub time: TimeParser,
    pub uses_sender_time: bool,
    pub labels: Labels,
}

impl SyslogSettings {
    /// A gap that ends now. Its empty labels keep queries for files, units and containers from warning about it.
    pub(crate) fn gap(&self, cause: &str, detail: &str) -> Gap {
        let labels =
            ["filename", "unit", "container"].map(|name| (name, "")).into_iter().chain(self.labels.iter());
        let stream = labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Gap { cause: cause.to_owned(), detail: detail.to_owned(), stream, to_ns: i64::MAX, ..Gap::default() }
    }

    pub(crate) fn new(config: &SyslogConfig) -> Result<SyslogSettings, String> {
        if config.listen.is_empty() || config.listen.iter().any(|address| address.port() == 0) {
            return Err(
                "`listen` needs an address with a port other than 0, such as \"0.0.0.0:1514\"".to_owned()
            );
        }

        let overlaps = |any: &&SocketAddr| {
            let is_covered =
                |other: &&SocketAddr| other.port() == any.port() && (any.is_ipv6() || other.is_ipv4());
            any.ip().is_unspecified() && config.listen.iter().filter(is_covered).count() > 1
        };
        if let Some(any) = config.listen.iter().find(overlaps) {
            return Err(format!(
                "`listen`: {any} includes the other addresses with that port, and `[::]` includes IPv4: remove them"
            ));
        }

        Ok(SyslogSettings {
            name: config.name.clone(),
            listen: config.listen.clone(),
            time: TimeParser::new("auto", &config.time_zone)?,
            uses_sender_time: config.use_sender_time,
            labels: labels(&config.name, &config.labels)?,
        })
    }
}
