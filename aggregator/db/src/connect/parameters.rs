//! Reads a URL and the `PG*` variables into libpq's parameters. No error quotes a value, which may be a password.
//!
//! Unlike in libpq, `+` in the query is a space, and the last `@` ends the password: released versions read URLs so.

use percent_encoding::percent_decode_str;
use quorate_common::config::Environment;
use std::collections::BTreeMap;

const FORM: &str = "expected postgres://USER:PASSWORD@HOST:5432/DATABASE";
const NAME_BYTES_MAX: usize = 32;

/// The supported parameters, each with the variable that is its default, if any.
const SUPPORTED: &[(&str, &str)] = &[
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("port", "PGPORT"),
    ("dbname", "PGDATABASE"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("passfile", "PGPASSFILE"),
    ("options", "PGOPTIONS"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("require_auth", "PGREQUIREAUTH"),
    ("target_session_attrs", ""),
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("sslcertmode", ""),
    ("sslsni", ""),
    ("sslnegotiation", ""),
    ("ssl_min_protocol_version", ""),
    ("ssl_max_protocol_version", ""),
    ("gssencmode", ""),
    ("keepalives", ""),
    ("keepalives_idle", ""),
    ("keepalives_interval", ""),
    ("keepalives_count", ""),
    ("tcp_user_timeout", ""),
    ("statement-cache-capacity", ""),
];

/// Quorate sets these itself, or they change nothing for a client of one primary without GSSAPI.
const IGNORED: &[&str] = &[
    "application_name",
    "fallback_application_name",
    "client_encoding",
    "load_balance_hosts",
    "sslcompression",
    "krbsrvname",
    "gsslib",
    "gssdelegation",
];

/// Parameters of libpq that cannot work, each with the fix.
const REFUSED: &[(&str, &str)] = &[
    ("sslpassword", "decrypt the key with `openssl pkey`, and remove it"),
    ("sslcrl", "revocation lists are not checked, so remove it"),
    ("sslcrldir", "revocation lists are not checked, so remove it"),
    ("requirepeer", "remove it, and keep the socket in a directory that only the server can write to"),
    ("service", "copy the parameters of that service into the URL"),
    ("replication", "a replication connection cannot store data, so remove it"),
];

/// Variables with which libpq demands more than Quorate checks. They may be set for other programs, so they only warn.
const UNMET_VARIABLES: [&str; 4] = ["PGSSLCRL", "PGSSLCRLDIR", "PGREQUIREPEER", "PGGSSENCMODE"];

/// The parameters that have a value, by libpq's names.
#[derive(Default)]
pub(crate) struct Parameters(BTreeMap<&'static str, String>);

impl Parameters {
    /// Errors complete "the database URL ...".
    pub(super) fn parse(text: &str, environment: &Environment) -> Result<Parameters, String> {
        let mut parameters = Parameters::default();
        for (name, variable) in SUPPORTED {
            parameters.set(name, environment.get(variable).unwrap_or_default());
        }

        for variable in UNMET_VARIABLES {
            if environment.get(variable).is_some_and(|value| !["", "disable", "prefer"].contains(&value)) {
                tracing::warn!(class = "failure", "{variable} is not supported, and has no effect");
            }
        }

        let (url, hosts) = split(text.trim()).ok_or_else(unreadable)?;
        if !["postgres", "postgresql"].contains(&url.scheme()) {
            return Err(format!("is not a PostgreSQL URL: {FORM}"));
        }

        // An unescaped `/`, `?` or `#` in the password turns its parts into the port and path, which messages show.
        let is_cut = url.query_pairs().any(|(name, _)| name.contains('@'));
        if is_cut || url.path().contains('@') || url.fragment().is_some() {
            return Err(unreadable());
        }

        let hosts: Option<Vec<_>> = hosts.split(',').map(host_and_port).collect();
        let (names, ports): (Vec<_>, Vec<_>) = hosts.ok_or_else(unreadable)?.into_iter().unzip();
        let ports = if ports.concat().is_empty() { String::new() } else { ports.join(",") };
        for (name, value) in [
            ("host", names.join(",").as_str()),
            ("port", ports.as_str()),
            ("user", url.username()),
            ("password", url.password().unwrap_or_default()),
            ("dbname", url.path().trim_start_matches('/')),
        ] {
            parameters.set(name, &percent_decode_str(value).decode_utf8().map_err(|_| unreadable())?);
        }

        // An unescaped `&` or `?` in a password makes a name of its remainder.
        let mut may_be_password = url.query().is_some_and(|query| query.contains('@'));
        for (name, value) in url.query_pairs() {
            parameters.add(&name, &value).map_err(|()| unsupported(&name, may_be_password))?;
            may_be_password |= name == "password";
        }
        Ok(parameters)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The items of a comma-separated value.
    pub(super) fn list(&self, name: &str) -> Vec<&str> {
        self.get(name).map_or_else(Vec::new, |list| list.split(',').collect())
    }

    /// The meaning of a value that must be one of `choices`.
    pub(super) fn choice<T: Copy>(&self, name: &str, choices: &[(&str, T)]) -> Result<Option<T>, String> {
        let Some(value) = self.get(name) else { return Ok(None) };
        let found = choices.iter().find(|(word, _)| word.eq_ignore_ascii_case(value));
        found.map(|(_, meaning)| Some(*meaning)).ok_or_else(|| {
            let words: Vec<_> = choices.iter().map(|(word, _)| *word).collect();
            invalid(name, &format!("use one of {}", words.join(", ")))
        })
    }

    /// A number, unless it is zero or negative, which libpq takes for "none".
    pub(super) fn positive(&self, name: &str) -> Result<Option<u32>, String> {
        let number = self.get(name).map(|value| value.trim().parse::<i32>()).transpose();
        let number = number.map_err(|_| invalid(name, "use a whole number without a unit"))?;
        Ok(number.filter(|number| *number > 0).map(i32::cast_unsigned))
    }

    fn add(&mut self, name: &str, value: &str) -> Result<(), ()> {
        let (name, value) = match (name, value) {
            ("ssl-mode", _) => ("sslmode", value),
            ("ssl-root-cert" | "ssl-ca", _) => ("sslrootcert", value),
            ("ssl-cert", _) => ("sslcert", value),
            ("ssl-key", _) => ("sslkey", value),
            ("ssl", "true") | ("requiressl", "1") => ("sslmode", "require"),
            ("requiressl", _) => ("sslmode", "prefer"),
            _ if IGNORED.contains(&name) => return Ok(()),
            same => same,
        };
        let (name, _) = SUPPORTED.iter().find(|(known, _)| *known == name).ok_or(())?;
        self.set(name, value);
        Ok(())
    }

    fn set(&mut self, name: &'static str, value: &str) {
        match self.0.get_mut(name) {
            _ if value.is_empty() => {}
            Some(options) if name == "options" => *options = format!("{options} {value}"),
            _ => drop(self.0.insert(name, value.to_owned())),
        }
    }
}

/// The error for a parameter's value.
pub(super) fn invalid(name: &str, fix: &str) -> String {
    format!("has an invalid parameter `{name}`: {fix}")
}

fn unsupported(name: &str, may_be_password: bool) -> String {
    if let Some((_, fix)) = REFUSED.iter().find(|(refused, _)| *refused == name) {
        return format!("has an unsupported parameter `{name}`: {fix}");
    }
    let is_word = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    match is_word && name.len() <= NAME_BYTES_MAX && !may_be_password {
        true => format!("has an unsupported parameter `{name}`: correct or remove it"),
        false => "has an unsupported parameter: remove it, or percent-encode the password".to_owned(),
    }
}

fn unreadable() -> String {
    format!("cannot be parsed (percent-encode special characters in the password): {FORM}")
}

/// Takes the list of hosts out of a URL, because the parser knows only one.
fn split(text: &str) -> Option<(url::Url, &str)> {
    let start = text.find("://")? + "://".len();
    let end = text[start..].find(['/', '?', '#']).map_or(text.len(), |at| start + at);
    let start = text[start..end].rfind('@').map_or(start, |at| start + at + 1);
    Some((format!("{}host{}", &text[..start], &text[end..]).parse().ok()?, &text[start..end]))
}

fn host_and_port(text: &str) -> Option<(&str, &str)> {
    let end = if text.starts_with('[') { text.find(']')? + 1 } else { text.find(':').unwrap_or(text.len()) };
    let (host, rest) = text.split_at(end);
    let port = if rest.is_empty() { rest } else { rest.strip_prefix(':')? };
    port.bytes().all(|byte| byte.is_ascii_digit()).then_some((host, port))
}
