//! Node maintenance. An operator starts and ends it; the aggregator ends it on expiry.
//!
//! ```text
//!   none ──set(Some)──→ in maintenance ──set(Some)──→ in maintenance, with the newer end and reason
//!    ↑                     │ set(None), or expiry
//!    └─────────────────────┘
//! ```

use super::audit::AGGREGATOR;
use super::node::{check_reason, found};
use super::{Audit, Registry, RegistryError, Reservation, from_millis};
use crate::auth_cache::AuthCache;
use quorate_common::model::node::{Maintenance, Member};
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Row, Transaction};
use std::fmt::Write;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The new maintenance of the node `name`.
pub(crate) struct Update<'a> {
    pub actor: &'a str,
    /// For the audit log.
    pub reason: &'a str,
    pub name: &'a str,
    /// With its reason as it is displayed.
    pub maintenance: Option<&'a Maintenance>,
    pub reservation: Option<Reservation<'a>>,
}

struct Caller<'a> {
    /// The user and the reason, for the audit log.
    by: (&'a str, &'a str),
    is_admin: bool,
}

impl Registry {
    /// Starts, updates or ends maintenance, which mutes a node's notifications. Health and quorum are unaffected.
    /// Another user's [`Reservation`] is refused; an update keeps the actor's own. It never creates one.
    pub async fn set_maintenance(
        &self,
        by: (&str, &str),
        name: &str,
        maintenance: Option<&Maintenance>,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        self.change_maintenance(Caller { by, is_admin: false }, name, maintenance, now).await
    }

    /// As [`Registry::set_maintenance`], but ends or replaces another user's [`Reservation`].
    pub async fn set_maintenance_as_admin(
        &self,
        by: (&str, &str),
        name: &str,
        maintenance: Option<&Maintenance>,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        self.change_maintenance(Caller { by, is_admin: true }, name, maintenance, now).await
    }

    async fn change_maintenance(
        &self,
        Caller { by: (actor, reason), is_admin }: Caller<'_>,
        name: &str,
        maintenance: Option<&Maintenance>,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        check_reason(reason)?;
        let mut change = self.begin().await?;
        let sql = "SELECT reserved_by, holder FROM reservations JOIN nodes ON node = id WHERE name = $1";
        let held: Option<(String, String)> = db::query_as(sql).bind(name).fetch_optional(&mut change).await?;
        let reservation = match &held {
            Some((user, holder)) if user == actor => maintenance.map(|_| Reservation { user, holder }),
            Some((user, holder)) if !is_admin => {
                let problem = format!(
                    "`{name}` is reserved by {user}: an admin can end that, and any operator with `quorate nodes maintenance {name} off --holder {holder}`"
                );
                return Err(RegistryError::Invalid { field: "name", problem });
            }
            _ => None,
        };

        let shown = maintenance.map(|Maintenance { until, reason }| {
            // A client may send back the reason that it was shown.
            let text = Reservation::strip(reason);
            let reason = reservation.map_or_else(|| text.to_owned(), |own| own.reason(text));
            Maintenance { until: *until, reason: reason.into() }
        });
        let update = Update { actor, reason, name, maintenance: shown.as_ref(), reservation };
        let line = write(&mut change, update).await?;
        self.commit(change, line, now).await
    }

    /// Removes the maintenance that ended by `cutoff` from the auth cache. It never waits for the database, which
    /// [`Registry::end_maintenance`] updates.
    pub fn expire_maintenance(&self, cutoff: WallTime) {
        self.maintenance_cutoff.store(cutoff.0, Ordering::SeqCst);
        self.auth_cache.send_if_modified(|cache| {
            let is_due = cache.members.iter().any(|member| is_over(member, cutoff));
            if is_due {
                expire(Arc::make_mut(cache), cutoff);
            }
            is_due
        });
    }

    /// Ends all expired maintenance. Checks the auth cache first, so it is cheap to call often.
    pub async fn end_maintenance(&self, now: WallTime) -> Result<(), RegistryError> {
        let auth_cache = self.auth_cache.borrow().clone();
        let mut due: Vec<&Member> = auth_cache.members.iter().filter(|member| is_over(member, now)).collect();
        due.extend(&auth_cache.overdue);
        for member in due {
            self.end_if_within(member, i64::MIN..=now.as_millis(), now).await?;
        }
        Ok(())
    }

