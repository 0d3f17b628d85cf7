//! A job's HTTP settings: authentication, headers and TLS.

use super::fields::Fields;
use super::node::{Invalid, Node};
use http::{HeaderName, HeaderValue};
use quorate_fetch::{Auth, Credential, TlsOptions, TlsVersion};
use std::path::Path;

/// Headers that `http_headers` may not set, as in Prometheus.
const RESERVED_HEADERS: [&str; 9] = [
    "authorization",
    "host",
    "content-encoding",
    "content-length",
    "content-type",
    "user-agent",
    "connection",
    "accept-encoding",
    "transfer-encoding",
];
const TLS_VERSIONS: [(&str, TlsVersion); 4] = [
    ("TLS10", TlsVersion::Tls10),
    ("TLS11", TlsVersion::Tls11),
    ("TLS12", TlsVersion::Tls12),
    ("TLS13", TlsVersion::Tls13),
];

/// How a job's targets are requested. Files are read when they are used, so they can be rotated.
pub(crate) struct ClientConfig {
    pub auth: Auth,
    pub username_file: Option<Credential>,
    pub headers: Vec<(HeaderName, Credential)>,
    pub tls: TlsOptions,
    pub follow_redirects: bool,
    /// `None` compresses except on loopback, where it only costs CPU time.
    pub compression: Option<bool>,
}

impl ClientConfig {
    pub(crate) fn read(fields: &mut Fields, dir: &Path) -> Result<ClientConfig, Invalid> {
        // Prometheus only offers HTTP/2, so every target also speaks HTTP/1.1.
        fields.flag("enable_http2")?;
        fields.parsed("proxy_from_environment", "false", |text| (text == "false").then_some(()))?;
        let (mut methods, mut username_file) = (Vec::new(), None);
        methods.extend(credential(fields, "bearer_token", "bearer_token_file", dir)?.map(Auth::bearer));
        if let Some(mut basic) = fields.table("basic_auth")? {
            username_file = basic.nonempty("username_file")?.map(|file| Credential::File(dir.join(file)));
            let username = basic.text("username")?.unwrap_or_default().to_owned();
            let password = credential(&mut basic, "password", "password_file", dir)?;
            methods.push(Auth::Basic { username, password: password.unwrap_or(Credential::Text("".into())) });
            basic.finish()?;
        }
        if let Some(mut table) = fields.table("authorization")? {
            let scheme = table.nonempty("type")?.unwrap_or("Bearer").to_owned();
            let credentials = credential(&mut table, "credentials", "credentials_file", dir)?;
            methods.extend(credentials.map(|credentials| Auth::Token { scheme, credentials }));
            table.finish()?;
        }
        if methods.len() > 1 {
            return Err(fields
                .node
                .invalid("set only one of `basic_auth`, `authorization` and `bearer_token`"));
        }
        let mut headers = Vec::new();
        for (name, node) in fields.pairs("http_headers")? {
            headers.extend(header(name, node, dir)?);
        }
        Ok(ClientConfig {
            auth: methods.pop().unwrap_or_default(),
            username_file,
            headers,
            tls: fields.table("tls_config")?.map(|table| tls(table, dir)).transpose()?.unwrap_or_default(),
            follow_redirects: fields.flag("follow_redirects")?.unwrap_or(true),
            compression: fields.flag("enable_compression")?,
        })
    }
}

fn credential(
    fields: &mut Fields,
    key: &'static str,
    file_key: &'static str,
    dir: &Path,
) -> Result<Option<Credential>, Invalid> {
    match (fields.nonempty(key)?, fields.nonempty(file_key)?) {
        (Some(_), Some(_)) => Err(fields.node.invalid(format!("set only one of `{key}` and `{file_key}`"))),
        (Some(text), None) => Ok(Some(Credential::Text(text.into()))),
        (None, file) => Ok(file.map(|file| Credential::File(dir.join(file)))),
    }
}

fn header(name: &str, node: &Node, dir: &Path) -> Result<Vec<(HeaderName, Credential)>, Invalid> {
    let parsed = HeaderName::try_from(name).ok().filter(|name| !RESERVED_HEADERS.contains(&name.as_str()));
    let parsed = parsed.ok_or_else(|| node.invalid(format!("the header {name:?} cannot be set")))?;
    let mut fields = Fields::of(node, "a header")?;
    let texts = [fields.texts("values")?, fields.texts("secrets")?].concat();
    if texts.iter().any(|text| HeaderValue::from_str(text).is_err()) {
        return Err(node.invalid(format!("the header {name:?} contains a line break or control character")));
    }
    let files = fields.texts("files")?.into_iter().map(|file| Credential::File(dir.join(file)));
    let values = texts.into_iter().map(|text| Credential::Text(text.into())).chain(files);
    fields.finish().map(|()| values.map(|value| (parsed.clone(), value)).collect())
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
    options.validate().map_err(|message| fields.node.invalid(message))?;
    fields.finish().map(|()| options)
}
