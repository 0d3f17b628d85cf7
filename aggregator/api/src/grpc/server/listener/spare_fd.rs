//! A spare file descriptor. Without it, a process that is out of descriptors could not even reject connections, and
//! clients would wait in the kernel's backlog until they time out.
//!
//! ```text
//!   held ── out of descriptors ─→ released ─→ accept, close ─→ accept, close … backlog empty ─→ held
//! ```

use rustix::io::Errno;
use std::fs::File;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::Poll;
use tokio::net::TcpListener;

/// Maximum number of connections rejected in one batch. The rest follow after the next back-off.
const SHED_MAX: usize = 256;

/// The spare descriptor, if held.
pub(crate) struct Reserve(Option<File>);

impl Reserve {
    /// Opens the spare descriptor, if one is available.
    pub(crate) fn take() -> Reserve {
        let mut reserve = Reserve(None);
        reserve.refill();
        reserve
    }

    /// Closes the connections in the backlog and returns their addresses. Does nothing unless `error` means that
    /// descriptors are exhausted.
    pub(crate) async fn shed(&mut self, tcp: &TcpListener, error: &io::Error) -> Vec<SocketAddr> {
        let mut shed = Vec::new();
        if !is_exhausted(error) {
            return shed;
        }
        self.0 = None;
        while shed.len() < SHED_MAX {
            // Dropped immediately, which frees the descriptor for the next one.
            let Some(Ok((_, address))) = waiting(tcp).await else { break };
            shed.push(address);
        }
        self.refill();
        shed
    }

    /// May lose the descriptor to another thread, in which case the next `shed` tries again.
    fn refill(&mut self) {
        if self.0.is_none() {
            self.0 = File::open("/dev/null").ok();
        }
    }
}

/// Whether the process or the system is out of file descriptors.
fn is_exhausted(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Accepts a pending connection without waiting.
async fn waiting(tcp: &TcpListener) -> Option<io::Result<(tokio::net::TcpStream, SocketAddr)>> {
    poll_fn(|context| match tcp.poll_accept(context) {
        Poll::Ready(accepted) => Poll::Ready(Some(accepted)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpStream;

    #[tokio::test]
    async fn sheds_backlog_only_when_descriptors_are_exhausted() {
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut callers = Vec::new();
        for _ in 0..3 {
            callers.push(TcpStream::connect(tcp.local_addr().unwrap()).await.unwrap());
        }
        // Wait until the kernel reports the connections.
        poll_fn(|context| tcp.poll_accept(context).map(drop)).await;
        let mut reserve = Reserve::take();
        let other = io::Error::from(io::ErrorKind::ConnectionAborted);
        assert!(reserve.shed(&tcp, &other).await.is_empty(), "there are descriptors");
        let exhausted = io::Error::from(Errno::MFILE);
        let shed = reserve.shed(&tcp, &exhausted).await;
        let mut late = callers.split_off(1);
        let expected: Vec<SocketAddr> = late.iter().map(|it| it.local_addr().unwrap()).collect();
        assert_eq!(shed, expected);
        for caller in &mut late {
            assert_eq!(caller.read(&mut [0]).await.unwrap(), 0, "closed");
        }
        assert!(reserve.shed(&tcp, &exhausted).await.is_empty() && reserve.0.is_some());
    }
}
