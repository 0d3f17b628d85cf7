//! Declares views together with their conversion from protobuf messages.
//!
//! A field's type chooses its conversion ([`FromWire`]). An unrecognised enum value becomes `unknown` or absent, never a
//! healthy state.

use super::{Number, Stamp};
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::node::{Health, HostFacts, Liveness, MemberRole};
use quorate_common::model::time::WallTime;
use quorate_proto::convert::json;
use quorate_proto::v1;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, HashMap};

/// Declares serialisable structs, whose `Option` fields are omitted when absent. With `from MESSAGE`, each field is
/// converted from the message:
///
/// | Field | Source |
/// |---|---|
/// | `name: T` | The field of the same name |
/// | `name: T = other` | The field `other` |
/// | `name: T => function` | A function of the whole message |
macro_rules! views {
    ($($(#[$meta:meta])* struct $name:ident $(from $message:ty)? { $($body:tt)* })*) => {$(
        views!(@declare [$(#[$meta])* pub(crate) struct $name] [] $($body)*);
        views!(@convert $name [$($message)?] $($body)*);
    )*};

    (@declare [$($head:tt)*] [$($fields:tt)*]) => {
        #[derive(Clone, Debug, PartialEq, serde::Serialize)]
        $($head)* { $($fields)* }
    };
    (@declare $head:tt [$($fields:tt)*]
        $(#[$meta:meta])* $field:ident: Option<$inner:ty> $(= $other:ident)? $(=> $function:expr)?, $($rest:tt)*
    ) => {
        views!(@declare $head [
            $($fields)* $(#[$meta])* #[serde(skip_serializing_if = "Option::is_none")] pub $field: Option<$inner>,
        ] $($rest)*);
    };
    (@declare $head:tt [$($fields:tt)*]
        $(#[$meta:meta])* $field:ident: $type:ty $(= $other:ident)? $(=> $function:expr)?, $($rest:tt)*
    ) => {
        views!(@declare $head [$($fields)* $(#[$meta])* pub $field: $type,] $($rest)*);
    };

    (@convert $name:ident [] $($body:tt)*) => {};
    (@convert $name:ident [$message:ty]
        $($(#[$meta:meta])* $field:ident: $type:ty $(= $other:ident)? $(=> $function:expr)?,)*
    ) => {
        impl From<$message> for $name {
            fn from(message: $message) -> $name {
                // Functions run first, while no field has been moved out of the message.
                $($(let $field = $crate::view::wire::apply(&message, $function);)?)*
                $name { $($field: views!(@value message $field $(= $other)? $(=> $function)?),)* }
            }
        }

        impl $crate::view::FromWire<$message> for $name {
            fn from_wire(message: $message) -> $name {
                message.into()
            }
        }
    };
    (@value $message:ident $field:ident) => { $crate::view::FromWire::from_wire($message.$field) };
    (@value $message:ident $field:ident = $other:ident) => { $crate::view::FromWire::from_wire($message.$other) };
    (@value $message:ident $field:ident => $function:expr) => { $field };
}
pub(super) use views;

/// An optional field that is written as null when absent.
pub(super) type Nullable<T> = Option<T>;

/// Converts a field of a protobuf message.
pub(crate) trait FromWire<Wire> {
    fn from_wire(wire: Wire) -> Self;
}

/// Lets a closure's parameter type be inferred.
pub(super) fn apply<Message, T>(message: &Message, function: impl FnOnce(&Message) -> T) -> T {
    function(message)
}

impl<Wire, T: FromWire<Wire>> FromWire<Vec<Wire>> for Vec<T> {
    fn from_wire(wire: Vec<Wire>) -> Vec<T> {
        wire.into_iter().map(T::from_wire).collect()
    }
}

impl<Wire, T: FromWire<Wire>> FromWire<Option<Wire>> for Option<T> {
    fn from_wire(wire: Option<Wire>) -> Option<T> {
        wire.map(T::from_wire)
    }
}

macro_rules! conversions {
    ($($wire:ty => $view:ty: $function:expr;)*) => {$(
        impl FromWire<$wire> for $view {
            fn from_wire(wire: $wire) -> $view {
                let function: fn($wire) -> $view = $function;
                function(wire)
            }
        }
    )*};
}

conversions! {
    String => String: |same| same;
    bool => bool: |same| same;
    u32 => u32: |same| same;
    u64 => u64: |same| same;
    i64 => i64: |same| same;
    f64 => f64: |same| same;
    f64 => Number: Number;
    // Without `optional`, the protocol has an empty string or 0 for an absent value.
    String => Option<String>: |text| (!text.is_empty()).then_some(text);
    u32 => Option<u32>: |number| (number > 0).then_some(number);
    Option<prost_types::Timestamp> => Option<Stamp>: stamp;
    Option<prost_types::Duration> => Option<f64>: |span| Some(std::time::Duration::try_from(span?).ok()?.as_secs_f64());
    HashMap<String, String> => BTreeMap<String, String>: BTreeMap::from_iter;
    HashMap<String, u64> => BTreeMap<String, u64>: BTreeMap::from_iter;
    Vec<v1::Label> => BTreeMap<String, String>: |labels| labels.into_iter().map(|it| (it.name, it.value)).collect();
    prost_types::Struct => Map<String, Value>: json::object;
    Option<prost_types::Struct> => Map<String, Value>: |keys| keys.map(json::object).unwrap_or_default();
    Option<v1::PlanTotals> => super::PlanTotals: |totals| totals.unwrap_or_default().into();
    v1::UnreachableShard => String: |shard| shard.name;
    v1::HostFacts => HostFacts: HostFacts::from;
    i32 => Health: |number| model::<v1::Health, _>(number).unwrap_or(Health::Unknown);
    i32 => Liveness: |number| model::<v1::Liveness, _>(number).unwrap_or(Liveness::Unknown);
    i32 => QuorumStatus: |number| model::<v1::QuorumStatus, _>(number).unwrap_or(QuorumStatus::Unknown);
    i32 => Option<MemberRole>: model::<v1::MemberRole, _>;
    i32 => Option<Severity>: model::<v1::Severity, _>;
    i32 => Option<AlertState>: model::<v1::AlertState, _>;
    i32 => Option<Ending>: model::<v1::AlertEnding, _>;
}

/// `None` if the time is absent or out of range.
pub(crate) fn stamp(time: Option<prost_types::Timestamp>) -> Option<Stamp> {
    let time = time?;
    let nanoseconds = time.seconds.checked_mul(1_000_000_000)?.checked_add(i64::from(time.nanos))?;
    Some(Stamp(WallTime(nanoseconds)))
}

/// The model's value for the number of a protobuf enum.
fn model<Wire: TryFrom<i32>, T: TryFrom<Wire>>(number: i32) -> Option<T> {
    T::try_from(Wire::try_from(number).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use crate::view::Node;
    use quorate_proto::v1;

    #[test]
    fn unknown_and_absent_values_never_look_healthy() {
        let node = Node::from(v1::Node { health: 99, role: 99, liveness: 99, ..v1::Node::default() });
        let expect = r#"{"name":"","cluster":"","weight":0,"maintenance":false,"liveness":"unknown","liveness_detail":"unknown","health":"unknown","reasons":[],"flapping":false}"#;
        assert_eq!(serde_json::to_string(&node).unwrap(), expect);
    }
}
