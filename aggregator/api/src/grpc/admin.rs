//! `AdminService`: tokens, users, nodes and maintenance. The registry applies and audits each change; this module also
//! closes the sessions of revoked and forgotten nodes.

use super::backup::{Backups, Sources};
use super::login_link::Links;
use super::{api_token, audit, enrolment_token, user};
use quorate_common::clock::Clock;
use quorate_common::error::Kind;
use quorate_common::model::identity::Role;
use quorate_common::model::node::{Maintenance, NodeId, NodeName};
use quorate_common::model::session::{
    RATE_FOR_MS_MAX, RATE_FOR_MS_MIN, RATE_INTERVAL_MS, Rate, ResponseBody,
};
use quorate_common::model::time::WallTime;
use quorate_identity::auth_cache::{AuthCache, Principal};
use quorate_identity::backup::Keys;
use quorate_identity::ca::Authority;
use quorate_identity::registry::{NodeEdit, Registry, RegistryError};
use quorate_identity::sqlite::is_full;
use quorate_ingest::connections::Agents;
use quorate_limits::Current;
use quorate_proto::current::user_service_server::UserService;
use quorate_proto::v1::admin_service_server::AdminService;
use quorate_proto::v1::create_token_request::Subject as Wanted;
use quorate_proto::{status, v1};
use quorate_tsdb::Append;
use quorate_tsdb::latest::Live;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

/// Allowed durations of timed maintenance.
const MAINTENANCE_LASTS: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(366 * 24 * 3600);
/// Timeout for an agent to confirm a rate change.
const RATE_DEADLINE: Duration = Duration::from_secs(5);
/// Longer than any collector's name.
const COLLECTOR_BYTES_MAX: usize = 80;

/// Implements `AdminService` and `UserService`.
#[derive(Clone)]
pub struct Admin {
    /// Applies and audits changes.
    pub registry: Registry,
    /// The enrolment addresses embedded in tokens.
    pub enrolment_addresses: watch::Receiver<Arc<[String]>>,
    /// The CA whose root is pinned in tokens.
    pub authority: watch::Receiver<Arc<Authority>>,
    /// Creates login links to the web UI.
    pub links: Links,
    /// Current sessions.
    pub agents: Agents,
    /// The latest values.
    pub live: Arc<Live>,
    /// The sample store.
    pub store: Arc<dyn Append>,
    /// Creates backups.
    pub backups: Backups,
    /// The active limits.
    pub limits: Current,
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
}

impl Admin {
    pub(crate) fn auth_cache(&self) -> Arc<AuthCache> {
        self.registry.auth_cache().borrow().clone()
    }

    fn node_id(&self, name: &str) -> Option<NodeId> {
        self.member(name).map(|(id, _)| id)
    }

    fn member(&self, name: &str) -> Option<(NodeId, NodeName)> {
        let auth_cache = self.auth_cache();
        let member = auth_cache.members().iter().find(|member| member.name.as_str() == name);
        member.map(|member| (member.id, member.name.clone()))
    }
}

/// The caller's name, for the audit log.
pub(crate) fn actor<T>(request: &Request<T>) -> Result<Arc<str>, Status> {
    let principal = request.extensions().get::<Principal>();
    principal
        .map(|principal| principal.name.clone())
        .ok_or_else(|| Status::unauthenticated("unauthenticated"))
}

pub(super) fn is_admin<T>(request: &Request<T>) -> bool {
    request.extensions().get::<Principal>().is_some_and(|principal| principal.role == Role::Admin)
}

