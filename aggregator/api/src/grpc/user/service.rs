//! `UserService`: lists, invites, revokes and restores users.

use super::enrolment_warnings;
use crate::grpc::admin::{Admin, actor, lifetime, refused};
use crate::http::web_login::invitation_text;
use quorate_common::model::identity::Role;
use quorate_identity::registry::Subject;
use quorate_proto::convert::timestamp;
use quorate_proto::current::user_service_server::UserService;
use quorate_proto::{status, v1};
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl UserService for Admin {
    async fn list_users(
        &self,
        _: Request<v1::ListUsersRequest>,
    ) -> Result<Response<v1::ListUsersResponse>, Status> {
        super::list(&self.registry).await.map(Response::new)
    }

    async fn revoke_user(
        &self,
        request: Request<v1::RevokeUserRequest>,
    ) -> Result<Response<v1::RevokeUserResponse>, Status> {
        let actor = actor(&request)?;
        super::revoke(&self.registry, &actor, request.into_inner(), self.clock.now().wall)
            .await
            .map(Response::new)
    }

    async fn invite_user(
        &self,
        request: Request<v1::InviteUserRequest>,
    ) -> Result<Response<v1::InviteUserResponse>, Status> {
        let actor = actor(&request)?;
        let now = self.clock.now().wall;
        let v1::InviteUserRequest { name, role, lifetime: wanted, .. } = request.into_inner();

        // Other methods take the enum, so its names work here too.
        let role: Role =
            role.strip_prefix("ROLE_")
                .map_or_else(|| role.clone(), str::to_lowercase)
                .parse()
                .map_err(|_| status::field("role", "field `role` must be viewer, operator or admin"))?;
        let created =
            self.registry.create_invitation(&actor, (&name, role), wanted.map(lifetime).transpose()?, now);
        let token = created.await.map_err(|error| refused(&error))?;
        let mut response = v1::InviteUserResponse::default();

        // The name only labels the page. Browsers do not send the fragment, so the secret appears in no log.
        let label = name.replace('+', "%2B");
        response.url = format!("{}/#invite={}&name={label}", self.links.base_url(), invitation_text(&token));
        response.token_id = token.id;
        response.expires = Some(timestamp(token.expires));
        response.warnings = enrolment_warnings(&self.auth_cache(), &Subject::User(name, role), now);
        Ok(Response::new(response))
    }

    async fn restore_user(
        &self,
        request: Request<v1::RestoreUserRequest>,
    ) -> Result<Response<v1::RestoreUserResponse>, Status> {
        let actor = actor(&request)?;
        let now = self.clock.now().wall;
        self.registry
            .restore_oidc_user(&actor, &request.get_ref().name, now)
            .await
            .map_err(|error| refused(&error))?;
        Ok(Response::new(v1::RestoreUserResponse::default()))
    }
}
