//! The source of truth for authorization: nodes, users, tokens, and an audit entry for every change.
//!
//! Changes run one at a time: on SQLite's single connection, or under a PostgreSQL advisory lock. Each commits with its
//! audit entry in one transaction, and is durable before a new [`AuthCache`] is published. Callers pass in the time.

mod api_token;
mod attributes;
pub(crate) mod audit;
mod clock;
mod edit;
mod event;
mod expired_node;
mod gap;
mod join;
mod keys;
pub(crate) mod maintenance;
mod node;
mod offboard;
mod presets;
mod reservation;
mod restored;
mod revision;
mod rows;
pub mod storage;
mod stored_token;
mod token;
mod user;
mod web_login;

pub use crate::compat::PASSING;
pub use api_token::{ApiTokenSpec, NewApiToken, secret_text};
pub use audit::{AuditFilter, AuditLine, AuditRetention, REFUSED};
pub use edit::NodeEdit;
pub use event::{Event, EventFilter};
pub use gap::{GapFilter, GapPart, GapRetention, SavedGaps};
pub use join::{EXPIRE_AFTER_DEFAULT, JoinError, JoinSpec, JoinTokenRow, Joiner};
pub use keys::{Claim, KeyUseOutcome, RenewError};
pub use node::{NodeRow, Reason};
pub use offboard::Revocation;
pub use reservation::{MemberLock, Reservation, Reservations};
pub use restored::Revocations;
pub use revision::Revisions;
pub use rows::{DashboardRow, NewCheck, NoticeRow, RuleRow};
pub use token::{Declaration, NewToken, RedeemError, Redeemed, Subject, TokenRow, TokenState};
pub use user::UserRow;
pub use web_login::WebLogin;

use crate::auth_cache::{AuthCache, Entry, IdentityKeys};
use crate::generation::{GRACE_MAX, Keys};
use crate::placement::Placement;
use quorate_common::model::node::Member;
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Location, Pool, Postgres, Transaction};
use sqlx::sqlite::{SqliteConnectOptions, SqlitePoolOptions};
use sqlx::{ConnectOptions, Connection, SqlitePool};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;
use storage::{Audit, from_hex, from_millis, to_hex};
use tokio::sync::{Mutex, watch};

/// PostgreSQL connections for reads and for the shard's own tables.
const CONNECTIONS: usize = 3;

/// Handle to the registry. Clones share the connections.
#[derive(Clone)]
pub struct Registry {
    pool: Pool,
    /// One connection for changes, so that waiting for another shard's change delays no read. With SQLite it is `pool`.
    changes: Pool,
    trust_domain: Arc<str>,
    /// How long a node's previous key stays valid.
    grace: Duration,
    placement: Option<Arc<Placement>>,
    auth_cache: watch::Sender<Arc<AuthCache>>,
    expired: watch::Sender<Arc<[Member]>>,
    /// Held while loading and publishing a view, so that an older one never replaces a newer one. Contains the number of
    /// reload requests that the published view covers.
    publishing: Arc<Mutex<u64>>,
    reload_requests: Arc<AtomicU64>,
    /// Gaps were renumbered on load, and their rows are not yet updated.
    has_old_parts: Arc<AtomicBool>,
    /// Incremented when gaps change.
    gap_revision: Arc<AtomicU64>,
    /// The result of the last poll.
    revisions: watch::Sender<Revisions>,
    /// The revision that the published view includes.
    auth_revision: Arc<AtomicI64>,
    /// Published views omit maintenance that ended by this time, in nanoseconds.
    maintenance_cutoff: Arc<AtomicI64>,
}

