//! Reads from an older agent's message what it does not report as values.

use super::FailureDetail;
use crate::report::{CheckReport, reason};

pub(super) fn failure(report: &CheckReport) -> FailureDetail {
    let message = |reason: &str| if report.reason == reason { &*report.message } else { "" };
    let status = message(reason::STATUS).strip_prefix("HTTP ").and_then(|rest| rest.get(..3)?.parse().ok());
    let json_path = message(reason::JSON).strip_prefix('`').and_then(|rest| rest.split('`').next());
    let timeout = message(reason::TIMEOUT);
    FailureDetail {
        was_connecting: timeout.starts_with("no TCP connection") || timeout.starts_with("failed to connect"),
        status,
        json_path: json_path.map(str::to_owned),
        has_unknown_scheme: message(reason::UNSUPPORTED).contains("must start with a scheme"),
    }
}

#[cfg(test)]
mod tests {
    use crate::{FailureDetail, RunReport};
    use serde_json::{from_value, json};

    #[test]
    fn the_message_counts_only_without_values() {
        for (reason, message, expect) in [
            ("status", "HTTP 403 Forbidden, expected 2xx", json!({"status": 403})),
            ("json", "`$.state` is missing", json!({"json_path": "$.state"})),
            ("timeout", "no TCP connection to 10.0.0.1:80 within 1s", json!({"was_connecting": true})),
            ("timeout", "no response within 1s", json!({})),
            ("unsupported", "`url` must start with a scheme: http", json!({"has_unknown_scheme": true})),
            ("server_error", "HTTP 403", json!({})),
        ] {
            let old: RunReport = from_value(json!({"reason": reason, "message": message})).unwrap();
            assert_eq!(old.failure(), from_value(expect).unwrap());
            let new: RunReport =
                from_value(json!({"reason": reason, "message": message, "failure": {}})).unwrap();
            assert_eq!(new.failure(), FailureDetail::default());
        }
    }
}
