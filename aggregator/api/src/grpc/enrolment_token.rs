//! `CreateToken` and `ListTokens` for the tokens that enrol: single-use tokens and join tokens.

use super::admin::{Admin, refused};
use super::{replacement, user};
use quorate_common::error::Kind;
use quorate_common::model::identity::Role;
use quorate_common::model::label::Labels;
use quorate_common::model::node::MemberRole;
use quorate_common::model::node_attributes::node_labels;
use quorate_common::model::time::WallTime;
use quorate_common::token::ANY_NAME;
use quorate_identity::registry::{
    Declaration, EXPIRE_AFTER_DEFAULT, JoinSpec, JoinTokenRow, Registry, RegistryError, Subject, TokenRow,
    TokenState,
};
use quorate_proto::convert::timestamp;
use quorate_proto::v1::create_token_request::Subject as Wanted;
use quorate_proto::{status, v1};
use std::collections::HashMap;
use std::num::NonZeroU32;
use std::time::Duration;
use tonic::Status;

/// The cluster of a node declared without one.
const CLUSTER_DEFAULT: &str = "default";

pub(super) async fn create(
    admin: &Admin,
    actor: &str,
    mut wanted: Option<Wanted>,
    lifetime: Option<Duration>,
    now: WallTime,
) -> Result<v1::CreateTokenResponse, Status> {
    let registry = &admin.registry;
    let root = admin.authority.borrow().root_spki_sha256();
    let addresses = admin.enrolment_addresses.borrow().to_vec();
    let (expires, token, warnings) = if let Some(Wanted::Join(join)) = wanted {
        let new = registry.create_join_token(actor, &join_spec(join, lifetime)?, now).await;
        let new = new.map_err(|error| refused(&error))?;
        (new.expires, new.into_join_token(root, addresses), Vec::new())
    } else {
        let mut changes = None;
        if let Some(Wanted::Node(node)) = &mut wanted
            && node.replace
        {
            let nodes = registry.list_nodes().await.map_err(|error| refused(&error))?;
            let current = nodes.iter().find(|row| row.member.name.as_str() == node.name);
            changes = current.and_then(|row| replacement::complete(node, &row.member));
        }

        let (subject, labels) = subject(wanted)?;
        let new = registry.create_labelled_token(actor, (&subject, &labels), lifetime, now).await;
        let new = new.map_err(|error| refused(&error))?;
        let mut warnings = user::enrolment_warnings(&registry.auth_cache().borrow(), &subject, now);
        warnings.extend(changes);
        (new.expires, new.into_token(&subject, root, addresses), warnings)
    };

    let failed = |error| status::of(Kind::Internal, &error);
    Ok(v1::CreateTokenResponse {
        command: token.command().map_err(failed)?.to_string(),
        token: token.format().map_err(failed)?.to_string(),
        token_id: token.id,
        expires: Some(timestamp(expires)),
        warnings,
    })
}

/// Join tokens, then single-use tokens, each the newest first.
pub(super) async fn list(registry: &Registry, now: WallTime) -> Result<Vec<v1::Token>, RegistryError> {
    let join = registry.list_join_tokens(now).await?.into_iter().map(listed_join);
    let single = registry.list_tokens(now).await?.into_iter().filter(|row| row.name != ANY_NAME);
    Ok(join.chain(single.map(listed)).collect())
}

pub(super) fn listed(row: TokenRow) -> v1::Token {
    let is_join = row.name == ANY_NAME;
    let state = match row.state {
        TokenState::Unused if is_join => "active",
        TokenState::Used if is_join => "used_up",
        TokenState::Unused => "unused",
        TokenState::Used => "used",
        TokenState::Expired => "expired",
        TokenState::Revoked => "revoked",
    };

    v1::Token {
        token_id: row.id,
        subject: row.name,
        role: row.role.to_string(),
        created: Some(timestamp(row.created)),
        expires: Some(timestamp(row.expires)),
        state: state.to_owned(),
        kind: if is_join { "join" } else { "enrolment" }.to_owned(),
        ..v1::Token::default()
    }
}

