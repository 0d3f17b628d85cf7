//! The section `[export.logs]`.

use crate::DestinationConfig;
use crate::http_section::http_section;
use quorate_common::quantity::Period;
use quorate_fetch::{Authorization, BasicAuth, SecretText, TlsOptions, shape};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

http_section! {
    /// A store with Loki's push API, and how to send to it.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(default, deny_unknown_fields)]
    #[non_exhaustive]
    pub struct LogDestinationConfig {
        /// The push URL, such as `http://loki:3100/loki/api/v1/push`. If it is empty, nothing is exported.
        pub url: SecretText,
        /// Loki's tenant, sent as `X-Scope-OrgID`.
        #[serde(alias = "tenant_id")]
        pub tenant: String,
        /// Basic authentication: `username`, and `password` or `password_file`.
        #[serde(deserialize_with = "shape::basic_auth", serialize_with = "shape::without_unset")]
        pub basic_auth: BasicAuth,
        /// The `Authorization` header: `type` (default `Bearer`), and `credentials` or `credentials_file`.
        #[serde(deserialize_with = "shape::authorization", serialize_with = "shape::without_unset")]
        pub authorization: Authorization,
        /// More request headers.
        #[serde(deserialize_with = "shape::headers")]
        pub headers: BTreeMap<String, SecretText>,
        /// TLS options, as in Prometheus: `ca_file`, `cert_file`, `key_file`, `server_name` and others.
        pub tls_config: TlsOptions,
        /// Labels that are added to every stream, unless it has a label of the same name.
        pub external_labels: BTreeMap<String, String>,
        /// The time limit for a request.
        pub remote_timeout: Period = Period::from_secs(30),
        /// How long new lines are collected before they are sent.
        pub batch_send_deadline: Period = Period::from_secs(1),
        /// How much of the stored logs the first export includes at least.
        pub initial_backfill: Period,
    }
}

impl LogDestinationConfig {
    /// The settings that it shares with the export of samples.
    pub fn destination(&self) -> DestinationConfig {
        let LogDestinationConfig { url, mut headers, external_labels, .. } = self.clone();
        if !self.tenant.is_empty() {
            headers.retain(|name, _| !name.eq_ignore_ascii_case("X-Scope-OrgID"));
            headers.insert("X-Scope-OrgID".to_owned(), self.tenant.as_str().into());
        }

        let LogDestinationConfig { remote_timeout, batch_send_deadline, .. } = *self;
        DestinationConfig {
            url,
            headers,
            external_labels,
            remote_timeout,
            batch_send_deadline,
            ..DestinationConfig::default().with_http_config(self.http_config())
        }
    }
}
