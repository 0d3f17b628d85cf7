//! What other components ask of the service quorums, and give them. The health task takes it in each sweep.

use crate::QuorumCheck;
use quorate_common::model::service_quorum::ServiceQuorum;
use quorate_common::model::time::BootTime;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

/// A handle to the service quorums of the health task. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct QuorumControl(Arc<Mutex<Inbox>>);

/// The `node` label and value of each series of an expression, or why it failed. A scalar has an empty label.
pub type ExpressionResult = Result<Vec<(String, f64)>, String>;

/// Why a quorum check was not tried.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TrialError {
    /// It has no adapter.
    #[error("only a check with a `preset` and without a `url` can be tried")]
    NoPreset,
    /// The address to start from is invalid.
    #[error("the address `{}` is not HOST or HOST:PORT", .0.escape_debug())]
    Address(String),
    /// The health task has stopped, or runs too many trials.
    #[error("the aggregator cannot try another quorum check now: repeat the command")]
    Busy,
}

#[derive(Debug, Default)]
pub(crate) struct Inbox {
    last_refresh: u64,
    /// The latest request for each quorum.
    pub refreshes: BTreeMap<String, u64>,
    pub trials: Vec<TrialRequest>,
    /// The results of each quorum's expressions, in their order, and when their evaluation began.
    pub results: BTreeMap<String, (Vec<ExpressionResult>, BootTime)>,
}

#[derive(Debug)]
pub(crate) struct TrialRequest {
    pub check: QuorumCheck,
    pub address: Option<String>,
    pub reply: oneshot::Sender<Result<ServiceQuorum, TrialError>>,
}

impl QuorumControl {
    /// Asks for views that begin after this call. They are in the first snapshot in which the `rules.refresh` of each
    /// quorum has reached the returned number.
    pub fn refresh<'a>(&self, quorums: impl IntoIterator<Item = &'a str>) -> u64 {
        let mut inbox = self.inbox();
        inbox.last_refresh += 1;
        let number = inbox.last_refresh;
        inbox.refreshes.extend(quorums.into_iter().map(|name| (name.to_owned(), number)));
        number
    }

    /// Reads a service once, as if it had this check, from `address` and from the nodes that the check declares. It
    /// takes up to four times the check's interval and timeout.
    ///
    /// # Errors
    /// The check was not tried. One that fails gives a quorum that says why.
    pub async fn trial(
        &self,
        check: QuorumCheck,
        address: Option<&str>,
    ) -> Result<ServiceQuorum, TrialError> {
        let (reply, result) = oneshot::channel();
        self.inbox().trials.push(TrialRequest { check, address: address.map(str::to_owned), reply });
        result.await.unwrap_or(Err(TrialError::Busy))
    }

    /// Supplies the results of a quorum's [`QuorumCheck::expressions`]. Evaluate them every second, with
    /// [`QuorumCheck::period`] as the lookback.
    pub fn set_results(&self, quorum: &str, results: Vec<ExpressionResult>, began: BootTime) {
        self.inbox().results.insert(quorum.to_owned(), (results, began));
    }

    pub(crate) fn take(&self) -> Inbox {
        let mut inbox = self.inbox();
        let empty = Inbox { last_refresh: inbox.last_refresh, ..Inbox::default() };
        std::mem::replace(&mut inbox, empty)
    }

    fn inbox(&self) -> MutexGuard<'_, Inbox> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
