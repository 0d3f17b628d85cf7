//! Converts between a [`Notification`] and the four send methods that other programs call or implement.

use super::template::{NO_TEXTS, Texts};
use super::{Cache, DeliveryError, Destination, NO_RECIPIENT, Notification, Outcome, Receipt, Receiver};
use crate::page::Page;
use futures_util::future::BoxFuture;
use quorate_alerting::Alert;
use std::sync::Arc;
use std::time::Duration;

tokio::task_local! {
    /// Takes the group past another program's wrapper, which forwards only the page. The aggregator never sets it.
    static REST: Vec<Arc<Alert>>;
}

/// Sends through a receiver that another program implements.
pub(super) async fn send_foreign<R: Receiver + ?Sized>(
    receiver: &R,
    notification: Notification<'_>,
) -> Outcome {
    let Notification { page, rest, texts, only, limit } = notification;
    let attempt = if *texts == NO_TEXTS {
        receiver.deliver(page, only, limit)
    } else {
        receiver.deliver_texts(page, texts, only, limit)
    };
    REST.scope(rest.to_vec(), attempt).await
}

impl<D: Destination> Receiver for D {
    fn send_notification<'a>(&'a self, notification: Notification<'a>) -> BoxFuture<'a, Outcome> {
        if notification.only.is_some() && !D::SELECTS_RECIPIENTS {
            return Box::pin(async { Err(DeliveryError::permanent(NO_RECIPIENT)) });
        }
        Box::pin(Destination::send(self, notification))
    }

    fn send<'a>(&'a self, page: &'a Page, limit: Duration) -> BoxFuture<'a, Result<Receipt, DeliveryError>> {
        self.send_texts(page, &NO_TEXTS, limit)
    }

    fn send_texts<'a>(
        &'a self,
        page: &'a Page,
        texts: &'a Texts,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Receipt, DeliveryError>> {
        Box::pin(async move { Ok(self.deliver_texts(page, texts, None, limit).await?.receipt) })
    }

    fn deliver_texts<'a>(
        &'a self,
        page: &'a Page,
        texts: &'a Texts,
        only: Option<&'a str>,
        limit: Duration,
    ) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let rest = REST.try_with(Clone::clone).unwrap_or_default();
            self.send_notification(Notification { page, rest: &rest, texts, only, limit }).await
        })
    }

    fn recall(&self, open: &[Arc<Alert>]) {
        Destination::recall(self, open);
    }

    fn retire(&self) {
        Destination::retire(self);
    }

    fn cache(&self) -> Option<&dyn Cache> {
        Destination::cache(self)
    }
}
