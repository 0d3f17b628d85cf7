//! Decides when the default follows a templated message that was not accepted. Some consumers answer 500 to a body that
//! they cannot process, so a repeated 500 may be the template's fault or an outage.

use crate::outbox::REFUSALS_MAX;
use crate::receiver::{Class, DeliveryError};
use std::collections::VecDeque;
use std::sync::Arc;

/// Pages whose attempts are remembered; the one that was tried longest ago is dropped first.
const PAGES_MAX: usize = 1000;

/// The failed attempts of one page.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Attempts {
    /// How often the templated message drew a 500.
    internal_errors: u32,
    /// The default failed too, which points to an outage.
    pub has_default_failed: bool,
    /// The default got no response. It has its own key, so only repeating it lets the service discard a duplicate.
    pub may_default_have_arrived: bool,
}

/// The attempts of a receiver's undelivered pages, by key.
#[derive(Debug, Default)]
pub(super) struct AttemptLog(VecDeque<(Arc<str>, Attempts)>);

impl Attempts {
    /// Records that the templated message failed, and returns whether to send the default now. For a 500, that is in
    /// the last attempt before the outbox moves the page to a fallback receiver.
    pub(super) fn template_failed(&mut self, error: &DeliveryError) -> bool {
        if is_internal(error) {
            self.internal_errors = self.internal_errors.saturating_add(1);
            return self.internal_errors >= REFUSALS_MAX;
        }
        error.class == Class::Permanent
    }

    pub(super) fn default_failed(&mut self, error: &DeliveryError) {
        self.has_default_failed = true;
        self.may_default_have_arrived |= error.may_have_arrived;
    }
}

impl AttemptLog {
    pub(super) fn take(&mut self, key: &str) -> Attempts {
        let at = self.0.iter().position(|(own, _)| **own == *key);
        at.and_then(|at| self.0.remove(at)).map(|(_, attempts)| attempts).unwrap_or_default()
    }

    pub(super) fn put(&mut self, key: &Arc<str>, attempts: Attempts) {
        self.0.push_back((key.clone(), attempts));
        self.0.drain(..self.0.len().saturating_sub(PAGES_MAX));
    }
}

/// Whether the content of a message may have caused an error.
pub(super) fn may_be_rejection(error: &DeliveryError) -> bool {
    error.class == Class::Permanent || is_internal(error)
}

/// A 500 with `Retry-After` announces an outage. Other 5xx come from gateways, behind which the page may have arrived.
fn is_internal(error: &DeliveryError) -> bool {
    error.text.status() == Some(500) && error.class == Class::Retry { after: None } && !error.may_have_arrived
}
