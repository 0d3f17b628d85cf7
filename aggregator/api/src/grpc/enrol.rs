//! `EnrolmentService`: exchanges a token and a CSR for a certificate, and lets nodes with an expired certificate
//! rejoin.
//!
//! Only a caller with the right secret learns why a token is rejected. The per-address limit never applies to such a
//! caller, because a whole fleet may share one address. The CSR is validated before the token, so that a malformed CSR
//! does not consume it.

mod address_limiter;
mod node_limiter;
mod rejoin;

use super::cert_issuer::Issuer;
use crate::grpc::server::denial_audit::Refusals;
use address_limiter::Tries;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::identity::Role;
use quorate_common::model::node::{InvalidName, Liveness, NodeName};
use quorate_common::model::time::{Now, WallTime};
use quorate_common::secret::{NoRandomness, Secret};
use quorate_identity::ca::Request as CertificateRequest;
use quorate_identity::registry::{JoinError, Joiner, RedeemError, Registry, RegistryError, TokenState};
use quorate_limits::peer::Peer;
use quorate_limits::{Current, Limits};
use quorate_proto::v1;
use quorate_proto::v1::enrolment_service_server::{EnrolmentService, EnrolmentServiceServer};
use quorate_proto::v1::{EnrolRequest, EnrolResponse};
use rejoin::Rejoin;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

const NOT_ACCEPTED: &str = "token was not accepted";

/// Serves `quorate.v1.EnrolmentService`.
pub struct Enrolment {
    registry: Registry,
    issuer: Issuer,
    clock: Arc<dyn Clock>,
    refusals: Refusals,
    limits: Current,
    tries: Tries,
    rejoin: Rejoin,
    snapshots: Option<watch::Receiver<Arc<Snapshot>>>,
}

impl Enrolment {
    /// Creates the service, which redeems the registry's tokens for certificates from `issuer`.
    pub fn new(
        registry: Registry,
        issuer: Issuer,
        (clock, refusals): (Arc<dyn Clock>, Refusals),
    ) -> Result<Enrolment, NoRandomness> {
        let rejoin = Rejoin::new(registry.clone(), issuer.clone())?;
        let limits = Limits::default().fixed();
        Ok(Enrolment {
            registry,
            issuer,
            clock,
            refusals,
            limits,
            tries: Tries::default(),
            rejoin,
            snapshots: None,
        })
    }

    /// Uses reloadable limits instead of the defaults.
    pub fn under(self, limits: Current) -> Enrolment {
        Enrolment { limits, ..self }
    }

    /// Lets wiped nodes join again while the health of `clusters` shows them as absent.
    pub fn with_health(self, clusters: &super::cluster::Clusters) -> Enrolment {
        Enrolment { snapshots: Some(clusters.snapshots.clone()), ..self }
    }

    /// As a service for tonic, with its message limit set.
    pub fn into_server(self) -> EnrolmentServiceServer<Enrolment> {
        Enrolment::server(Arc::new(self))
    }

    /// Like `into_server`, for a shared instance.
    pub fn server(shared: Arc<Enrolment>) -> EnrolmentServiceServer<Enrolment> {
        let max = shared.limits.borrow().enrol.message_bytes_max as usize;
        EnrolmentServiceServer::from_arc(shared).max_decoding_message_size(max)
    }

    async fn admit(&self, asked: EnrolRequest, address: SocketAddr, now: Now) -> Result<v1::Issued, Status> {
        let request = self.parse(&asked.csr, address, now)?;
        let secret = Secret::new(asked.token_secret);
        let redeemed = self.registry.redeem_token((&asked.token_id, &secret), &request.spki_sha256, now.wall);
        let made = redeemed.await.map_err(|error| self.refused(error, address, now))?;
        self.issuer.issue_placed(&self.registry, &request, (made.role, &made.name, made.generation), now.wall)
    }

    fn parse(&self, csr: &[u8], address: SocketAddr, now: Now) -> Result<CertificateRequest, Status> {
        CertificateRequest::parse(csr).map_err(|invalid| {
            if self.count_failure(address, now) {
                Status::invalid_argument(invalid.to_string())
            } else {
                exhausted()
            }
        })
    }

