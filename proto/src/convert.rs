//! Conversions between protobuf messages and the model.
//!
//! Converting to the model can fail, with an error that names the field. Converting to the wire cannot fail.

mod alert;
mod backfill;
mod cluster;
mod evidence;
mod head;
pub mod json;
mod node;
mod process;
mod records;
mod register;
mod service_quorum;
mod session;
mod stream;
mod string_table;

pub use register::RegisterLimits;
pub use stream::{SessionReader, SessionWriter};

use prost_types::Timestamp;
use quorate_common::model::time::WallTime;

/// An invalid or missing field in a message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConvertError {
    /// A required field is not set.
    #[error("field `{0}` is missing")]
    Missing(&'static str),
    /// A field has an invalid value.
    #[error("field `{field}`: {reason}")]
    Invalid {
        /// The field's path.
        field: &'static str,
        /// The reason.
        reason: String,
    },
}

impl ConvertError {
    /// An error for an invalid field.
    pub fn invalid(field: &'static str, reason: impl ToString) -> ConvertError {
        ConvertError::Invalid { field, reason: reason.to_string() }
    }
}

/// Converts a time to a protobuf timestamp.
pub fn timestamp(time: WallTime) -> Timestamp {
    let seconds = time.0.div_euclid(1_000_000_000);
    let nanos = time.0.rem_euclid(1_000_000_000);
    Timestamp { seconds, nanos: i32::try_from(nanos).unwrap_or(0) }
}

/// Converts a protobuf timestamp, saturating at the range of 64-bit nanoseconds.
pub fn wall_time(stamp: &Timestamp) -> WallTime {
    WallTime(stamp.seconds.saturating_mul(1_000_000_000).saturating_add(i64::from(stamp.nanos)))
}

/// Maps the variants of a wire enum to those of a model enum.
///
/// Unknown numbers and `UNSPECIFIED` are rejected.
macro_rules! pair {
    ($wire:ident, $model:path, $field:literal, { $($variant:ident),+ $(,)? }) => {
        impl From<$model> for $crate::v1::$wire {
            fn from(word: $model) -> Self {
                match word { $(<$model>::$variant => $crate::v1::$wire::$variant),+ }
            }
        }

        impl TryFrom<$crate::v1::$wire> for $model {
            type Error = $crate::convert::ConvertError;

            fn try_from(word: $crate::v1::$wire) -> Result<Self, Self::Error> {
                match word {
                    $($crate::v1::$wire::$variant => Ok(<$model>::$variant),)+
                    $crate::v1::$wire::Unspecified => Err($crate::convert::ConvertError::Missing($field)),
                }
            }
        }
    };
}
pub(crate) use pair;

/// Converts an enum field's number to the model enum.
pub(crate) fn word<W, M>(number: i32, field: &'static str) -> Result<M, ConvertError>
where
    W: TryFrom<i32>,
    M: TryFrom<W, Error = ConvertError>,
{
    let wire =
        W::try_from(number).map_err(|_| ConvertError::invalid(field, format!("unknown number {number}")))?;
    M::try_from(wire).map_err(|_| ConvertError::Missing(field))
}
