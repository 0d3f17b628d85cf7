//! The body of `POST /api/v1/tokens`, and its conversion to the gRPC request.

use super::bridge::duration;
use crate::http::envelope::Failure;
use quorate_proto::v1;
use quorate_proto::v1::create_token_request::Subject;
use serde::Deserialize;
use std::collections::HashMap;

/// The token to create. The keys are the flags of `quorate token create`.
#[derive(Deserialize, utoipa::ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum TokenRequest {
    /// A single-use enrolment token for a node.
    Node {
        /// Node name.
        name: String,
        /// Default: `voter`.
        role: Option<NodeRole>,
        /// Default: `default`.
        cluster: Option<String>,
        /// The node's failure domain, such as a rack, room or region.
        zone: Option<String>,
        /// Number of quorum votes. Default: 1.
        #[schema(minimum = 1)]
        weight: Option<u32>,
        /// Labels for the node's series and alerts.
        #[serde(default)]
        labels: HashMap<String, String>,
        /// Enrols an existing node with a new key; the old key is then rejected. Omitted settings and labels are kept.
        #[serde(default)]
        replace: bool,
        /// Default: `15m`. At most `24h`.
        lifetime: Option<String>,
    },
    /// A join token, with which many nodes enrol under their hostnames.
    Join {
        /// Default: `observer`.
        role: Option<NodeRole>,
        /// Default: `default`.
        cluster: Option<String>,
        /// The nodes' failure domain, such as a rack, room or region.
        zone: Option<String>,
        /// Number of quorum votes of each node. Default: 1.
        #[schema(minimum = 1)]
        weight: Option<u32>,
        /// Labels for the nodes' series and alerts.
        #[serde(default)]
        labels: HashMap<String, String>,
        /// How many nodes can join. Default: no limit.
        #[schema(minimum = 1)]
        max_uses: Option<u32>,
        /// Forgets nodes that stay absent, without an alert.
        #[serde(default)]
        ephemeral: bool,
        /// How long an ephemeral node may be absent. Default: `10m`.
        expire_after: Option<String>,
        /// Default: `24h`. At most `366d`.
        lifetime: Option<String>,
    },
    /// A single-use enrolment token for a user.
    User {
        /// User name.
        name: String,
        /// The user's role.
        role: UserRole,
        /// Default: `15m`. At most `24h`.
        lifetime: Option<String>,
    },
    /// An API token.
    Http {
        /// A name that describes its purpose.
        name: String,
        /// The token's role.
        role: UserRole,
        /// Default: `90d`. At most `366d`.
        lifetime: Option<String>,
    },
}

/// Whether a node counts towards quorum.
#[derive(Clone, Copy, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NodeRole {
    Voter,
    Observer,
}

/// The role of a user or an API token.
#[derive(Clone, Copy, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum UserRole {
    Viewer,
    Operator,
    Admin,
}

impl TokenRequest {
    /// Converts to the gRPC request, in which empty and zero values select the defaults.
    pub(crate) fn into_grpc(self) -> Result<v1::CreateTokenRequest, Failure> {
        let (subject, lifetime) = match self {
            TokenRequest::Node { name, role, cluster, zone, weight, labels, replace, lifetime } => {
                let cluster = cluster.unwrap_or_default();
                let zone = zone.unwrap_or_default();
                let role = node_role(role);
                let weight = positive("weight", weight)?;
                let node = v1::NodeDeclaration { name, cluster, role, zone, weight, replace, labels };
                (Subject::Node(node), lifetime)
            }
            TokenRequest::Join {
                role,
                cluster,
                zone,
                weight,
                labels,
                max_uses,
                ephemeral,
                expire_after,
                lifetime,
            } => {
                let join = v1::JoinDeclaration {
                    cluster: cluster.unwrap_or_default(),
                    role: node_role(role),
                    zone: zone.unwrap_or_default(),
                    weight: positive("weight", weight)?,
                    labels,
                    max_uses: positive("max_uses", max_uses)?,
                    ephemeral,
                    expire_after: duration("expire_after", expire_after)?,
                };
                (Subject::Join(join), lifetime)
            }
            TokenRequest::User { name, role, lifetime } => {
                (Subject::User(v1::UserDeclaration { name, role: user_role(role) }), lifetime)
            }
            TokenRequest::Http { name, role, lifetime } => {
                (Subject::Http(v1::HttpDeclaration { name, role: user_role(role) }), lifetime)
            }
        };
        Ok(v1::CreateTokenRequest { subject: Some(subject), lifetime: duration("lifetime", lifetime)? })
    }
}

/// Rewrites the gRPC field paths and CLI flags in an error to the keys of [`TokenRequest`].
pub(crate) fn with_json_keys(Failure { kind, error }: Failure) -> Failure {
    let key = ["field `node.", "field `join."].iter().find_map(|prefix| error.strip_prefix(prefix));
    let error =
        key.map_or_else(|| error.replace("use --replace", "set `replace`"), |key| format!("field `{key}"));
    Failure { kind, error }
}

/// Rejects an explicit zero, which gRPC would take for the default.
fn positive(field: &str, value: Option<u32>) -> Result<u32, Failure> {
    match value {
        Some(0) => Err(Failure::bad(format!("field `{field}`: must be at least 1"))),
        value => Ok(value.unwrap_or(0)),
    }
}

fn node_role(role: Option<NodeRole>) -> i32 {
    i32::from(match role {
        None => v1::MemberRole::Unspecified,
        Some(NodeRole::Voter) => v1::MemberRole::Voter,
        Some(NodeRole::Observer) => v1::MemberRole::Observer,
    })
}

fn user_role(role: UserRole) -> i32 {
    i32::from(match role {
        UserRole::Viewer => v1::Role::Viewer,
        UserRole::Operator => v1::Role::Operator,
        UserRole::Admin => v1::Role::Admin,
    })
}