/// `None` if the role is unspecified.
pub(super) fn member_role(field: &str, role: i32) -> Result<Option<MemberRole>, Status> {
    let invalid = |_| status::field(field, format!("field `{field}`: expected voter or observer"));
    Ok(MemberRole::try_from(v1::MemberRole::try_from(role).map_err(invalid)?).ok())
}

fn listed_join(row: JoinTokenRow) -> v1::Token {
    let JoinSpec { declared, labels, expire_after, uses_max, .. } = row.spec;
    let join = v1::JoinDeclaration {
        cluster: declared.cluster,
        role: v1::MemberRole::from(declared.role).into(),
        zone: declared.zone.unwrap_or_default(),
        weight: declared.weight,
        labels: labels.iter().map(|(name, value)| (name.into(), value.into())).collect(),
        max_uses: uses_max.map_or(0, NonZeroU32::get),
        ephemeral: expire_after.is_some(),
        expire_after: expire_after.and_then(|after| after.try_into().ok()),
    };
    v1::Token { used: row.joined.map(timestamp), uses: Some(row.uses), join: Some(join), ..listed(row.token) }
}

fn subject(wanted: Option<Wanted>) -> Result<(Subject, Labels), Status> {
    match wanted {
        None | Some(Wanted::Http(_) | Wanted::Join(_)) => {
            Err(status::field("subject", "field `subject`: expected a node or a user"))
        }
        Some(Wanted::User(user)) => {
            let role = v1::Role::try_from(user.role).ok().and_then(|role| Role::try_from(role).ok());
            let role = role.filter(|role| matches!(role, Role::Viewer | Role::Operator | Role::Admin));
            let role = role.ok_or_else(|| {
                status::field("user.role", "field `user.role`: expected viewer, operator or admin")
            })?;
            Ok((Subject::User(user.name, role), Labels::default()))
        }
        Some(Wanted::Node(node)) => {
            let role = member_role("node.role", node.role)?.unwrap_or(MemberRole::Voter);
            let declared = declaration(node.cluster, role, node.zone, node.weight);
            let subject = Subject::Node(node.name, Declaration { replace: node.replace, ..declared });
            Ok((subject, labels("node.labels", node.labels)?))
        }
    }
}

fn join_spec(join: v1::JoinDeclaration, lifetime: Option<Duration>) -> Result<JoinSpec, Status> {
    let mut spec = JoinSpec::default();
    let role = member_role("join.role", join.role)?.unwrap_or(spec.declared.role);
    spec.declared = declaration(join.cluster, role, join.zone, join.weight);
    spec.labels = labels("join.labels", join.labels)?;
    spec.uses_max = NonZeroU32::new(join.max_uses);
    spec.lifetime = lifetime.unwrap_or(spec.lifetime);

    let invalid = |text| status::field("join.expire_after", format!("field `join.expire_after`: {text}"));
    spec.expire_after = match join.expire_after {
        None => join.ephemeral.then_some(EXPIRE_AFTER_DEFAULT),
        Some(_) if !join.ephemeral => return Err(invalid("only valid for ephemeral nodes")),
        Some(after) => Some(after.try_into().map_err(|_| invalid("must be positive"))?),
    };
    Ok(spec)
}

fn declaration(cluster: String, role: MemberRole, zone: String, weight: u32) -> Declaration {
    let cluster = if cluster.is_empty() { CLUSTER_DEFAULT.to_owned() } else { cluster };
    let zone = Some(zone).filter(|zone| !zone.is_empty());
    Declaration { cluster, role, zone, weight: weight.max(1), replace: false }
}

fn labels(field: &str, pairs: HashMap<String, String>) -> Result<Labels, Status> {
    node_labels(pairs).map_err(|error| status::field(field, format!("field `{field}`: {error}")))
}
