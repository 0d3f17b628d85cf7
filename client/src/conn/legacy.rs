//! Derives from the responses of aggregators up to 0.1.1 what later ones send as fields. Their wording cannot change.

use crate::view::LogWarningKind;
use quorate_proto::v1;

/// Whether a node's shard did not report it.
pub(super) fn is_unreported(node: &v1::Node) -> bool {
    node.reasons.iter().any(|reason| reason.starts_with("shard "))
}

/// What a warning of a log query is about.
pub(super) fn log_warning_kind(text: &str) -> LogWarningKind {
    if text.contains(" lost between ") || text.ends_with("lists every gap") {
        let summary =
            text.split_once("): ").map_or_else(|| text.to_owned(), |(start, _)| format!("{start})"));
        LogWarningKind::LinesLost { summary }
    } else if text.starts_with("the result covers only shard") {
        LogWarningKind::ShardsOmitted
    } else {
        LogWarningKind::Other
    }
}
