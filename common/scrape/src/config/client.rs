//! A job's HTTP options. YAML scalars have no type, so they are converted here; [`HttpConfig`] validates them.

use super::fields::{Fields, list, text};
use super::node::Invalid;
use quorate_fetch::{
    Authorization, BasicAuth, Header, HttpConfig, HttpSettings, JsonApi, SecretText, TlsOptions, TlsVersion,
    Url,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const TLS_VERSIONS: [(&str, TlsVersion); 4] = [
    ("TLS10", TlsVersion::Tls10),
    ("TLS11", TlsVersion::Tls11),
    ("TLS12", TlsVersion::Tls12),
    ("TLS13", TlsVersion::Tls13),
];

/// How a job's targets are requested.
pub(crate) struct ClientConfig {
    pub settings: Arc<HttpSettings>,
    pub tls: TlsOptions,
    pub follow_redirects: bool,
    /// `None` compresses except on loopback, where it only costs CPU time.
    pub compression: Option<bool>,
    /// The files with credentials and certificates.
    pub files: Vec<PathBuf>,
    /// Whether it sets credentials, headers or a proxy.
    pub has_request_options: bool,
}

impl ClientConfig {
    pub(crate) fn read(fields: &mut Fields, dir: &Path) -> Result<ClientConfig, Invalid> {
        let client = ClientConfig::read_for_api(fields, dir)?;
        Ok(ClientConfig { compression: fields.flag("enable_compression")?, ..client })
    }

    /// Reads the options that a discovery source has too.
    pub(crate) fn read_for_api(fields: &mut Fields, dir: &Path) -> Result<ClientConfig, Invalid> {
        // Prometheus only offers HTTP/2, so every target also speaks HTTP/1.1.
        fields.flag("enable_http2")?;
        let mut http = HttpConfig::default();
        credentials(&mut http, fields, dir)?;

        for (name, node) in &fields.pairs("http_headers")? {
            http.http_headers.insert(name.clone(), header(Fields::of(node, "a header")?, dir)?);
        }

        for (name, node) in &fields.pairs("proxy_connect_header")? {
            let values = list(node, name)?.iter().map(|value| text(value, name).map(SecretText::from));
            http.proxy_connect_header.insert(name.clone(), values.collect::<Result<_, _>>()?);
        }

        http.proxy_url = fields.text("proxy_url")?.unwrap_or_default().into();
        http.proxy_password_file = file(fields, "proxy_password_file", dir)?;
        http.no_proxy = fields.text("no_proxy")?.unwrap_or_default().into();
        http.proxy_from_environment = fields.flag("proxy_from_environment")?.unwrap_or(false);
        http.tls_config =
            fields.table("tls_config")?.map(|table| tls(table, dir)).transpose()?.unwrap_or_default();

        let settings =
            http.settings().map_err(|(key, problem)| fields.node.invalid(format!("`{key}` {problem}")))?;
        Ok(ClientConfig {
            settings: Arc::new(settings),
            files: files(&http),
            has_request_options: http.keys().keys().any(|key| key != "tls_config"),
            tls: http.tls_config,
            follow_redirects: fields.flag("follow_redirects")?.unwrap_or(true),
            compression: None,
        })
    }

    /// A client of a discovery source's API.
    pub(crate) fn api(&self, url: Url) -> JsonApi {
        JsonApi::new(url, self.settings.clone(), self.tls.clone(), self.follow_redirects)
    }
}

fn files(http: &HttpConfig) -> Vec<PathBuf> {
    let tls = &http.tls_config;
    let all = [&http.bearer_token_file, &http.proxy_password_file]
        .into_iter()
        .chain(http.basic_auth.iter().flat_map(|basic| [&basic.username_file, &basic.password_file]))
        .chain(http.authorization.iter().map(|header| &header.credentials_file))
        .chain(http.http_headers.values().flat_map(|header| &header.files))
        .chain([&tls.ca_file, &tls.cert_file, &tls.key_file].into_iter().flatten());
    all.filter(|path| !path.as_os_str().is_empty()).cloned().collect()
}

fn credentials(http: &mut HttpConfig, fields: &mut Fields, dir: &Path) -> Result<(), Invalid> {
    http.bearer_token = fields.nonempty("bearer_token")?.map(Into::into);
    http.bearer_token_file = file(fields, "bearer_token_file", dir)?;

    if let Some(mut table) = fields.table("basic_auth")? {
        let basic = http.basic_auth.insert(BasicAuth::default());
        basic.username = table.text("username")?.unwrap_or_default().into();
        basic.username_file = file(&mut table, "username_file", dir)?;
        basic.password = table.nonempty("password")?.map(Into::into);
        basic.password_file = file(&mut table, "password_file", dir)?;
        table.finish()?;
    }

    if let Some(mut table) = fields.table("authorization")? {
        let header = http.authorization.insert(Authorization::default());
        header.r#type = table.text("type")?.unwrap_or_default().into();
        header.credentials = table.nonempty("credentials")?.map(Into::into);
        header.credentials_file = file(&mut table, "credentials_file", dir)?;
        // Prometheus accepts the table without credentials.
        http.authorization
            .take_if(|it| it.credentials.is_none() && it.credentials_file.as_os_str().is_empty());
        table.finish()?;
    }
    Ok(())
}

/// A path that starts at `dir`; empty if the key is not set.
fn file(fields: &mut Fields, key: &'static str, dir: &Path) -> Result<PathBuf, Invalid> {
    Ok(fields.nonempty(key)?.map(|file| dir.join(file)).unwrap_or_default())
}

fn header(mut fields: Fields, dir: &Path) -> Result<Header, Invalid> {
    let mut header = Header::default();
    header.values = fields.texts("values")?.into_iter().map(Into::into).collect();
    header.secrets = fields.texts("secrets")?.into_iter().map(Into::into).collect();
    header.files = fields.texts("files")?.into_iter().map(|file| dir.join(file)).collect();
    fields.finish().map(|()| header)
}

fn tls(mut fields: Fields, dir: &Path) -> Result<TlsOptions, Invalid> {
    let version =
        |text: &str| TLS_VERSIONS.iter().find(|(name, _)| *name == text).map(|(_, version)| *version);

    let mut options = TlsOptions::default();
    let files = [
        ("ca_file", &mut options.ca_file),
        ("cert_file", &mut options.cert_file),
        ("key_file", &mut options.key_file),
    ];
    for (key, path) in files {
        *path = fields.nonempty(key)?.map(|file| dir.join(file));
    }

    options.ca = fields.nonempty("ca")?.map(String::from);
    options.cert = fields.nonempty("cert")?.map(String::from);
    options.key = fields.nonempty("key")?.map(Into::into);
    options.server_name = fields.nonempty("server_name")?.map(String::from);
    options.insecure_skip_verify = fields.flag("insecure_skip_verify")?.unwrap_or(false);
    options.min_version = fields.parsed("min_version", "TLS12 or TLS13", version)?;
    options.max_version = fields.parsed("max_version", "TLS12 or TLS13", version)?;
    fields.finish().map(|()| options)
}
