//! Maps query errors to Prometheus' error types and messages.

use crate::http::envelope::{Failure, FailureKind};
use quorate_promql::{Error, Overrun, Stop};

/// The error for an invalid parameter.
pub(crate) fn invalid(name: &str, text: impl std::fmt::Display) -> Failure {
    Failure::bad(format!("invalid parameter \"{name}\": {text}"))
}

/// Converts a query error; `name` is the parameter that a parse error refers to.
pub(crate) fn of(error: &Error, name: &str) -> Failure {
    match error {
        Error::Parse(text) => invalid(name, text),
        Error::Overrun(Overrun::Stop(Stop::Deadline)) => {
            Failure::new(FailureKind::Timeout, error.to_string())
        }
        Error::Overrun(Overrun::Stop(Stop::Cancelled)) => {
            Failure::new(FailureKind::Canceled, error.to_string())
        }
        Error::Overrun(Overrun::Memory(_)) => Failure::new(FailureKind::Unavailable, error.to_string()),
        Error::Unsupported(_) | Error::Evaluate(_) | Error::Overrun(_) => {
            Failure::new(FailureKind::Execution, error.to_string())
        }
        Error::Source(cause) => Failure::new(FailureKind::Internal, format!("{error}: {cause}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_types_match_prometheus() {
        for (error, kind, text) in [
            (
                Error::Parse("1:5: parse error: odd".into()),
                FailureKind::BadData,
                "invalid parameter \"query\": 1:5: parse error: odd",
            ),
            (Error::Evaluate("many".into()), FailureKind::Execution, "many"),
            (
                Error::Overrun(Overrun::Memory(7)),
                FailureKind::Unavailable,
                "running queries would exceed the shared memory limit of 7 bytes; retry later",
            ),
            (
                Error::Overrun(Overrun::Stop(Stop::Deadline)),
                FailureKind::Timeout,
                "query timed out in expression evaluation",
            ),
            (
                Error::Overrun(Overrun::Stop(Stop::Cancelled)),
                FailureKind::Canceled,
                "query was canceled in expression evaluation",
            ),
        ] {
            assert_eq!(of(&error, "query"), Failure::new(kind, text));
        }
    }
}
