//! The `[receiver]` section of the agent's configuration.

use quorate_common::quantity::{Period, Size};
use quorate_component::{COMPONENTS_MAX, ReportError, TTL_RANGE, check_component_name};
use std::net::{Ipv4Addr, SocketAddr};

/// A loopback listener for OTLP metrics and component reports.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ReceiverConfig {
    /// Whether the agent listens. Every local user and program can then send metrics and reports.
    pub enabled: bool,
    /// Loopback addresses. Each one serves OTLP/HTTP, OTLP/gRPC and component reports.
    pub listen: Vec<SocketAddr>,
    /// Components that must report on this node. One that has not reported within `component_ttl` is unhealthy.
    pub expected_components: Vec<String>,
    /// How long a component's report is valid, unless it has its own `ttl`.
    pub component_ttl: Period,
    /// How long after its last sample a pushed series is marked stale; at most `5m`.
    pub stale_after: Period,
    /// Maximum number of pushed series, at about 2 KiB of memory each. They also count towards the aggregator's quota for application series.
    pub series_max: u32,
    /// Maximum size of a request body, before and after decompression.
    pub body_size_max: Size,
    /// OTLP resource attributes that become labels of every series, such as `container.name`. Others become labels only where series would collide.
    pub promote_resource_attributes: Vec<String>,
}

impl Default for ReceiverConfig {
    fn default() -> ReceiverConfig {
        ReceiverConfig {
            enabled: false,
            listen: [4317, 4318].map(|port| (Ipv4Addr::LOCALHOST, port).into()).into(),
            expected_components: Vec::new(),
            component_ttl: Period::from_secs(90),
            stale_after: Period::from_secs(300),
            series_max: 20_000,
            body_size_max: Size::from_bytes(8 << 20),
            promote_resource_attributes: Vec::new(),
        }
    }
}

/// Why the section is invalid.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum ConfigError {
    #[error(
        "`receiver.listen`: {0} is not a loopback address, and the receiver has no authentication: use 127.0.0.1 or \
         [::1], and run an agent on each host that sends"
    )]
    NotLoopback(SocketAddr),
    #[error("`receiver.listen` needs one or more different addresses, each with a port other than 0")]
    Addresses,
    #[error("`receiver.{0}` must be {1}")]
    Range(&'static str, &'static str),
    #[error("`receiver.expected_components` has an invalid name")]
    Component(#[source] ReportError),
    #[error(
        "`receiver.expected_components` is set, but components cannot report: set `receiver.enabled = true`"
    )]
    Disabled,
}

impl ReceiverConfig {
    /// Validates the section.
    ///
    /// # Errors
    /// The first invalid value.
    pub fn check(&self) -> Result<(), ConfigError> {
        if let Some(address) = self.listen.iter().find(|address| !address.ip().is_loopback()) {
            return Err(ConfigError::NotLoopback(*address));
        }

        let is_wrong =
            |(at, address): (usize, &SocketAddr)| address.port() == 0 || self.listen[..at].contains(address);
        let lacks_address = self.enabled && self.listen.is_empty();
        if lacks_address || self.listen.iter().enumerate().any(is_wrong) {
            return Err(ConfigError::Addresses);
        }
        if !self.enabled && !self.expected_components.is_empty() {
            return Err(ConfigError::Disabled);
        }

        let names = &self.expected_components;
        names.iter().try_for_each(|name| check_component_name(name)).map_err(ConfigError::Component)?;

        let ranges = [
            (names.len() <= COMPONENTS_MAX, "expected_components", "at most 256 names"),
            (TTL_RANGE.contains(&self.component_ttl.duration()), "component_ttl", "from 1s to 35d"),
            // Queries look back five minutes, so a later marker would have no effect.
            ((1_000..=300_000).contains(&self.stale_after.as_millis()), "stale_after", "from 1s to 5m"),
            (self.series_max > 0, "series_max", "at least 1"),
            (
                (1 << 10..=64 << 20).contains(&self.body_size_max.bytes()),
                "body_size_max",
                "from 1KiB to 64MiB",
            ),
        ];

        let wrong = ranges.into_iter().find(|(is_valid, ..)| !is_valid);
        wrong.map_or(Ok(()), |(_, key, range)| Err(ConfigError::Range(key, range)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_key() {
        let check = |json: &str| {
            serde_json::from_str::<ReceiverConfig>(json).unwrap().check().map_err(|it| it.to_string())
        };
        assert_eq!(check(r#"{"enabled":true,"listen":["[::1]:1","127.0.0.2:1"]}"#), Ok(()));
        for (json, expect) in [
            (r#"{"listen":["0.0.0.0:4318"]}"#, "0.0.0.0:4318 is not a loopback address"),
            (r#"{"listen":["[::]:4318"]}"#, "[::]:4318 is not a loopback address"),
            (r#"{"listen":["127.0.0.1:0"]}"#, "a port other than 0"),
            (r#"{"listen":["127.0.0.1:1","127.0.0.1:1"]}"#, "different addresses"),
            (r#"{"enabled":true,"listen":[]}"#, "one or more"),
            (r#"{"expected_components":["db"]}"#, "set `receiver.enabled = true`"),
            (r#"{"enabled":true,"expected_components":["agent"]}"#, "invalid name"),
            (r#"{"stale_after":"6m"}"#, "`receiver.stale_after` must be from 1s to 5m"),
        ] {
            assert!(check(json).unwrap_err().contains(expect), "{json}");
        }
    }
}
