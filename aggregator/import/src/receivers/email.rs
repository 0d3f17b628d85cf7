//! Converts `email_configs`.

use super::resources::{literal, missing};
use super::{Integration, Unconverted};
use crate::report::Level;
use crate::set;
use toml::Table;

/// The port on which Alertmanager starts with a TLS handshake.
const TLS_PORT: u16 = 465;

impl Integration<'_, '_> {
    pub(super) fn email(&mut self) -> Result<Table, Unconverted> {
        let fields = self.fields;
        let global = self.global;
        let text = |key: &str| fields.text(key).or_else(|| global.text(&format!("smtp_{key}")));
        let required = |key: &str| literal(key, text(key).ok_or_else(|| missing(key))?);
        let mut table = Table::new();

        let (host, port) = required("smarthost")?
            .rsplit_once(':')
            .and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse::<u16>().ok()?)))
            .ok_or("`smarthost` is not HOST:PORT")?;
        let (holder, key) = self.setting("smarthost", "smtp_smarthost");
        self.resources.reach(holder, key, host);
        set(&mut table, "host", host);
        set(&mut table, "port", i64::from(port));

        let user = text("auth_username");
        let security = self.smtp_security(port, user.is_some());
        set(&mut table, "security", security);

        if let Some(user) = user {
            set(&mut table, "user", user);
            let password = self.secret(self.setting("auth_password", "smtp_auth_password"))?;
            let why = "`auth_password` is missing; Quorate logs in with PLAIN or LOGIN, not with CRAM-MD5";
            set(&mut table, "password_file", password.ok_or(why)?);
        }

        set(&mut table, "from", required("from")?);
        set(&mut table, "to", addresses(required("to")?));

        if let Some(hello) = text("hello") {
            set(&mut table, "hello", hello);
        }

        let (holder, key) = if fields.get("tls_config").is_some() {
            (fields, "tls_config")
        } else {
            (global, "smtp_tls_config")
        };
        let tls = self.tls(&holder.table(key))?;
        if !tls.is_empty() && security != "none" {
            set(&mut self.table, "tls_config", tls);
        }

        fields.report_unread(|key| key.starts_with("auth_"), Level::Note, "is not needed for PLAIN or LOGIN");
        Ok(table)
    }

    /// The value of `smtp.security`.
    fn smtp_security(&self, port: u16, has_user: bool) -> &'static str {
        let flag = |key: &str| self.fields.flag(key).or_else(|| self.global.flag(&format!("smtp_{key}")));
        let needs_tls = flag("require_tls").unwrap_or(true);
        let is_implicit = flag("force_implicit_tls").unwrap_or(port == TLS_PORT);

        if is_implicit {
            "tls"
        } else if needs_tls {
            "starttls"
        } else if has_user {
            let text = "logs in without TLS, which Quorate never does: check that the server offers STARTTLS";
            self.fields.report_whole(Level::Action, text);
            "starttls"
        } else {
            "none"
        }
    }
}

/// Splits a list of addresses at the commas outside quoted names.
fn addresses(list: &str) -> Vec<&str> {
    let mut is_quoted = false;
    let is_separator = |c: char| {
        is_quoted ^= c == '"';
        c == ',' && !is_quoted
    };
    list.split(is_separator).map(str::trim).filter(|address| !address.is_empty()).collect()
}
