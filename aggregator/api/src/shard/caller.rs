//! Names the user of a call that one leader passes to another, so that roles and the audit log apply to that user.

use quorate_common::model::identity::Role;
use quorate_identity::auth_cache::Principal;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Request, Status};

/// `ROLE NAME`. Binary, because names need not be ASCII.
const KEY: &str = "quorate-caller-bin";

/// No call that is passed on needs the admin role, so no leader can claim it.
pub(super) fn forwarded_role(user: &Principal) -> Role {
    if user.role == Role::Admin { Role::Operator } else { user.role }
}

/// The user that a leader names.
pub(super) fn principal(role: &str, name: &str) -> Result<Principal, Status> {
    match role.parse() {
        Ok(role @ (Role::Viewer | Role::Operator)) if !name.is_empty() => {
            Ok(Principal { role, name: name.into(), node: None })
        }
        _ => Err(Status::permission_denied("a shard may only call for a named viewer or operator")),
    }
}

/// A request on behalf of `user`.
pub(super) fn request<T>(user: &Principal, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let value = format!("{} {}", forwarded_role(user), user.name);
    request.metadata_mut().insert_bin(KEY, MetadataValue::from_bytes(value.as_bytes()));
    request
}

/// The user that an aggregator calls for, or else `caller` itself.
pub(crate) fn on_behalf(caller: Principal, headers: &http::HeaderMap) -> Result<Principal, Status> {
    if caller.role != Role::Aggregator {
        return Ok(caller);
    }
    let metadata = MetadataMap::from_headers(headers.clone());
    let Some(value) = metadata.get_bin(KEY) else { return Ok(caller) };
    let bytes = value.to_bytes().unwrap_or_default();
    let (role, name) = std::str::from_utf8(&bytes).ok().and_then(|it| it.split_once(' ')).unwrap_or_default();
    principal(role, name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_aggregators_name_a_user_and_never_an_admin() {
        let named = |role, name: &str| Principal { role, name: name.into(), node: None };
        let check = |caller: Role, user: Role| {
            let headers = request(&named(user, "zoë b"), ()).metadata().clone().into_headers();
            on_behalf(named(caller, "caller"), &headers).ok()
        };
        assert_eq!(check(Role::Aggregator, Role::Viewer), Some(named(Role::Viewer, "zoë b")));
        assert_eq!(check(Role::Aggregator, Role::Admin), Some(named(Role::Operator, "zoë b")));
        assert_eq!(check(Role::Aggregator, Role::Agent), None);
        assert_eq!(check(Role::Viewer, Role::Operator), Some(named(Role::Viewer, "caller")));
        assert!(principal("admin", "ada").is_err());
    }
}
