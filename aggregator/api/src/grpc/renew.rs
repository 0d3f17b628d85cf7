//! `RenewalService`: issues the next certificate to a node that authenticates with its current one.
//!
//! The CSR is validated first. The registry then decides, in one transaction, whether the caller may renew and which
//! generation it gets.

use super::cert_issuer::Issuer;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::identity::Role;
use quorate_identity::ca::Request as CertificateRequest;
use quorate_identity::generation::PresentedKey;
use quorate_identity::registry::{Claim, Registry, RenewError};
use quorate_limits::peer::Peer;
use quorate_proto::v1;
use quorate_proto::v1::renewal_service_server::RenewalService;
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// Serves `quorate.v1.RenewalService`.
pub struct Renewal {
    /// Decides whether a renewal is allowed.
    pub registry: Registry,
    /// Issues the certificate.
    pub issuer: Issuer,
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
}

#[tonic::async_trait]
impl RenewalService for Renewal {
    async fn renew(&self, request: Request<v1::RenewRequest>) -> Result<Response<v1::RenewResponse>, Status> {
        let peer = request.extensions().get::<Arc<Peer>>().cloned();
        let peer = peer.ok_or_else(|| Status::internal("connection has no address"))?;
        let request = CertificateRequest::parse(&request.into_inner().csr)
            .map_err(|invalid| Status::invalid_argument(invalid.to_string()))?;

        let certificate = peer.certificate.as_ref();
        let Some((certificate, generation)) = certificate.and_then(|own| Some((own, own.generation?))) else {
            return Err(Status::failed_precondition("the certificate has no generation, enrol again"));
        };

        let at = self.clock.now();
        let opened = peer.opened(at);
        let now = at.wall;
        let shown = PresentedKey { generation, key: certificate.spki_sha256, opened, now };
        let name = &*certificate.identity.name;
        let claim = Claim { name, shown, address: peer.address };
        let renewed = self.registry.renew(claim, &request.spki_sha256, "renew").await;
        let generation = renewed.map_err(refused)?;
        let issued =
            self.issuer.issue_placed(&self.registry, &request, (Role::Agent, name, Some(generation)), now)?;
        Ok(Response::new(v1::RenewResponse { issued: Some(issued) }))
    }
}

/// Converts a renewal error. The caller has proven possession of its key, so the reason can be disclosed.
pub(crate) fn refused(error: RenewError) -> Status {
    match error {
        RenewError::Registry(error) => {
            tracing::error!(class = "failure", error = chain(&error), "failed to renew");
            Status::unavailable(error.advice())
        }
        RenewError::Gone(_) => Status::unauthenticated(error.to_string()),
        RenewError::NotRenewed(_) | RenewError::Copied { .. } => {
            tracing::warn!(class = "failure", reason = %error, "renewal refused");
            Status::failed_precondition(error.to_string())
        }
    }
}
