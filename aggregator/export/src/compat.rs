//! The released halves of the sections, and the functions that take them.

#![allow(missing_docs, reason = "each item is documented under its current name")]

use crate::logs::{LogDestinationConfig, LogExporter, LokiReader};
use crate::remote_read::{HttpTransport, RemoteReadConfig};
use crate::samples::{Exporter, Members, Source};
use crate::{Client, DestinationConfig, ExportConfig, Stats};
use quorate_common::clock::Clock;
use quorate_common::config_subset;
use quorate_common::quantity::Period;
use quorate_fetch::{HttpConfig, SecretText, TlsOptions};
use quorate_logstore::Follower;
use quorate_tsdb::db::Db;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config: ExportConfig {
        pub samples: Destination => into,
        pub logs: LogDestination => into,
    }
}

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Destination: DestinationConfig {
        pub url: SecretText,
        #[serde(deserialize_with = "quorate_fetch::shape::basic_auth")]
        pub basic_auth: BasicAuth => into,
        #[serde(deserialize_with = "quorate_fetch::shape::authorization")]
        pub authorization: Authorization => into,
        #[serde(deserialize_with = "quorate_fetch::shape::headers")]
        pub headers: BTreeMap<String, SecretText>,
        pub tls_config: TlsOptions,
        pub external_labels: BTreeMap<String, String>,
        pub remote_timeout: Period,
        pub batch_send_deadline: Period,
        pub flush_delay: Period,
        pub initial_backfill: Period,
    }
}

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct LogDestination: LogDestinationConfig {
        pub url: SecretText,
        #[serde(alias = "tenant_id")]
        pub tenant: String,
        #[serde(deserialize_with = "quorate_fetch::shape::basic_auth")]
        pub basic_auth: BasicAuth => into,
        #[serde(deserialize_with = "quorate_fetch::shape::authorization")]
        pub authorization: Authorization => into,
        #[serde(deserialize_with = "quorate_fetch::shape::headers")]
        pub headers: BTreeMap<String, SecretText>,
        pub tls_config: TlsOptions,
        pub external_labels: BTreeMap<String, String>,
        pub remote_timeout: Period,
        pub batch_send_deadline: Period,
        pub initial_backfill: Period,
    }
}

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct RemoteRead: RemoteReadConfig {
        pub url: SecretText,
        #[serde(deserialize_with = "quorate_fetch::shape::basic_auth")]
        pub basic_auth: BasicAuth => into,
        #[serde(deserialize_with = "quorate_fetch::shape::authorization")]
        pub authorization: Authorization => into,
        #[serde(deserialize_with = "quorate_fetch::shape::headers")]
        pub headers: BTreeMap<String, SecretText>,
        pub tls_config: TlsOptions,
        pub remote_timeout: Period,
        pub read_recent: bool,
    }
}

#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct AddedConfig {
    pub samples: HttpConfig,
    pub logs: HttpConfig,
}

#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct BasicAuth {
    pub username: Option<String>,
    pub password: Option<SecretText>,
    pub password_file: Option<PathBuf>,
}

#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Authorization {
    #[serde(rename = "type")]
    pub scheme: Option<String>,
    pub credentials: Option<SecretText>,
    pub credentials_file: Option<PathBuf>,
}

impl From<BasicAuth> for quorate_fetch::BasicAuth {
    fn from(released: BasicAuth) -> Self {
        let mut table = Self::default();
        table.username = released.username.unwrap_or_default();
        table.password = released.password;
        table.password_file = released.password_file.unwrap_or_default();
        table
    }
}

impl From<quorate_fetch::BasicAuth> for BasicAuth {
    fn from(table: quorate_fetch::BasicAuth) -> Self {
        BasicAuth {
            username: if_set(table.username),
            password: table.password,
            password_file: if_set(table.password_file),
        }
    }
}

impl From<Authorization> for quorate_fetch::Authorization {
    fn from(released: Authorization) -> Self {
        let mut table = Self::default();
        table.r#type = released.scheme.unwrap_or_default();
        table.credentials = released.credentials;
        table.credentials_file = released.credentials_file.unwrap_or_default();
        table
    }
}

impl From<quorate_fetch::Authorization> for Authorization {
    fn from(table: quorate_fetch::Authorization) -> Self {
        Authorization {
            scheme: if_set(table.r#type),
            credentials: table.credentials,
            credentials_file: if_set(table.credentials_file),
        }
    }
}

fn if_set<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}

impl Config {
    pub fn problems(&self) -> Vec<(String, String)> {
        ExportConfig::from(self.clone()).problems()
    }

    pub fn file_problems(&self) -> Vec<(String, String)> {
        ExportConfig::from(self.clone()).file_problems()
    }
}

impl From<&Config> for AddedConfig {
    fn from(config: &Config) -> AddedConfig {
        let with_tables = |mut http: HttpConfig| {
            http.basic_auth.get_or_insert_default();
            http.authorization.get_or_insert_default();
            http
        };
        let ExportConfig { samples, logs } = config.clone().into();
        AddedConfig { samples: with_tables(samples.http_config()), logs: with_tables(logs.http_config()) }
    }
}

