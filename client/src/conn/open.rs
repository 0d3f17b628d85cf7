//! Opens the connection (TCP, mutual TLS, HTTP/2) eagerly, so that a failure is reported once with a clear cause.

use crate::config::Targets;
use quorate_common::tls::{Credential, TlsError, client_config, load_certificates};
use quorate_proto::connect::{self, ConnectError, Options};
use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::Channel;

/// Keepalive detects a dead peer within two ping intervals, even during an idle watch.
const OPTIONS: Options = Options { keepalive: Some(Duration::from_secs(5)), ..Options::CALL };

/// Why the connection could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    /// A certificate or key file is unusable.
    #[error(transparent)]
    Credential(#[from] TlsError),
    /// The address is not a valid TLS server name.
    #[error("address `{0}` is not a valid server name")]
    Address(String),
    /// The aggregator is unreachable, or the handshake failed.
    #[error("failed to connect to {0}: {1}")]
    Connect(String, String),
    /// By the aggregator's clock, the user's certificate is outside its validity period.
    #[error("failed to connect to {0}: {1}")]
    Expired(String, String),
}

/// Connects to the first address that accepts the connection, presenting the client credential.
pub(crate) async fn open(targets: &Targets) -> Result<Channel, OpenError> {
    let target = &targets.first;
    let own = Credential::load(&target.cert, &target.key)?;
    let tls = client_config(&load_certificates(&target.ca)?, Some(own))?;
    match connect::any_channel(&targets.addresses(), Arc::new(tls), OPTIONS).await {
        Ok((_, channel)) => Ok(channel),
        Err(ConnectError::Address(address)) => Err(OpenError::Address(address)),
        Err(ConnectError::Tls(error)) => Err(OpenError::Credential(error)),
        Err(ConnectError::Connect { address, source }) => {
            let hint =
                if is_closed(&source) { ", as from a standby or an overloaded aggregator" } else { "" };
            let cause = format!("{}{hint}", innermost(&source));
            let cause = match targets.others.is_empty() {
                true => cause,
                false => format!(
                    "no leader at any of these addresses ({address}: {cause}); a takeover takes a few seconds, so try again, and then check PostgreSQL"
                ),
            };

            Err(match quorate_proto::renew::is_expired(&source) {
                true => OpenError::Expired(targets.to_string(), cause),
                false => OpenError::Connect(targets.to_string(), cause),
            })
        }
    }
}

/// Whether the server accepted the connection, and closed it without a TLS alert.
fn is_closed(error: &(dyn Error + 'static)) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    std::iter::successors(Some(error), |error| (*error).source())
        .filter_map(|error| error.downcast_ref::<io::Error>())
        .any(|error| matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof))
}

/// The root cause of an error; the outer layers only repeat "transport error".
pub(crate) fn innermost(error: &(dyn Error + 'static)) -> String {
    let mut last = error;
    while let Some(cause) = last.source() {
        last = cause;
    }
    let Some(error) = last.downcast_ref::<io::Error>() else { return last.to_string() };
    // For an OS error, the kind is more readable than the error number.
    if error.raw_os_error().is_some() { error.kind().to_string() } else { error.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::fake::Fake;
    use crate::config::Target;
    use crate::conn::Connection;
    use std::path::Path;

    fn target(dir: &Path, address: &str) -> Target {
        Target {
            address: address.parse().unwrap(),
            ca: dir.join("ca.crt"),
            cert: dir.join("admin.crt"),
            key: dir.join("admin.key"),
            timeout: Duration::from_secs(10),
        }
    }

    #[tokio::test]
    async fn connects_with_mutual_tls() {
        let dir = tempfile::tempdir().unwrap();
        let address = Fake::default().serve_tls(dir.path()).await;
        let conn = Connection::open(&target(dir.path(), &address.to_string())).await.unwrap();
        assert_eq!(conn.nodes("").await.unwrap().nodes.len(), 4);
    }

    #[tokio::test]
    async fn recognises_the_alert_for_an_expired_certificate() {
        use std::io::Write;
        let dir = tempfile::tempdir().unwrap();
        Fake::default().serve_tls(dir.path()).await;
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                // A TLS record with the fatal alert `certificate_expired`.
                stream.write_all(&[21, 3, 3, 0, 2, 2, 45]).unwrap();
                io::copy(&mut stream, &mut io::sink()).ok();
            }
        });
        let error = open(&target(dir.path(), &address).into()).await.unwrap_err();
        assert!(matches!(error, OpenError::Expired(..)), "{error}");
    }

    #[tokio::test]
    async fn passes_over_a_standby() {
        let dir = tempfile::tempdir().unwrap();
        let leader = Fake::default().serve_tls(dir.path()).await.to_string();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let standby = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move { while listener.accept().await.is_ok() {} });
        let targets = |other: &str| Targets {
            first: target(dir.path(), &standby),
            others: vec![other.parse().unwrap()],
        };
        let conn = Connection::open_any(&targets(&leader)).await.unwrap();
        assert_eq!(conn.nodes("").await.unwrap().nodes.len(), 4);
        let error = open(&targets(&standby)).await.unwrap_err().to_string();
        assert!(
            error.contains("no leader at any of these addresses") && error.contains("standby"),
            "{error}"
        );
    }

    #[tokio::test]
    async fn reports_cause_of_connection_failure() {
        let (own, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let address = Fake::default().serve_tls(own.path()).await;
        Fake::default().serve_tls(other.path()).await;
        let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
        let check = async |target: Target, expect: &str| {
            let error = open(&target.into()).await.unwrap_err();
            assert_eq!(quorate_common::error::chain(&error), expect);
        };
        let refused = format!("failed to connect to {closed}: connection refused");
        check(target(own.path(), &closed), &refused).await;
        let stranger = Target { ca: other.path().join("ca.crt"), ..target(own.path(), &address.to_string()) };
        let unknown = format!("failed to connect to {address}: invalid peer certificate: BadSignature");
        check(stranger, &unknown).await;
        let wrong_name = Target {
            address: format!("localhost:{}", address.port()).parse().unwrap(),
            ..target(own.path(), "a")
        };
        let error = open(&wrong_name.into()).await.unwrap_err().to_string();
        assert!(error.contains("not valid for name"), "{error}");
    }

    #[tokio::test]
    async fn certificate_from_other_ca_is_rejected() {
        let (own, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let address = Fake::default().serve_tls(own.path()).await;
        Fake::default().serve_tls(other.path()).await;
        let mine = target(other.path(), &address.to_string());
        let mixed = Target { ca: own.path().join("ca.crt"), ..mine };
        // In TLS 1.3 the client sees the rejection only on its first read.
        let error = match Connection::open(&mixed).await {
            Err(error) => error.to_string(),
            Ok(conn) => conn.nodes("").await.unwrap_err().to_string(),
        };
        assert!(error.contains("alert"), "{error}");
    }
}
