//! Validates an [`HttpConfig`], and applies it to requests.

use crate::auth::{Auth, Credential, SecretText};
use crate::config::{Authorization, BasicAuth, HttpConfig};
use crate::error::{FetchError, reason};
use crate::proxy::{Proxies, Proxy};
use crate::route::Route;
use crate::target::Target;
use http::header::{AUTHORIZATION, PROXY_AUTHORIZATION};
use http::{HeaderMap, HeaderName, HeaderValue};
use quorate_common::config::Environment;
use std::path::Path;

/// The dotted key of an invalid option, and the rest of a sentence that starts with it. Never quotes a secret.
pub type InvalidOption = (&'static str, String);

/// Headers that describe the message or the connection.
const RESERVED: [&str; 7] = [
    "accept-encoding",
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "host",
    "transfer-encoding",
];

/// Validated authentication, headers and proxies.
#[derive(Clone, Debug, Default)]
pub struct HttpSettings {
    auth: Auth,
    username_file: Option<Credential>,
    headers: Vec<HeaderSource>,
    proxies: Proxies,
}

#[derive(Clone, Debug)]
struct HeaderSource {
    name: HeaderName,
    value: Credential,
    is_secret: bool,
}

impl HttpConfig {
    /// Validates the options, without reading files.
    ///
    /// # Errors
    /// The first invalid option.
    pub fn settings(&self) -> Result<HttpSettings, InvalidOption> {
        let auth = self.auth()?;
        let headers = self.headers()?;
        let proxies = self.proxies()?;
        self.tls_config.validate().map_err(|problem| ("tls_config", format!("is invalid: {problem}")))?;
        let username_file = self.basic_auth.as_ref().and_then(|basic| file(&basic.username_file));
        Ok(HttpSettings { auth, username_file, headers, proxies })
    }

    /// As [`HttpConfig::settings`], but also refuses likely mistakes. Scrape jobs tolerate those, since
    /// existing configurations may rely on them.
    ///
    /// # Errors
    /// The first invalid option.
    pub fn strict_settings(&self) -> Result<HttpSettings, InvalidOption> {
        let basic = self.basic_auth.as_ref();
        let scheme = self.authorization.as_ref().map(|it| it.r#type.trim());
        let is_blank =
            |text: &Option<SecretText>| text.as_ref().is_some_and(|it| it.expose().trim().is_empty());
        let mistakes = [
            (is_blank(&self.bearer_token), "bearer_token", "is empty: set the token or remove the key"),
            (
                self.authorization.as_ref().is_some_and(|it| is_blank(&it.credentials)),
                "authorization.credentials",
                "is empty: set the token or remove the key",
            ),
            (
                basic.is_some_and(|it| it.username.contains(':')),
                "basic_auth.username",
                "must not contain a colon",
            ),
            (
                basic.is_some_and(|it| !it.username.is_empty() && file(&it.username_file).is_some()),
                "basic_auth.username",
                "cannot be combined with `username_file`",
            ),
            (basic == Some(&BasicAuth::default()), "basic_auth.username", "is missing"),
            (
                scheme.is_some_and(|it| it.eq_ignore_ascii_case("basic")),
                "authorization.type",
                "cannot be Basic: set `basic_auth` instead",
            ),
            (
                scheme.is_some_and(|it| !it.bytes().all(|byte| byte.is_ascii_graphic())),
                "authorization.type",
                "must be one word",
            ),
            (
                self.has_header("proxy-authorization"),
                "http_headers",
                "cannot set `proxy-authorization`: use `proxy_url`",
            ),
            (
                self.has_header("keep-alive") || self.has_header("upgrade"),
                "http_headers",
                "cannot set `keep-alive` or `upgrade`",
            ),
        ];

        match mistakes.into_iter().find(|(applies, ..)| *applies) {
            Some((_, key, problem)) => Err((key, problem.to_owned())),
            None => self.settings(),
        }
    }

    /// Reads the files of valid options, for `check-config`. Returns the key of each unusable one, and the cause.
    pub fn file_problems(&self) -> Vec<(&'static str, FetchError)> {
        let Ok(settings) = self.settings() else { return Vec::new() };
        let proxy = settings.proxies.http.as_ref().and_then(|proxy| proxy.auth.value().err());
        let errors = [
            (
                if self.basic_auth.is_some() { "basic_auth" } else { "authorization" },
                settings.authorization().err(),
            ),
            ("http_headers", settings.headers.iter().find_map(|header| header.read().err())),
            ("proxy_password_file", proxy),
            ("tls_config", self.tls_config.verify_files().err()),
        ];
        errors.into_iter().filter_map(|(key, error)| Some((key, error?))).collect()
    }

    fn auth(&self) -> Result<Auth, InvalidOption> {
        match (&self.basic_auth, &self.authorization, self.has_bearer_token()) {
            (None, None, false) => Ok(Auth::None),
            (None, None, true) => {
                let token = credential("bearer_token", self.bearer_token.as_ref(), &self.bearer_token_file)?;
                Ok(token.map_or(Auth::None, Auth::bearer))
            }
            (Some(BasicAuth { username, password, password_file, .. }), None, false) => {
                let password = credential("basic_auth.password", password.as_ref(), password_file)?;
                Ok(Auth::Basic { username: username.clone(), password: password.unwrap_or(Credential::Text("".into())) })
            }
            (None, Some(Authorization { r#type, credentials, credentials_file }), false) => {
                let key = "authorization.credentials";
let scheme = Some(r#type.trim()).filter(|it| !it.is_empty());
                let missing = || (key, "is missing: set it or `credentials_file`".to_owned());
                let credentials = credential(key, credentials.as_ref(), credentials_file)?.ok_or_else(missing)?;
                Ok(Auth::Token { scheme: scheme.unwrap_or("Bearer").to_owned(), credentials })
            }
            (basic, ..) => Err((
                if basic.is_some() { "basic_auth" } else { "authorization" },
                "cannot be combined with other credentials: set only one of `basic_auth`, `authorization` and `bearer_token`".to_owned(),
            )),
        }
    }

    fn headers(&self) -> Result<Vec<HeaderSource>, InvalidOption> {
        let mut sources = Vec::new();
        let invalid = |problem| ("http_headers", problem);
        for (name, header) in &self.http_headers {
            let name = header_name(name).map_err(invalid)?;
            if name == AUTHORIZATION {
                let fix = "credentials cannot be set as a header, use `basic_auth` or `authorization`";
                return Err(invalid(format!("cannot set `{name}`: {fix}")));
            }

            let plain = header.values.iter().map(|text| (text.as_str(), false));
            for (text, is_secret) in plain.chain(header.secrets.iter().map(|text| (text.expose(), true))) {
                header_value(&name, text, is_secret).map_err(invalid)?;
                sources.push(HeaderSource {
                    name: name.clone(),
                    value: Credential::Text(text.into()),
                    is_secret,
                });
            }

            let files = header.files.iter().cloned().map(Credential::File);
            sources.extend(files.map(|value| HeaderSource { name: name.clone(), value, is_secret: true }));
        }
        Ok(sources)
    }

    fn proxies(&self) -> Result<Proxies, InvalidOption> {
        let mut connect_headers = HeaderMap::new();
        for (name, values) in &self.proxy_connect_header {
            let invalid = |problem| ("proxy_connect_header", problem);
            let name = header_name(name).map_err(invalid)?;
            for text in values {
                connect_headers.append(&name, header_value(&name, text.expose(), true).map_err(invalid)?);
            }
        }

        let url = self.proxy_url.expose();
        let password_file = &self.proxy_password_file;
        if url.is_empty() {
            let dependent = [
                ("no_proxy", !self.no_proxy.is_empty()),
                ("proxy_password_file", !password_file.as_os_str().is_empty()),
                ("proxy_connect_header", !connect_headers.is_empty() && !self.proxy_from_environment),
            ];
            if let Some((field, _)) = dependent.into_iter().find(|(_, is_set)| *is_set) {
                return Err((field, "needs `proxy_url`".to_owned()));
            }
            if !self.proxy_from_environment {
                return Ok(Proxies::default());
            }

            return Proxies::from_environment(&Environment::capture(), &connect_headers)
                .map_err(|problem| ("proxy_from_environment", problem));
        }

        if self.proxy_from_environment {
            return Err(("proxy_url", "cannot be combined with `proxy_from_environment`".to_owned()));
        }

        let proxy = Proxy::parse(url, password_file, &connect_headers);
        Ok(Proxies::fixed(proxy.map_err(|problem| ("proxy_url", problem.to_owned()))?, &self.no_proxy))
    }
}

impl HttpSettings {
    /// The headers for the server, with the current content of files.
    ///
    /// # Errors
    /// A file cannot be read, or its content cannot be sent in a header.
    pub fn headers(&self) -> Result<HeaderMap, FetchError> {
        let mut headers = HeaderMap::from_iter(self.authorization()?.map(|value| (AUTHORIZATION, value)));
        for source in &self.headers {
            let too_many = |_| FetchError::new(reason::CONFIG, "`http_headers` has too many headers");
            headers.try_append(&source.name, source.read()?).map_err(too_many)?;
        }
        Ok(headers)
    }

    /// The proxy for a target; `None` for a direct connection.
    pub fn proxy(&self, target: &Target) -> Option<&Target> {
        self.proxies.select(target).map(|proxy| &proxy.url)
    }

    pub(crate) fn proxy_authorization(&self, target: &Target) -> Option<HeaderValue> {
        self.proxies.select(target)?.auth.value().ok().flatten()
    }

    /// The route to a target.
    ///
    /// # Errors
    /// The proxy's password cannot be read.
    pub fn route<'a>(&'a self, target: &'a Target) -> Result<Route<'a>, FetchError> {
        let Some(proxy) = self.proxies.select(target) else { return Ok(Route::direct(target)) };
        let mut proxy_headers = if target.is_tls { proxy.connect_headers.clone() } else { HeaderMap::new() };
        if let Some(value) = proxy.auth.value()? {
            proxy_headers.insert(PROXY_AUTHORIZATION, value);
        }
        Ok(Route { target, proxy: Some(&proxy.url), proxy_headers })
    }

    /// The credentials that are text, for a caller that reads their files by its own rules.
    pub fn credentials_mut(&mut self) -> Vec<&mut Credential> {
        let token =
            if let Auth::Token { credentials, .. } = &mut self.auth { Some(credentials) } else { None };
        let headers = self.headers.iter_mut().map(|header| &mut header.value);
        headers.chain(token).chain(&mut self.username_file).collect()
    }

    /// The authentication for `target` and its proxy, for a caller that reads password files by its own rules.
    ///
    /// # Errors
    /// `username_file` cannot be read.
    pub fn auth_mut(&mut self, target: &Target) -> Result<Vec<&mut Auth>, FetchError> {
        if let (Auth::Basic { username, .. }, Some(file)) = (&mut self.auth, self.username_file.take()) {
            file.read()?.expose().clone_into(username);
        }
        let is_proxied = self.proxy(target).is_some();
        let proxy = if target.is_tls { &mut self.proxies.https } else { &mut self.proxies.http };
        let mut all = Vec::new();
        if is_proxied && let Some(proxy) = proxy {
            all.push(&mut proxy.auth);
        }
        all.push(&mut self.auth);
        Ok(all)
    }

    fn authorization(&self) -> Result<Option<HeaderValue>, FetchError> {
        match (&self.auth, &self.username_file) {
            (Auth::Basic { password, .. }, Some(file)) => {
                Auth::Basic { username: file.read()?.expose().to_owned(), password: password.clone() }.value()
            }
            (auth, _) => auth.value(),
        }
    }
}

impl HeaderSource {
    fn read(&self) -> Result<HeaderValue, FetchError> {
        header_value(&self.name, self.value.read()?.expose(), self.is_secret)
            .map_err(|problem| FetchError::new(reason::CONFIG, format!("`http_headers` {problem}")))
    }
}

fn file(path: &Path) -> Option<Credential> {
    (!path.as_os_str().is_empty()).then(|| Credential::File(path.to_owned()))
}

/// The credential of an option and its twin with the suffix `_file`.
fn credential(
    key: &'static str,
    text: Option<&SecretText>,
    path: &Path,
) -> Result<Option<Credential>, InvalidOption> {
    match (text, file(path)) {
        (Some(_), Some(_)) => Err((key, format!("is given twice: set only one of `{key}` and `{key}_file`"))),
        (text, file) => Ok(text.cloned().map(Credential::Text).or(file)),
    }
}

fn header_name(text: &str) -> Result<HeaderName, String> {
    match HeaderName::try_from(text) {
        Ok(name) if RESERVED.contains(&name.as_str()) => {
            Err(format!("cannot set `{name}`, which is reserved"))
        }
        Ok(name) => Ok(name),
        Err(_) => Err(format!("has {text:?}, expected a header name such as `X-Team`")),
    }
}

fn header_value(name: &HeaderName, text: &str, is_secret: bool) -> Result<HeaderValue, String> {
    let mut value = HeaderValue::from_str(text)
        .map_err(|_| format!("has a line break or control character in the value of `{name}`"))?;
    value.set_sensitive(is_secret);
    Ok(value)
}
