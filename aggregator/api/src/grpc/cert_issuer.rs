//! Issues what an admitted node or user needs: a certificate, the roots to trust and the addresses to connect to.

use quorate_common::error::chain;
use quorate_common::model::identity::{Generation, Role};
use quorate_common::model::time::WallTime;
use quorate_identity::ca::{Authority, Request, Subject};
use quorate_identity::registry::Registry;
use quorate_proto::v1;
use std::sync::Arc;
use tokio::sync::watch;
use tonic::Status;

/// Issues certificates from the active CA.
#[derive(Clone)]
pub struct Issuer {
    /// The active CA.
    pub authority: watch::Receiver<Arc<Authority>>,
    /// The addresses that agents connect to, each `host:port`.
    pub aggregators: watch::Receiver<Arc<[String]>>,
    /// The addresses at which agents rejoin, each `host:port`.
    pub enrolment: watch::Receiver<Arc<[String]>>,
}

impl Issuer {
    /// Like [`Issuer::issue`], but in a sharded fleet a node gets the addresses of its own shard.
    pub(crate) fn issue_placed(
        &self,
        registry: &Registry,
        request: &Request,
        subject @ (role, name, _): (Role, &str, Option<Generation>),
        now: WallTime,
    ) -> Result<v1::Issued, Status> {
        let mut issued = self.issue(request, subject, now)?;
        let auth_cache = registry.auth_cache().borrow().clone();
        if role == Role::Agent
            && let Some(placement) = auth_cache.placement()
        {
            let owner = auth_cache.foreign_member(name).map(|member| placement.owner(&member.cluster));
            let shard = owner.or_else(|| placement.shards().find(|shard| shard.name == placement.own()));
            issued.aggregators = shard.map_or(issued.aggregators, |shard| shard.addresses.clone());
        }
        Ok(issued)
    }

    /// Issues a certificate for the key in a CSR.
    #[allow(clippy::result_large_err, reason = "tonic requires `Status` errors")]
    pub fn issue(
        &self,
        request: &Request,
        (role, name, generation): (Role, &str, Option<Generation>),
        now: WallTime,
    ) -> Result<v1::Issued, Status> {
        let authority = self.authority.borrow().clone();
        let identity = authority.identity(role, name);
        let subject = Subject { identity: &identity, generation };
        let chain_pem = authority.issue(request, subject, now).map_err(|error| {
            tracing::error!(class = "failure", %identity, error = chain(&error), "failed to issue a certificate");
            Status::internal("failed to issue a certificate")
        })?;
        Ok(v1::Issued {
            certificate_chain_pem: chain_pem,
            roots_pem: authority.root_pem().to_owned(),
            name: name.to_owned(),
            aggregators: self.aggregators.borrow().to_vec(),
            // Only nodes can rejoin.
            enrolment: if role == Role::Agent { self.enrolment.borrow().to_vec() } else { Vec::new() },
        })
    }
}
