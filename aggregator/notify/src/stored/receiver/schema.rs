//! Which keys a stored receiver has, and which of them are secrets. Both follow from the file's [`ReceiverConfig`].

use super::keys::{self, KeyPath, Keys};
use crate::receiver::{ReceiverConfig, http_config};
use crate::stored::{Definition, decode};
use percent_encoding::percent_decode_str;
use serde_json::Value;

/// Each key is decoded alone, whenever a setting changes.
const KEYS_MAX: usize = 64;
const IN_THE_FILE: &str = "define this receiver in the configuration file, as `[notify.receiver.NAME]`";

/// The keys that the file has for one type of receiver.
pub(super) struct Schema {
    pub type_name: &'static str,
    /// Those of the type's section.
    section: Vec<String>,
    /// Those that stand beside it.
    options: Vec<String>,
}

/// A valid key.
pub(super) struct Key {
    /// Of the type that the file has for it.
    pub value: Value,
    pub is_secret: bool,
}

impl Schema {
    /// The schema of a definition's `type`.
    pub(super) fn of(definition: &Definition) -> Result<Schema, String> {
        let wanted = definition.get("type").and_then(Value::as_str).unwrap_or_default();
        let type_name = storable_type(wanted)?;

        let empty_section = Definition::from_iter([(type_name.to_owned(), Definition::new().into())]);
        let defaults = to_json(&decode::<ReceiverConfig>(empty_section)?);
        let mut options = names(&defaults);
        options.retain(|name| ReceiverConfig::TYPES.iter().all(|(of_type, _)| of_type != name));
        Ok(Schema { type_name, section: names(&defaults[type_name]), options })
    }

    /// The keys of a definition besides `type`, by their full names.
    pub(super) fn keys(&self, definition: &Definition) -> Result<Keys, String> {
        let mut found = Keys::new();
        for (mut path, value) in keys::flatten(definition) {
            if path.parts() == ["type"] {
                continue;
            }
            if !self.has(path.first()) {
                path = expand_http_option(path);
            }
            if found.contains_key(&path) {
                return Err(format!("`{path:.80}` is given twice"));
            }
            found.insert(path, value);
        }

        if found.len() > KEYS_MAX {
            return Err(format!("the receiver has {} keys, expected at most {KEYS_MAX}", found.len()));
        }
        Ok(found)
    }

    /// Validates one key. Text also stands for the number, boolean or list that it spells, and for a list of itself.
    pub(super) fn read(&self, path: &KeyPath, value: &Value) -> Result<Key, String> {
        refuse_access_to_host(path)?;
        if !self.has(path.first()) {
            return Err(format!(
                "`{path:.80}` cannot be stored, expected one of {}",
                self.names().join(", ")
            ));
        }
        if self.is_secret_file(path) {
            if path.parts().len() > 1 || !value.is_string() {
                return Err(format!("`{}` must be a string", path.first()));
            }
            return Ok(Key { value: value.clone(), is_secret: true });
        }

        let problem = match self.read_exactly(path, value.clone()) {
            Ok(key) => return Ok(key),
            Err(problem) => problem,
        };
        let Value::String(text) = value else { return Err(problem) };
        let spelled = serde_json::from_str(text).into_iter();
        let mut readings = spelled.chain([Value::Array(vec![value.clone()])]);
        readings.find_map(|reading| self.read_exactly(path, reading).ok()).ok_or(problem)
    }

    /// Whether the file has `KEY_file` for a key of the type's section.
    pub(super) fn is_secret_file(&self, path: &KeyPath) -> bool {
        self.section.contains(&format!("{}_file", path.first()))
    }

    /// The secrets of which the file needs either `KEY` or `KEY_file`.
    pub(super) fn required_secrets(&self) -> impl Iterator<Item = &str> {
        self.section.iter().map(String::as_str).filter(|name| self.is_secret_file(&KeyPath::of(name)))
    }

    /// Decodes keys as the file's section. A secret `KEY` becomes `KEY_file = "KEY"`, and a URL loses its login.
    pub(super) fn decode(&self, keys: &Keys) -> Result<ReceiverConfig, String> {
        let mut receiver = Definition::from_iter([(self.type_name.to_owned(), Definition::new().into())]);
        for (path, value) in keys {
            let value = match value {
                _ if self.is_secret_file(path) => path.first().into(),
                Value::String(url) if is_server_url(path) => split_login(url).0.into(),
                _ => value.clone(),
            };
            keys::insert(&mut receiver, &self.path_in_file(path), value);
        }
        decode(receiver).map_err(|error| without_value(&error))
    }

