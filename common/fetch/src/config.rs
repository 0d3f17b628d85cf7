//! The options for authentication, headers, proxies and TLS, with the names and meaning that Prometheus gives them.

use crate::auth::SecretText;
use crate::tls::TlsOptions;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The options of an HTTP client. Files are read when they are used, so they can be renewed.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct HttpConfig {
    /// Basic authentication: a table with `username` or `username_file`, and `password` or `password_file`.
    #[serde(deserialize_with = "crate::shape::basic_auth")]
    pub basic_auth: Option<BasicAuth>,
    /// The `Authorization` header: a table with `credentials` or `credentials_file`, and `type` (default `Bearer`).
    #[serde(deserialize_with = "crate::shape::authorization")]
    pub authorization: Option<Authorization>,
    /// Short for `authorization.credentials`.
    pub bearer_token: Option<SecretText>,
    /// Short for `authorization.credentials_file`.
    pub bearer_token_file: PathBuf,
    /// Additional request headers by name, each a table with lists of `values`, `secrets` or `files`.
    #[serde(deserialize_with = "crate::shape::http_headers")]
    pub http_headers: BTreeMap<String, Header>,
    /// An HTTP or HTTPS proxy, such as `http://user:password@proxy:3128`; empty for none.
    pub proxy_url: SecretText,
    /// A file containing the password of the user in `proxy_url`.
    pub proxy_password_file: PathBuf,
    /// Comma-separated domains, addresses and networks that are reached without `proxy_url`.
    pub no_proxy: String,
    /// Whether to take the proxy from `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`.
    pub proxy_from_environment: bool,
    /// Headers for the proxy's CONNECT request by name, each a list of values.
    #[serde(deserialize_with = "crate::shape::proxy_connect_header")]
    pub proxy_connect_header: BTreeMap<String, Vec<SecretText>>,
    /// TLS options: `ca_file`, `cert_file`, `key_file`, `server_name`, `insecure_skip_verify`, `min_version` and
    /// `max_version`.
    pub tls_config: TlsOptions,
}

/// Basic authentication.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct BasicAuth {
    /// The user name.
    pub username: String,
    // Serde also reads a list in field order, so the second field must not be one that errors quote.
    /// The password.
    pub password: Option<SecretText>,
    /// A file containing the user name.
    pub username_file: PathBuf,
    /// A file containing the password; empty for no password.
    pub password_file: PathBuf,
}

/// An `Authorization` header of any type but Basic.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Authorization {
    /// The scheme; empty means `Bearer`.
    pub r#type: String,
    /// The credentials.
    pub credentials: Option<SecretText>,
    /// A file containing the credentials.
    pub credentials_file: PathBuf,
}

/// The values of one header. Each is sent on a line of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Header {
    /// Plain values.
    pub values: Vec<String>,
    /// Values that are kept out of error messages.
    pub secrets: Vec<SecretText>,
    /// Files that contain one value each.
    pub files: Vec<PathBuf>,
}

impl HttpConfig {
    /// Whether it sets the `Authorization` header.
    pub fn authenticates(&self) -> bool {
        self.basic_auth.is_some() || self.authorization.is_some() || self.has_bearer_token()
    }

    /// Whether `http_headers` has this name, in any case.
    pub fn has_header(&self, name: &str) -> bool {
        self.http_headers.keys().any(|key| key.eq_ignore_ascii_case(name))
    }

    pub(crate) fn has_bearer_token(&self) -> bool {
        self.bearer_token.is_some() || !self.bearer_token_file.as_os_str().is_empty()
    }

    /// The files that it names.
    pub fn files(&self) -> impl Iterator<Item = &Path> {
        let basic = self.basic_auth.iter().flat_map(|basic| [&basic.username_file, &basic.password_file]);
        let all = basic
            .chain(self.authorization.iter().map(|authorization| &authorization.credentials_file))
            .chain([&self.bearer_token_file, &self.proxy_password_file])
            .chain(self.http_headers.values().flat_map(|header| &header.files));
        all.map(PathBuf::as_path).filter(|path| !path.as_os_str().is_empty()).chain(self.tls_config.files())
    }

    /// A copy that is safe to show: credentials and the values of headers are replaced.
    pub fn redacted(&self) -> HttpConfig {
        let mut config = self.clone();
        let mut secrets: Vec<&mut SecretText> = config.proxy_connect_header.values_mut().flatten().collect();
        secrets.extend(config.basic_auth.iter_mut().flat_map(|basic| &mut basic.password));
        secrets.extend(config.authorization.iter_mut().flat_map(|header| &mut header.credentials));
        secrets.extend(config.bearer_token.iter_mut().chain(&mut config.tls_config.key));
        secrets.extend(Some(&mut config.proxy_url).filter(|url| url.expose().contains('@')));

        for header in config.http_headers.values_mut() {
            header.values.fill(SecretText::redacted().expose().to_owned());
            secrets.extend(&mut header.secrets);
        }

        for secret in secrets {
            *secret = SecretText::redacted();
        }
        config
    }

    /// The keys that are set, with their secrets.
    pub fn keys(&self) -> Map<String, Value> {
        set_keys(self)
    }
}

/// The keys of a table that are set.
pub(crate) fn set_keys(table: &impl serde::Serialize) -> Map<String, Value> {
    let Ok(Value::Object(mut keys)) = serde_json::to_value(table) else { return Map::new() };
    remove_unset(&mut keys);
    keys
}

fn remove_unset(table: &mut Map<String, Value>) {
    table.retain(|key, value| match value {
        Value::Object(table) => {
            remove_unset(table);
            !table.is_empty()
        }
        Value::Array(items) => !items.is_empty(),
        Value::String(text) => !text.is_empty() || key == "credentials",
        _ => !matches!(value, Value::Null | Value::Bool(false)),
    });
}
