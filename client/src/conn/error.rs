//! One-line errors for failed calls: the action, the aggregator's message, and any invalid fields.

use quorate_proto::renew::is_expired;
use quorate_proto::status::ErrorReason;
use std::time::Duration;
use tonic::{Code, Status};

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CallError {
    /// The aggregator refused, or the connection broke.
    #[error("failed to {action}: {code}: {message}")]
    Refused {
        /// The attempted action, such as `list nodes`.
        action: &'static str,
        /// The gRPC code in words.
        code: &'static str,
        /// The aggregator's message, with any field violations.
        message: String,
        /// Whether a retry may succeed.
        passing: bool,
        /// Whether the certificate was rejected as expired.
        is_expired: bool,
    },
    /// The call timed out.
    #[error("failed to {action}: no response within {}", crate::quantity::span(*.limit))]
    Late {
        /// The attempted action.
        action: &'static str,
        /// The timeout.
        limit: Duration,
    },
    /// The response is malformed or incomplete.
    #[error("failed to {action}: the response {problem}")]
    Answer {
        /// The attempted action.
        action: &'static str,
        /// What is wrong with the response.
        problem: &'static str,
    },
}

impl CallError {
    /// From the status of a call that tried to `action`.
    pub(crate) fn refused(action: &'static str, status: &Status) -> CallError {
        let (code, passing) = words(status.code());
        let is_expired = is_expired(status) || ErrorReason::CertificateExpired.matches(status);
        CallError::Refused { action, code, message: message(status), passing, is_expired }
    }

    /// Whether the aggregator is too old for the call.
    pub(crate) fn is_unimplemented(&self) -> bool {
        self.has_code(Code::Unimplemented)
    }

    pub(crate) fn is_denied(&self) -> bool {
        self.has_code(Code::PermissionDenied)
    }

    pub(crate) fn is_not_found(&self) -> bool {
        self.has_code(Code::NotFound)
    }

    /// Gives the fix if the aggregator is too old for the call, to which it responds without a message.
    pub(super) fn advise_upgrade(mut self, feature: &str) -> CallError {
        if self.is_unimplemented()
            && let CallError::Refused { message, .. } = &mut self
        {
            *message = format!("upgrade the aggregator to use {feature}");
        }
        self
    }

    /// Whether the aggregator is unreachable or refuses the credential, so that other calls fail too.
    pub(crate) fn affects_all_calls(&self) -> bool {
        self.has_code(Code::Unavailable) || self.has_code(Code::Unauthenticated)
    }

    /// Whether the aggregator rejected the request as invalid.
    pub(crate) fn is_invalid_argument(&self) -> bool {
        self.has_code(Code::InvalidArgument)
    }

    /// Whether the aggregator rejected the certificate as expired.
    pub(crate) fn is_certificate_expired(&self) -> bool {
        matches!(self, CallError::Refused { is_expired: true, .. })
    }

    fn has_code(&self, wanted: Code) -> bool {
        matches!(self, CallError::Refused { code, .. } if *code == words(wanted).0)
    }

    /// Whether the error is transient, so that a retry may succeed.
    pub(crate) fn is_passing(&self) -> bool {
        match self {
            CallError::Refused { passing, .. } => *passing,
            CallError::Late { .. } => true,
            CallError::Answer { .. } => false,
        }
    }
}

/// The message, then `field: problem` for each field that the details name.
fn message(status: &Status) -> String {
    let mut parts = Vec::new();
    match std::error::Error::source(status) {
        // For a broken connection, tonic's own message is only "transport error".
        Some(cause) => parts.push(super::open::innermost(cause)),
        None if status.message().is_empty() => parts.push("no reason given".to_owned()),
        None => parts.push(status.message().to_owned()),
    }

    for (field, problem) in quorate_proto::status::fields(status) {
        // Most servers put the only violation into the message as well.
        // The CLI builds a `definition` from its flags, so that name would tell the user nothing.
        if !parts
            .iter()
            .any(|part| part.contains(&problem) && (part.contains(&field) || field == "definition"))
        {
            parts.retain(|part| *part != problem);
            parts.push(format!("`{field}`: {problem}"));
        }
    }
    parts.join("; ")
}

/// The words for a code, and whether the same call may succeed later.
const fn words(code: Code) -> (&'static str, bool) {
    match code {
        Code::Ok | Code::Unknown => ("unknown error", true),
        Code::Cancelled => ("cancelled", true),
        Code::InvalidArgument => ("invalid argument", false),
        Code::DeadlineExceeded => ("deadline exceeded", true),
        Code::NotFound => ("not found", false),
        Code::AlreadyExists => ("already exists", false),
        Code::PermissionDenied => ("permission denied", false),
        Code::ResourceExhausted => ("limit reached", true),
        Code::FailedPrecondition => ("precondition failed", false),
        Code::Aborted => ("aborted", true),
        Code::OutOfRange => ("out of range", false),
        Code::Unimplemented => ("not implemented by this aggregator", false),
        Code::Internal => ("internal error", true),
        Code::Unavailable => ("unavailable", true),
        Code::DataLoss => ("data loss", false),
        Code::Unauthenticated => ("not authenticated", false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic_types::{ErrorDetails, StatusExt};

    fn check(status: &Status, expect: &str, passing: bool) {
        let error = CallError::refused("list nodes", status);
        assert_eq!((error.to_string().as_str(), error.is_passing()), (expect, passing));
    }

    #[test]
    fn error_names_action_and_field() {
        check(&Status::not_found("no cluster `x`"), "failed to list nodes: not found: no cluster `x`", false);
        check(&Status::unavailable(""), "failed to list nodes: unavailable: no reason given", true);
        let details = ErrorDetails::with_bad_request_violation("page_size", "must be at most 1000");
        let named = Status::with_error_details(Code::InvalidArgument, "bad request", details.clone());
        let expect = "failed to list nodes: invalid argument: bad request; `page_size`: must be at most 1000";
        check(&named, expect, false);
        let bare = Status::with_error_details(Code::InvalidArgument, "must be at most 1000", details.clone());
        check(&bare, "failed to list nodes: invalid argument: `page_size`: must be at most 1000", false);
        let twice = "page_size: must be at most 1000";
        let once = Status::with_error_details(Code::InvalidArgument, twice, details);
        check(&once, "failed to list nodes: invalid argument: page_size: must be at most 1000", false);
    }

    #[test]
    fn broken_connection_names_cause() {
        let cause = std::io::Error::from_raw_os_error(104);
        check(
            &Status::from_error(Box::new(cause)),
            "failed to list nodes: unknown error: connection reset",
            true,
        );
    }

    #[test]
    fn recognises_a_late_alert_for_an_expired_certificate() {
        use rustls::AlertDescription::{CertificateExpired, UnknownCA};
        for (alert, expect) in [(CertificateExpired, true), (UnknownCA, false)] {
            let cause = std::io::Error::other(rustls::Error::AlertReceived(alert).to_string());
            let error = CallError::refused("list nodes", &Status::from_error(Box::new(cause)));
            assert_eq!(error.is_certificate_expired(), expect, "{error}");
        }
        let is_rejected = |status: Status| CallError::refused("watch", &status).is_certificate_expired();
        assert!(is_rejected(ErrorReason::CertificateExpired.status("")));
        assert!(!is_rejected(Status::unavailable("another shard: alert: CertificateExpired")));
    }
}
