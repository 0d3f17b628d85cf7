//! Wraps receivers so that each page is edited just before it is sent. The stored page does not change.

use super::{Cache, Delivery, DeliveryError, Receipt, Receiver};
use crate::page::Page;
use crate::task::Settings;
use futures_util::future::BoxFuture;
use quorate_alerting::Alert;
use std::sync::Arc;
use std::time::Duration;

/// The annotation with an alert's probable cause.
pub const PROBABLE_CAUSE: &str = "probable_cause";
/// The annotation with its most telling error line.
pub const LOG_LINE: &str = "log_line";
/// The annotation with the start of the response that failed its check.
pub const RESPONSE_BODY: &str = "response_body";
/// Those annotations, with their headings in messages.
pub(super) const CAUSE_FIELDS: [(&str, &str); 3] =
    [(PROBABLE_CAUSE, "Probable cause"), (LOG_LINE, "Log"), (RESPONSE_BODY, "Response")];

/// Changes pages without waiting.
pub trait PageEditor: Clone + Send + Sync + 'static {
    /// Called for each delivery attempt.
    fn edit(&self, page: &mut Page);

    /// Returns `settings` with every receiver wrapped.
    #[must_use]
    fn wrap(&self, mut settings: Settings) -> Settings {
        for receiver in settings.receivers.values_mut() {
            *receiver = Arc::new(EditingReceiver { receiver: receiver.clone(), editor: self.clone() });
        }
        settings
    }
}

struct EditingReceiver<E> {
    receiver: Arc<dyn Receiver>,
    editor: E,
}

impl<E: PageEditor> EditingReceiver<E> {
    fn edited(&self, page: &Page) -> Page {
        let mut page = page.clone();
        self.editor.edit(&mut page);
        page
    }
}

impl<E: PageEditor> Receiver for EditingReceiver<E> {
    fn send<'a>(&'a self, page: &'a Page, within: Duration) -> BoxFuture<'a, Result<Receipt, DeliveryError>> {
        Box::pin(async move { self.receiver.send(&self.edited(page), within).await })
    }

    fn deliver<'a>(
        &'a self,
        page: &'a Page,
        only: Option<&'a str>,
        within: Duration,
    ) -> BoxFuture<'a, Result<Delivery, DeliveryError>> {
        Box::pin(async move { self.receiver.deliver(&self.edited(page), only, within).await })
    }

    fn recall(&self, open: &[Arc<Alert>]) {
        self.receiver.recall(open);
    }

    fn retire(&self) {
        self.receiver.retire();
    }

    fn cache(&self) -> Option<&dyn Cache> {
        self.receiver.cache()
    }
}
