//! Error categories, and formatting of an error with its causes on one line.

use std::error::Error;

/// Error categories. Each interface (gRPC, HTTP, exit codes) maps them to its own codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// The request is invalid; retrying will not help.
    Invalid,
    /// The caller is not authenticated.
    Unauthenticated,
    /// The caller lacks permission.
    Forbidden,
    /// The resource does not exist.
    NotFound,
    /// The resource already exists, or its state does not allow the request.
    Conflict,
    /// A limit or quota was reached.
    Exhausted,
    /// Temporarily unavailable; a retry may succeed.
    Unavailable,
    /// The operation timed out.
    Timeout,
    /// An internal error.
    Internal,
}

/// The error and all its causes on one line, outermost first, joined by `: `.
pub fn chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        // Some libraries include the cause in their own message.
        let message = format!(": {error}");
        if !text.ends_with(&message) {
            text.push_str(&message);
        }
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("failed to read `{0}`")]
    struct Outer(String, #[source] std::io::Error);

    #[test]
    fn chains_are_one_line() {
        let error = Outer("x".into(), std::io::Error::other("disk on fire"));
        assert_eq!(chain(&error), "failed to read `x`: disk on fire");
    }

    #[test]
    fn a_cause_is_not_repeated() {
        #[derive(Debug, thiserror::Error)]
        #[error("query failed: {0}")]
        struct Quoting(#[source] std::io::Error);
        assert_eq!(chain(&Quoting(std::io::Error::other("refused"))), "query failed: refused");
    }
}
