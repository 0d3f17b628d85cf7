//! The audit log.

use super::Stamp;
use super::wire::views;
use quorate_proto::v1;

views! {
    /// Audit entries, newest first.
    struct AuditList {
        lines: Vec<AuditLine>,
        /// Whether older entries exist beyond the limit.
        more: bool,
    }

    /// An action that was performed or denied.
    struct AuditLine from v1::AuditLine {
        at: Option<Stamp>,
        actor: String,
        action: String,
        subject: String,
        detail: String,
    }
}
