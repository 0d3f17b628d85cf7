//! Maintenance that one caller holds, and the lock under which it is granted.
//!
//! The holder is the start of the maintenance's reason: `[reserved by USER, holder ID] TEXT`. Every view of a node thus
//! shows it, and it ends, expires and is backed up with the maintenance.

use super::node::{check_name, check_reason};
use super::{NodeRow, Registry, RegistryError};
use quorate_common::model::node::{Maintenance, Member};
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Transaction};

/// The user and the run that hold a node's maintenance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reservation<'a> {
    /// The user who made it.
    pub user: &'a str,
    /// The ID that the caller chose.
    pub holder: &'a str,
}

impl<'a> Reservation<'a> {
    /// Validates a holder and its reason.
    pub fn new(user: &'a str, holder: &'a str, reason: &str) -> Result<Reservation<'a>, RegistryError> {
        check_name("holder", holder)?;
        check_reason(reason)?;
        Ok(Reservation { user, holder })
    }

    /// The reservation behind a maintenance, if it has one.
    pub fn of(maintenance: &'a Maintenance) -> Option<Reservation<'a>> {
        Reservation::split(&maintenance.reason).map(|(reservation, _)| reservation)
    }

    /// A caller's text without the start that would read as a reservation, as a copied reason has.
    pub(super) fn strip(mut text: &'a str) -> &'a str {
        while let Some((_, rest)) = Reservation::split(text) {
            text = rest;
        }
        text
    }

    fn split(reason: &'a str) -> Option<(Reservation<'a>, &'a str)> {
        let (names, text) = reason.strip_prefix("[reserved by ")?.split_once(']')?;
        let (user, holder) = names.split_once(", holder ")?;
        check_name("holder", holder).ok().map(|()| (Reservation { user, holder }, text.trim_start()))
    }

    /// The reason to store.
    pub fn reason(&self, text: &str) -> String {
        let separator = if text.is_empty() { "" } else { " " };
        format!("[reserved by {}, holder {}]{separator}{text}", self.user, self.holder)
    }
}

/// The nodes of all shards, which nothing else can change until this is used or dropped.
pub struct MemberLock<'a> {
    registry: &'a Registry,
    change: Transaction,
    members: Vec<Member>,
}

impl Registry {
    /// Reads the nodes in a transaction that excludes all other changes.
    pub async fn lock_members(&self) -> Result<MemberLock<'_>, RegistryError> {
        let mut change = self.begin().await?;
        let rows = db::query("SELECT * FROM nodes ORDER BY name").fetch_all(&mut change).await?;
        let members = rows.iter().map(|row| NodeRow::read(row, self.grace).map(|row| row.member));
        Ok(MemberLock { registry: self, change, members: members.collect::<Result<_, _>>()? })
    }
}

impl MemberLock<'_> {
    /// The nodes, sorted by name.
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// Replaces a node's maintenance, also a reserved one. PostgreSQL refuses it if another aggregator has taken over.
    pub async fn set_maintenance(
        self,
        (actor, reason): (&str, &str),
        name: &str,
        maintenance: Option<&Maintenance>,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let MemberLock { registry, mut change, .. } = self;
        check_reason(reason)?;
        let line = super::maintenance::write(&mut change, (actor, reason), name, maintenance).await?;
        registry.commit(change, line, now).await
    }
}

#[cfg(test)]
mod tests {
    use super::super::AuditFilter;
    use super::super::tests::{enrol, node, open};
    use super::*;

    const NOW: WallTime = WallTime(1_795_000_000_000_000_000);

    fn maintenance(reason: &str) -> Maintenance {
        Maintenance { until: None, reason: reason.into() }
    }

    /// Reserves a node unless any node is in maintenance.
    async fn reserve(registry: &Registry, name: &str) -> bool {
        let lock = registry.lock_members().await.unwrap();
        let is_free = lock.members().iter().all(|member| member.maintenance.is_none());
        tokio::task::yield_now().await;
        if is_free {
            let wanted = maintenance(&Reservation::new("ann", "run-1", "kernel").unwrap().reason("kernel"));
            lock.set_maintenance(("ann", "kernel"), name, Some(&wanted), NOW).await.unwrap();
        }
        is_free
    }

