//! Connects the task to a source of follow-ups.

use super::Owner;
use crate::follow_up::FollowUps;

impl Owner {
    /// Sends the reminders that are requested through `follow_ups`.
    #[must_use]
    pub fn with_follow_ups(mut self, follow_ups: FollowUps) -> Owner {
        self.pager.set_follow_ups(follow_ups);
        self
    }
}
