//! The client side of enrolment, for nodes and users: exchanges a token for a key and certificate.
//!
//! The key never leaves this machine. An interrupted enrolment is completed by running the same command again;
//! [`crate::identity`] describes the order of writes. The secret is sent only after the server proves that it holds the
//! root pinned in the token. The caller checks beforehand whether the token is for a node or a user, and whether files
//! may be overwritten.

use crate::connect::{self, ConnectError};
use crate::identity::{IdentityError, IdentityPaths, Issued, Pending};
use crate::v1;
use crate::v1::enrolment_service_client::EnrolmentServiceClient;
use quorate_common::model::time::WallTime;
use quorate_common::rejoin::signed_bytes;
use quorate_common::tls::{self, TlsError, certificates_from_pem, load_key, spki_sha256};
use quorate_common::token::{InvalidToken, Token};
use rcgen::{KeyPair, SigningKey};
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Response, Status};

/// Timeout for one call, excluding the connection.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Enough for a chain, roots and a few addresses.
pub(crate) const ANSWER_BYTES_MAX: usize = 256 * 1024;

/// Why enrolment failed.
#[derive(Debug, thiserror::Error)]
pub enum EnrolError {
    /// The token is malformed.
    #[error(transparent)]
    Token(#[from] InvalidToken),
    /// A problem with the key, the signing request, the files or the response.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// TLS could not be set up.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// None of the token's addresses was reachable.
    #[error("no enrolment server could be reached")]
    Unreachable(#[source] ConnectError),
    /// The server rejected the request.
    #[error("enrolment at `{address}` was refused: {}", status.message())]
    Refused {
        /// The server's address.
        address: String,
        /// Its response status.
        status: Box<tonic::Status>,
    },
    /// The server did not answer in time.
    #[error("`{0}` did not answer within 10 s")]
    Silent(String),
}

impl EnrolError {
    /// Whether the server dropped the connection or was slow, as when many nodes enrol at once.
    pub fn is_busy(&self) -> bool {
        use std::io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
        let EnrolError::Unreachable(error) = self else { return matches!(self, EnrolError::Silent(_)) };
        std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source())
            .filter_map(|error| error.downcast_ref::<std::io::Error>())
            .any(|error| matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof))
    }
}

/// Creates or reuses the pending key and gets it certified. Call [`Issued::save`] to finish.
///
/// Repeating it with the same token before saving gives the same identity. File I/O blocks briefly, which is acceptable
/// in a one-off command.
pub async fn exchange(token: &Token, paths: &IdentityPaths, now: WallTime) -> Result<Issued, EnrolError> {
    exchange_as(token, &token.name, paths, now).await
}

/// Like [`exchange`], with the name that a node chooses when it uses a join token.
pub async fn exchange_as(
    token: &Token,
    name: &str,
    paths: &IdentityPaths,
    now: WallTime,
) -> Result<Issued, EnrolError> {
    let pending = Pending::make(paths)?;
    let (mut client, address) = open(token).await?;
    let token_id = token.id.clone();
    let token_secret = token.secret.expose().to_vec();
    let csr = pending.csr.clone();
    let issued = if token.is_join() {
        let request = v1::JoinRequest { token_id, token_secret, csr, name: name.to_owned() };
        call(&address, client.join(request)).await?.issued
    } else {
        call(&address, client.enrol(v1::EnrolRequest { token_id, token_secret, csr })).await?.issued
    };
    let issued = issued.ok_or(IdentityError::Answer("nothing"))?;
    check_roots(&issued, token)?;
    Ok(Issued::check(issued, &pending, (token.role, name), now)?)
}

/// Asks the token's aggregator whether the node in `paths` is one of its members. Changes nothing on either side.
pub async fn check(token: &Token, paths: &IdentityPaths) -> Result<v1::CheckEnrolmentResponse, EnrolError> {
    let key = KeyPair::try_from(&load_key(&paths.key)?).map_err(IdentityError::Request)?;
    let certificate_chain_pem = std::fs::read_to_string(&paths.chain)
        .map_err(|source| TlsError::Read { path: paths.chain.clone(), source })?;
    let (mut client, address) = open(token).await?;
    let nonce = call(&address, client.challenge(v1::ChallengeRequest {})).await?.nonce;
    let signature = key.sign(&signed_bytes(&nonce, &[])).map_err(IdentityError::Request)?;
    let request =
        v1::CheckEnrolmentRequest { certificate_chain_pem, nonce, signature, token_id: token.id.clone() };
    call(&address, client.check_enrolment(request)).await
}

/// Connects to the first address that answers. All addresses lead to the same aggregator.
async fn open(token: &Token) -> Result<(EnrolmentServiceClient<Channel>, String), EnrolError> {
    let config = Arc::new(tls::pinned_config(token.root_spki_sha256)?);
    let connected = connect::any_channel(&token.addresses, config, connect::Options::CALL).await;
    let (address, channel) = connected.map_err(EnrolError::Unreachable)?;
    Ok((EnrolmentServiceClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX), address))
}

async fn call<T>(
    address: &str,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, EnrolError> {
    let answer = tokio::time::timeout(CALL_TIMEOUT, call).await;
    let answer = answer.map_err(|_| EnrolError::Silent(address.to_owned()))?;
    let refused = |status| EnrolError::Refused { address: address.to_owned(), status: Box::new(status) };
    answer.map(Response::into_inner).map_err(refused)
}

/// The root pinned in the token must be among the returned roots.
fn check_roots(answer: &v1::Issued, token: &Token) -> Result<(), EnrolError> {
    let roots = certificates_from_pem(answer.roots_pem.as_bytes(), "answer")?;
    if roots.iter().any(|root| spki_sha256(root) == Ok(token.root_spki_sha256)) {
        return Ok(());
    }
    Err(IdentityError::Answer("roots that do not include the one pinned in the token").into())
}
