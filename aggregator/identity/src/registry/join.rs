//! Join tokens: each enrols many nodes, under names that the nodes choose.
//!
//! They are rows of `tokens`, so they are revoked like other enrolment tokens. A join counts as a use if it
//! enrols a new key. It changes an existing node only if both that node and the token have [`REJOIN_LABEL`].

use super::stored_token::StoredToken;
use super::token;
use super::{
    Audit, Declaration, NewToken, Registry, RegistryError, Subject, TokenRow, attributes, from_millis, node,
    to_hex, user, word,
};
use quorate_common::model::identity::Generation;
use quorate_common::model::label::Labels;
use quorate_common::model::node::{MemberRole, NodeName};
use quorate_common::model::time::WallTime;
use quorate_common::secret::Secret;
use quorate_common::token::{ANY_NAME, Token};
use quorate_db::{self as db, Row, Transaction};
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;
use std::time::Duration;

/// How long an ephemeral node may be absent, unless its token says otherwise.
pub const EXPIRE_AFTER_DEFAULT: Duration = Duration::from_secs(600);
/// Allowed lifetimes and expiries. A launch template keeps its token for months.
const DURATIONS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(366 * 24 * 3600);

/// Lets a wiped node join again under its name, as a line of the column `labels`.
const REJOIN_LABEL: &str = "rejoin=true";
/// A shorter absence may be a restart of the agent.
const REJOIN_AFTER_MS: i64 = 60_000;

/// The settings of a join token. By default it enrols any number of observers into `default` for 24 hours.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JoinSpec {
    /// The membership of its nodes. `replace` is ignored.
    pub declared: Declaration,
    /// The labels of its nodes.
    pub labels: Labels,
    /// Makes its nodes ephemeral: how long one may be absent before it is forgotten.
    pub expire_after: Option<Duration>,
    /// How many nodes can join.
    pub uses_max: Option<NonZeroU32>,
    /// How long it is valid.
    pub lifetime: Duration,
}

impl Default for JoinSpec {
    fn default() -> JoinSpec {
        let cluster = "default".to_owned();
        let role = MemberRole::Observer;
        JoinSpec {
            declared: Declaration { cluster, role, zone: None, weight: 1, replace: false },
            labels: Labels::default(),
            expire_after: None,
            uses_max: None,
            lifetime: Duration::from_secs(24 * 3600),
        }
    }
}

/// A join token as it is listed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct JoinTokenRow {
    /// What all tokens have. The state is `Unused` while nodes can join, and `Used` at the use limit.
    pub token: TokenRow,
    /// Its settings.
    pub spec: JoinSpec,
    /// How many nodes have joined.
    pub uses: u32,
    /// When the last of them joined.
    pub joined: Option<WallTime>,
}

/// A node that asks to join.
#[derive(Clone, Copy, Debug)]
pub struct Joiner<'a> {
    /// The name that it chose.
    pub name: &'a NodeName,
    /// Its key.
    pub spki_sha256: &'a [u8; 32],
    /// Where it connected from, for the audit log.
    pub address: IpAddr,
}

/// Why a node could not join. Only a caller with the right secret gets a reason other than `Unknown`.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// There is no such join token, or the secret is wrong.
    #[error("it is not known or has a wrong secret")]
    Unknown,
    /// The token has expired.
    #[error("it expired at {0}")]
    Expired(WallTime),
    /// The token was revoked.
    #[error("it was revoked")]
    Revoked,
    /// The token has reached its use limit.
    #[error("it is used up ({0} of {0} uses)")]
    UsedUp(u32),
    /// The node of this name has another key, or was revoked or frozen.
    #[error(
        "the name is taken by node `{0}`, and this join token cannot replace it: choose another name with --name, \
         or run `quorate nodes forget {0}` first, or keep its history with `quorate token create --node {0} --replace`; \
         for hosts that are reimaged, see `rejoin=true` in docs/reference/nodes.md"
    )]
    Taken(String),
    /// The node of this name can be replaced after this many more seconds of absence.
    #[error("the node of this name has been absent for less than a minute: try again in {0} s")]
    TooEarly(u64),
    /// The registry failed.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

impl From<sqlx::Error> for JoinError {
    fn from(error: sqlx::Error) -> Self {
        JoinError::Registry(error.into())
    }
}

impl NewToken {
    /// Builds a join token, whose [`Token::command`] is the line to run on a node. `addresses` are those of the
    /// enrolment port.
    pub fn into_join_token(self, root_spki_sha256: [u8; 32], addresses: Vec<String>) -> Token {
        self.into_token(&subject(&JoinSpec::default()), root_spki_sha256, addresses)
    }
}

