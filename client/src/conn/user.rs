//! Calls that list and revoke users.

use super::convert::{all, present, stamp};
use super::{CallError, Connection};
use crate::view::{Revocation, User, UserList};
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
        let answer = self.call("list users", self.admin().list_users(request)).await?;
        Ok(UserList { users: all(answer.users) })
    }

    /// Revokes a user and the user's tokens.
    pub(crate) async fn revoke_user(&self, wanted: RevokeUser<'_>) -> Result<Revocation, CallError> {
        let RevokeUser { name, reason, force, dry_run } = wanted;
        let request = v1::RevokeUserRequest { name: name.into(), reason: reason.into(), force, dry_run };
        let answer = self.call("revoke the user", self.admin().revoke_user(self.request(request))).await?;
        Ok(Revocation {
            user: answer.user.map(Into::into),
            already_revoked: answer.already_revoked,
            tokens: all(answer.tokens),
            enrolled_users: answer.enrolled_users,
        })
    }
}

impl From<v1::User> for User {
    fn from(message: v1::User) -> User {
        User {
            name: message.name,
            role: message.role,
            state: message.state,
            enrolled: stamp(message.enrolled),
            enrolled_by: present(message.enrolled_by),
            revoked: stamp(message.revoked),
            revoke_reason: present(message.revoke_reason),
        }
    }
}
