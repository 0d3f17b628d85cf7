//! Whether a step is safe.

use super::wire::views;
use quorate_proto::v1;

views! {
    /// The aggregator's answer, and the holder of a reservation that was granted.
    struct Safety from v1::Safety {
        safe: bool,
        permanent: bool,
        holder: Option<String> => |_| None,
        reasons: Vec<String>,
        notes: Vec<String>,
    }
}