impl Registry {
    /// Creates a join token.
    pub async fn create_join_token(
        &self,
        actor: &str,
        spec: &JoinSpec,
        now: WallTime,
    ) -> Result<NewToken, RegistryError> {
        node::check_declaration(&spec.declared)?;
        check_duration("lifetime", spec.lifetime)?;
        check_expiry(spec.declared.role, spec.expire_after)?;

        let labels = attributes::labels_column(spec.labels.iter())?;
        let token = NewToken::random(spec.lifetime, now)?;
        let mut change = self.begin().await?;
        user::check_caller(&mut change, actor).await?;
        token::trim(&mut change, now).await?;
        token::insert(&token, &subject(spec), actor, now).bind(labels).execute(&mut change).await?;

        let update = db::query("UPDATE tokens SET expire_after_ms = $1, uses_max = $2 WHERE id = $3");
        let update = update.bind(spec.expire_after.map(attributes::millis));
        update.bind(spec.uses_max.map(NonZeroU32::get)).bind(&token.id).execute(&mut change).await?;
        let detail = format!("join, id {}, expires {}, {}", token.id, token.expires, describe(spec));
        self.commit(change, Audit { actor, action: "create_token", subject: ANY_NAME, detail }, now).await?;
        Ok(token)
    }

    /// Enrols a new node, if the ID and secret match a valid join token.
    ///
    /// A node that already has this name and key gets the same result again, even from a token that has since expired
    /// or been used up, so that an interrupted enrolment can be completed.
    pub async fn join(
        &self,
        token: (&str, &Secret),
        joiner: Joiner<'_>,
        now: WallTime,
    ) -> Result<Generation, JoinError> {
        self.join_or_replace(token, joiner, None, now).await
    }

    /// As [`Registry::join`], but may replace the key of a node that has certainly been absent since `absent_since`.
    pub async fn join_or_replace(
        &self,
        (id, secret): (&str, &Secret),
        joiner: Joiner<'_>,
        absent_since: Option<WallTime>,
        now: WallTime,
    ) -> Result<Generation, JoinError> {
        let name = joiner.name.as_str();
        let key = to_hex(joiner.spki_sha256);
        let mut change = self.begin().await?;
        let row = db::query("SELECT * FROM tokens WHERE id = $1 AND name = $2").bind(id).bind(ANY_NAME);
        let row = row.fetch_optional(&mut change).await?.ok_or(JoinError::Unknown)?;
        let mut token = StoredToken::read(&row)?;
        if !token.has_secret(secret) {
            return Err(JoinError::Unknown);
        } else if token.revoked {
            return Err(JoinError::Revoked);
        } else if let Some(enrolment) = enrolment_of(&mut change, name, &key).await? {
            // The first attempt may have committed without publishing yet.
            drop(change);
            self.reload().await?;
            return Ok(Generation { enrolment, number: 1 });
        } else if now >= token.expires {
            return Err(JoinError::Expired(token.expires));
        }

        let claim = "UPDATE tokens SET uses = uses + 1, joined_ms = $1 \
                     WHERE id = $2 AND (uses_max IS NULL OR uses < uses_max)";
        if db::query(claim).bind(now.as_millis()).bind(id).execute(&mut change).await? != 1 {
            return Err(JoinError::UsedUp(token.uses));
        }

        name.clone_into(&mut token.name);
        if let Some(since) = absent_since {
            allow_replacement(&mut change, &mut token, now).await?;
            let wait_ms = since.as_millis() + REJOIN_AFTER_MS - now.as_millis();
            if token.may_replace == 1 && wait_ms > 0 {
                return Err(JoinError::TooEarly(wait_ms.unsigned_abs().div_ceil(1000)));
            }
        }

        let enrolment = match node::enrol(&mut change, &token, joiner.spki_sha256, now).await {
            Err(RegistryError::Known(existing)) => return Err(JoinError::Taken(existing)),
            enrolled => enrolled?,
        };
        let replaces = if token.may_replace == 1 { ", replaces the key of an absent node" } else { "" };
        let detail = format!("agent, join token {id}, key {key}, from {}{replaces}", joiner.address);
        self.commit(change, Audit { actor: name, action: "enrol", subject: name, detail }, now).await?;
        Ok(Generation { enrolment, number: 1 })
    }

