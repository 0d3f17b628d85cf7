//! Keeps the secrets of a check through an edit. A listed check has a placeholder for each secret, and sending it back
//! keeps the secret while the destination stays.

use crate::check::CheckConfig;
use crate::endpoint::display;
use quorate_fetch::{SecretText, TlsOptions, Url};
use serde::Deserialize;
use serde_json::{Map, Value};

/// The placeholder's key for what is hidden in the URLs, which have no room for one.
const URL_CREDENTIALS: &str = "url_credentials";

impl CheckConfig {
    /// The keys of [`CheckConfig::redacted`], and `url_credentials` if a URL has a secret.
    pub fn redacted_keys(&self) -> Map<String, Value> {
        let Value::Object(mut keys) = to_json(&self.redacted()) else { return Map::new() };
        if self.has_url_secrets() {
            keys.insert(URL_CREDENTIALS.to_owned(), placeholder());
        }
        keys
    }

    /// Replaces the placeholders in `keys` with the secrets of the check that they replace. Any other problem, such as
    /// a placeholder without a secret, is left to validation.
    ///
    /// # Errors
    /// A secret would be sent to another destination.
    pub fn keep_secrets(keys: &mut Map<String, Value>, old: Option<&CheckConfig>) -> Result<(), String> {
        let keeps_url_secrets = keys.get(URL_CREDENTIALS) == Some(&placeholder());
        keys.retain(|key, value| key != URL_CREDENTIALS || !(keeps_url_secrets || *value == ""));

        let given = Value::Object(keys.clone());
        let Ok(new) = CheckConfig::deserialize(&given) else { return Ok(()) };
        let lacks_url_secrets = keeps_url_secrets && !new.has_url_secrets();
        let Some(old) = old else { return Ok(()) };

        let shown = old.redacted();
        let mut kept = restore_placeholders(keys, &to_json(old), &to_json(&shown));
        let restored_urls = keeps_url_secrets && restore_urls(keys, old);
        if restored_urls || lacks_url_secrets {
            kept.push(URL_CREDENTIALS.to_owned());
        }

        match changed_destination(&new, &shown) {
            Some(key) if !kept.is_empty() => {
                let them = if kept.len() == 1 { "it" } else { "them" };
                Err(format!("`{key}` has changed: enter `{}` again, or remove {them}", kept.join("` and `")))
            }
            _ => Ok(()),
        }
    }

    fn has_url_secrets(&self) -> bool {
        self.all_urls().any(|url| display(url) != url)
    }
}

/// Returns the dotted names of the secrets that it put back.
fn restore_placeholders(keys: &mut Map<String, Value>, old: &Value, shown: &Value) -> Vec<String> {
    let mut restored = Vec::new();
    for (key, value) in keys {
        let listed_as = if key == "tls_config" { "tls" } else { key };
        restore(key, value, &old[listed_as], &shown[listed_as], &mut restored);
    }
    restored.dedup();
    restored
}

/// A secret returns only to its own place, where it is hidden again.
fn restore(name: &str, value: &mut Value, old: &Value, shown: &Value, restored: &mut Vec<String>) {
    match value {
        Value::Object(table) => {
            for (key, inner) in table {
                restore(&format!("{name}.{key}"), inner, &old[key], &shown[key], restored);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                restore(name, item, &old[index], &shown[index], restored);
            }
        }
        _ if *value == placeholder() && value == shown => {
            value.clone_from(old);
            restored.push(name.to_owned());
        }
        _ => {}
    }
}

/// Returns whether a URL got a secret back.
fn restore_urls(keys: &mut Map<String, Value>, old: &CheckConfig) -> bool {
    let mut urls = Vec::new();
    for (key, value) in keys {
        match (key.as_str(), value) {
            ("url", url) => urls.push(url),
            ("urls", Value::Array(list)) => urls.extend(list),
            _ => {}
        }
    }

    let mut has_restored = false;
    for url in urls {
        let Value::String(url) = url else { continue };
        let Some(old_url) = old.all_urls().find(|old_url| display(old_url) == display(url)) else { continue };
        let complete = with_hidden_parts(url, old_url);
        has_restored |= complete != *url;
        *url = complete;
    }
    has_restored
}

/// Takes from `old` each part that `url` has as it is displayed. Both are displayed alike.
fn with_hidden_parts(url: &str, old: &str) -> String {
    let shown = display(old);
    let mut complete = String::new();
    for ((part, shown_part), old_part) in parts(url).zip(parts(&shown)).zip(parts(old)) {
        complete.push_str(if part == shown_part { old_part } else { part });
    }
    complete
}

/// All that precedes the query, and then each parameter, with their separators.
fn parts(url: &str) -> impl Iterator<Item = &str> {
    let (start, query) = url.split_at(url.find('?').unwrap_or(url.len()));
    std::iter::once(start).chain(query.split_inclusive('&'))
}

