//! One attempt to deliver a page.

use super::partial;
use crate::page::Page;
use crate::receiver::{Class, Delivery, DeliveryError, Notification, Outcome, Receipt, Receiver};
use std::time::Duration;

/// Sends a page outside the queues. It fails unless every recipient got it.
pub(crate) async fn send(
    receiver: &dyn Receiver,
    page: &Page,
    within: Duration,
) -> Result<Receipt, DeliveryError> {
    let Delivery { receipt, rejected } = deliver(receiver, Notification::new(page, within)).await?;
    let Some((_, first)) = rejected.first() else { return Ok(receipt) };
    let all: Vec<String> = rejected.iter().map(|(to, refused)| partial::describe(to, refused)).collect();
    Err(DeliveryError { class: first.class, may_have_arrived: true, text: all.join("; ").into() })
}

/// Makes one delivery attempt, and enforces the timeout even if the receiver does not.
pub(crate) async fn deliver(receiver: &dyn Receiver, notification: Notification<'_>) -> Outcome {
    let within = notification.limit;
    let late = |_| DeliveryError {
        class: Class::Retry { after: None },
        may_have_arrived: true,
        text: format!("no answer within {} s", within.as_secs()).into(),
    };
    // The extra second lets the receiver report its own timeout, which names the stage.
    tokio::time::timeout(within + Duration::from_secs(1), receiver.send_notification(notification))
        .await
        .map_err(late)?
}
