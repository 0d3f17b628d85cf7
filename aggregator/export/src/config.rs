//! The section `[export]`. Keys have the names and meanings of Prometheus' `remote_write`.

use crate::logs::LogDestination;
use http::{HeaderMap, HeaderName, HeaderValue};
use quorate_common::model::label::{Labels, is_legacy_name};
use quorate_common::quantity::Period;
use quorate_fetch::{HttpConfig, HttpSettings, Request, SecretText, TlsOptions, Url, redact_url};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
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
pub struct Config {
    /// Export of all samples by Prometheus remote write. It also takes all options in `docs/reference/http-client.md`.
    pub samples: Destination,
    /// Export of all log lines by Loki's push API. It also takes all options in `docs/reference/http-client.md`.
    pub logs: LogDestination,
}

/// All HTTP options of each destination in `[export]`, including those that [`Config`] has too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct AddedConfig {
    /// For the export of samples.
    pub samples: HttpConfig,
    /// For the export of logs.
    pub logs: HttpConfig,
}

/// A remote store, and how to send to it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Destination {
    /// The URL that receives the data. If it is empty, nothing is exported.
    pub url: SecretText,
    /// Basic authentication: `username`, and `password` or `password_file`.
    #[serde(deserialize_with = "quorate_fetch::shape::basic_auth")]
    pub basic_auth: BasicAuth,
    /// The `Authorization` header: `type` (default `Bearer`), and `credentials` or `credentials_file`.
    #[serde(deserialize_with = "quorate_fetch::shape::authorization")]
    pub authorization: Authorization,
    /// More request headers, such as `X-Scope-OrgID`.
    #[serde(deserialize_with = "quorate_fetch::shape::headers")]
    pub headers: BTreeMap<String, SecretText>,
    /// TLS options, as in Prometheus: `ca_file`, `cert_file`, `key_file`, `server_name` and others.
    pub tls_config: TlsOptions,
    /// Labels that are added to all exported data, unless it has a label of the same name.
    pub external_labels: BTreeMap<String, String>,
    /// The time limit for a request.
    pub remote_timeout: Period,
    /// How long new data is collected before it is sent.
    pub batch_send_deadline: Period,
    /// How long the remote store may take to make accepted data durable. Data that it accepted within this time before
    /// an outage or restart is sent again.
    pub flush_delay: Period,
    /// How much of the existing history the first export includes.
    pub initial_backfill: Period,
}

/// Basic authentication.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct BasicAuth {
    /// The user name.
    pub username: Option<String>,
    /// The password.
    pub password: Option<SecretText>,
    /// A file with the password, read for each request.
    pub password_file: Option<PathBuf>,
}

/// The `Authorization` header.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Authorization {
    /// The scheme; `Bearer` by default.
    #[serde(rename = "type")]
    pub scheme: Option<String>,
    /// The token.
    pub credentials: Option<SecretText>,
    /// A file with the token, read for each request.
    pub credentials_file: Option<PathBuf>,
}

impl Default for Destination {
    fn default() -> Destination {
        Destination {
            url: SecretText::default(),
            basic_auth: BasicAuth::default(),
            authorization: Authorization::default(),
            headers: BTreeMap::new(),
            tls_config: TlsOptions::default(),
            external_labels: BTreeMap::new(),
            remote_timeout: Period::from_secs(30),
            batch_send_deadline: Period::from_secs(2),
            flush_delay: Period::from_secs(30),
            initial_backfill: Period::from_secs(0),
        }
    }
}

impl Config {
    /// Each invalid key with a message that names it. Reads no files.
    pub fn problems(&self) -> Vec<(String, String)> {
        AddedConfig::from(self).problems(self)
    }

    /// Each key whose file is unusable, for `check-config`. At run time, the export waits for the file.
    pub fn file_problems(&self) -> Vec<(String, String)> {
        AddedConfig::from(self).file_problems()
    }
}

impl From<&Config> for AddedConfig {
    fn from(config: &Config) -> AddedConfig {
        AddedConfig { samples: config.samples.http_config(), logs: config.logs.destination().http_config() }
    }
}

impl AddedConfig {
    /// As [`Config::problems`], for the whole section.
    pub fn problems(&self, config: &Config) -> Vec<(String, String)> {
        let logs = named("export.logs", config.logs.destination().problems(&self.logs));
        [named("export.samples", config.samples.problems(&self.samples)), logs].concat()
    }

    /// As [`Config::file_problems`], for the whole section.
    pub fn file_problems(&self) -> Vec<(String, String)> {
        [
            named("export.samples", file_problems(&self.samples)),
            named("export.logs", file_problems(&self.logs)),
        ]
        .concat()
    }
}

/// The problems of a section, with whole keys.
pub(crate) fn named(section: &str, problems: Vec<Problem>) -> Vec<(String, String)> {
    let name = |(key, message)| (format!("{section}.{key}"), format!("`{section}.{key}`: {message}"));
    problems.into_iter().map(name).collect()
}

