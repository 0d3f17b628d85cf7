//! TCP connections to a host with several addresses: attempts are staggered and the first to succeed wins, so an
//! address that drops packets costs a quarter of a second.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

/// The default timeout of one attempt.
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// The head start of each attempt over the next.
const STAGGER: Duration = Duration::from_millis(250);

/// Why no address accepted a connection.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// There was nothing to try.
    #[error("no address of the same family as the source address")]
    NoAddress,
    /// Every attempt failed; this one was the last to end.
    #[error("TCP connection to {address} failed")]
    Failed {
        /// The address of that attempt.
        address: SocketAddr,
        /// Why it failed.
        source: io::Error,
    },
}

impl From<DialError> for io::Error {
    fn from(error: DialError) -> io::Error {
        let kind = match &error {
            DialError::NoAddress => io::ErrorKind::AddrNotAvailable,
            DialError::Failed { source, .. } => source.kind(),
        };
        io::Error::new(kind, error)
    }
}

/// Connects to one of `addresses`, from `source` if given, with Nagle's algorithm off. `timeout` applies to each
/// attempt.
///
/// # Errors
/// No address accepted a connection.
pub async fn connect(
    addresses: &[SocketAddr],
    source: Option<IpAddr>,
    timeout: Duration,
) -> Result<TcpStream, DialError> {
    let reachable = |address: &SocketAddr| source.is_none_or(|source| source.is_ipv4() == address.is_ipv4());
    let attempts = interleave(addresses).into_iter().filter(reachable).map(|address| async move {
        attempt(address, source, timeout).await.map_err(|source| DialError::Failed { address, source })
    });
    let attempts: Vec<_> = attempts.collect();
    race(attempts).await.map_err(|mut errors| errors.pop().unwrap_or(DialError::NoAddress))
}

/// Starts each attempt when the one before has failed or has had its head start. The first to succeed wins, and the
/// others are cancelled.
///
/// # Errors
/// All attempts failed, with these errors in the order in which they ended.
pub async fn race<T: Send + 'static, E: Send + 'static>(
    attempts: Vec<impl Future<Output = Result<T, E>> + Send + 'static>,
) -> Result<T, Vec<E>> {
    let mut untried = attempts.into_iter();
    let mut running = JoinSet::new();
    let mut errors = Vec::new();
    loop {
        if let Some(attempt) = untried.next() {
            running.spawn(attempt);
        }
        tokio::select! {
            biased;
            ended = running.join_next() => match ended {
                Some(Ok(Ok(winner))) => return Ok(winner),
                Some(Ok(Err(error))) => errors.push(error),
                // Cancelled: the runtime is shutting down.
                Some(Err(_)) => {}
                None => return Err(errors),
            },
            () = tokio::time::sleep(STAGGER), if untried.len() > 0 => {}
        }
    }
}

async fn attempt(address: SocketAddr, source: Option<IpAddr>, timeout: Duration) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if let Some(source) = source {
        socket.bind((source, 0).into())?;
    }
    let late = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no TCP connection within {timeout:?}"));
    let stream = tokio::time::timeout(timeout, socket.connect(address)).await.map_err(late)??;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Alternates IPv4 and IPv6, starting with the resolver's first choice: a filtered family then delays one attempt.
pub fn interleave(addresses: &[SocketAddr]) -> Vec<SocketAddr> {
    let first = addresses.first().map(SocketAddr::is_ipv4);
    let (preferred, other): (Vec<SocketAddr>, Vec<SocketAddr>) =
        addresses.iter().partition(|address| Some(address.is_ipv4()) == first);
    (0..addresses.len()).flat_map(|at| [preferred.get(at), other.get(at)]).flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::chain;
    use tokio::net::TcpListener;

    const HOUR: Duration = Duration::from_secs(3600);

    fn bound() -> (TcpSocket, SocketAddr) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap();
        (socket, address)
    }

    /// An address that drops SYN: Linux does so while the accept queue is full.
    #[cfg(target_os = "linux")]
    async fn black_hole() -> (SocketAddr, impl Sized) {
        let (socket, address) = bound();
        let listener = socket.listen(0).unwrap();
        (address, (listener, TcpStream::connect(address).await.unwrap()))
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn addresses_that_drop_or_refuse_do_not_hide_a_working_one() {
        let ((silent, _hole), (_socket, closed)) = (black_hole().await, bound());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let working = listener.local_addr().unwrap();
        let addresses = [silent, closed, closed, silent, working];
        let stream = tokio::time::timeout(Duration::from_secs(60), connect(&addresses, None, HOUR)).await;
        assert_eq!(stream.unwrap().unwrap().peer_addr().unwrap(), working);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn errors_name_the_stage_and_the_address() {
        let ((silent, _hole), (_socket, closed)) = (black_hole().await, bound());
        let error = connect(&[closed, silent], None, Duration::from_millis(20)).await.unwrap_err();
        assert_eq!(
            chain(&error),
            format!("TCP connection to {silent} failed: no TCP connection within 20ms")
        );
        let error = io::Error::from(connect(&[closed], None, HOUR).await.unwrap_err());
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }

    #[tokio::test]
    async fn connects_from_the_source_address() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (target, source) = ([listener.local_addr().unwrap()], IpAddr::from([127, 0, 0, 9]));
        let _stream = connect(&target, Some(source), HOUR).await.unwrap();
        assert_eq!(listener.accept().await.unwrap().1.ip(), source);
        let error = connect(&target, Some("::1".parse().unwrap()), HOUR).await.unwrap_err();
        assert!(matches!(error, DialError::NoAddress), "{error:?}");
    }

    #[test]
    fn address_families_alternate() {
        let parse = |text: &str| text.split(' ').map(|one| one.parse().unwrap()).collect::<Vec<SocketAddr>>();
        let found = interleave(&parse("[::1]:1 [::1]:2 [::1]:3 127.0.0.1:4"));
        assert_eq!(found, parse("[::1]:1 127.0.0.1:4 [::1]:2 [::1]:3"));
    }
}
