//! Calls that list and revoke users.

use super::{CallError, Connection};
use crate::view::{Revocation, UserList};
use quorate_proto::v1;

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
