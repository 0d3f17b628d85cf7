//! PromQL with Prometheus 3 semantics: ranges and lookback are left-open, and metric names are dropped at the end.
//!
//! A query is evaluated series by series, all steps at once: every subexpression yields a matrix of series by steps.
//! The evaluator accesses storage only through [`Source`], reads no clock, and stays within its [`Budget`]. Native
//! histograms are stored in a pool, and the matrix holds handles to them.
//!
//! ```text
//! text ─ parse ─► Query ─ Evaluator ─► Value ─ names dropped ─► Answer
//!                            │  ▲
//!                     Source ◄──┘ samples ─ window ─► range functions
//! ```

mod aggregate;
mod annotations;
mod binary;
pub mod budget;
pub mod cell;
pub mod complexity;
mod error;
mod evaluate;
mod folding;
mod functions;
mod grid;
mod histogram;
pub mod labels;
mod leaf;
mod matrix;
mod memory;
pub mod memory_source;
mod narrowing;
pub mod native;
mod number;
mod parse;
mod pattern;
mod range;
mod reduction;
mod select;
mod select_hints;
mod slicing;
mod source;
mod span;
mod statistic;
mod string;
mod subquery;
mod syntax;
mod syntax_error;
mod threshold_expr;
mod window;

pub use annotations::Notes;
pub use budget::{Budget, Limits, Overrun, Stop};
pub use error::Error;
pub use evaluate::{Answer, Data, Options, evaluate};
pub use folding::{Folder, Folding, Groups};
pub use grid::{Grid, STEPS_MAX};
pub use labels::LabelSet;
pub use leaf::Leaf;
pub use matrix::Series;
pub use memory::{Memory, Share};
pub use narrowing::Narrowing;
pub use native::{Histograms, NativeHistogram};
pub use number::text_of;
pub use parse::Query;
pub use pattern::PatternBudget;
pub use range::SampleExtent;
pub use reduction::{ReducedSeries, Reducer, Reduction};
pub use select_hints::Need;
pub use source::{Run, Sample, Selection, SharedSeries, Source, SourceError, SourceSeries};
pub use statistic::Sum as CompensatedSum;
pub use string::unescape;
pub use subquery::InnerQuery;
pub use syntax::{QUERY_BYTES_MAX, SyntaxError, parse_expr};
pub use threshold_expr::{Plain, SeriesReduction};
