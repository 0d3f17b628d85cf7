//! The sender's status, displayed as one line.

use std::fmt;
use tokio::sync::watch;

/// The sender's status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SendStatus {
    /// The aggregator of the session, `host:port`; `None` while there is none.
    pub peer: Option<String>,
    /// Number of live series.
    pub series: u64,
    /// Number of unacknowledged ticks.
    pub waiting: usize,
}

impl SendStatus {
    /// Waits until there is a session at another address.
    pub(crate) async fn moved(status: &mut watch::Receiver<SendStatus>, address: &str) {
        let has_moved = |status: &SendStatus| status.peer.as_ref().is_some_and(|peer| peer != address);
        if status.wait_for(has_moved).await.is_err() {
            std::future::pending().await
        }
    }
}

impl fmt::Display for SendStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.peer {
            Some(peer) => write!(f, "connected to {peer}")?,
            None => f.write_str("not connected")?,
        }
        write!(f, ", {} series, spool {}", self.series, self.waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn displays_as_one_line() {
        let mut standing = SendStatus { peer: None, series: 370, waiting: 12 };
        assert_eq!(standing.to_string(), "not connected, 370 series, spool 12");
        (standing.peer, standing.waiting) = (Some("10.0.0.1:7443".into()), 0);
        assert_eq!(standing.to_string(), "connected to 10.0.0.1:7443, 370 series, spool 0");
    }
}
