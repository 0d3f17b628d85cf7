//! The wrapper of receivers: it puts one step, such as templates or an edit, before each delivery attempt.

use super::{Cache, Destination, Notification, Outcome, Receiver};
use quorate_alerting::Alert;
use std::sync::Arc;

/// A step before a receiver.
pub(super) trait Layer: Send + Sync + 'static {
    /// Makes one delivery attempt through `next`.
    fn send(
        &self,
        next: &dyn Receiver,
        notification: Notification<'_>,
    ) -> impl Future<Output = Outcome> + Send;

    /// Changes the alerts of [`Receiver::recall`].
    fn recall(&self, _open: &mut [Arc<Alert>]) {}
}

/// Puts `layer` before `receiver`.
pub(super) fn wrap(receiver: &mut Arc<dyn Receiver>, layer: impl Layer) {
    *receiver = Arc::new(Wrapper { layer, next: receiver.clone() });
}

struct Wrapper<L> {
    layer: L,
    next: Arc<dyn Receiver>,
}

impl<L: Layer> Destination for Wrapper<L> {
    const SELECTS_RECIPIENTS: bool = true;

    fn send(&self, notification: Notification<'_>) -> impl Future<Output = Outcome> + Send {
        self.layer.send(&*self.next, notification)
    }

    fn recall(&self, open: &[Arc<Alert>]) {
        let mut open = open.to_vec();
        self.layer.recall(&mut open);
        self.next.recall(&open);
    }

    fn retire(&self) {
        self.next.retire();
    }

    fn cache(&self) -> Option<&dyn Cache> {
        self.next.cache()
    }
}
