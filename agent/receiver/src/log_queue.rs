//! Passes OTLP logs to the agent's log collector. A request succeeds only once its lines are in the spool.

use crate::response::Refusal;
use http::StatusCode;
use quorate_logs::Batch;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, mpsc, oneshot};

const EXPORTS_MAX: usize = 2;
/// A larger request does not wait for room, because its body would stay in memory.
const WAITING_BYTES_MAX: usize = 64 << 10;
/// Shorter than the 10 s after which SDKs give up without a retry.
const WAIT: Duration = Duration::from_secs(5);

/// The requests that wait for the log collector. Clones share them.
#[derive(Clone)]
pub struct LogQueue(Arc<Shared>);

struct Shared {
    sender: mpsc::Sender<LogExport>,
    receiver: Mutex<mpsc::Receiver<LogExport>>,
    is_enabled: AtomicBool,
    label_attributes: Mutex<Vec<String>>,
    arrived: Notify,
}

/// The records of one request. Dropping it tells the sender to try again.
pub struct LogExport {
    batch: Batch,
    spooled: oneshot::Sender<()>,
}

impl LogExport {
    /// The records, before redaction. One without a time has 0.
    pub fn batch(&self) -> &Batch {
        &self.batch
    }

    /// Tells the sender that the records are in the spool.
    pub fn confirm(self) {
        self.spooled.send(()).ok();
    }
}

impl Default for LogQueue {
    fn default() -> LogQueue {
        let (sender, receiver) = mpsc::channel(EXPORTS_MAX);
        LogQueue(Arc::new(Shared {
            sender,
            receiver: receiver.into(),
            is_enabled: false.into(),
            label_attributes: Mutex::default(),
            arrived: Notify::new(),
        }))
    }
}

impl LogQueue {
    /// Sets whether logs are accepted. At first they are not.
    pub fn set_enabled(&self, is_enabled: bool) {
        self.0.is_enabled.store(is_enabled, Relaxed);
    }

    /// Sets the resource attributes that become stream labels, besides the service's name and namespace.
    pub fn set_label_attributes(&self, names: &[String]) {
        *self.0.label_attributes.lock().unwrap_or_else(PoisonError::into_inner) = names.to_vec();
    }

    pub(crate) fn label_attributes(&self) -> Vec<String> {
        self.0.label_attributes.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Waits until a request may have arrived. Cancel safe.
    pub async fn arrived(&self) {
        self.0.arrived.notified().await;
    }

    /// Takes the requests whose senders still wait. The others will be sent again.
    pub fn take(&self) -> Vec<LogExport> {
        let mut receiver = self.0.receiver.lock().unwrap_or_else(PoisonError::into_inner);
        let exports = std::iter::from_fn(|| receiver.try_recv().ok()).take(EXPORTS_MAX);
        exports.filter(|export| !export.spooled.is_closed()).collect()
    }

    pub(crate) fn check_enabled(&self) -> Result<(), Refusal> {
        let message = "the agent accepts no logs: set `logs.otlp.enabled = true`, or OTEL_LOGS_EXPORTER=none";
        self.0
            .is_enabled
            .load(Relaxed)
            .then_some(())
            .ok_or_else(|| Refusal::new(StatusCode::NOT_FOUND, message))
    }

    /// Decodes a body once there is room, and waits until its records are in the spool.
    pub(crate) async fn submit<T>(
        &self,
        body: Vec<u8>,
        decode: impl FnOnce(&[u8]) -> Result<(Batch, T), Refusal>,
    ) -> Result<T, Refusal> {
        let busy =
            || Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "the log spool is busy or full: try again");
        let submit = async {
            let permit = match body.len() > WAITING_BYTES_MAX {
                true => self.0.sender.try_reserve().ok(),
                false => self.0.sender.reserve().await.ok(),
            };
            let permit = permit.ok_or_else(busy)?;
            let (batch, result) = decode(&body)?;
            let (spooled, confirmed) = oneshot::channel();
            drop(body);
            permit.send(LogExport { batch, spooled });
            self.0.arrived.notify_one();
            confirmed.await.map(|()| result).map_err(|_| busy())
        };

        tokio::time::timeout(WAIT, submit).await.unwrap_or_else(|_| Err(busy()))
    }
}
