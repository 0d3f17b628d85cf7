//! Credentials, and how they are kept out of logs, labels and errors.

use crate::error::{FetchError, reason};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Deserializer, Serialize};
use std::fmt;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use url::Url;

/// The largest credential or certificate file.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// A query parameter whose name contains one of these is taken to hold a secret.
const SECRET_WORDS: [&str; 9] = ["token", "key", "secret", "pass", "pwd", "auth", "sig", "credential", "jwt"];

/// Text that `Debug` hides. It serialises in full, so replace it with [`SecretText::redacted`] before showing it.
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize)]
#[serde(transparent)]
pub struct SecretText(String);

/// A password or token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credential {
    /// Given in the configuration.
    Text(SecretText),
    /// Read from a file on each use, so that it can be rotated.
    File(PathBuf),
}

/// HTTP authentication.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Auth {
    /// Basic authentication if the URL has a user name or password, otherwise none.
    #[default]
    None,
    /// Basic authentication.
    Basic {
        /// The user.
        username: String,
        /// The password.
        password: Credential,
    },
    /// `Authorization: <scheme> <credentials>`.
    Token {
        /// Usually `Bearer`.
        scheme: String,
        /// The token.
        credentials: Credential,
    },
}

/// A URL as it was written, without its user name, password and secret-looking query values.
pub fn redact_url(url: &str) -> String {
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + 3));
    let authority = &rest[..rest.find(['/', '?', '#']).unwrap_or(rest.len())];
    let rest = &rest[authority.rfind('@').map_or(0, |at| at + 1)..];
    let Some((path, query)) = rest.split_once('?') else { return format!("{scheme}{rest}") };
    let redact = |pair: &str| match pair.split_once('=') {
        Some((name, _)) if is_secret_name(name) => format!("{name}=xxxxx"),
        _ => pair.to_owned(),
    };
    format!("{scheme}{path}?{}", query.split('&').map(redact).collect::<Vec<_>>().join("&"))
}

impl SecretText {
    /// The placeholder that is shown instead of a secret, as in Prometheus.
    pub fn redacted() -> SecretText {
        SecretText::from("<secret>")
    }

    /// The text, for the one place that needs it.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl From<String> for SecretText {
    fn from(text: String) -> SecretText {
        SecretText(text)
    }
}

impl From<&str> for SecretText {
    fn from(text: &str) -> SecretText {
        SecretText(text.to_owned())
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<secret>")
    }
}

impl<'de> Deserialize<'de> for SecretText {
    /// Replaces the parser's message, which would quote a password that was written as a number.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SecretText, D::Error> {
        let text = String::deserialize(deserializer);
        text.map(SecretText).map_err(|_| serde::de::Error::custom("expected a string in quotes"))
    }
}

impl Credential {
    /// The credential of an option pair such as `password` and `password_file`.
    pub fn from_options(text: Option<&SecretText>, file: Option<&Path>) -> Option<Credential> {
        text.cloned().map(Credential::Text).or_else(|| file.map(|path| Credential::File(path.to_owned())))
    }

    /// The current value. Whitespace around a file's content is ignored.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read(&self) -> Result<SecretText, FetchError> {
        match self {
            Credential::Text(text) => Ok(text.clone()),
            Credential::File(path) => Ok(String::from_utf8_lossy(&read_file(path)?).trim().into()),
        }
    }

    /// As [`Credential::read`], but keeps bytes that are not UTF-8.
    fn bytes(&self) -> Result<Vec<u8>, FetchError> {
        let Credential::File(path) = self else { return Ok(self.read()?.0.into_bytes()) };
        let bytes = read_file(path)?;
        Ok(std::str::from_utf8(&bytes).map_or(bytes.trim_ascii(), |text| text.trim().as_bytes()).to_vec())
    }
}

impl Auth {
    /// Bearer authentication.
    pub fn bearer(credentials: Credential) -> Auth {
        Auth::Token { scheme: "Bearer".to_owned(), credentials }
    }

    /// Basic authentication with credentials that need not be UTF-8.
    pub fn basic(username: &[u8], password: &[u8]) -> Auth {
        let credentials = Credential::Text(STANDARD.encode([username, b":", password].concat()).into());
        Auth::Token { scheme: "Basic".to_owned(), credentials }
    }

    /// The value of the `Authorization` header for a request to `url`.
    ///
    /// # Errors
    /// A file cannot be read, or the token cannot be sent in a header.
    pub fn header(&self, url: &Url) -> Result<Option<HeaderValue>, FetchError> {
        if *self != Auth::None || url.username().is_empty() && url.password().is_none() {
            return self.value();
        }
        Auth::of_url(url).value()
    }

    /// Basic authentication with the percent-encoded user name and password of a URL.
    pub(crate) fn of_url(url: &Url) -> Auth {
        let decode = |text: &str| percent_decode_str(text).collect::<Vec<u8>>();
        Auth::basic(&decode(url.username()), &decode(url.password().unwrap_or_default()))
    }

    /// The value of the header, regardless of a URL.
    ///
    /// # Errors
    /// As for [`Auth::header`].
    pub fn value(&self) -> Result<Option<HeaderValue>, FetchError> {
        let text = match self {
            Auth::None => return Ok(None),
            Auth::Basic { username, password } => {
                return Auth::basic(username.as_bytes(), &password.bytes()?).value();
            }
            Auth::Token { scheme, credentials } => format!("{scheme} {}", credentials.read()?.expose()),
        };
        let invalid =
            |_| FetchError::new(reason::CONFIG, "the token contains a line break or control character");
        let mut value = HeaderValue::try_from(text).map_err(invalid)?;
        value.set_sensitive(true);
        Ok(Some(value))
    }
}

pub(crate) fn is_secret_name(name: &str) -> bool {
    SECRET_WORDS.iter().any(|word| name.to_ascii_lowercase().contains(word))
}

/// Reads a small file. Anything but a regular file is refused, because opening a FIFO would block the runtime.
pub(crate) fn read_file(path: &Path) -> Result<Vec<u8>, FetchError> {
    let read = || {
        let metadata = std::fs::metadata(path)?;
        if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
            return Err(io::Error::other("not a regular file of at most 4MiB"));
        }
        let mut bytes = Vec::new();
        std::fs::File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
        // Windows editors add a byte order mark.
        Ok(bytes.strip_prefix("\u{feff}".as_bytes()).map(<[u8]>::to_vec).unwrap_or(bytes))
    };
    read().map_err(|error: io::Error| {
        FetchError::new(reason::CONFIG, format!("failed to read `{}`: {error}", path.display()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redaction_removes_secrets_and_keeps_the_spelling() {
        for (url, expect) in [
            ("http://db:80", "http://db:80"),
            ("redis://:p@ss@db/0", "redis://db/0"),
            ("https://token@db/users/@me", "https://db/users/@me"),
            ("http://db/?verbose=1&API_Key=abc&x", "http://db/?verbose=1&API_Key=xxxxx&x"),
            ("postgres://db/app?password=abc", "postgres://db/app?password=xxxxx"),
        ] {
            assert_eq!(redact_url(url), expect);
        }
    }
}
