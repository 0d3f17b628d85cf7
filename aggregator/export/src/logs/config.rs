//! The section `[export.logs]`.

use crate::{Authorization, BasicAuth, Destination};
use quorate_common::quantity::Period;
use quorate_fetch::{SecretText, TlsOptions};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A store with Loki's push API, and how to send to it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct LogDestination {
    /// The push URL, such as `http://loki:3100/loki/api/v1/push`. If it is empty, nothing is exported.
    pub url: SecretText,
    /// Loki's tenant, sent as `X-Scope-OrgID`.
    #[serde(alias = "tenant_id")]
    pub tenant: String,
    /// Basic authentication: `username`, and `password` or `password_file`.
    #[serde(deserialize_with = "quorate_fetch::shape::basic_auth")]
    pub basic_auth: BasicAuth,
    /// The `Authorization` header: `type` (default `Bearer`), and `credentials` or `credentials_file`.
    #[serde(deserialize_with = "quorate_fetch::shape::authorization")]
    pub authorization: Authorization,
    /// More request headers.
    #[serde(deserialize_with = "quorate_fetch::shape::headers")]
    pub headers: BTreeMap<String, SecretText>,
    /// TLS options, as in Prometheus: `ca_file`, `cert_file`, `key_file`, `server_name` and others.
    pub tls_config: TlsOptions,
    /// Labels that are added to every stream, unless it has a label of the same name.
    pub external_labels: BTreeMap<String, String>,
    /// The time limit for a request.
    pub remote_timeout: Period,
    /// How long new lines are collected before they are sent.
    pub batch_send_deadline: Period,
    /// How much of the stored logs the first export includes at least.
    pub initial_backfill: Period,
}

impl Default for LogDestination {
    fn default() -> LogDestination {
        let Destination { url, basic_auth, authorization, headers, tls_config, external_labels, .. } =
            Destination::default();
        LogDestination {
            url,
            tenant: String::new(),
            basic_auth,
            authorization,
            headers,
            tls_config,
            external_labels,
            remote_timeout: Period::from_secs(30),
            batch_send_deadline: Period::from_secs(1),
            initial_backfill: Period::from_secs(0),
        }
    }
}

impl LogDestination {
    /// The settings that it shares with the export of samples.
    pub fn destination(&self) -> Destination {
        let LogDestination {
            url, basic_auth, authorization, mut headers, tls_config, external_labels, ..
        } = self.clone();
        if !self.tenant.is_empty() {
            headers.retain(|name, _| !name.eq_ignore_ascii_case("X-Scope-OrgID"));
            headers.insert("X-Scope-OrgID".to_owned(), self.tenant.as_str().into());
        }
        let LogDestination { remote_timeout, batch_send_deadline, .. } = *self;
        Destination {
            url,
            basic_auth,
            authorization,
            headers,
            tls_config,
            external_labels,
            remote_timeout,
            batch_send_deadline,
            ..Destination::default()
        }
    }
}