    fn read_exactly(&self, path: &KeyPath, value: Value) -> Result<Key, String> {
        let alone = Keys::from([(path.clone(), value.clone())]);
        let config = self.decode(&alone).map_err(|problem| format!("`{path:.80}` is invalid: {problem}"))?;

        // Serde also takes a list for a table, which would hide the keys in it.
        let json = to_json(&config);
        let decoded = self.path_in_file(path).parts().into_iter().fold(&json, |table, name| &table[name]);
        if decoded.is_object() || value.is_object() {
            return Err(format!("`{path:.80}` must be a table"));
        }

        let is_secret = is_secret_text(path, value.as_str().unwrap_or_default()) || has_inline_secret(config);
        Ok(Key { value, is_secret })
    }

    fn path_in_file(&self, path: &KeyPath) -> KeyPath {
        if self.is_secret_file(path) {
            return KeyPath::of(&format!("{}_file", path.first())).below(self.type_name);
        }
        if self.options.iter().any(|name| name == path.first()) {
            return path.clone();
        }
        path.below(self.type_name)
    }

    fn has(&self, name: &str) -> bool {
        self.names().contains(&name)
    }

    /// The outermost keys.
    fn names(&self) -> Vec<&str> {
        let section = self.section.iter().map(|name| name.strip_suffix("_file").unwrap_or(name));
        let mut names: Vec<&str> = section.collect();
        names.dedup();
        names.extend(self.options.iter().map(String::as_str));
        names
    }
}

/// The name of a type, if it can be stored.
fn storable_type(wanted: &str) -> Result<&'static str, String> {
    let hint = match ReceiverConfig::TYPES.iter().find(|(name, _)| *name == wanted) {
        Some((name, of_type)) => match of_type.file_only {
            Some(reason) => format!(". A `{name}` {reason}: {IN_THE_FILE}"),
            None => return Ok(name),
        },
        None => String::new(),
    };

    let storable = ReceiverConfig::TYPES.iter().filter(|(_, of_type)| of_type.file_only.is_none());
    let names: Vec<&str> = storable.map(|(name, _)| *name).collect();
    Err(format!("`type` must be one of {}{hint}", names.join(", ")))
}

/// Whether a key holds the URL that notifications are sent to.
pub(super) fn is_server_url(path: &KeyPath) -> bool {
    matches!(path.parts()[..], ["url" | "api_url"])
}

/// A URL without its user and password, and those two, decoded.
pub(super) fn split_login(url: &str) -> (String, Option<(String, String)>) {
    let Some((scheme, rest)) = url.split_once("://") else { return (url.to_owned(), None) };
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let Some((login, host)) = authority.rsplit_once('@') else { return (url.to_owned(), None) };

    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    (format!("{scheme}://{host}{path}"), Some((decode(user), decode(password))))
}

/// The keys of `http_config` may be written without it, as in a check, and its login as that of SMTP and Redis.
fn expand_http_option(path: KeyPath) -> KeyPath {
    let option = match path.parts()[..] {
        ["user"] => KeyPath::of("username").below("basic_auth"),
        ["password"] => path.below("basic_auth"),
        _ => path.clone(),
    };
    let is_known = to_json(&http_config::Config::default()).get(option.first()).is_some();
    if is_known { option.below("http_config") } else { path }
}

fn refuse_access_to_host(path: &KeyPath) -> Result<(), String> {
    let name = path.last();
    let source = if name.ends_with("_file") || name == "files" {
        "a file"
    } else if name.ends_with("_from_environment") {
        "the environment"
    } else {
        return Ok(());
    };
    Err(format!(
        "`{path:.80}` cannot be stored, because it reads {source} of the host: give the value itself, or {IN_THE_FILE}"
    ))
}

/// Whether a key that is no credential holds one all the same.
fn is_secret_text(path: &KeyPath, text: &str) -> bool {
    match path.parts()[..] {
        // Some services take their API key in the body.
        ["template", "body"] => true,
        // One PEM file may hold both a certificate and its key.
        [.., "tls_config", _] => text.contains("PRIVATE KEY"),
        _ => is_server_url(path) && text.contains(['?', '@']),
    }
}

fn has_inline_secret(config: ReceiverConfig) -> bool {
    let mut http = config.http_config.unwrap_or_default();
    if let Some(tls) = config.tls_config {
        http.tls_config = tls;
    }
    http.redacted() != http
}

/// Serde quotes a wrong value before it says what it expected. The value may be a misplaced secret.
fn without_value(error: &str) -> String {
    match error.rsplit_once(", expected ") {
        Some((_, expected)) => format!("expected {expected}"),
        None => error.to_owned(),
    }
}

fn to_json(config: &impl serde::Serialize) -> Value {
    serde_json::to_value(config).unwrap_or_default()
}

fn names(table: &Value) -> Vec<String> {
    table.as_object().into_iter().flat_map(Definition::keys).cloned().collect()
}
