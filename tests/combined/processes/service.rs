//! An HTTP service that fails on demand.

use quorate_tests::sink::{Sink, Turn};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

pub struct Service {
    server: Sink,
    /// 0 while no request fails.
    period: Arc<AtomicU32>,
}

impl Service {
    pub async fn start() -> Service {
        let (period, mut requests) = (Arc::<AtomicU32>::default(), 0u32);
        let shared = period.clone();
        let script = move || {
            requests += 1;
            Turn::status(if requests.is_multiple_of(shared.load(Relaxed)) { 503 } else { 200 })
        };
        Service { server: Sink::web(None, Box::new(script)).await, period }
    }

    pub fn url(&self) -> String {
        format!("http://{}/", self.server.address)
    }

    /// Fails one request in `period`, or none.
    pub fn fail_every(&self, period: Option<u32>) {
        self.period.store(period.unwrap_or(0), Relaxed);
    }
}
