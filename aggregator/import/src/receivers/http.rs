//! Converts URLs, `http_config` and `tls_config`. Inline secrets move to files.

use super::resources::{Setting, is_placeholder};
use super::{Integration, Unconverted};
use crate::fields::Fields;
use crate::report::Level;
use crate::set;
use percent_encoding::percent_decode_str;
use quorate_notify::egress::Url;
use toml::{Table, Value};

const UNSUPPORTED: &str = "is not converted: check that the receiver works without, or add it by hand";

/// A user name and password, still percent-encoded.
type UserInfo<'t> = (&'t str, Option<&'t str>);

/// Takes the user name and password out of a URL.
fn split_user(url: &str) -> (String, Option<UserInfo<'_>>) {
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + 3));
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let Some((info, host)) = authority.rsplit_once('@') else { return (url.to_owned(), None) };
    let info = info.split_once(':').map_or((info, None), |(user, password)| (user, Some(password)));
    (format!("{scheme}{host}{path}"), Some(info))
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

impl Integration<'_, '_> {
    /// The file for a URL, which can hold a token. Credentials in it become Basic authentication.
    pub(super) fn url_file(&mut self, (fields, key): Setting<'_, '_>) -> Result<String, Unconverted> {
        let Some(written) = fields.text(key) else { return self.required_secret((fields, key)) };
        let (url, info) = split_user(written.trim());
        let path = self.store((fields, key), &url)?;

        // A configured header takes precedence over the URL's credentials.
        let is_configured = ["basic_auth", "authorization"].iter().any(|key| self.http.contains_key(*key));
        if !is_configured && let Some((user, password)) = info {
            let mut basic = Table::from_iter([("username".to_owned(), decode(user).into())]);
            if let Some(password) = password.filter(|password| !password.is_empty()) {
                set(
                    &mut basic,
                    "password_file",
                    self.resources.store(self.name, "password", &decode(password)),
                );
            }
            set(&mut self.http, "basic_auth", basic);
        }

        match url.parse::<Url>() {
            Ok(url) => self.resources.reach(fields, key, &url.host),
            Err(_) if is_placeholder(&url) => {}
            Err(error) => fields.report(key, Level::Action, format_args!("{error}: correct it in {path}")),
        }
        Ok(path)
    }

    /// The URL of a service's API, which is not a secret.
    pub(super) fn base_url<'t>(
        &mut self,
        (fields, key): Setting<'_, 't>,
    ) -> Result<Option<&'t str>, Unconverted> {
        let Some(text) = fields.text(key) else { return Ok(None) };
        let url: Url = text.parse().map_err(|error| format!("`{key}` {error}"))?;
        self.resources.reach(fields, key, &url.host);
        Ok(Some(text))
    }

    /// The integration's own `http_config` replaces the global one as a whole.
    pub(super) fn http_config(&mut self) -> Result<(), Unconverted> {
        let holder = if self.fields.get("http_config").is_some() { self.fields } else { self.global };
        let fields = holder.table("http_config");
        if fields.get("oauth2").is_some() {
            return Err(
                "`oauth2` is not supported; use a token, Basic authentication or a client certificate".into(),
            );
        }

        self.credentials(&fields)?;
        self.headers(&fields.table("http_headers"))?;
        self.proxy(&fields)?;

        let tls = self.tls(&fields.table("tls_config"))?;
        if !tls.is_empty() {
            set(&mut self.http, "tls_config", tls);
        }

        for (key, text) in [("follow_redirects", "follows no redirects"), ("enable_http2", "uses HTTP/1.1")] {
            if fields.flag(key) == Some(true) {
                fields.report(key, Level::Note, format_args!("is not converted: Quorate {text}"));
            }
        }

        fields.finish(Level::Action, UNSUPPORTED);
        Ok(())
    }

    fn credentials(&mut self, fields: &Fields<'_>) -> Result<(), Unconverted> {
        let basic = fields.table("basic_auth");
        let authorization = fields.table("authorization");
        let mut table = Table::new();
        if let Some(user) = basic.text("username") {
            set(&mut table, "username", user);
        }

        if let Some(file) = self.secret((&basic, "password"))? {
            set(&mut table, "password_file", file);
        }

        if !table.is_empty() {
            set(&mut self.http, "basic_auth", table);
        }

        let scheme = authorization.text("type");
        let credentials_file = self.secret((&authorization, "credentials"))?;
        let token_file = self.secret((fields, "bearer_token"))?;
        if let Some(file) = credentials_file.or(token_file) {
            let mut table = Table::from_iter(scheme.map(|scheme| ("type".to_owned(), scheme.into())));
            set(&mut table, "credentials_file", file);
            set(&mut self.http, "authorization", table);
        }

        basic.finish(Level::Action, UNSUPPORTED);
        authorization.finish(Level::Action, UNSUPPORTED);
        Ok(())
    }

    /// API keys are often written under `values`, so every value moves to a file.
    fn headers(&mut self, headers: &Fields<'_>) -> Result<(), Unconverted> {
        let mut table = Table::new();
        for name in headers.keys() {
            let header = headers.table(name);
            let inline = [header.texts("values"), header.texts("secrets")].concat();
            let stored = inline.into_iter().map(|value| self.store((headers, name), value));
            let mut files = stored.collect::<Result<Vec<String>, _>>()?;
            files.extend(
                header
                    .texts("files")
                    .into_iter()
                    .map(|file| self.resources.in_place((&header, "files"), file)),
            );
            set(&mut table, name, Table::from_iter([("files".to_owned(), Value::from(files))]));
            header.finish(Level::Action, UNSUPPORTED);
        }

        if !table.is_empty() {
            set(&mut self.http, "http_headers", table);
        }
        Ok(())
    }

    fn proxy(&mut self, fields: &Fields<'_>) -> Result<(), Unconverted> {
        if fields.flag("proxy_from_environment") == Some(true) {
            set(&mut self.http, "proxy_from_environment", true);
            fields.report(
                "proxy_from_environment",
                Level::Action,
                "needs the variables in the aggregator's environment",
            );
        }

        let Some(written) = fields.text("proxy_url") else { return Ok(()) };
        let (mut url, info) = split_user(written);
        let parsed: Url = url.parse().map_err(|error| format!("`proxy_url` {error}"))?;
        self.resources.reach(fields, "proxy_url", &parsed.host);

        if let Some((user, password)) = info {
            url = url.replacen("://", &format!("://{user}@"), 1);
            if let Some(password) = password.filter(|password| !password.is_empty()) {
                let file = self.resources.store(self.name, "proxy-password", &decode(password));
                set(&mut self.http, "proxy_password_file", file);
            }
        }

        set(&mut self.http, "proxy_url", url);
        if let Some(list) = fields.text("no_proxy") {
            set(&mut self.http, "no_proxy", list);
        }
        Ok(())
    }

    pub(super) fn tls(&mut self, fields: &Fields<'_>) -> Result<Table, Unconverted> {
        let mut table = Table::new();
        for key in ["ca", "cert", "key"] {
            if let Some(file) = self.secret((fields, key))? {
                set(&mut table, &format!("{key}_file"), file);
            }
        }

        for key in ["server_name", "min_version", "max_version"] {
            match fields.text(key) {
                Some("TLS10" | "TLS11") => {
                    fields.report(key, Level::Action, "is not converted: the server needs TLS 1.2")
                }
                Some(text) => set(&mut table, key, text),
                None => {}
            }
        }

        if fields.flag("insecure_skip_verify") == Some(true) {
            set(&mut table, "insecure_skip_verify", true);
        }

        fields.finish(Level::Action, UNSUPPORTED);
        Ok(table)
    }
}
