//! Node enrolment: exchanges a token for a key and certificate in the state directory.
//!
//! See [`quorate_proto::enrol`] for the protocol and its behaviour when interrupted.

mod args;
mod ensure;

pub use args::{Args, ArgsError, Request};
pub(crate) use ensure::discard_stale_spool;
pub use ensure::{EnsureError, Outcome, ensure};

use quorate_common::clock::Clock;
use quorate_common::model::identity::Role;
use quorate_common::model::time::WallTime;
use quorate_common::rng::{Rng, SystemRng};
use quorate_common::token::{InvalidToken, Token};
use quorate_proto::enrol::{EnrolError as CallError, exchange_as};
use quorate_proto::identity::IdentityError;
pub use quorate_proto::identity::IdentityPaths;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tonic::Code;

/// How often a call is repeated while the aggregator is busy, about a second apart.
const RETRIES_MAX: u32 = 60;

/// The result of enrolment.
#[derive(Clone, Debug)]
pub struct Enrolled {
    /// Node name, from the certificate.
    pub name: String,
    /// Aggregator addresses as `host:port`, in order of preference.
    pub aggregators: Vec<String>,
    /// When its certificate expires.
    pub not_after: WallTime,
    /// Paths of the identity files.
    pub paths: IdentityPaths,
}

