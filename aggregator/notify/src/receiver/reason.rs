//! Why a delivery failed: a message, and a code for metrics.

use quorate_common::words;
use std::fmt;

words! {
    /// The response code of a failed delivery, grouped for metrics.
    Code {
        /// No response, or none with a status code.
        Silence = "none",
        /// A redirect.
        Redirection = "3xx",
        /// Authentication failed.
        Unauthorized = "401",
        /// Permission denied.
        Forbidden = "403",
        /// Not found.
        NotFound = "404",
        /// Rate limited.
        TooMany = "429",
        /// Any other 4xx. For SMTP, a temporary failure.
        Refusal = "4xx",
        /// A server error. For SMTP, a permanent failure.
        Problem = "5xx",
    }
}

/// Why a delivery failed. One converted from a string has no status code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The code for metrics.
    pub code: Code,
    status: Option<u16>,
    text: String,
}

impl Code {
    fn of(status: u16) -> Code {
        match status {
            300..400 => Code::Redirection,
            401 => Code::Unauthorized,
            403 => Code::Forbidden,
            404 => Code::NotFound,
            429 => Code::TooMany,
            400..500 => Code::Refusal,
            500..600 => Code::Problem,
            _ => Code::Silence,
        }
    }
}

impl Reason {
    /// Creates a reason, with the response's status code if there was one.
    pub fn new(status: Option<u16>, text: String) -> Reason {
        Reason { code: status.map_or(Code::Silence, Code::of), status, text }
    }

    pub(super) fn status(&self) -> Option<u16> {
        self.status
    }

    /// The message.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl From<String> for Reason {
    fn from(text: String) -> Reason {
        Reason::new(None, text)
    }
}

impl From<&str> for Reason {
    fn from(text: &str) -> Reason {
        text.to_owned().into()
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_status_codes() {
        let check = |status: Option<u16>, expect: &str| {
            assert_eq!(Reason::new(status, String::new()).code.as_str(), expect, "{status:?}");
        };
        check(None, "none");
        check(Some(301), "3xx");
        check(Some(401), "401");
        check(Some(418), "4xx");
        check(Some(429), "429");
        check(Some(550), "5xx");
        check(Some(999), "none");
    }
}
