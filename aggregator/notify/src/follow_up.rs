//! Follow-ups: one extra reminder for a receiver, because more is known about an alert than its first page said.

use std::sync::{Arc, Mutex, PoisonError};

/// Further requests are dropped. A follow-up adds nothing that the alert's page lacks.
const REQUESTS_MAX: usize = 1000;

/// A receiver's name, and the IDs of alerts.
pub type FollowUp = (Arc<str>, Vec<Arc<str>>);

/// The requests that the dispatcher has not seen yet. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct FollowUps(Arc<Mutex<Vec<FollowUp>>>);

impl FollowUps {
    /// Asks for a reminder. The dispatcher leaves out the alerts that need none.
    pub fn request(&self, receiver: Arc<str>, alerts: Vec<Arc<str>>) {
        let mut requests = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if requests.len() < REQUESTS_MAX {
            requests.push((receiver, alerts));
        }
    }

    /// Removes and returns the requests.
    pub fn take(&self) -> Vec<FollowUp> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