/// Why a registry operation failed.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    /// The file is not a registry, or is from a newer version.
    #[error("failed to open the registry")]
    Open(#[source] sqlx::migrate::MigrateError),
    /// The database failed.
    #[error("registry failed")]
    Database(#[from] sqlx::Error),
    /// A row contains an invalid value.
    #[error("registry contains an invalid {what} `{value}`")]
    Row {
        /// Which column.
        what: &'static str,
        /// The value.
        value: String,
    },
    /// No row of that name.
    #[error("{what} `{name}` is not known")]
    NotFound {
        /// `node`, `user` or `token`.
        what: &'static str,
        /// The requested name.
        name: String,
    },
    /// The name belongs to another key.
    #[error("node `{0}` is already enrolled: use --replace to enrol it with a new key")]
    Known(String),
    /// A value that cannot be stored.
    #[error("{field} {problem}")]
    Invalid {
        /// Which field.
        field: &'static str,
        /// The problem.
        problem: String,
    },
    /// The commit task was cancelled during shutdown.
    #[error("registry was stopped")]
    Stopped(#[source] tokio::task::JoinError),
    /// The system's random number generator failed.
    #[error(transparent)]
    Randomness(#[from] quorate_common::secret::NoRandomness),
}

impl RegistryError {
    /// The message sent to a node for a server-side failure.
    pub fn advice(&self) -> &'static str {
        match self {
            RegistryError::Database(error) if crate::sqlite::is_full(error) => {
                "the aggregator's disk is full"
            }
            _ if self.is_unavailable() => "the aggregator's database is unavailable, try again later",
            _ => "the registry failed, try again",
        }
    }

    /// Whether PostgreSQL cannot be used at the moment.
    pub fn is_unavailable(&self) -> bool {
        matches!(self, RegistryError::Database(error) if db::is_unavailable(error))
    }
}

impl Registry {
    /// Opens, creates or migrates the registry in `file`, and publishes the first auth cache.
    pub async fn open(file: &Path, trust_domain: &str) -> Result<Registry, RegistryError> {
        Registry::open_at(&Location::File(file.to_owned()), trust_domain).await
    }

    /// As [`Registry::open`], on either backend.
    pub async fn open_at(location: &Location, trust_domain: &str) -> Result<Registry, RegistryError> {
        let (pool, changes) = match location {
            Location::File(file) => {
                let options = crate::sqlite::options(file);
                let pool = SqlitePoolOptions::new().max_connections(1).connect_with(options).await?;
                db::SQLITE_REGISTRY.run(&pool).await.map_err(RegistryError::Open)?;
                (pool.clone().into(), pool.into())
            }
            Location::Postgres(postgres) => {
                (Pool::for_postgres(postgres, CONNECTIONS).await, Pool::for_postgres(postgres, 1).await)
            }
        };

        let registry = Registry {
            pool,
            changes,
            trust_domain: trust_domain.into(),
            grace: GRACE_MAX,
            placement: None,
            auth_cache: watch::Sender::new(Arc::default()),
            expired: watch::Sender::default(),
            publishing: Arc::default(),
            reload_requests: Arc::default(),
            has_old_parts: Arc::default(),
            gap_revision: Arc::default(),
            revisions: watch::Sender::default(),
            auth_revision: Arc::default(),
            maintenance_cutoff: Arc::new(AtomicI64::new(i64::MIN)),
        };

        registry.reload().await?;
        Ok(registry)
    }

    /// Sets the grace period for a node's previous key.
    pub async fn with_grace(self, grace: Duration) -> Result<Registry, RegistryError> {
        let registry = Registry { grace, ..self };
        registry.reload().await?;
        Ok(registry)
    }

    /// Limits the members in the auth cache to one shard's. Call it before cloning the handle.
    pub async fn with_placement(self, placement: Option<Arc<Placement>>) -> Result<Registry, RegistryError> {
        let registry = Registry { placement, ..self };
        if registry.placement.is_some() {
            registry.reload().await?;
        }
        Ok(registry)
    }

    /// Subscribes to the auth cache.
    pub fn auth_cache(&self) -> watch::Receiver<Arc<AuthCache>> {
        self.auth_cache.subscribe()
    }

    #[doc(hidden)]
    pub fn roster(&self) -> watch::Receiver<Arc<AuthCache>> {
        self.auth_cache()
    }

    /// Rebuilds the auth cache from the database, for example after `init --recover` changed it.
    pub async fn reload(&self) -> Result<(), RegistryError> {
        // Concurrent changes share one reload. Otherwise a fleet that joins at once would read every row once per node.
        let request = self.reload_requests.fetch_add(1, Ordering::SeqCst) + 1;
        let mut published = self.publishing.lock().await;
        if *published >= request {
            return Ok(());
        }

        let covered = self.reload_requests.load(Ordering::SeqCst);

        // Before the rows, so that a change in between causes another reload.
        let revision = self.read_revisions().await?.roster;
        let (rows, reservations) = self.nodes_and_reservations((&self.pool).into()).await?;
        let nodes = rows.iter().map(|row| (row.member.name.as_str().into(), row.entry())).collect();
        let members: Vec<Member> = rows.into_iter().map(|row| row.member).collect();
        let people = self.people().await?;
        let mut auth_cache =
            AuthCache::new(&self.trust_domain, members, nodes, people).with_grants(self.grants().await?);
        auth_cache.reservations = reservations;
        auth_cache.web_logins = self.web_logins().await?;
        auth_cache.is_shared = self.pool.postgres().is_some();

        let mut auth_cache = auth_cache.with_placement(self.placement.clone());
        maintenance::expire(&mut auth_cache, WallTime(self.maintenance_cutoff.load(Ordering::SeqCst)));
        self.auth_cache.send_replace(Arc::new(auth_cache));
        self.auth_revision.store(revision, Ordering::SeqCst);
        *published = covered;
        Ok(())
    }

    /// The SQLite connection, for maintenance of the database file. With PostgreSQL the pool is closed.
    pub fn pool(&self) -> &SqlitePool {
        self.pool.sqlite()
    }

    /// The connection for changes on either backend, for maintenance.
    pub fn write_pool(&self) -> &Pool {
        &self.changes
    }

    /// The database, if it is PostgreSQL. Other aggregators can then change the registry too.
    pub fn postgres(&self) -> Option<&Postgres> {
        self.pool.postgres()
    }

    /// Closes the connections.
    pub async fn close(&self) {
        self.changes.close().await;
        self.pool.close().await;
    }

    /// Copies the registry in `file` into the empty file `copy`. Uses its own connection, so it blocks no other caller.
    pub async fn copy(file: &Path, copy: &Path) -> Result<(), RegistryError> {
        let options = SqliteConnectOptions::new().filename(file).busy_timeout(Duration::from_secs(5));
        let mut connection = options.connect().await?;
        let copied =
            sqlx::query("VACUUM INTO $1").bind(copy.to_string_lossy()).execute(&mut connection).await;
        connection.close().await?;
        Ok(copied.map(drop)?)
    }

    /// Audits a backup.
    pub async fn note_backup(&self, actor: &str, detail: String, now: WallTime) -> Result<(), RegistryError> {
        let change = self.begin().await?;
        self.commit(change, Audit { actor, action: "backup", subject: "aggregator", detail }, now).await
    }

    /// Audits an action performed locally on this host.
    pub async fn note_local(
        &self,
        action: &'static str,
        (subject, detail): (&str, String),
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let change = self.begin().await?;
        self.commit(change, Audit { actor: "local", action, subject, detail }, now).await
    }

    /// Begins a change.
    async fn begin(&self) -> sqlx::Result<Transaction> {
        self.changes.begin_exclusive().await
    }
}

fn word<T: std::str::FromStr>(what: &'static str, text: &str) -> Result<T, RegistryError> {
    text.parse().map_err(|_| RegistryError::Row { what, value: text.to_owned() })
}

#[cfg(test)]
mod portability;
#[cfg(test)]
mod tests;
