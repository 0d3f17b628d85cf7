//! Parameters of audit, token and node requests.

use crate::view::Stamp;
use quorate_common::model::identity::Role;
use quorate_common::model::node::MemberRole;
use quorate_proto::convert::timestamp;
use quorate_proto::v1::{self, create_token_request};
use std::collections::BTreeMap;
use std::time::Duration;

/// An audit log filter; empty fields match everything.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct AuditFilter {
    /// At or after this time.
    pub since: Option<Stamp>,
    /// Before this time.
    pub until: Option<Stamp>,
    /// The user or node that acted.
    pub actor: String,
    /// The target of the action.
    pub subject: String,
    /// The action.
    pub action: String,
}

impl AuditFilter {
    /// The request for one page.
    pub(super) fn page(&self, page_size: u32, page_token: String) -> v1::ListAuditRequest {
        let AuditFilter { since, until, actor, subject, action } = self.clone();
        let moment = |stamp: Option<Stamp>| stamp.map(|stamp| timestamp(stamp.0));
        let since = moment(since);
        let until = moment(until);
        v1::ListAuditRequest { since, until, actor, subject, action, page_size, page_token }
    }
}

/// A node's membership and labels. What is not set gets its default in a token, and stays as it is in an edit.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeSettings {
    /// Its cluster.
    pub cluster: Option<String>,
    /// Voter or observer.
    pub role: Option<MemberRole>,
    /// Its zone; empty for none.
    pub zone: Option<String>,
    /// Its votes.
    pub weight: Option<u32>,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
}

impl NodeSettings {
    /// The request that applies these settings to a node.
    pub(super) fn update(self, name: &str, remove_labels: &[String]) -> v1::UpdateNodeRequest {
        v1::UpdateNodeRequest {
            name: name.to_owned(),
            role: self.role_number(),
            labels: self.labels.into_iter().collect(),
            remove_labels: remove_labels.to_vec(),
            cluster: self.cluster,
            zone: self.zone,
            weight: self.weight,
        }
    }

    fn role_number(&self) -> i32 {
        self.role.map_or(v1::MemberRole::Unspecified, Into::into).into()
    }
}

/// A token to create.
#[derive(Clone, Debug, PartialEq)]
pub struct NewToken {
    /// The identity that the token grants.
    pub subject: Subject,
    /// The validity period; `None` for the aggregator's default.
    pub lifetime: Option<Duration>,
}

/// The identity that a token grants.
#[derive(Clone, Debug, PartialEq)]
pub enum Subject {
    /// A node.
    Node {
        /// Its name.
        name: String,
        /// Its membership and labels.
        settings: NodeSettings,
        /// Whether it may take the name of an enrolled node.
        replace: bool,
    },
    /// Any number of nodes.
    Join {
        /// Their membership and labels.
        settings: NodeSettings,
        /// How many; `None` for no limit.
        max_uses: Option<u32>,
        /// Whether they are forgotten when they stay absent.
        ephemeral: bool,
        /// After how long; `None` for the aggregator's default.
        expire_after: Option<Duration>,
    },
    /// A person or a tool.
    User {
        /// The name.
        name: String,
        /// Viewer, operator or admin.
        role: Role,
    },
    /// An HTTP client.
    Http {
        /// What the token is for.
        name: String,
        /// Viewer, operator or admin.
        role: Role,
    },
}

impl From<NewToken> for v1::CreateTokenRequest {
    fn from(new: NewToken) -> Self {
        let lifetime = new.lifetime.and_then(|lifetime| prost_types::Duration::try_from(lifetime).ok());
        v1::CreateTokenRequest { subject: Some(new.subject.into()), lifetime }
    }
}

impl From<Subject> for create_token_request::Subject {
    fn from(subject: Subject) -> Self {
        match subject {
            Subject::Node { name, settings, replace } => Self::Node(v1::NodeDeclaration {
                name,
                role: settings.role_number(),
                cluster: settings.cluster.unwrap_or_default(),
                zone: settings.zone.unwrap_or_default(),
                // Zero keeps the weight of a node that is replaced.
                weight: settings.weight.unwrap_or(u32::from(!replace)),
                labels: settings.labels.into_iter().collect(),
                replace,
            }),
            Subject::Join { settings, max_uses, ephemeral, expire_after } => {
                Self::Join(v1::JoinDeclaration {
                    role: settings.role_number(),
                    cluster: settings.cluster.unwrap_or_default(),
                    zone: settings.zone.unwrap_or_default(),
                    weight: settings.weight.unwrap_or(1),
                    labels: settings.labels.into_iter().collect(),
                    max_uses: max_uses.unwrap_or(0),
                    ephemeral,
                    expire_after: expire_after.and_then(|after| after.try_into().ok()),
                })
            }
            Subject::User { name, role } => Self::User(v1::UserDeclaration { name, role: number(role) }),
            Subject::Http { name, role } => Self::Http(v1::HttpDeclaration { name, role: number(role) }),
        }
    }
}

fn number(role: Role) -> i32 {
    let role = match role {
        Role::Agent => v1::Role::Agent,
        Role::Viewer => v1::Role::Viewer,
        Role::Operator => v1::Role::Operator,
        Role::Admin => v1::Role::Admin,
        Role::Aggregator => v1::Role::Aggregator,
    };
    role.into()
}
