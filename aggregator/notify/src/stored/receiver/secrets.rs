//! Hides the secrets of a stored receiver, and keeps them through an edit that keeps its destination.

use super::keys::{self, KeyPath, Keys};
use super::schema::{Schema, is_server_url};
use crate::stored::Definition;

/// The keys of a receiver that may be shown, and the dotted names of its secrets. Invalid keys count as secrets.
pub fn without_secrets(definition: &Definition) -> (Definition, Vec<String>) {
    let mut shown = definition.clone();
    shown.retain(|name, _| name == "type");

    let Ok((all, schema)) = Schema::of(definition).and_then(|schema| Ok((schema.keys(definition)?, schema)))
    else {
        return (shown, definition.keys().filter(|name| *name != "type").cloned().collect());
    };

    let mut secrets = Vec::new();
    for (path, value) in all {
        match schema.read(&path, &value) {
            Ok(key) if !key.is_secret => keys::insert(&mut shown, &path, key.value),
            Err(_) if keys::is_empty(&value) => {}
            _ => secrets.push(path.to_string()),
        }
    }
    (shown, secrets)
}

/// Gives a receiver's `new` definition the secrets of `old` that it does not mention, and removes its empty keys.
///
/// # Errors
/// A key is invalid, or a secret would be sent to another destination.
pub fn keep_secrets(new: &mut Definition, old: &Definition) -> Result<(), String> {
    let schema = Schema::of(new)?;
    let given = schema.keys(new)?;
    let mut kept = Keys::new();
    for (path, value) in &given {
        if !keys::is_empty(value) {
            kept.insert(path.clone(), schema.read(path, value)?.value);
        }
    }

    if old.get("type") == new.get("type") {
        let old = schema.keys(old).unwrap_or_default();
        let omitted = Edit { schema: &schema, old: &old, given: &given, new: &kept }.omitted_secrets()?;
        kept.extend(omitted);
    }

    new.retain(|name, _| name == "type");
    for (path, value) in kept {
        keys::insert(new, &path, value);
    }
    Ok(())
}

/// A change of a receiver that keeps its type.
struct Edit<'a> {
    schema: &'a Schema,
    old: &'a Keys,
    /// As in the request, with the empty ones.
    given: &'a Keys,
    new: &'a Keys,
}

impl Edit<'_> {
    fn omitted_secrets(&self) -> Result<Keys, String> {
        let mut omitted = self.old.clone();
        omitted.retain(|path, _| self.was_secret(path) && !self.mentions(path));

        let mut paths = self.old.keys().chain(self.new.keys());
        let moved = paths.find(|path| is_destination(path) && self.changes(path));
        match moved {
            Some(moved) if !omitted.is_empty() => {
                let names: Vec<String> = omitted.keys().map(|path| format!("`{path}`")).collect();
                let them = if names.len() == 1 { "it" } else { "them" };
                let hint = if self.was_secret(moved) {
                    format!(". To keep `{moved}`, omit it")
                } else {
                    String::new()
                };
                let names = names.join(" and ");
                Err(format!("`{moved}` has changed: enter {names} again, or remove {them}{hint}"))
            }
            _ => Ok(omitted),
        }
    }

    /// A secret is never compared, because the outcome would confirm a guess.
    fn changes(&self, path: &KeyPath) -> bool {
        if self.was_secret(path) { self.mentions(path) } else { self.old.get(path) != self.new.get(path) }
    }

    fn was_secret(&self, path: &KeyPath) -> bool {
        self.old.get(path).is_some_and(|value| self.schema.read(path, value).is_ok_and(|key| key.is_secret))
    }

    /// Whether the request sets or removes a key, or removes its table.
    fn mentions(&self, path: &KeyPath) -> bool {
        self.given.keys().any(|given| path.is_within(given))
    }
}

/// Whether a key decides who gets to see the secrets.
fn is_destination(path: &KeyPath) -> bool {
    match path.parts()[..] {
        [.., "tls_config", "cert" | "key"] => false,
        [.., "tls_config", _] => true,
        ["http_config", "proxy_url" | "no_proxy"] | ["http_config", "basic_auth", "username"] => true,
        ["host" | "port" | "security" | "tls" | "user"] => true,
        _ => is_server_url(path),
    }
}