/// Why enrolment failed.
#[derive(Debug, thiserror::Error)]
pub enum EnrolError {
    /// The token is malformed.
    #[error(transparent)]
    Token(#[from] InvalidToken),
    /// The token is for a user.
    #[error("token is for {role} {name}, not for a node")]
    Person {
        /// The token's role.
        role: Role,
        /// The name that the token was issued for.
        name: String,
    },
    /// A file of the identity cannot be read.
    #[error("failed to read `{}`", path.display())]
    Read {
        /// The file's path.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// The exchange failed.
    #[error(transparent)]
    Exchange(#[from] quorate_proto::enrol::EnrolError),
    /// The issued identity could not be saved.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

/// Paths of a node's identity files in its state directory: `agent.key`, `agent.crt`, `ca.crt`, and `aggregators` with
/// one `host:port` per line.
pub fn paths(state_dir: &Path) -> IdentityPaths {
    IdentityPaths::below(state_dir, "agent", "aggregators")
}

/// Reads the aggregator addresses received at enrolment, in order; at least one.
pub fn read_aggregators(paths: &IdentityPaths) -> Result<Vec<String>, EnrolError> {
    read_addresses(&paths.aggregators)
}

/// Reads an address file written at enrolment, in order; at least one address.
pub fn read_addresses(path: &Path) -> Result<Vec<String>, EnrolError> {
    let failed = |source| EnrolError::Read { path: path.to_owned(), source };
    let text = std::fs::read_to_string(path).map_err(failed)?;
    let lines: Vec<String> =
        text.lines().map(str::trim).filter(|l| !l.is_empty()).map(str::to_owned).collect();
    if lines.is_empty() { Err(failed(io::Error::other("the file lists no address"))) } else { Ok(lines) }
}

/// Formats addresses for an address file.
pub fn lines(addresses: &[String]) -> String {
    addresses.iter().map(|address| format!("{address}\n")).collect()
}

/// Enrols this node, even if it has an identity, and returns once the new one is durable.
///
/// An interrupted enrolment can be repeated with the same token and gives the same result.
pub async fn enrol(token: &str, state_dir: &Path, clock: &dyn Clock) -> Result<Enrolled, EnrolError> {
    let token = Token::parse(token)?;
    if token.role != Role::Agent {
        return Err(EnrolError::Person { role: token.role, name: token.name });
    }
    exchange(&token, &args::default_name(&token), paths(state_dir), clock).await
}

async fn exchange(
    token: &Token,
    name: &str,
    paths: IdentityPaths,
    clock: &dyn Clock,
) -> Result<Enrolled, EnrolError> {
    let is_first = [&paths.key, &paths.pending_key].iter().all(|path| path.try_exists().is_ok_and(|it| !it));
    let issued = retry(|| exchange_as(token, name, &paths, clock.now().wall)).await;
    // A key from an earlier run stays: the aggregator may have registered it.
    if let Err(CallError::Refused { status, .. }) = &issued
        && is_first
        && matches!(status.code(), Code::Unauthenticated | Code::AlreadyExists | Code::ResourceExhausted)
    {
        std::fs::remove_file(&paths.pending_key).ok();
    }
    let issued = issued?;
    issued.save(&paths, &lines(&issued.aggregators))?;
    Ok(Enrolled { name: issued.name, aggregators: issued.aggregators, not_after: issued.not_after, paths })
}

/// Repeats a call while the aggregator is busy. It admits few connections at a time from one address, which a whole
/// fleet may share.
async fn retry<T, F: Future<Output = Result<T, CallError>>>(call: impl Fn() -> F) -> Result<T, CallError> {
    for attempt in 0..RETRIES_MAX {
        match call().await {
            Err(error) if error.is_busy() && attempt == 0 => {
                tracing::warn!(
                    reason = quorate_common::error::chain(&error),
                    "the aggregator is busy, retrying"
                );
            }
            Err(error) if error.is_busy() => {}
            // A reimaged node waits for up to a minute, which the jitter alone may not cover.
            Err(CallError::Refused { status, .. }) if status.code() == Code::Aborted => {
                if attempt == 0 {
                    tracing::warn!(reason = status.message(), "cannot join yet, retrying");
                }
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            done => return done,
        }

        let jitter = Duration::from_millis(SystemRng.u64() % 2000);
        tokio::time::sleep(jitter).await;
    }
    call().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::clock::SystemClock;
    use quorate_common::error::chain;
    use quorate_common::secret::Secret;

    fn token(role: Role) -> String {
        let token = Token {
            id: "0123456789abcdef".into(),
            secret: Secret::new(vec![1; 32]),
            root_spki_sha256: [1; 32],
            role,
            name: "n1".into(),
            // Nothing listens on loopback port 1.
            addresses: vec!["127.0.0.1:1".into()],
        };
        token.format().unwrap().to_string()
    }

    #[tokio::test]
    async fn reuses_pending_key_on_retry() {
        let dir = tempfile::tempdir().unwrap();
        let paths = paths(dir.path());
        let error = enrol(&token(Role::Agent), dir.path(), &SystemClock).await.unwrap_err();
        assert!(chain(&error).contains("failed to connect to `127.0.0.1:1`"), "{}", chain(&error));
        let first = std::fs::read(&paths.pending_key).unwrap();
        enrol(&token(Role::Agent), dir.path(), &SystemClock).await.unwrap_err();
        assert_eq!(std::fs::read(&paths.pending_key).unwrap(), first);
        assert!(!paths.key.try_exists().unwrap());
        std::fs::write(&paths.pending_key, "rubbish").unwrap();
        let error = enrol(&token(Role::Agent), dir.path(), &SystemClock).await.unwrap_err();
        assert!(chain(&error).contains("no private key in"), "{}", chain(&error));
    }

    #[tokio::test]
    async fn rejects_malformed_and_user_tokens() {
        let dir = tempfile::tempdir().unwrap();
        let refuse = async |text: &str, expect: &str| {
            let error = enrol(text, dir.path(), &SystemClock).await.unwrap_err();
            assert_eq!(error.to_string(), expect);
        };
        refuse("", "token does not begin with `q1.`").await;
        refuse("q1.AAAA", "token is damaged: copy the whole line again").await;
        refuse(&token(Role::Viewer), "token is for viewer n1, not for a node").await;
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "nothing was written");
    }

    #[tokio::test]
    async fn retries_a_postponed_rejoin_but_not_a_taken_name() {
        for (code, expected) in [(Code::Aborted, (true, 2)), (Code::AlreadyExists, (false, 1))] {
            let calls = std::cell::Cell::new(0);
            let result = retry(|| {
                calls.set(calls.get() + 1);
                let refusal = CallError::Refused {
                    address: "a".into(),
                    status: Box::new(tonic::Status::new(code, "")),
                };
                std::future::ready(if calls.get() == 1 { Err(refusal) } else { Ok(()) })
            })
            .await;
            assert_eq!((result.is_ok(), calls.get()), expected, "{code}");
        }
    }
}
