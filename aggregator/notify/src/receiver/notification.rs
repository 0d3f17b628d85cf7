//! One delivery attempt, and the trait that each type of receiver implements to make it.

use super::template::{NO_TEXTS, Texts};
use super::{Cache, Delivery, DeliveryError};
use crate::page::Page;
use quorate_alerting::Alert;
use std::sync::Arc;
use std::time::Duration;

/// What one delivery attempt sends. Other crates cannot name it.
#[derive(Clone, Copy)]
pub struct Notification<'a> {
    pub(crate) page: &'a Page,
    /// The group's other alerts, which only templates see.
    pub(crate) rest: &'a [Arc<Alert>],
    pub(crate) texts: &'a Texts,
    /// The one recipient that a retry is for.
    pub(crate) only: Option<&'a str>,
    /// The timeout.
    pub(crate) limit: Duration,
}

/// An error means that no recipient is known to have got the notification.
pub(crate) type Outcome = Result<Delivery, DeliveryError>;

/// A type of receiver. Each is also a [`super::Receiver`], which describes the provided methods.
pub(crate) trait Destination: Send + Sync {
    /// Whether `send` obeys [`Notification::only`]. Otherwise it gets no such notification.
    const SELECTS_RECIPIENTS: bool = false;

    /// Makes one delivery attempt.
    fn send(&self, notification: Notification<'_>) -> impl Future<Output = Outcome> + Send;

    fn recall(&self, _open: &[Arc<Alert>]) {}

    fn retire(&self) {}

    fn cache(&self) -> Option<&dyn Cache> {
        None
    }
}

impl<'a> Notification<'a> {
    /// The default message, for all recipients.
    pub(crate) fn new(page: &'a Page, limit: Duration) -> Notification<'a> {
        Notification { page, rest: &[], texts: &NO_TEXTS, only: None, limit }
    }
}
