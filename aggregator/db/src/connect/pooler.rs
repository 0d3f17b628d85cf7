//! Finds out whether a pooler keeps each client on one server connection.
//!
//! The schema and the leader's term are settings of that connection. On a shared one, a former leader could write with
//! its successor's term. A pooler does not report its mode, and its mode can change, so each connection is tested.

use super::backend::Backend;
use super::error::Failure;
use super::transport::Endpoint;
use super::{Config, login};
use std::time::Duration;

/// The setting makes a proxy that pins sessions on demand do so.
const PROBE: &str = "SET quorate.probe = on; SELECT pg_backend_pid()";
/// Which of two clients asks next. It shows a pool that reuses the last free connection, and one that rotates.
const TURNS: [usize; 6] = [0, 1, 1, 0, 1, 0];
/// A second client that waits longer is queued for a full pool, so the first one has kept its server connection.
const QUEUE_WAIT: Duration = Duration::from_millis(500);

/// Fails if `backend` changes its server process, or shares it with a second client.
pub(super) async fn check(
    config: &Config,
    endpoint: &Endpoint,
    backend: &mut Backend,
) -> Result<(), Failure> {
    // The pooler may be at its limit of clients.
    let mut second = login::connect(config, endpoint, "quorate pooler test").await.ok();
    let mut seen: Vec<(usize, String)> = Vec::new();
    for client in TURNS {
        let [pid] = match (client, &mut second) {
            (0, _) => backend.query(PROBE).await?,
            (_, None) => continue,
            (_, Some(other)) => match tokio::time::timeout(QUEUE_WAIT, other.query(PROBE)).await {
                Ok(Ok(row)) => row,
                _ => {
                    second = None;
                    continue;
                }
            },
        };
        if seen.iter().any(|(earlier, its_pid)| (*earlier == client) != (*its_pid == pid)) {
            return Err(Failure::Pooler);
        }
        seen.push((client, pid));
    }
    if let Some(second) = second {
        second.close().await;
    }
    Ok(())
}
