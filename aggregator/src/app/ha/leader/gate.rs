//! Holds back notifications while the leader cannot know whether it still leads, as after a pause past its lease.

use super::renewal::LeaseState;
use super::{Leader, now};
use quorate_notify::page::Page;
use quorate_notify::receiver::edit::PageEditor;
use tokio::sync::watch;

/// Wraps receivers. Without a lease, it does nothing. Apply it before editors that may wait.
#[derive(Clone)]
pub(crate) struct NotifyGate(Option<watch::Receiver<LeaseState>>);

impl NotifyGate {
    pub(in crate::app) fn new(leader: Option<&Leader>) -> NotifyGate {
        NotifyGate(leader.map(|leader| leader.state.clone()))
    }
}

impl PageEditor for NotifyGate {
    fn edit(&self, _: &mut Page) {}

    /// Waits for the next renewal attempt if the last is too old. After a release, it waits forever.
    async fn until_ready(&self, _: &Page) {
        let Some(mut state) = self.0.clone() else { return };
        let is_permitted = |state: &LeaseState| state.tenure.is_some_and(|tenure| tenure.may_notify(now()));
        if state.wait_for(is_permitted).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
