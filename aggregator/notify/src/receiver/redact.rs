//! Keeps a request's secrets out of error messages. Servers and proxies often quote the URL or a header in an error page.

use crate::egress::{Egress, Url};
use http::HeaderValue;
use std::net::IpAddr;

const PLACEHOLDER: &str = "<secret>";
/// Shorter texts would match by chance.
const SECRET_BYTES_MIN: usize = 6;
/// Their names are no secret, and their errors say what to correct.
const CHAT_HOSTS: &[&str] = &["hooks.slack.com", "slack.com", "api.telegram.org", "discord.com"];

/// The parts of a request that may be secret; `None` if any text may hold one.
pub(super) struct Secrets(Option<Vec<String>>);

impl Secrets {
    /// Takes them from a URL's path and query, and from the headers that are marked as sensitive.
    pub(super) fn of<'a>(path: &str, headers: impl Iterator<Item = &'a HeaderValue>) -> Secrets {
        // Single words too, since a server may quote the path escaped, or only in part.
        let words = path.split(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c));
        let is_random = |word: &&str| word.len() >= 16 || word.contains(|c: char| c.is_ascii_digit());
        let values = headers.filter(|value| value.is_sensitive()).filter_map(|value| value.to_str().ok());
        let credentials = values.flat_map(|value| [value, value.rsplit(' ').next().unwrap_or(value)]);
        let all = words.filter(is_random).chain([path]).chain(credentials);
        let mut secrets: Vec<String> =
            all.filter(|secret| secret.len() >= SECRET_BYTES_MIN).map(str::to_owned).collect();
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        Secrets(Some(secrets))
    }

    pub(super) fn everything() -> Secrets {
        Secrets(None)
    }

    /// The text with each secret replaced.
    pub(super) fn redact(&self, text: &str) -> String {
        let Some(secrets) = &self.0 else { return String::new() };
        secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, PLACEHOLDER))
    }
}

/// Whether errors may quote the response. An unknown server may echo a stored secret in any encoding, or be an internal
/// one whose pages the API must not show. Without TLS, a proxy can answer for any host.
pub(super) fn is_quotable(egress: &Egress, url: &Url) -> bool {
    egress.stored_secrets().is_none() || (url.is_tls && CHAT_HOSTS.contains(&url.host.as_str()))
}

/// Some services put the secret of a URL in its host name.
pub(super) fn without_secret_host(text: &str, egress: &Egress, url: &Url) -> String {
    let is_secret = egress.stored_secrets().is_some_and(|secrets| secrets.contains_key("url"));
    if !is_secret || is_quotable(egress, url) || url.host.parse::<IpAddr>().is_ok() {
        return text.to_owned();
    }
    text.replace(url.host.as_str(), PLACEHOLDER)
}