/// Validates a destination's HTTP options.
pub(crate) fn settings(http: &HttpConfig) -> Result<Arc<HttpSettings>, Problem> {
    let http = without_empty_tables(http);
    // Released configurations may rely on the lenient rules for these keys.
    let mut added = http.clone();
    added.authorization = None;
    added.basic_auth.take_if(|table| table.username_file.as_os_str().is_empty());
    added.strict_settings().and_then(|_| http.settings()).map(Arc::new).map_err(|(key, problem)| {
        match key.split_once('.') {
            Some((table, key)) => (table, format!("`{key}` {problem}")),
            None if key == "basic_auth" && http.authorization.is_some() => ("authorization", problem),
            None => (key, problem),
        }
    })
}

pub(crate) fn file_problems(http: &HttpConfig) -> Vec<Problem> {
    let problems = without_empty_tables(http).file_problems();
    problems.into_iter().map(|(key, error)| (key, error.message)).collect()
}

/// The shipped configuration lists both kinds of authentication as empty tables.
fn without_empty_tables(http: &HttpConfig) -> HttpConfig {
    let mut http = http.clone();
    http.basic_auth.take_if(|table| *table == quorate_fetch::BasicAuth::default());
    http.authorization.take_if(|table| *table == quorate_fetch::Authorization::default());
    http
}

impl Destination {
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
        let (url, headers) = (self.parse_url()?, self.header_map()?);
        Ok(Request { method: http::Method::POST, headers, ..Request::get(url) })
    }

    /// Its own authentication and TLS options.
    pub(crate) fn http_config(&self) -> HttpConfig {
        let mut http = HttpConfig::default();
        let (basic, header) =
            (http.basic_auth.get_or_insert_default(), http.authorization.get_or_insert_default());
        let Destination { basic_auth, authorization, tls_config, .. } = self.clone();
        basic.username = basic_auth.username.unwrap_or_default();
        basic.password = basic_auth.password;
        basic.password_file = basic_auth.password_file.unwrap_or_default();
        header.r#type = authorization.scheme.unwrap_or_default();
        header.credentials = authorization.credentials;
        header.credentials_file = authorization.credentials_file.unwrap_or_default();
        http.tls_config = tls_config;
        http
    }

    pub(crate) fn problems(&self, http: &HttpConfig) -> Vec<Problem> {
        let url = self.parse_url().err().filter(|_| self.is_enabled());
        let client = settings(http).err().or_else(|| self.replaced_header(http));
        let all = [url, self.header_map().err(), client, self.check_labels().err()];
        let periods = [
            ("remote_timeout", self.remote_timeout, 100, 600_000),
            ("batch_send_deadline", self.batch_send_deadline, 100, 60_000),
            ("flush_delay", self.flush_delay, 0, 600_000),
        ];
        let periods = periods.into_iter().filter_map(|(key, value, min, max)| {
            let (min, max) = (Period::from_millis(min), Period::from_millis(max));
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
    fn replaced_header(&self, http: &HttpConfig) -> Option<Problem> {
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

    fn config(mut samples: Value) -> Config {
        samples.as_object_mut().unwrap().entry("url").or_insert("https://store.example/write".into());
        serde_json::from_value(json!({ "samples": samples })).unwrap()
    }

    #[test]
    fn problems_name_the_key_and_show_no_secret() {
        assert_eq!(Config::default().problems(), []);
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
        for (http, expect) in [
            (json!({"basic_auth": {"username": "a", "username_file": "/f"}}), Some("basic_auth")),
            (json!({"bearer_token": ""}), Some("bearer_token")),
            (header("Proxy-Authorization"), Some("http_headers")),
            (header("X-Prometheus-Remote-Write-Version"), Some("http_headers")),
            (header("x-team"), Some("http_headers")),
            (header("X-Other"), None),
            (json!({"basic_auth": {"username": "a:b"}}), None),
            (json!({"authorization": {"type": "Basic", "credentials": ""}}), None),
        ] {
            let samples = config(json!({"headers": {"X-Team": "ops"}})).samples;
            let problems = samples.problems(&serde_json::from_value(http.clone()).unwrap());
            assert_eq!(problems.first().map(|(key, _)| *key), expect, "{http}");
        }
    }

    #[test]
    fn a_secret_of_the_wrong_shape_is_not_quoted() {
        for key in ["basic_auth", "authorization", "headers"] {
            let section = json!({key: "hunter2"});
            let errors = [
                serde_json::from_value::<Destination>(section.clone()).unwrap_err(),
                serde_json::from_value::<LogDestination>(section.clone()).unwrap_err(),
                serde_json::from_value::<crate::remote_read::RemoteRead>(section).unwrap_err(),
            ];
            assert!(!format!("{errors:?}").contains("hunter2"), "{errors:?}");
        }
    }
}
