//! The keys of a `[[check]]` that [`Check`](crate::Check) does not have.

use crate::options::is_default;
use crate::restart::RestartOptions;
use quorate_common::quantity::Period;
use quorate_fetch::{Authorization, BasicAuth, Header, HttpConfig, SecretText};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The options of a check's HTTP client, the schedule of a push check, and the unit to restart.
/// Defaults are not serialised.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct AddedCheck {
    /// When the job of a push check starts, as in a crontab, instead of `interval`.
    #[serde(skip_serializing_if = "is_default")]
    pub schedule: Option<String>,
    /// The time zone of `schedule`, such as `Europe/Berlin`. Defaults to UTC.
    #[serde(skip_serializing_if = "is_default")]
    pub time_zone: Option<String>,
    /// How long that job may run before its heartbeat is due.
    #[serde(skip_serializing_if = "is_default")]
    pub run_time: Option<Period>,
    /// The systemd unit to restart while the check fails. Only in an agent's own configuration.
    #[serde(skip_serializing_if = "is_default")]
    pub restart: Option<RestartOptions>,
    #[serde(deserialize_with = "quorate_fetch::shape::basic_auth", skip_serializing_if = "is_default")]
    basic_auth: Option<BasicAuth>,
    #[serde(deserialize_with = "quorate_fetch::shape::authorization", skip_serializing_if = "is_default")]
    authorization: Option<Authorization>,
    #[serde(deserialize_with = "quorate_fetch::shape::http_headers", skip_serializing_if = "is_default")]
    http_headers: BTreeMap<String, Header>,
    #[serde(skip_serializing_if = "is_default")]
    proxy_url: SecretText,
    #[serde(skip_serializing_if = "is_default")]
    proxy_password_file: PathBuf,
    #[serde(skip_serializing_if = "is_default")]
    no_proxy: String,
    #[serde(skip_serializing_if = "is_default")]
    proxy_from_environment: bool,
    #[serde(deserialize_with = "quorate_fetch::shape::proxy_connect_header")]
    #[serde(skip_serializing_if = "is_default")]
    proxy_connect_header: BTreeMap<String, Vec<SecretText>>,
}

impl AddedCheck {
    pub(crate) const KEYS: [&str; 12] = [
        "schedule",
        "time_zone",
        "run_time",
        "restart",
        "basic_auth",
        "authorization",
        "http_headers",
        "proxy_url",
        "proxy_password_file",
        "no_proxy",
        "proxy_from_environment",
        "proxy_connect_header",
    ];

    /// The options of the HTTP client, and the remaining keys.
    pub(crate) fn split(self) -> (HttpConfig, AddedCheck) {
        let mut client = HttpConfig::default();
        (client.basic_auth, client.authorization) = (self.basic_auth, self.authorization);
        (client.http_headers, client.proxy_connect_header) = (self.http_headers, self.proxy_connect_header);
        (client.proxy_url, client.proxy_password_file) = (self.proxy_url, self.proxy_password_file);
        (client.no_proxy, client.proxy_from_environment) = (self.no_proxy, self.proxy_from_environment);
        let (schedule, time_zone, run_time) = (self.schedule, self.time_zone, self.run_time);
        (client, AddedCheck { schedule, time_zone, run_time, restart: self.restart, ..AddedCheck::default() })
    }
}