/// The first changed key that decides who gets to see the secrets. `old` is redacted and `new` has its placeholders, so
/// no secret is compared: the outcome would confirm a guess.
fn changed_destination(new: &CheckConfig, old: &CheckConfig) -> Option<&'static str> {
    let old_servers: Vec<[String; 2]> = old.all_urls().map(readings).collect();
    let verification = |check: &CheckConfig| TlsOptions { cert: None, key: None, ..check.tls.clone() };
    let basic_user = |check: &CheckConfig| check.basic_auth.as_ref().map(|basic| basic.username.clone());

    let changes = [
        ("url", new.all_urls().any(|url| !old_servers.contains(&readings(url)))),
        ("locations", new.locations != old.locations),
        ("proxy_url", new.proxy_url != old.proxy_url),
        ("no_proxy", new.no_proxy != old.no_proxy),
        ("tls", verification(new) != verification(old)),
        ("cert_name", new.cert_name != old.cert_name),
        ("username", new.username != old.username),
        ("basic_auth.username", basic_user(new) != basic_user(old)),
        ("http.headers.Host", host_headers(new) != host_headers(old)),
    ];
    changes.into_iter().find(|(_, has_changed)| *has_changed).map(|(key, _)| key)
}

/// A URL without its secrets, as it is displayed and as it is parsed: `http://a\@b/` shows `b`, but leads to `a`.
fn readings(url: &str) -> [String; 2] {
    let parsed = Url::parse(url).map(|parsed| display(parsed.as_str()));
    [display(url), parsed.unwrap_or_default()]
}

fn host_headers(check: &CheckConfig) -> Vec<&SecretText> {
    let headers = check.http.headers.iter().filter(|(name, _)| name.eq_ignore_ascii_case("host"));
    headers.map(|(_, value)| value).collect()
}

fn placeholder() -> Value {
    SecretText::redacted().expose().into()
}

fn to_json(check: &CheckConfig) -> Value {
    serde_json::to_value(check).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Lists a check, changes some keys, and saves it. Returns its URLs.
    fn edit(stored: &Value, changes: &Value) -> Result<String, String> {
        let old = CheckConfig::deserialize(stored).unwrap();
        let mut keys = old.redacted_keys();
        keys.extend(changes.as_object().unwrap().clone());
        CheckConfig::keep_secrets(&mut keys, Some(&old))?;
        let new = CheckConfig::deserialize(Value::Object(keys)).unwrap();
        Ok(new.all_urls().collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn url_keeps_each_secret_that_is_not_entered_again() {
        let stored = json!({"url": "http://ann:p&w@a/?b=1&token=t1&key=k1"});
        let moved = "`url` has changed: enter `url_credentials` again, or remove it";
        for (changes, expect) in [
            (json!({"interval": "5s"}), Ok("http://ann:p&w@a/?b=1&token=t1&key=k1")),
            (json!({"url": "http://a/?b=1&token=t2&key=xxxxx"}), Ok("http://ann:p&w@a/?b=1&token=t2&key=k1")),
            (
                json!({"url": "http://bo:x@a/?b=1&token=xxxxx&key=xxxxx"}),
                Ok("http://bo:x@a/?b=1&token=t1&key=k1"),
            ),
            (json!({"url": "http://bo:x@other/"}), Ok("http://bo:x@other/")),
            (json!({"url": "http://other/", "url_credentials": ""}), Ok("http://other/")),
            (json!({"url": "http://other/"}), Err(moved)),
            (json!({"url": "http://a:80/?b=1&token=xxxxx&key=xxxxx"}), Err(moved)),
            (json!({"url": "http://other\\@a/?b=1&token=xxxxx&key=xxxxx"}), Err(moved)),
            (json!({"url": "http://a/echo?b=1&token=xxxxx&key=xxxxx"}), Err(moved)),
        ] {
            assert_eq!(
                edit(&stored, &changes),
                expect.map(str::to_owned).map_err(str::to_owned),
                "{changes}"
            );
        }
    }

    #[test]
    fn urls_can_be_reordered_and_removed_but_not_added() {
        let stored = json!({"urls": ["http://u:1@a/", "http://u:2@b/", "http://c/"]});
        let kept = edit(&stored, &json!({"urls": ["http://b/", "http://a/"]}));
        assert_eq!(kept.unwrap(), "http://u:2@b/ http://u:1@a/");
        assert!(edit(&stored, &json!({"urls": ["http://a/", "http://d/"]})).is_err());
    }

    #[test]
    fn certificate_with_its_key_is_a_secret() {
        let old = CheckConfig::deserialize(json!({"tls": {"cert": "-----BEGIN PRIVATE KEY-----"}})).unwrap();
        let mut keys = old.redacted_keys();
        assert_eq!(keys["tls"]["cert"], placeholder());
        CheckConfig::keep_secrets(&mut keys, Some(&old)).unwrap();
        assert_eq!(CheckConfig::deserialize(Value::Object(keys)).unwrap(), old);
    }

    #[test]
    fn secret_does_not_move_to_another_key() {
        let old = CheckConfig::deserialize(json!({"url": "http://a/", "password": "s3cret"})).unwrap();
        let mut keys = old.redacted_keys();
        keys.remove("password");
        keys.insert("bearer_token".to_owned(), placeholder());
        keys.insert("labels".to_owned(), json!({"password": "<secret>"}));
        CheckConfig::keep_secrets(&mut keys, Some(&old)).unwrap();
        assert!(!Value::Object(keys).to_string().contains("s3cret"));
    }
}