#[tonic::async_trait]
impl AdminService for Admin {
    async fn create_token(
        &self,
        request: Request<v1::CreateTokenRequest>,
    ) -> Result<Response<v1::CreateTokenResponse>, Status> {
        let actor = actor(&request)?;
        let request = request.into_inner();
        let lifetime = request.lifetime.map(lifetime).transpose()?;
        let now = self.clock.now().wall;
        if let Some(Wanted::Http(http)) = request.subject {
            let wanted = api_token::wanted(http, lifetime, self.limits.borrow().http.tokens_max)?;
            let new = self.registry.create_access(&actor, &wanted, now).await.map_err(|e| refused(&e))?;
            return Ok(Response::new(api_token::made(&new)?));
        }
        enrolment_token::create(self, &actor, request.subject, lifetime, now).await.map(Response::new)
    }

    async fn list_tokens(
        &self,
        _: Request<v1::ListTokensRequest>,
    ) -> Result<Response<v1::ListTokensResponse>, Status> {
        let now = self.clock.now().wall;
        let mut tokens = enrolment_token::list(&self.registry, now).await.map_err(|error| refused(&error))?;
        let mut http: Vec<_> =
            self.auth_cache().grants().map(|grant| (grant.created, api_token::listed(grant, now))).collect();
        http.sort_by_key(|(created, _)| *created);
        tokens.extend(http.into_iter().map(|(_, token)| token));
        Ok(Response::new(v1::ListTokensResponse { tokens }))
    }

    async fn revoke_token(
        &self,
        request: Request<v1::RevokeTokenRequest>,
    ) -> Result<Response<v1::RevokeTokenResponse>, Status> {
        let actor = actor(&request)?;
        let id = request.into_inner().token_id;
        let now = self.clock.now().wall;
        let revoked = match self.registry.revoke_token(&actor, &id, now).await {
            Err(RegistryError::NotFound { .. }) => self.registry.revoke_access(&actor, &id, now).await,
            revoked => revoked,
        };
        revoked.map_err(|error| refused(&error))?;

        // Read after the revocation, so that an enrolment just before it is reported too.
        let row = self.registry.find_token(&id, now).await.map_err(|error| refused(&error))?;
        let warnings =
            row.and_then(|row| user::remaining_access(&self.auth_cache(), &row)).into_iter().collect();
        Ok(Response::new(v1::RevokeTokenResponse { warnings }))
    }

    async fn list_users(
        &self,
        request: Request<v1::ListUsersRequest>,
    ) -> Result<Response<v1::ListUsersResponse>, Status> {
        UserService::list_users(self, request).await
    }

    async fn revoke_user(
        &self,
        request: Request<v1::RevokeUserRequest>,
    ) -> Result<Response<v1::RevokeUserResponse>, Status> {
        UserService::revoke_user(self, request).await
    }

    async fn revoke_node(
        &self,
        request: Request<v1::RevokeNodeRequest>,
    ) -> Result<Response<v1::RevokeNodeResponse>, Status> {
        let actor = actor(&request)?;
        let v1::RevokeNodeRequest { name, reason } = request.into_inner();
        let now = self.clock.now().wall;
        let revoked = self.registry.revoke_node(&actor, &name, &reason, now).await;
        revoked.map_err(|error| user::node_error(&self.auth_cache(), &error))?;
        if let Some(id) = self.node_id(&name) {
            self.agents.end(id, false).await;
        }
        Ok(Response::new(v1::RevokeNodeResponse {}))
    }

    async fn update_node(
        &self,
        request: Request<v1::UpdateNodeRequest>,
    ) -> Result<Response<v1::UpdateNodeResponse>, Status> {
        let actor = actor(&request)?;
        let now = self.clock.now().wall;
        let name = request.get_ref().name.clone();
        let changes = self.registry.update_node(&actor, &name, &edit(request.into_inner())?, now).await;
        let changes = changes.map_err(|error| refused(&error))?;
        Ok(Response::new(v1::UpdateNodeResponse { changes }))
    }