    fn refused(&self, error: RedeemError, address: SocketAddr, now: Now) -> Status {
        let (name, reason) = match &error {
            RedeemError::Registry(known @ RegistryError::Known(_)) => {
                return Status::already_exists(known.to_string());
            }
            RedeemError::Registry(key @ RegistryError::Invalid { field: "key", .. }) => {
                return Status::failed_precondition(key.to_string());
            }
            RedeemError::Registry(error) => return unavailable(error, address),
            RedeemError::Unknown | RedeemError::Secret(_) => {
                return self.unknown(&error.to_string(), address, now);
            }
            RedeemError::Expired(name) => (name, "it has expired"),
            RedeemError::Revoked(name) => (name, "it was revoked"),
            RedeemError::Used(name) | RedeemError::Gone(name) => (name, "it was already used"),
        };

        self.audit(name, &error.to_string(), address, now);
        unusable(reason, "")
    }

    /// Only a node's own shard knows whether it is absent.
    fn shard_advice(&self, name: &NodeName) -> Option<String> {
        let auth_cache = self.registry.auth_cache().borrow().clone();
        let shard = auth_cache.placement()?.owner(&auth_cache.foreign_member(name.as_str())?.cluster);
        Some(format!(
            "; this node can rejoin only with a token whose addresses lead to shard `{}`",
            shard.name
        ))
    }

    /// Rejects a caller who does not hold a token. Over the limit, nothing is logged.
    fn unknown(&self, reason: &str, address: SocketAddr, now: Now) -> Status {
        if !self.count_failure(address, now) {
            return exhausted();
        }
        tracing::warn!(%address, reason, "enrolment refused");
        Status::unauthenticated(NOT_ACCEPTED)
    }

    /// Audits the rejection of a token with the right secret, which suggests that it leaked or is being reused.
    fn audit(&self, subject: &str, reason: &str, address: SocketAddr, now: Now) {
        if self.count_failure(address, now) {
            tracing::warn!(%address, subject, reason, "enrolment refused");
        }
        self.refusals.report(&address.ip().to_string(), subject, &format!("enrolment: {reason}"));
    }

    /// Counts a failed attempt and returns whether it is within the limit.
    fn count_failure(&self, address: SocketAddr, now: Now) -> bool {
        self.tries.count(address.ip(), now.boot, &self.limits.borrow().enrol)
    }
}

#[tonic::async_trait]
impl EnrolmentService for Enrolment {
    async fn enrol(&self, request: Request<EnrolRequest>) -> Result<Response<EnrolResponse>, Status> {
        let address = address(&request)?;
        let now = self.clock.now();
        let issued = self.admit(request.into_inner(), address, now).await?;
        Ok(Response::new(EnrolResponse { issued: Some(issued) }))
    }

    async fn join(&self, request: Request<v1::JoinRequest>) -> Result<Response<v1::JoinResponse>, Status> {
        let address = address(&request)?;
        let now = self.clock.now();
        let asked = request.into_inner();
        let request = self.parse(&asked.csr, address, now)?;
        let name: NodeName =
            asked.name.parse().map_err(|error: InvalidName| Status::invalid_argument(error.to_string()))?;

        let joiner = Joiner { name: &name, spki_sha256: &request.spki_sha256, address: address.ip() };
        let id = &asked.token_id;
        let secret = Secret::new(asked.token_secret);
        let absent = self.snapshots.as_ref().and_then(|snapshots| absent_since(&snapshots.borrow(), &name));
        let joined = self.registry.join_or_replace((id, &secret), joiner, absent, now.wall).await;
        let generation = joined.map_err(|error| match error {
            JoinError::Unknown => self.unknown(&error.to_string(), address, now),
            JoinError::Taken(_) => {
                Status::already_exists(format!("{error}{}", self.shard_advice(&name).unwrap_or_default()))
            }
            JoinError::TooEarly(_) => Status::aborted(error.to_string()),
            JoinError::Registry(error) => unavailable(&error, address),
            _ => {
                self.audit(id, &format!("join token: {error}"), address, now);
                unusable(&error.to_string(), "--join")
            }
        })?;

        let issued = self.issuer.issue_placed(
            &self.registry,
            &request,
            (Role::Agent, name.as_str(), Some(generation)),
            now.wall,
        )?;
        Ok(Response::new(v1::JoinResponse { issued: Some(issued) }))
    }

