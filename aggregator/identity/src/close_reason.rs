//! The reason a connection is closing, so that its open streams can report it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// Set once by the task that closes the connection, and seen by every stream on it. Clones share the value.
#[derive(Clone, Debug, Default)]
pub struct Ending {
    reason: watch::Sender<Option<Arc<str>>>,
    is_not_enrolled: Arc<AtomicBool>,
}

impl Ending {
    /// Sets the reason unless one is set. Returns whether this call set it.
    pub fn set_reason(&self, reason: &str) -> bool {
        self.reason.send_if_modified(|reported| {
            let is_first = reported.is_none();
            reported.get_or_insert_with(|| reason.into());
            is_first
        })
    }

    #[doc(hidden)]
    pub fn tell(&self, reason: &str) -> bool {
        self.set_reason(reason)
    }

    /// Records that the peer is not in the registry. Call it before setting the reason, which wakes the streams.
    pub fn set_not_enrolled(&self) {
        self.is_not_enrolled.store(true, Ordering::Release);
    }

    /// Whether the peer was found to be missing from the registry.
    pub fn is_not_enrolled(&self) -> bool {
        self.is_not_enrolled.load(Ordering::Acquire)
    }

    /// Waits for the reason.
    pub async fn reason(&self) -> Arc<str> {
        let mut reported = self.reason.subscribe();
        // Cannot fail: `self` holds a sender.
        reported.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone()).unwrap_or_default()
    }

    #[doc(hidden)]
    pub async fn told(&self) -> Arc<str> {
        self.reason().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn first_reason_wins_and_reaches_late_waiters() {
        let ending = Ending::default();
        let reason_task = tokio::spawn({
            let ending = ending.clone();
            async move { ending.reason().await }
        });
        assert!(ending.set_reason("revoked"));
        assert!(!ending.set_reason("expired"));
        assert_eq!(&*reason_task.await.unwrap(), "revoked");
        assert_eq!(&*ending.reason().await, "revoked");
    }
}