    async fn forget_node(
        &self,
        request: Request<v1::ForgetNodeRequest>,
    ) -> Result<Response<v1::ForgetNodeResponse>, Status> {
        let actor = actor(&request)?;
        let name = request.into_inner().name;
        let id = self.node_id(&name);
        let now = self.clock.now().wall;
        let forgotten = self.registry.forget_node(&actor, &name, now).await;
        forgotten.map_err(|error| user::node_error(&self.auth_cache(), &error))?;
        if let Some(id) = id {
            self.agents.end(id, true).await;
            self.live.forget(id);
            self.store.forget(id);
        }
        Ok(Response::new(v1::ForgetNodeResponse {}))
    }

    async fn set_maintenance(
        &self,
        request: Request<v1::SetMaintenanceRequest>,
    ) -> Result<Response<v1::SetMaintenanceResponse>, Status> {
        super::maintenance::set(&self.registry, request, self.clock.now().wall).await
    }

    async fn set_rate(
        &self,
        request: Request<v1::SetRateRequest>,
    ) -> Result<Response<v1::SetRateResponse>, Status> {
        let actor = actor(&request)?;
        let request = request.into_inner();
        let rate = rate(&request)?;
        let what = "node";
        let unknown = || RegistryError::NotFound { what, name: request.node.chars().take(80).collect() };
        let (id, name) = self.member(&request.node).ok_or_else(|| refused(&unknown()))?;

        let which = if rate.collector.is_empty() { "all" } else { &rate.collector };
        let detail = format!("{which} every {} ms for {} ms", rate.interval_ms, rate.for_ms);
        let now = self.clock.now().wall;
        let noted = self.registry.note_rate(&actor, &request.node, detail, now).await;
        noted.map_err(|error| refused(&error))?;

        match self.agents.ask(id, &name, rate, RATE_DEADLINE).await {
            Ok(ResponseBody::Done) => Ok(Response::new(v1::SetRateResponse {})),
            Ok(_) => Err(Status::internal(format!("node `{name}` sent an unexpected response"))),
            Err(error) => Err(status::of(error.kind(), &error)),
        }
    }

    async fn list_audit(
        &self,
        request: Request<v1::ListAuditRequest>,
    ) -> Result<Response<v1::ListAuditResponse>, Status> {
        let (filter, page_size) = audit::question(request.into_inner())?;
        let lines = self.registry.list_audit(&filter, page_size + 1).await;
        Ok(Response::new(audit::page(lines.map_err(|error| refused(&error))?, page_size)))
    }

    type BackupStream = ReceiverStream<Result<v1::BackupResponse, Status>>;

    async fn backup(
        &self,
        request: Request<v1::BackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        let actor = actor(&request)?;
        let slot = self.backups.enter()?;
        let logs = request.extensions().get().cloned();
        let keys = if request.into_inner().without_keys { Keys::Without } else { Keys::With };
        let detail = if keys == Keys::With { "with keys" } else { "without keys" };
        let now = self.clock.now().wall;
        let noted = self.registry.note_backup(&actor, detail.to_owned(), now).await;
        noted.map_err(|error| refused(&error))?;
        let sources = Sources { keys, logs, postgres: self.registry.postgres().cloned() };
        Ok(Response::new(ReceiverStream::new(self.backups.start_from(sources, slot, now))))
    }

    async fn create_web_link(
        &self,
        request: Request<v1::CreateWebLinkRequest>,
    ) -> Result<Response<v1::CreateWebLinkResponse>, Status> {
        let caller = request.extensions().get::<Principal>().cloned();
        let caller = caller.ok_or_else(|| Status::unauthenticated("unauthenticated"))?;
        let now = self.clock.now();
        let most = self.limits.borrow().http.sessions_max;
        match self.registry.note_login(&caller.name, now.wall).await {
            // The dashboard is needed most during an outage.
            Err(error) if error.is_unavailable() => {
                tracing::warn!(
                    class = "failure",
                    actor = &*caller.name,
                    "created a web link without an audit entry"
                );
            }
            noted => noted.map_err(|error| refused(&error))?,
        }

        Ok(Response::new(self.links.make(&caller, &self.auth_cache(), now, most)?))
    }
}

