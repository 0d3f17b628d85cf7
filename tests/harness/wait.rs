//! Waits for a condition that no stream reports, by polling it.

use crate::cluster::now;
use quorate_common::model::time::BootTime;
use std::fmt::Debug;
use std::time::Duration;

/// Timeout for anything that must happen, even on a slow and busy machine. It is shorter than PromQL's lookback, so a
/// series cannot end within it without a staleness marker.
pub const WAIT_MAX: Duration = Duration::from_secs(150);
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// Polls until `poll` succeeds. On a timeout, panics with what it last saw.
pub async fn eventually<T>(what: &str, mut poll: impl AsyncFnMut() -> Result<T, String>) -> T {
    let began = now();
    loop {
        let polled = tokio::time::timeout(WAIT_MAX, poll()).await;
        match polled.unwrap_or_else(|_| panic!("timed out waiting for {what}: a poll hangs")) {
            Ok(found) => return found,
            Err(seen) => tokio::time::sleep(next_pause(what, began, &seen)).await,
        }
    }
}

/// The result of one poll for [`eventually`]: the value if it satisfies `holds`, otherwise its text.
pub fn require<T: Debug>(value: T, holds: impl FnOnce(&T) -> bool) -> Result<T, String> {
    if holds(&value) { Ok(value) } else { Err(format!("{value:?}")) }
}

/// [`eventually`] for a value that is simply absent until then.
pub async fn until_some<T>(what: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    eventually(what, async || poll().await.ok_or_else(String::new)).await
}

/// [`eventually`] for a condition without a value.
pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    eventually(what, async || holds().await.then_some(()).ok_or_else(String::new)).await;
}

/// Pauses grow with the wait, so that a short wait ends promptly and a long one uses little CPU time.
fn next_pause(what: &str, began: BootTime, seen: &str) -> Duration {
    let waited = now().since(began);
    assert!(waited < WAIT_MAX, "timed out waiting for {what}: {seen}");
    (waited / 4).clamp(PAUSE_MIN, PAUSE_MAX)
}