impl AddedConfig {
    pub fn problems(&self, config: &Config) -> Vec<(String, String)> {
        self.join(config).problems()
    }

    pub fn file_problems(&self) -> Vec<(String, String)> {
        self.join(&Config::default()).file_problems()
    }

    fn join(&self, config: &Config) -> ExportConfig {
        ExportConfig { samples: config.samples.join(&self.samples), logs: config.logs.join(&self.logs) }
    }
}

impl Destination {
    pub fn is_enabled(&self) -> bool {
        DestinationConfig::from(self.clone()).is_enabled()
    }

    pub fn redacted_url(&self) -> String {
        DestinationConfig::from(self.clone()).redacted_url()
    }

    fn join(&self, http: &HttpConfig) -> DestinationConfig {
        DestinationConfig::from(self.clone()).with_http_config(http.clone())
    }
}

impl LogDestination {
    pub fn destination(&self) -> Destination {
        let LogDestination { basic_auth, authorization, .. } = self.clone();
        Destination {
            basic_auth,
            authorization,
            ..LogDestinationConfig::from(self.clone()).destination().into()
        }
    }

    fn join(&self, http: &HttpConfig) -> LogDestinationConfig {
        LogDestinationConfig::from(self.clone()).with_http_config(http.clone())
    }
}

impl RemoteRead {
    pub fn destination(&self) -> Destination {
        let RemoteRead { basic_auth, authorization, .. } = self.clone();
        Destination { basic_auth, authorization, ..RemoteReadConfig::from(self.clone()).destination().into() }
    }

    pub fn problems(&self) -> Vec<(String, String)> {
        RemoteReadConfig::from(self.clone()).problems()
    }

    pub fn problems_with(&self, http: &HttpConfig) -> Vec<(String, String)> {
        self.join(http).problems()
    }

    pub fn file_problems(&self) -> Vec<(String, String)> {
        RemoteReadConfig::from(self.clone()).file_problems()
    }

    pub fn file_problems_of(http: &HttpConfig) -> Vec<(String, String)> {
        RemoteRead::default().join(http).file_problems()
    }

    fn join(&self, http: &HttpConfig) -> RemoteReadConfig {
        RemoteReadConfig::from(self.clone()).with_http_config(http.clone())
    }
}

impl Client {
    #[doc(hidden)]
    pub fn new(
        destination: &Destination,
        headers: &[(&'static str, &'static str)],
    ) -> Result<Client, String> {
        Client::from_config(&destination.clone().into(), headers)
    }
}

impl HttpTransport {
    #[doc(hidden)]
    pub fn new(config: &RemoteRead) -> Result<HttpTransport, String> {
        HttpTransport::from_config(&config.clone().into())
    }

    #[doc(hidden)]
    pub fn with_http(config: &RemoteRead, http: &HttpConfig) -> Result<HttpTransport, String> {
        HttpTransport::from_config(&config.join(http))
    }
}

impl Exporter {
    #[doc(hidden)]
    pub fn open(
        destination: &Destination,
        (store, members): (Arc<Db>, Members),
        clock: Arc<dyn Clock>,
        stats: Arc<Stats>,
    ) -> Result<Exporter, String> {
        Exporter::from_config(&destination.clone().into(), Source::new(store, members), clock, stats)
    }

    #[doc(hidden)]
    pub fn with_http(
        destination: &Destination,
        http: &HttpConfig,
        source: Source,
        clock: Arc<dyn Clock>,
        stats: Arc<Stats>,
    ) -> Result<Exporter, String> {
        Exporter::from_config(&destination.join(http), source, clock, stats)
    }
}

impl LogExporter {
    #[doc(hidden)]
    pub async fn open(
        config: &LogDestination,
        follower: Follower,
        (clock, stats): (Arc<dyn Clock>, Arc<Stats>),
    ) -> Result<LogExporter, String> {
        LogExporter::from_config(&config.clone().into(), follower, clock, stats).await
    }

    #[doc(hidden)]
    pub async fn with_http(
        config: &LogDestination,
        http: &HttpConfig,
        follower: Follower,
        clock: Arc<dyn Clock>,
        stats: Arc<Stats>,
    ) -> Result<LogExporter, String> {
        LogExporter::from_config(&config.join(http), follower, clock, stats).await
    }
}

impl LokiReader {
    #[doc(hidden)]
    pub fn new(
        export: &LogDestination,
        http: &HttpConfig,
        base_url: &str,
        timeout: Period,
    ) -> Result<LokiReader, String> {
        LokiReader::from_config(&export.join(http), base_url, timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn released_credentials_survive_the_conversions() {
        let keys = json!({
            "samples": {"basic_auth": {"username": "ann", "password": "a", "password_file": "/p"}},
            "logs": {"authorization": {"type": "Token", "credentials": "b", "credentials_file": "/c"}},
        });
        let released: Config = from_value(keys.clone()).unwrap();
        let section: ExportConfig = from_value(keys).unwrap();
        assert_eq!(AddedConfig::from(&released).join(&released), section);
        assert_eq!(Config::from(section), released);
    }
}
