//! The section `[export]`. Keys have the names and meanings of Prometheus' `remote_write`.

use crate::http_section::http_section;
use crate::logs::LogDestinationConfig;
use http::{HeaderMap, HeaderName, HeaderValue};
use quorate_common::model::label::{Labels, is_legacy_name};
use quorate_common::quantity::Period;
use quorate_fetch::{
    Authorization, BasicAuth, HttpSettings, Request, SecretText, TlsOptions, Url, redact_url, shape,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Headers that the protocol or the client sets.
const RESERVED_HEADERS: [&str; 7] = [
    "authorization",
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "transfer-encoding",
    "x-prometheus-remote-write-version",
];

/// A key of a destination, and what is wrong with it.
type Problem = (&'static str, String);

/// The section `[export]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ExportConfig {
    /// Export of all samples by Prometheus remote write. It also takes all options in `docs/reference/http-client.md`.
    pub samples: DestinationConfig,
    /// Export of all log lines by Loki's push API. It also takes all options in `docs/reference/http-client.md`.
    pub logs: LogDestinationConfig,
}

http_section! {
    /// A remote store, and how to send to it.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(default, deny_unknown_fields)]
    #[non_exhaustive]
    pub struct DestinationConfig {
        /// The URL that receives the data. If it is empty, nothing is exported.
        pub url: SecretText,
        /// Basic authentication: `username`, and `password` or `password_file`.
        #[serde(deserialize_with = "shape::basic_auth", serialize_with = "shape::without_unset")]
        pub basic_auth: BasicAuth,
        /// The `Authorization` header: `type` (default `Bearer`), and `credentials` or `credentials_file`.
        #[serde(deserialize_with = "shape::authorization", serialize_with = "shape::without_unset")]
        pub authorization: Authorization,
        /// More request headers, such as `X-Scope-OrgID`.
        #[serde(deserialize_with = "shape::headers")]
        pub headers: BTreeMap<String, SecretText>,
        /// TLS options, as in Prometheus: `ca_file`, `cert_file`, `key_file`, `server_name` and others.
        pub tls_config: TlsOptions,
        /// Labels that are added to all exported data, unless it has a label of the same name.
        pub external_labels: BTreeMap<String, String>,
        /// The time limit for a request.
        pub remote_timeout: Period = Period::from_secs(30),
        /// How long new data is collected before it is sent.
        pub batch_send_deadline: Period = Period::from_secs(2),
        /// How long the remote store may take to make accepted data durable. Data that it accepted within this time before
        /// an outage or restart is sent again.
        pub flush_delay: Period = Period::from_secs(30),
        /// How much of the existing history the first export includes.
        pub initial_backfill: Period,
    }
}

impl ExportConfig {
    /// Each invalid key with a message that names it. Reads no files.
    pub fn problems(&self) -> Vec<(String, String)> {
        let logs = named("export.logs", self.logs.destination().problems());
        [named("export.samples", self.samples.problems()), logs].concat()
    }

    /// Each key whose file is unusable, for `check-config`. At run time, the export waits for the file.
    pub fn file_problems(&self) -> Vec<(String, String)> {
        let logs = named("export.logs", self.logs.destination().file_problems());
        [named("export.samples", self.samples.file_problems()), logs].concat()
    }
}

/// The problems of a section, with whole keys.
pub(crate) fn named(section: &str, problems: Vec<Problem>) -> Vec<(String, String)> {
    let name = |(key, message)| (format!("{section}.{key}"), format!("`{section}.{key}`: {message}"));
    problems.into_iter().map(name).collect()
}

impl DestinationConfig {
    /// Whether it has a URL.
    pub fn is_enabled(&self) -> bool {
        !self.url.expose().is_empty()
    }

    /// The URL without secrets.
    pub fn redacted_url(&self) -> String {
        redact_url(self.url.expose())
    }

    /// A POST request without a body.
    pub(crate) fn request(&self) -> Result<Request, Problem> {
        let url = self.parse_url()?;
        let headers = self.header_map()?;
        Ok(Request { method: http::Method::POST, headers, ..Request::get(url) })
    }

    /// Validates its HTTP options.
    pub(crate) fn settings(&self) -> Result<Arc<HttpSettings>, Problem> {
        let http = self.http_config();
        // Released configurations may rely on the lenient rules for these keys.
        let mut strict = http.clone();
        strict.authorization = None;
        strict.basic_auth.take_if(|table| table.username_file.as_os_str().is_empty());
        strict.strict_settings().and_then(|_| http.settings()).map(Arc::new).map_err(|(key, problem)| {
            match key.split_once('.') {
                Some((table, key)) => (table, format!("`{key}` {problem}")),
                None if key == "basic_auth" && http.authorization.is_some() => ("authorization", problem),
                None => (key, problem),
            }
        })
    }

    pub(crate) fn file_problems(&self) -> Vec<Problem> {
        self.http_config().file_problems().into_iter().map(|(key, error)| (key, error.message)).collect()
    }

    pub(crate) fn problems(&self) -> Vec<Problem> {
        let url = if self.is_enabled() { self.parse_url().err() } else { None };
        let client = self.settings().err().or_else(|| self.replaced_header());
        let all = [url, self.header_map().err(), client, self.check_labels().err()];

        let periods = [
            ("remote_timeout", self.remote_timeout, 100, 600_000),
            ("batch_send_deadline", self.batch_send_deadline, 100, 60_000),
            ("flush_delay", self.flush_delay, 0, 600_000),
        ];

        let periods = periods.into_iter().filter_map(|(key, value, min, max)| {
            let min = Period::from_millis(min);
            let max = Period::from_millis(max);
            (!(min..=max).contains(&value)).then(|| (key, format!("expected {min} to {max}, got {value}")))
        });
        all.into_iter().flatten().chain(periods).collect()
    }

    /// The error never quotes the URL, in which a misplaced password could not be redacted.
    fn parse_url(&self) -> Result<Url, Problem> {
        let url = Url::parse(self.url.expose()).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        url.ok_or_else(|| ("url", "expected a valid URL that starts with http:// or https://".to_owned()))
    }

    fn header_map(&self) -> Result<HeaderMap, Problem> {
        let header = |(name, value): (&String, &SecretText)| {
            let parsed =
                HeaderName::try_from(name).ok().filter(|it| !RESERVED_HEADERS.contains(&it.as_str()));
            let parsed = parsed.ok_or_else(|| ("headers", format!("the header {name:?} cannot be set")))?;
            let invalid = |_| ("headers", format!("the header {name:?} contains a control character"));
            Ok((parsed, HeaderValue::from_str(value.expose()).map_err(invalid)?))
        };
        self.headers.iter().map(header).collect()
    }

    /// A header that `http_headers` would silently replace.
    fn replaced_header(&self) -> Option<Problem> {
        let http = self.http_config();
        let mut taken = self.headers.keys().map(String::as_str).chain(RESERVED_HEADERS);
        let name = taken.find(|name| http.has_header(name))?;
        Some((
            "http_headers",
            format!("remove the header {name:?}, which the protocol or another key already sets"),
        ))
    }

    fn check_labels(&self) -> Result<(), Problem> {
        let is_invalid = |name: &&String| !is_legacy_name(name) || name.starts_with("__");
        let message = match self.external_labels.keys().find(is_invalid) {
            Some(name) => Some(format!(
                "the label name {name:?} must match [a-zA-Z_][a-zA-Z0-9_]* and must not start with two underscores"
            )),
            None => {
                let pairs = self.external_labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
                Labels::new(pairs).err().map(|error| error.to_string())
            }
        };
        message.map_or(Ok(()), |message| Err(("external_labels", message)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn config(mut samples: Value) -> ExportConfig {
        samples.as_object_mut().unwrap().entry("url").or_insert("https://store.example/write".into());
        serde_json::from_value(json!({ "samples": samples })).unwrap()
    }

    #[test]
    fn problems_name_the_key_and_show_no_secret() {
        assert_eq!(ExportConfig::default().problems(), []);
        assert_eq!(config(json!({"basic_auth": {"username": "a"}, "flush_delay": "0s"})).problems(), []);
        for (key, samples) in [
            ("url", json!({"url": "ann:hunter2@store:8428/write"})),
            ("url", json!({"url": "http://ann:hunter2/x@store/write"})),
            ("headers", json!({"headers": {"Authorization": "hunter2"}})),
            ("headers", json!({"headers": {"X-Key": "hunter2\n"}})),
            ("basic_auth", json!({"basic_auth": {"password": "hunter2", "password_file": "/p"}})),
            ("authorization", json!({"authorization": {"type": "Token"}})),
            (
                "authorization",
                json!({"authorization": {"credentials": "hunter2"}, "basic_auth": {"username": "a"}}),
            ),
            ("tls_config", json!({"tls_config": {"key": "hunter2"}})),
            ("external_labels", json!({"external_labels": {"__name__": "x"}})),
            ("external_labels", json!({"external_labels": {"data-center": "x"}})),
            ("remote_timeout", json!({"remote_timeout": "0s"})),
            ("flush_delay", json!({"flush_delay": "1h"})),
        ] {
            let config = config(samples);
            let problems = config.problems();
            assert_eq!(problems.len(), 1, "{key}: {problems:?}");
            assert!(problems[0].1.starts_with(&format!("`export.samples.{key}`: ")), "{problems:?}");
            assert!(!format!("{problems:?} {config:?}").contains("hunter2"), "{problems:?}");
        }
    }

    #[test]
    fn missing_credential_file_is_only_a_file_problem() {
        let dir = tempfile::tempdir().unwrap();
        let config = config(json!({"authorization": {"credentials_file": dir.path().join("token")}}));
        assert_eq!(config.problems(), []);
        assert_eq!(config.file_problems()[0].0, "export.samples.authorization");
        std::fs::write(dir.path().join("token"), "abc\n").unwrap();
        assert_eq!(config.file_problems(), []);
    }

    #[test]
    fn only_added_keys_are_validated_strictly() {
        let header = |name: &str| json!({"http_headers": {name: {"values": ["a"]}}});
        for (mut http, expect) in [
            (json!({"basic_auth": {"username": "a", "username_file": "/f"}}), Some("basic_auth")),
            (json!({"bearer_token": ""}), Some("bearer_token")),
            (header("Proxy-Authorization"), Some("http_headers")),
            (header("X-Prometheus-Remote-Write-Version"), Some("http_headers")),
            (header("x-team"), Some("http_headers")),
            (header("X-Other"), None),
            (json!({"basic_auth": {"username": "a:b"}}), None),
            (json!({"authorization": {"type": "Basic", "credentials": ""}}), None),
        ] {
            http["headers"] = json!({"X-Team": "ops"});
            let problems = config(http.clone()).samples.problems();
            assert_eq!(problems.first().map(|(key, _)| *key), expect, "{http}");
        }
    }

    #[test]
    fn a_secret_of_the_wrong_shape_is_not_quoted() {
        for key in ["basic_auth", "authorization", "headers"] {
            let section = json!({key: "hunter2"});
            let errors = [
                serde_json::from_value::<DestinationConfig>(section.clone()).unwrap_err(),
                serde_json::from_value::<LogDestinationConfig>(section.clone()).unwrap_err(),
                serde_json::from_value::<crate::remote_read::RemoteReadConfig>(section).unwrap_err(),
            ];
            assert!(!format!("{errors:?}").contains("hunter2"), "{errors:?}");
        }
    }
}