fn edit(request: v1::UpdateNodeRequest) -> Result<NodeEdit, Status> {
    let mut edit = NodeEdit::default();
    edit.role = enrolment_token::member_role("role", request.role)?;
    edit.cluster = request.cluster;
    edit.zone = request.zone;
    edit.weight = request.weight;
    edit.labels.extend(request.labels);

    for name in request.remove_labels {
        let label = name.escape_debug();
        let refuse = |text| Err(status::field("remove_labels", format!("field `remove_labels`: {text}")));
        if name.contains('=') {
            return refuse(format!("`{label}` is not a label name: leave out the value"));
        } else if edit.labels.get(&name).is_some_and(|value| !value.is_empty()) {
            return refuse(format!("label `{label}` is both set and removed"));
        }
        edit.labels.insert(name, String::new());
    }
    Ok(edit)
}

/// The requested maintenance; `None` ends it.
pub(super) fn maintenance(
    request: &v1::SetMaintenanceRequest,
    now: WallTime,
) -> Result<Option<Maintenance>, Status> {
    let refuse = |text: &str| Err(status::field("lasts", format!("field `lasts`: {text}")));
    let lasts = match request.lasts {
        None => None,
        Some(_) if !request.maintenance => return refuse("only valid when starting maintenance"),
        Some(lasts) => match Duration::try_from(lasts) {
            Ok(lasts) if MAINTENANCE_LASTS.contains(&lasts) => Some(lasts),
            _ => return refuse("expected 1 s to 366 days"),
        },
    };
    let end = |lasts: Duration| now.0.saturating_add(i64::try_from(lasts.as_nanos()).unwrap_or(i64::MAX));
    let until = lasts.map(|lasts| WallTime(end(lasts)));
    Ok(request.maintenance.then(|| Maintenance { until, reason: request.reason.as_str().into() }))
}

/// Zero selects the default. Only the agent knows its collectors, so the name is not looked up here.
fn rate(request: &v1::SetRateRequest) -> Result<Rate, Status> {
    let interval_ms = if request.interval_ms == 0 { 1000 } else { request.interval_ms };
    if !RATE_INTERVAL_MS.contains(&interval_ms) {
        let text = format!("field `interval_ms`: {interval_ms}, expected 100 to 60000");
        return Err(status::field("interval_ms", text));
    }

    let seconds = if request.seconds == 0 { 60 } else { request.seconds };
    let for_ms = seconds.saturating_mul(1000);
    if !(RATE_FOR_MS_MIN..=RATE_FOR_MS_MAX).contains(&for_ms) {
        return Err(status::field("seconds", format!("field `seconds`: {seconds}, expected 10 to 600")));
    }
    if request.collector.len() > COLLECTOR_BYTES_MAX {
        return Err(status::field("collector", "field `collector`: name is too long"));
    }

    Ok(Rate { collector: request.collector.clone(), interval_ms, for_ms })
}

pub(super) fn lifetime(wanted: prost_types::Duration) -> Result<Duration, Status> {
    Duration::try_from(wanted).map_err(|_| status::field("lifetime", "field `lifetime`: must be positive"))
}

pub(crate) fn refused(error: &RegistryError) -> Status {
    match error {
        RegistryError::Invalid { field, .. } => status::field(field, error.to_string()),
        RegistryError::NotFound { .. } => status::of(Kind::NotFound, error),
        RegistryError::Known(_) => status::of(Kind::Conflict, error),
        _ => {
            tracing::error!(
                class = "failure",
                error = quorate_common::error::chain(error),
                "registry failed"
            );
            match error {
                RegistryError::Database(cause) if is_full(cause) => {
                    Status::unavailable("the aggregator's disk is full: free some space and try again")
                }
                _ if error.is_unavailable() => status::of(Kind::Unavailable, error),
                _ => status::of(Kind::Internal, error),
            }
        }
    }
}
