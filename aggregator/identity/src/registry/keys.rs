//! Persists a node's key rotation: renewal, first use, and freezing of a cloned identity. [`Keys`] makes the decisions;
//! this module reads, decides and writes in one transaction.

use super::{Audit, Registry, RegistryError, from_hex, from_millis, to_hex};
use crate::generation::{Key, KeyStatus, Keys, PresentedKey, RenewalDenied};
use quorate_common::model::identity::Generation;
use quorate_db::{self as db, Row, Transaction};
use std::net::SocketAddr;
use std::time::Duration;

/// Why a renewal failed.
#[derive(Debug, thiserror::Error)]
pub enum RenewError {
    /// The presented certificate does not permit renewal.
    #[error(transparent)]
    NotRenewed(#[from] RenewalDenied),
    /// The node is revoked, frozen or removed.
    #[error("node {0} may not renew: it is revoked, frozen or not enrolled")]
    Gone(String),
    /// The certificate reveals a clone, and the node has been frozen.
    #[error("generation {number} of node {name} is already used; identity frozen")]
    Copied {
        /// The node.
        name: String,
        /// The presented generation.
        number: u64,
    },
    /// The registry failed.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

impl From<sqlx::Error> for RenewError {
    fn from(error: sqlx::Error) -> Self {
        RenewError::Registry(error.into())
    }
}

/// The outcome of recording a presented certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyUseOutcome {
    /// Nothing had to be written.
    Unchanged,
    /// Its key became the current one.
    Advanced,
    /// The node is frozen.
    Frozen,
}

/// A node's name, the certificate it presents and its address.
#[derive(Clone, Copy, Debug)]
pub struct Claim<'a> {
    /// The node's name.
    pub name: &'a str,
    /// The presented certificate.
    pub shown: PresentedKey,
    /// The peer's address.
    pub address: SocketAddr,
}

impl Registry {
    /// Records the first use of a key, or freezes the node if the certificate reveals a clone.
    pub async fn settle(&self, claim: Claim<'_>) -> Result<KeyUseOutcome, RegistryError> {
        let mut change = self.begin().await?;
        let Some(keys) = self.find(&mut change, claim.name).await? else {
            return Ok(KeyUseOutcome::Unchanged);
        };

        match keys.standing(&claim.shown) {
            KeyStatus::First | KeyStatus::Newer => {
                let line = advance(&mut change, &keys, claim).await?;
                self.commit(change, line, claim.shown.now).await?;
                Ok(KeyUseOutcome::Advanced)
            }
            KeyStatus::Copied => {
                let line = freeze(&mut change, &keys, claim).await?;
                self.commit(change, line, claim.shown.now).await?;
                Ok(KeyUseOutcome::Frozen)
            }
            KeyStatus::Current | KeyStatus::Previous | KeyStatus::Stale | KeyStatus::Replaced => {
                Ok(KeyUseOutcome::Unchanged)
            }
        }
    }

    /// Registers `new` as the node's next key and returns its generation. Idempotent for the same key. `action` is the
    /// audit action.
    pub async fn renew(
        &self,
        claim: Claim<'_>,
        new: &Key,
        action: &'static str,
    ) -> Result<Generation, RenewError> {
        if self.settle(claim).await? == KeyUseOutcome::Frozen {
            let name = claim.name.to_owned();
            let number = claim.shown.generation.number;
            return Err(RenewError::Copied { name, number });
        }

        let mut change = self.begin().await?;
        let keys = self.find(&mut change, claim.name).await?;
        let keys = keys.ok_or_else(|| RenewError::Gone(claim.name.to_owned()))?;
        super::clock::check(&mut change, claim.name, claim.shown.now).await?;

        let number = keys.renew(keys.standing(&claim.shown), new)?;
        if number > keys.generation.number {
            let sql = "UPDATE nodes SET pending_spki = $1, certified_ms = $2 WHERE name = $3";
            let update = db::query(sql).bind(to_hex(new)).bind(claim.shown.now.as_millis()).bind(claim.name);
            update.execute(&mut change).await?;
        }

        let detail = format!("generation {number}, key {}, from {}", to_hex(new), claim.address.ip());
        let line = Audit { actor: claim.name, action, subject: claim.name, detail };
        self.commit(change, line, claim.shown.now).await?;
        Ok(Generation { number, ..keys.generation })
    }

    /// The keys of an active, unfrozen node.
    async fn find(&self, change: &mut Transaction, name: &str) -> Result<Option<Keys>, RegistryError> {
        let sql = "SELECT * FROM nodes WHERE name = $1 AND state = 'active' AND frozen_ms IS NULL";
        let row = db::query(sql).bind(name).fetch_optional(&mut *change).await?;
        row.as_ref().map(|row| read(row, self.grace)).transpose()
    }
}

/// The keys in a row.
pub(super) fn read(row: &Row, grace: Duration) -> Result<Keys, RegistryError> {
    let number: i64 = row.try_get("generation")?;
    let number = u64::try_from(number)
        .map_err(|_| RegistryError::Row { what: "generation", value: number.to_string() })?;
    let optional = |column| {
        let text: Option<&str> = row.try_get(column)?;
        text.map(|text| from_hex(column, text)).transpose()
    };
    Ok(Keys {
        generation: Generation { enrolment: row.try_get("enrolled_ms")?, number },
        current: from_hex("spki_sha256", row.try_get("spki_sha256")?)?,
        previous: optional("previous_spki")?,
        pending: optional("pending_spki")?,
        advanced: row.try_get::<Option<i64>>("advanced_ms")?.map(from_millis),
        grace,
    })
}

async fn advance<'a>(
    change: &mut Transaction,
    keys: &Keys,
    Claim { name, shown, address }: Claim<'a>,
) -> Result<Audit<'a>, RegistryError> {
    let number = i64::try_from(shown.generation.number)
        .map_err(|_| RegistryError::Row { what: "generation", value: shown.generation.number.to_string() })?;
    let sql = "UPDATE nodes SET previous_spki = spki_sha256, spki_sha256 = $1, generation = $2, \
               advanced_ms = $3, pending_spki = NULL WHERE name = $4";
    let update = db::query(sql).bind(to_hex(&shown.key)).bind(number).bind(shown.now.as_millis()).bind(name);
    update.execute(&mut *change).await?;
    // The CA signed a key that the registry does not know, which suggests a restore from an older backup.
    let was_known = keys.pending == Some(shown.key);
    let note = if was_known { "" } else { ", unknown to the registry (restored from a backup?)" };
    let detail = format!("generation {number} in use{note}, from {}", address.ip());
    Ok(Audit { actor: name, action: "advance", subject: name, detail })
}

async fn freeze<'a>(
    change: &mut Transaction,
    keys: &Keys,
    Claim { name, shown, address }: Claim<'a>,
) -> Result<Audit<'a>, RegistryError> {
    let sql = "UPDATE nodes SET frozen_ms = $1 WHERE name = $2";
    db::query(sql).bind(shown.now.as_millis()).bind(name).execute(&mut *change).await?;
    let number = shown.generation.number;
    let current = keys.generation.number;
    let detail = format!("generation {number} presented by {} while {current} is in use", address.ip());
    Ok(Audit { actor: "aggregator", action: "freeze", subject: name, detail })
}
