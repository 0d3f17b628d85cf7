//! Change events.

use super::Stamp;
use super::wire::{Nullable, views};
use quorate_proto::v1;

views! {
    /// Events, newest first.
    struct EventList {
        events: Vec<ChangeEvent>,
        /// Whether older events match too.
        limit_reached: bool,
    }

    /// A deploy, a restart or another change.
    struct ChangeEvent from v1::ChangeEvent {
        id: String,
        time: Nullable<Stamp>,
        kind: String,
        node: String,
        service: String,
        text: String,
        /// Empty if Quorate detected the change.
        user: String,
    }
}
