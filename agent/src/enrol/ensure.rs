//! Idempotent enrolment: enrols this host unless the token's aggregator confirms that it already is a member.

use super::{EnrolError, Enrolled, IdentityPaths, Request, exchange, paths, retry};
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::tls::{Credential, load_certificates, peer_identity, spki_sha256};
use quorate_common::token::Token;
use quorate_proto::enrol::{EnrolError as CallError, check};
use quorate_proto::v1::EnrolmentState;
use std::path::Path;
use std::{fmt, io};
use tonic::Code;

/// Marks the spool for removal at the next start, since a running agent may still be writing to it.
const STALE_SPOOL: &str = "spool.stale";

/// What [`ensure`] did. Displays as the line to show the user.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Outcome {
    /// The host has a new identity. A running agent must be restarted to use it.
    Enrolled(Box<Enrolled>),
    /// The host keeps its identity, which has this name.
    AlreadyEnrolled(String),
}

/// Why [`ensure`] failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EnsureError {
    /// The host's certificate is from another CA than the token.
    #[error(
        "this host is enrolled as {0} with another aggregator: to switch, repeat the command with --force, then run \
         `quorate nodes forget {0}` on the old aggregator"
    )]
    OtherAggregator(String),
    /// Enrolment failed.
    #[error(transparent)]
    Enrol(#[from] EnrolError),
}

impl Outcome {
    /// Whether the identity in the state directory changed.
    pub fn is_changed(&self) -> bool {
        matches!(self, Outcome::Enrolled(_))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Enrolled(enrolled) => write!(f, "Enrolled as {}", enrolled.name),
            Outcome::AlreadyEnrolled(name) => write!(f, "Already enrolled as {name}"),
        }
    }
}

/// Enrols this host, unless it is a member already and the token is a join token or the one that enrolled it.
pub async fn ensure(request: &Request, state_dir: &Path, clock: &dyn Clock) -> Result<Outcome, EnsureError> {
    let paths = paths(state_dir);
    paths.finish().map_err(EnrolError::from)?;

    let mut is_other_node = false;
    if let Some(name) = own_name(&paths) {
        is_other_node = match membership(&request.token, &paths).await.map_err(EnrolError::from)? {
            Membership::Keep => return Ok(Outcome::AlreadyEnrolled(name)),
            Membership::Foreign if !request.force => return Err(EnsureError::OtherAggregator(name)),
            Membership::Foreign | Membership::Forgotten => true,
            Membership::Enrol => name != request.name.as_str(),
        };
    }

    let enrolled = exchange(&request.token, request.name.as_str(), paths, clock).await?;
    if is_other_node && let Err(error) = std::fs::write(state_dir.join(STALE_SPOOL), "") {
        tracing::warn!(%error, "failed to mark the samples from before this enrolment for removal");
    }

    Ok(Outcome::Enrolled(Box::new(enrolled)))
}

/// Removes a spool that belongs to an earlier enrolment, whose delivered part the aggregator would report as dropped.
/// The caller must hold the state directory's lock.
pub(crate) fn discard_stale_spool(state_dir: &Path, spool: &Path) -> io::Result<()> {
    let marker = state_dir.join(STALE_SPOOL);
    if !marker.try_exists()? {
        return Ok(());
    }
    std::fs::remove_file(spool.with_extension("synced")).ok();
    std::fs::remove_file(spool.with_extension("unwritten")).ok();
    if spool.try_exists()? {
        std::fs::remove_dir_all(spool)?;
    }
    std::fs::remove_file(marker)
}

/// What a token means for an existing identity.
enum Membership {
    Keep,
    Enrol,
    Forgotten,
    Foreign,
}

/// `None` if there is no identity that the agent could start with.
fn own_name(paths: &IdentityPaths) -> Option<String> {
    let credential = Credential::load(&paths.chain, &paths.key).ok()?;
    Some(peer_identity(&credential.chain).ok()?.identity.name.to_string())
}

async fn membership(token: &Token, paths: &IdentityPaths) -> Result<Membership, CallError> {
    match retry(|| check(token, paths)).await {
        Ok(answer) => Ok(match answer.state() {
            EnrolmentState::Enrolled if token.is_join() || answer.token_used => Membership::Keep,
            EnrolmentState::OtherCa => Membership::Foreign,
            EnrolmentState::Forgotten => Membership::Forgotten,
            _ => Membership::Enrol,
        }),
        Err(_) if !trusts(paths, token) => Ok(Membership::Foreign),
        // An aggregator of an earlier release has only single-use tokens, and decides when one is redeemed.
        Err(CallError::Refused { status, .. }) if status.code() == Code::Unimplemented => {
            Ok(Membership::Enrol)
        }
        // Provisioning must not fail on enrolled hosts while the aggregator is down.
        Err(error @ CallError::Unreachable(_)) if token.is_join() => {
            tracing::warn!(reason = chain(&error), "could not confirm the enrolment with the aggregator");
            Ok(Membership::Keep)
        }
        Err(error) => Err(error),
    }
}

/// Whether the root that the token pins is one that this host trusts.
fn trusts(paths: &IdentityPaths, token: &Token) -> bool {
    let roots = load_certificates(&paths.roots).unwrap_or_default();
    roots.iter().any(|root| spki_sha256(root) == Ok(token.root_spki_sha256))
}
