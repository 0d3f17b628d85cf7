//! The person on whose behalf an alert was acknowledged or resolved, such as the user of a chat bot.
//!
//! The name is a reserved annotation, so it reaches every API, receiver and store that has the alert. It lasts as long
//! as the acknowledgement, and neither a rule nor a posted alert can set it.

use crate::Alert;
use std::sync::Arc;

/// The annotation that names the person.
pub const ON_BEHALF_OF: &str = "ack_on_behalf_of";

impl Alert {
    /// The person that the caller in [`crate::Ack::by`] acted for. The name is not authenticated.
    pub fn on_behalf_of(&self) -> Option<&Arc<str>> {
        self.annotations.iter().find(|(name, _)| **name == *ON_BEHALF_OF).map(|(_, person)| person)
    }

    /// Who acknowledged it, for messages: `token:bot`, or `token:bot for ann`.
    pub fn acknowledger(&self) -> Option<String> {
        let by = &self.ack.as_ref()?.by;
        Some(self.on_behalf_of().map_or_else(|| by.to_string(), |person| format!("{by} for {person}")))
    }

    /// Replaces or removes the person.
    pub(crate) fn set_on_behalf_of(&mut self, person: Option<Arc<str>>) {
        self.annotations.retain(|(name, _)| **name != *ON_BEHALF_OF);
        self.annotations.extend(person.map(|person| (ON_BEHALF_OF.into(), person)));
    }
}