    /// All join tokens, the newest first.
    pub async fn list_join_tokens(&self, now: WallTime) -> Result<Vec<JoinTokenRow>, RegistryError> {
        let rows = db::query("SELECT * FROM tokens WHERE name = $1 ORDER BY created_ms DESC, id");
        rows.bind(ANY_NAME).fetch_all(&self.pool).await?.iter().map(|row| listed(row, now)).collect()
    }
}

/// Validates the expiry of an ephemeral node. Forgetting a voter would silently lower the quorum.
pub(super) fn check_expiry(role: MemberRole, expire_after: Option<Duration>) -> Result<(), RegistryError> {
    let Some(expire_after) = expire_after else { return Ok(()) };
    if role == MemberRole::Voter {
        let problem = "of an ephemeral node must be observer: a voter that expires would change the quorum";
        return Err(RegistryError::Invalid { field: "role", problem: problem.to_owned() });
    }
    check_duration("expire_after", expire_after)
}

fn check_duration(field: &'static str, duration: Duration) -> Result<(), RegistryError> {
    if DURATIONS.contains(&duration) {
        return Ok(());
    }
    Err(RegistryError::Invalid { field, problem: format!("is {duration:?}, expected 1 s to 366 days") })
}

fn subject(spec: &JoinSpec) -> Subject {
    Subject::Node(ANY_NAME.to_owned(), Declaration { replace: false, ..spec.declared.clone() })
}

/// The enrolment time of an active node that still has the key it enrolled with.
async fn enrolment_of(change: &mut Transaction, name: &str, key: &str) -> sqlx::Result<Option<i64>> {
    let sql = "SELECT enrolled_ms FROM nodes WHERE name = $1 AND spki_sha256 = $2 AND generation = 1 \
               AND state = 'active' AND frozen_ms IS NULL";
    db::query_scalar(sql).bind(name).bind(key).fetch_optional(change).await
}

/// Lets the token replace the key of the node of its name, unless that is protected. The node keeps its settings.
async fn allow_replacement(
    change: &mut Transaction,
    token: &mut StoredToken,
    now: WallTime,
) -> Result<(), JoinError> {
    // A node that was just replaced is still absent until it connects.
    let sql = "SELECT * FROM nodes WHERE name = $1 AND cluster = $2 AND role = $3 AND enrolled_ms <= $4 \
               AND state = 'active' AND frozen_ms IS NULL";
    let query = db::query(sql).bind(&token.name).bind(&token.cluster).bind(MemberRole::Observer.as_str());
    let Some(node) = query.bind(now.as_millis() - REJOIN_AFTER_MS).fetch_optional(change).await? else {
        return Ok(());
    };

    let labels: String = node.try_get("labels")?;
    if [&labels, &token.labels].iter().all(|labels| labels.lines().any(|line| line == REJOIN_LABEL)) {
        token.may_replace = 1;
        token.labels = labels;
        token.role = node.try_get("role")?;
        token.zone = node.try_get("zone")?;
        token.weight = node.try_get("weight")?;
        token.expire_after_ms = node.try_get("expire_after_ms")?;
    }
    Ok(())
}

fn describe(spec: &JoinSpec) -> String {
    let Declaration { cluster, role, .. } = &spec.declared;
    let parts = [
        Some(format!("{role} in cluster {cluster}")),
        spec.uses_max.map(|uses| format!("at most {uses} uses")),
        spec.expire_after.map(|after| format!("ephemeral after {after:?}")),
        (!spec.labels.is_empty()).then(|| format!("labels {}", spec.labels)),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn listed(row: &Row, now: WallTime) -> Result<JoinTokenRow, RegistryError> {
    let token = token::listed(row, now)?;
    let attributes = attributes::read(row)?;

    let declared = Declaration {
        cluster: row.try_get("cluster")?,
        role: word("role", row.try_get("role")?)?,
        zone: row.try_get("zone")?,
        weight: row.try_get("weight")?,
        replace: false,
    };

    let spec = JoinSpec {
        declared,
        labels: attributes.labels,
        expire_after: attributes.expire_after,
        uses_max: row.try_get::<Option<u32>>("uses_max")?.and_then(NonZeroU32::new),
        lifetime: Duration::from_nanos(token.expires.0.abs_diff(token.created.0)),
    };

    let joined = row.try_get::<Option<i64>>("joined_ms")?.map(from_millis);
    Ok(JoinTokenRow { token, spec, uses: row.try_get("uses")?, joined })
}

#[cfg(test)]
mod tests;
