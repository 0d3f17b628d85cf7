//! Log patterns.

use super::Stamp;
use super::wire::{Nullable, views};
use quorate_proto::v1;

views! {
    /// New patterns, then surging ones, then the others.
    struct LogPatternList from v1::ListLogPatternsResponse {
        patterns: Vec<LogPattern>,
        omitted: u64,
        warnings: Vec<String>,
    }

    /// A group of similar lines.
    struct LogPattern from v1::LogPattern {
        pattern: String,
        example: String,
        level: String,
        count: u64,
        previous_count: u64,
        /// Empty if there are no earlier lines to compare with.
        trend: String,
        first_time: Nullable<Stamp>,
        last_time: Nullable<Stamp>,
        /// The number of lines in equal parts of the range.
        counts: Vec<u64>,
    }
}