    /// Ends the maintenance that `member` shows before its time, unless it has been renewed since.
    pub async fn end_maintenance_early(&self, member: &Member, now: WallTime) -> Result<(), RegistryError> {
        let Some(until) = member.maintenance.as_ref().and_then(|it| it.until) else { return Ok(()) };
        self.end_if_within(member, until.as_millis()..=until.as_millis(), now).await
    }

    async fn end_if_within(
        &self,
        member: &Member,
        until_ms: RangeInclusive<i64>,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let mut change = self.begin().await?;

        // It may have been extended meanwhile.
        let sql = "UPDATE nodes SET maintenance = 0, maintenance_until_ms = NULL, \
                   maintenance_reason = NULL WHERE id = $1 AND maintenance_until_ms BETWEEN $2 AND $3";
        let update = db::query(sql).bind(member.id.0).bind(*until_ms.start()).bind(*until_ms.end());
        if update.execute(&mut change).await? == 0 {
            drop(change);
            // If the clock went back instead, the cache lacks maintenance that still applies.
            self.reload().await?;
            return Ok(());
        }

        write_reservation(&mut change, member.name.as_str(), None).await?;
        let subject = member.name.as_str();
        let detail = "expired".to_owned();
        let line = Audit { actor: AGGREGATOR, action: "end_maintenance", subject, detail };
        self.commit(change, line, now).await
    }
}

/// Removes the maintenance that ended by `cutoff`, with its reservation.
pub(super) fn expire(cache: &mut AuthCache, cutoff: WallTime) {
    for member in cache.members.iter_mut().filter(|member| is_over(member, cutoff)) {
        member.maintenance = None;
        cache.reservations.0.remove(&member.id);
        cache.overdue.push(member.clone());
    }
}

fn is_over(member: &Member, now: WallTime) -> bool {
    member.maintenance.as_ref().and_then(|maintenance| maintenance.until).is_some_and(|until| until <= now)
}

/// Writes the maintenance and the reservation of a node, and returns the audit entry.
pub(super) async fn write<'a>(
    change: &mut Transaction,
    Update { actor, reason, name, maintenance, reservation }: Update<'a>,
) -> Result<Audit<'a>, RegistryError> {
    let sql = "UPDATE nodes SET maintenance = $1, maintenance_until_ms = $2, maintenance_reason = $3 \
               WHERE name = $4";
    let stored = maintenance.map(|maintenance| &*maintenance.reason);
    let until = maintenance.and_then(|maintenance| maintenance.until);
    let update = db::query(sql)
        .bind(i64::from(maintenance.is_some()))
        .bind(until.map(WallTime::as_millis))
        .bind(stored)
        .bind(name);
    found(update.execute(&mut *change).await?, "node", name)?;
    write_reservation(change, name, reservation).await?;

    let reason = if reservation.is_some() { stored.unwrap_or(reason) } else { reason };
    let detail = audit_detail(maintenance, reason);
    Ok(Audit { actor, action: "set_maintenance", subject: name, detail })
}

/// Must follow the update of the node, to replace what PostgreSQL's trigger for older aggregators derives from that.
async fn write_reservation(
    change: &mut Transaction,
    name: &str,
    reservation: Option<Reservation<'_>>,
) -> Result<(), RegistryError> {
    let sql = "DELETE FROM reservations WHERE node = (SELECT id FROM nodes WHERE name = $1)";
    db::query(sql).bind(name).execute(&mut *change).await?;
    if let Some(Reservation { user, holder }) = reservation {
        let sql = "INSERT INTO reservations (node, reserved_by, holder) SELECT id, $1, $2 FROM nodes WHERE name = $3";
        db::query(sql).bind(user).bind(holder).bind(name).execute(change).await?;
    }
    Ok(())
}

/// Reads the maintenance columns of a `nodes` row.
pub(super) fn read(row: &Row) -> Result<Option<Maintenance>, RegistryError> {
    if row.try_get::<i64>("maintenance")? == 0 {
        return Ok(None);
    }
    let until = row.try_get::<Option<i64>>("maintenance_until_ms")?.map(from_millis);
    let reason = row.try_get::<Option<String>>("maintenance_reason")?.unwrap_or_default().into();
    Ok(Some(Maintenance { until, reason }))
}

fn audit_detail(maintenance: Option<&Maintenance>, reason: &str) -> String {
    let mut text = if maintenance.is_some() { "on" } else { "off" }.to_owned();
    // Writing to a String cannot fail.
    if let Some(until) = maintenance.and_then(|maintenance| maintenance.until) {
        write!(text, " until {until}").ok();
    }
    if !reason.is_empty() {
        write!(text, ": {reason}").ok();
    }
    text
}
