//! Calls that list and revoke users.

use super::{CallError, Connection};
use crate::view::{Revocation, UserList};
use quorate_proto::current::ChangePasswordRequest;
use quorate_proto::current::password_service_client::PasswordServiceClient;
use quorate_proto::v1;
use quorate_proto::v1::login_service_client::LoginServiceClient;

/// A user to revoke.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RevokeUser<'a> {
    /// The user.
    pub name: &'a str,
    /// For the audit log.
    pub reason: &'a str,
    /// Allows the caller's own name.
    pub force: bool,
    /// Changes nothing.
    pub dry_run: bool,
}

impl Connection {
    /// Creates an invitation link.
    pub(crate) async fn invite_user(
        &self,
        name: &str,
        role: &str,
        lifetime: Option<std::time::Duration>,
    ) -> Result<crate::view::Invitation, CallError> {
        let mut request = v1::InviteUserRequest::default();
        let mut service = LoginServiceClient::new(self.channel.clone());
        request.name = name.to_owned();
        request.role = role.to_owned();
        request.lifetime = lifetime.and_then(|lifetime| lifetime.try_into().ok());
        Ok(self.call("invite the user", service.invite_user(self.request(request))).await?.into())
    }

    /// Lets a revoked user of the OpenID provider log in again.
    pub(crate) async fn restore_user(&self, name: &str) -> Result<(), CallError> {
        let mut request = v1::RestoreUserRequest::default();
        let mut service = LoginServiceClient::new(self.channel.clone());
        request.name = name.to_owned();
        self.call("restore the user", service.restore_user(self.request(request))).await.map(drop)
    }

    /// Replaces a password of the web dashboard.
    pub(crate) async fn change_password(
        &self,
        name: &str,
        old: String,
        new: String,
    ) -> Result<(), CallError> {
        let mut request = ChangePasswordRequest::default();
        let mut service = PasswordServiceClient::new(self.channel.clone());
        request.name = name.to_owned();
        request.password = old;
        request.new_password = new;
        self.call("change the password", service.change_password(self.request(request))).await.map(drop)
    }

    /// All users.
    pub(crate) async fn users(&self) -> Result<UserList, CallError> {
        let request = self.request(v1::ListUsersRequest {});
        Ok(self.call("list users", self.admin().list_users(request)).await?.into())
    }

    /// Revokes a user and the user's tokens.
    pub(crate) async fn revoke_user(&self, wanted: RevokeUser<'_>) -> Result<Revocation, CallError> {
        let RevokeUser { name, reason, force, dry_run } = wanted;
        let request = v1::RevokeUserRequest { name: name.into(), reason: reason.into(), force, dry_run };
        Ok(self.call("revoke the user", self.admin().revoke_user(self.request(request))).await?.into())
    }
}
