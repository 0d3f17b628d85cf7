//! The log model that the agent and the aggregator share.
//!
//! ```text
//!   source ─► Batch ─ encode ─► spool ─► aggregator ─► store ─ LogSource ─► LogQL
//!     └─ lost lines ─► Gap ─► an entry of the gap stream, in the same batch
//! ```
//!
//! A *stream* is a set of labels. An *entry* is one log record of a stream; it may span several lines of text.

mod batch;
mod codec;
mod detect;
mod entry;
mod fields;
mod gap;
mod hints;
mod hold_back;
mod level;
mod memory_source;
mod rows;
mod source;
pub mod trace;

pub use batch::Batch;
pub use codec::{BATCH_BYTES_MAX, CodecError};
pub use detect::{
    detect_level, is_level_field, json_log_fields, level_in_fields, level_in_text, level_of_field,
    level_of_severity_number, level_with_severity, split_priority,
};
pub use entry::{Entry, LINE_BYTES_MAX, Metadata};
pub use fields::{json_fields, logfmt_fields};
pub use gap::{GAP_JOB, Gap, TAKEOVER_CAUSE};
pub use hints::{Group, Hints, NumberRange, Parser, Projection};
pub use hold_back::{DeletedBatches, HoldBack, LeaderRun};
pub use level::{LEVEL_LABEL, Level, LevelSet};
pub use memory_source::MemorySource;
pub use quorate_regexp::LabelMatcher;
pub use rows::{FieldColumn, Rows};
pub use source::{Direction, Flow, Helper, LogSource, Scan, ScanStats, StreamFilter, StreamVolume, Visitor};
