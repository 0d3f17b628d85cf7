//! Holds back notifications while the leader cannot know whether it still leads, as after a pause past its lease.

use super::renewal::LeaseState;
use super::{Leader, now};
use futures_util::future::BoxFuture;
use quorate_alerting::Alert;
use quorate_notify::page::Page;
use quorate_notify::receiver::{Cache, Delivery, DeliveryError, Receipt, Receiver};
use quorate_notify::task::Settings;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Wraps receivers. Without a lease, it does nothing.
pub(crate) struct NotifyGate(Option<watch::Receiver<LeaseState>>);

struct GatedReceiver {
    receiver: Arc<dyn Receiver>,
    state: watch::Receiver<LeaseState>,
}

impl NotifyGate {
    pub(in crate::app) fn new(leader: Option<&Leader>) -> NotifyGate {
        NotifyGate(leader.map(|leader| leader.state.clone()))
    }

    /// Returns `settings` with every receiver wrapped. Apply it before wrappers that may wait.
    pub(crate) fn wrap(&self, mut settings: Settings) -> Settings {
        let Some(state) = &self.0 else { return settings };
        for receiver in settings.receivers.values_mut() {
            *receiver = Arc::new(GatedReceiver { receiver: receiver.clone(), state: state.clone() });
        }
        settings
    }
}

impl GatedReceiver {
    /// Waits for the next renewal attempt if the last is too old. After a release, it waits forever.
    async fn until_permitted(&self) {
        let is_permitted = |state: &LeaseState| state.tenure.is_some_and(|tenure| tenure.may_notify(now()));
        if self.state.clone().wait_for(is_permitted).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

impl Receiver for GatedReceiver {
    fn send<'a>(&'a self, page: &'a Page, within: Duration) -> BoxFuture<'a, Result<Receipt, DeliveryError>> {
        Box::pin(async move {
            self.until_permitted().await;
            self.receiver.send(page, within).await
        })
    }

    fn deliver<'a>(
        &'a self,
        page: &'a Page,
        only: Option<&'a str>,
        within: Duration,
    ) -> BoxFuture<'a, Result<Delivery, DeliveryError>> {
        Box::pin(async move {
            self.until_permitted().await;
            self.receiver.deliver(page, only, within).await
        })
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
