//! Connects the task to the sources of follow-ups, relations and removals.

use super::Owner;
use crate::follow_up::FollowUps;
use crate::incidents::Removals;
use crate::related::Relations;
use quorate_alerting::Alert;

impl Owner {
    /// Joins related alerts into one incident, on routes without configured grouping.
    #[must_use]
    pub fn with_relations(mut self, relations: Relations) -> Owner {
        self.pager.set_relations(relations);
        self
    }

    /// Keeps a muted alert from being notified while it resolves after a removal. `count` gives the number of existing
    /// nodes, services and quorums that an alert is about.
    #[must_use]
    pub fn with_subjects(mut self, count: impl Fn(&Alert) -> usize + Send + Sync + 'static) -> Owner {
        self.pager.set_removals(Removals::new(Box::new(count)));
        self
    }

    /// Sends the reminders that are requested through `follow_ups`.
    #[must_use]
    pub fn with_follow_ups(mut self, follow_ups: FollowUps) -> Owner {
        self.pager.set_follow_ups(follow_ups);
        self
    }
}
