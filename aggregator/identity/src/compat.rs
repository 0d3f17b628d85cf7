//! Released items that the aggregator no longer uses.

mod features;

use crate::registry::audit::WEB_LINK;
use crate::registry::maintenance::Update;
use crate::registry::{MemberLock, REFUSED, RegistryError, Reservation};
use quorate_common::model::node::Maintenance;
use quorate_common::model::time::WallTime;

#[doc(hidden)]
pub const PASSING: [&str; 3] = [REFUSED, "set_rate", WEB_LINK];

impl<'a> Reservation<'a> {
    /// Reads the start of a displayed reason. [`crate::registry::Reservations`] supersedes it.
    #[doc(hidden)]
    pub fn of(maintenance: &'a Maintenance) -> Option<Reservation<'a>> {
        Reservation::split(&maintenance.reason).map(|(reservation, _)| reservation)
    }
}

impl MemberLock<'_> {
    /// [`MemberLock::reserve`] and [`MemberLock::release`] supersede it.
    #[doc(hidden)]
    pub async fn set_maintenance(
        self,
        by: (&str, &str),
        name: &str,
        maintenance: Option<&Maintenance>,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let update = Update {
            actor: by.0,
            reason: by.1,
            name,
            maintenance,
            reservation: maintenance.and_then(Reservation::of),
        };
        self.commit(update, now).await
    }
}
