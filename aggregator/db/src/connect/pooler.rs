//! Finds out whether a pooler keeps each client on one server connection.
//!
//! The schema and the leader's term are settings of that connection. On a shared one, a former leader could write with
//! its successor's term. A pooler does not report its mode, and its mode can change, so each connection is tested.

use super::backend::Backend;
use super::error::Failure;
use super::transport::Endpoint;
use super::{Config, login};
use std::pin::pin;
use std::time::Duration;
use tokio::time::timeout;

/// The setting makes a proxy that pins sessions on demand do so.
const PROBE: &str = "SET quorate.probe = on; SELECT pg_backend_pid()";
/// Which of two clients asks next. It shows a pool that reuses the last free connection, and one that rotates.
const TURNS: [usize; 6] = [0, 1, 1, 0, 1, 0];
/// A second client that waits longer may be queued for a full pool.
const QUEUE_WAIT: Duration = Duration::from_millis(300);

/// Fails if `backend` changes its server process, or shares it with a second client.
pub(super) async fn check(
    config: &Config,
    endpoint: &Endpoint,
    backend: &mut Backend,
) -> Result<(), Failure> {
    let mut second = login::connect(config, endpoint, "quorate pooler test").await?;
    let mut seen: Vec<(usize, String)> = Vec::new();
    for client in TURNS {
        let row = match client {
            0 => Some(backend.query(PROBE).await?),
            _ => probe_unless_queued(&mut second, backend).await?,
        };
        let Some([pid]) = row else { return Ok(()) };
        if seen.iter().any(|(earlier, its_pid)| (*earlier == client) != (*its_pid == pid)) {
            return Err(Failure::Pooler);
        }
        seen.push((client, pid));
    }

    second.close().await;
    Ok(())
}

/// `None` if `first` overtakes `second`. A full pool serves its clients in order, so `first` then owns a connection.
async fn probe_unless_queued(
    second: &mut Backend,
    first: &mut Backend,
) -> Result<Option<[String; 1]>, Failure> {
    let mut probe = pin!(second.query(PROBE));
    if let Ok(row) = timeout(QUEUE_WAIT, &mut probe).await {
        return row.map(Some);
    }
    let [_] = first.query(PROBE).await?;
    timeout(QUEUE_WAIT, probe).await.ok().transpose()
}