    #[tokio::test]
    async fn only_one_of_two_callers_gets_the_last_place() {
        let dir = tempfile::tempdir().unwrap();
        let registry = open(&dir).await;
        enrol(&registry, node("n1", false), [1; 32]).await.unwrap();
        enrol(&registry, node("n2", false), [2; 32]).await.unwrap();
        let (first, second) = tokio::join!(reserve(&registry, "n1"), reserve(&registry, "n2"));
        assert_ne!(first, second);
        let audit = registry.list_audit(&AuditFilter::default(), 1).await.unwrap();
        assert_eq!(audit[0].detail, "on: [reserved by ann, holder run-1] kernel");
    }

    #[tokio::test]
    async fn only_its_user_changes_a_reservation_without_naming_the_holder() {
        let dir = tempfile::tempdir().unwrap();
        let registry = open(&dir).await;
        enrol(&registry, node("n1", false), [1; 32]).await.unwrap();
        assert!(reserve(&registry, "n1").await);
        let longer = maintenance("longer");
        for wanted in [None, Some(&longer)] {
            let error =
                registry.set_maintenance(("bob", ""), "n1", wanted, NOW).await.unwrap_err().to_string();
            assert!(error.ends_with("`quorate nodes maintenance n1 off --holder run-1`"), "{error}");
        }
        let stored = async || registry.list_nodes().await.unwrap().remove(0).member.maintenance;
        registry.set_maintenance(("ann", "longer"), "n1", Some(&longer), NOW).await.unwrap();
        assert_eq!(stored().await, Some(maintenance("[reserved by ann, holder run-1] longer")));
        registry.set_maintenance(("ann", ""), "n1", None, NOW).await.unwrap();
        assert_eq!(stored().await, None);
    }

    #[tokio::test]
    async fn a_copied_reason_reserves_nothing_and_an_admin_overrides_a_reservation() {
        let dir = tempfile::tempdir().unwrap();
        let registry = open(&dir).await;
        enrol(&registry, node("n1", false), [1; 32]).await.unwrap();
        let stored = async || registry.list_nodes().await.unwrap().remove(0).member.maintenance;
        let copied = maintenance("[reserved by bob, holder x] [reserved by eve, holder y] copied");
        registry.set_maintenance(("ann", ""), "n1", Some(&copied), NOW).await.unwrap();
        assert_eq!(stored().await, Some(maintenance("copied")));
        for wanted in [None, Some(maintenance("disk"))] {
            registry.set_maintenance(("ann", ""), "n1", None, NOW).await.unwrap();
            assert!(reserve(&registry, "n1").await);
            registry.set_maintenance_as_admin(("root", ""), "n1", wanted.as_ref(), NOW).await.unwrap();
            assert_eq!(stored().await, wanted);
        }
    }

    #[tokio::test]
    #[ignore = "needs PostgreSQL"]
    async fn a_leader_that_is_deposed_after_its_check_reserves_nothing() {
        let server = db::testing::TestServer::start();
        let postgres = db::Postgres::parse(&server.url(), "default").unwrap();
        postgres.prepare().await.unwrap();
        server.sql("INSERT INTO quorate_ha.leases VALUES ('default', 1, 'a', now(), false)");
        let location = db::Location::Postgres(Box::new(postgres.with_term(1)));
        let registry = Registry::open_at(&location, "q").await.unwrap();
        enrol(&registry, node("n1", false), [1; 32]).await.unwrap();
        let lock = registry.lock_members().await.unwrap();
        server.sql("UPDATE quorate_ha.leases SET term = 2");
        let error = lock.set_maintenance(("ann", ""), "n1", Some(&maintenance("")), NOW).await.unwrap_err();
        assert!(quorate_common::error::chain(&error).contains("taken over"), "{error:?}");
        assert_eq!(server.sql("SELECT maintenance FROM quorate.nodes"), "0");
    }

    #[test]
    fn reads_only_what_it_wrote() {
        let own = Reservation::new("ann", "run-1", "").unwrap();
        for text in ["", "a] b", "[reserved by bob, holder x]"] {
            assert_eq!(Reservation::of(&maintenance(&own.reason(text))), Some(own));
        }
        for text in ["", "reserved by ann", "[reserved by ann]", "[reserved by ann, holder ]"] {
            assert_eq!(Reservation::of(&maintenance(text)), None);
        }
        assert!(Reservation::new("ann", "a] b", "").is_err());
    }
}