    async fn check_enrolment(
        &self,
        request: Request<v1::CheckEnrolmentRequest>,
    ) -> Result<Response<v1::CheckEnrolmentResponse>, Status> {
        let address = address(&request)?;
        let now = self.clock.now();
        let asked = request.into_inner();
        let limits = self.limits.borrow().rejoin;
        let (state, name) = self.rejoin.check(&asked, &limits, now)?;
        let mut token_used = false;
        if let Some(name) = name {
            let token = self.registry.find_token(&asked.token_id, now.wall).await;
            let token = token.map_err(|error| unavailable(&error, address))?;
            token_used = token.is_some_and(|token| *token.name == *name && token.state == TokenState::Used);
        }
        Ok(Response::new(v1::CheckEnrolmentResponse { state: state.into(), token_used }))
    }

    async fn challenge(
        &self,
        _: Request<v1::ChallengeRequest>,
    ) -> Result<Response<v1::ChallengeResponse>, Status> {
        let nonce = self.rejoin.challenge(self.clock.now().boot)?;
        Ok(super::log_ingest::dated(v1::ChallengeResponse { nonce }))
    }

    async fn rejoin(
        &self,
        request: Request<v1::RejoinRequest>,
    ) -> Result<Response<v1::RejoinResponse>, Status> {
        let address = address(&request)?;
        let limits = self.limits.borrow().rejoin;
        let issued = self.rejoin.admit(request.into_inner(), address, &limits, self.clock.now()).await;
        let issued = issued.inspect_err(|status| {
            tracing::warn!(%address, reason = status.message(), "rejoin refused");
        })?;
        Ok(Response::new(v1::RejoinResponse { issued: Some(issued) }))
    }
}

#[allow(clippy::result_large_err, reason = "tonic requires `Status` errors")]
fn address<T>(request: &Request<T>) -> Result<SocketAddr, Status> {
    let peer = request.extensions().get::<Arc<Peer>>();
    peer.map(|peer| peer.address).ok_or_else(|| Status::internal("connection has no address"))
}

/// Since when a node is certainly absent. One that did not say Bye may be behind a broken link, if others are lost too.
fn absent_since(snapshot: &Snapshot, name: &NodeName) -> Option<WallTime> {
    let node = snapshot.node(name.as_str())?;
    let is_reachable = snapshot.nodes.iter().any(|other| other.liveness == Liveness::Up)
        && snapshot.cluster(&node.member.cluster).is_none_or(|cluster| cluster.mass_loss.is_none());
    let is_absent = node.liveness == Liveness::Left || node.liveness == Liveness::Down && is_reachable;
    let since = node.last_heard.filter(|last| *last > node.since).unwrap_or(node.since);
    (is_absent && !node.is_awaited()).then_some(since)
}

fn unusable(reason: &str, flags: &str) -> Status {
    let command = format!("quorate token create {flags}");
    Status::unauthenticated(format!("{NOT_ACCEPTED}: {reason}; create another with `{}`", command.trim_end()))
}

fn unavailable(error: &RegistryError, address: SocketAddr) -> Status {
    tracing::error!(%address, error = chain(error), "failed to redeem a token");
    Status::unavailable(error.advice())
}

fn exhausted() -> Status {
    Status::resource_exhausted("too many failed attempts from this address; only a valid token is accepted")
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::test_util::snapshot;
    use quorate_common::model::node::Health;

    #[test]
    fn a_node_is_absent_only_if_no_broken_link_explains_it() {
        for (nodes, mass_loss, is_absent) in [
            ("a down, b up", None, true),
            ("a left, b down", Some("lost"), true),
            ("a down, b down", None, false),
            ("a down, b up", Some("lost"), false),
            ("a up, b up", None, false),
            ("a suspect, b up", None, false),
            ("a unknown, b up", None, false),
            ("b up", None, false),
        ] {
            let since = absent_since(&snapshot(1, nodes, mass_loss), &"a".parse().unwrap());
            assert_eq!(since.is_some(), is_absent, "{nodes}, {mass_loss:?}");
        }
    }

    #[test]
    fn absence_begins_no_earlier_than_the_last_contact() {
        let (mut fleet, name) = (snapshot(1, "a down, b up", None), "a".parse::<NodeName>().unwrap());
        fleet.nodes[0].since = WallTime(5);
        for (heard, expect) in [(None, 5), (Some(3), 5), (Some(8), 8)] {
            fleet.nodes[0].last_heard = heard.map(WallTime);
            assert_eq!(absent_since(&fleet, &name), Some(WallTime(expect)));
        }
        fleet.nodes[0].health = Health::Unknown;
        assert_eq!(absent_since(&fleet, &name), None, "it is awaited");
    }
}
