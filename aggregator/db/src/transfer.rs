//! Copies all state between the two SQLite files and PostgreSQL, and verifies the copy.
//!
//! ```text
//!   registry.db ─┐ import: migrate-database, restore ─► ┌─ the registry
//!   alerts.db ───┘ ◄─ export: backup                    └─ one shard
//! ```
//!
//! The PostgreSQL side is one transaction. The files are migrated to this release first, so pass copies.

use crate::migrations::{SQLITE_ALERTS, SQLITE_REGISTRY};
use crate::schema::set_roots;
use crate::{ColumnType, OpenError, Pool, Postgres, Scan, Table, Transaction, Value, query, query_scalar};
use quorate_common::tls::sha256;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePoolOptions};
use std::path::Path;
use std::time::Duration;

const LEASE_POLL: Duration = Duration::from_millis(200);

/// The two SQLite files. One that is missing or empty is created.
#[derive(Clone, Copy, Debug)]
pub struct Files<'a> {
    /// `registry.db`.
    pub registry: &'a Path,
    /// `alerts.db`.
    pub alerts: &'a Path,
}

/// The number of rows in each table.
pub type Counts = Vec<(String, u64)>;

/// Why a transfer failed. It has then changed nothing in PostgreSQL.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    /// PostgreSQL cannot be used.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A file is damaged, or from a later release.
    #[error("failed to open a SQLite file")]
    Migrate(#[from] sqlx::migrate::MigrateError),
    /// A statement failed.
    #[error("a database failed")]
    Failed(#[from] sqlx::Error),
    /// A table could not be copied.
    #[error("failed to copy the table `{0}`")]
    Table(String, #[source] sqlx::Error),
    /// The copy differs from the original.
    #[error("the table `{0}` differs between SQLite and PostgreSQL")]
    Differs(String),
    /// The database is initialised.
    #[error("the PostgreSQL database is not empty")]
    NotEmpty,
    /// An aggregator renews a lease.
    #[error(
        "the aggregator `{holder}` of shard `{shard}` is using the database: stop it and its standbys first"
    )]
    InUse {
        /// Its shard.
        shard: String,
        /// Its name.
        holder: String,
    },
}

/// What an import does with a database that is initialised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    /// Fails with [`TransferError::NotEmpty`].
    Refuse,
    /// Replaces the registry and this shard's tables.
    Replace,
}

/// Writes a consistent snapshot of the registry and this shard to new files.
pub async fn export(postgres: &Postgres, files: Files<'_>) -> Result<Counts, TransferError> {
    let pool = Pool::for_postgres(postgres, 1).await;
    let mut snapshot = pool.begin_snapshot().await?;
    let counts = each_table(files, &mut snapshot, Step::Export).await?;
    snapshot.commit().await?;
    pool.close().await;
    Ok(counts)
}

/// Loads the files into a prepared database, which then belongs to the CA with these `roots`.
pub async fn import(
    postgres: &Postgres,
    files: Files<'_>,
    roots: &[String],
    existing: Existing,
) -> Result<Counts, TransferError> {
    let pool = Pool::for_postgres(postgres, 1).await;
    let mut change = pool.begin_exclusive().await?;
    if set_roots(&mut change, roots).await? && existing == Existing::Refuse {
        return Err(TransferError::NotEmpty);
    }

    let last =
        query_scalar::<i64>("SELECT last FROM sequences WHERE name = 'node'").fetch_one(&mut change).await?;
    let counts = each_table(files, &mut change, Step::Import).await?;

    // Standbys and other shards may have history under the IDs that were given out since a backup.
    let sql = "UPDATE sequences SET last = GREATEST(last, $1) WHERE name = 'node'";
    query(sql).bind(last).execute(&mut change).await?;
    change.commit().await?;
    pool.close().await;
    Ok(counts)
}

/// Fails with [`TransferError::Differs`] unless the files and the database have the same contents.
pub async fn verify(postgres: &Postgres, files: Files<'_>) -> Result<Counts, TransferError> {
    let pool = Pool::for_postgres(postgres, 1).await;
    let mut snapshot = pool.begin_snapshot().await?;
    let counts = each_table(files, &mut snapshot, Step::Verify).await?;
    snapshot.commit().await?;
    pool.close().await;
    Ok(counts)
}

/// Fails if `shard`, or without one any shard, has a running leader. Waits for the lease of a killed one to expire.
pub async fn ensure_unused(postgres: &Postgres, shard: Option<&str>) -> Result<(), TransferError> {
    let pool = Pool::for_postgres(postgres, 1).await;
    let sql = "SELECT shard, holder, expires::text FROM quorate_ha.leases \
               WHERE expires > clock_timestamp() AND shard = COALESCE($1, shard)";
    let mut first = None;
    loop {
        let held = crate::query_as::<(String, String, String)>(sql).bind(shard).fetch_all(&pool).await?;
        if held.is_empty() {
            pool.close().await;
            return Ok(());
        }
        let first = first.get_or_insert_with(|| held.clone());
        if let Some((shard, holder, _)) = held.into_iter().find(|lease| !first.contains(lease)) {
            return Err(TransferError::InUse { shard, holder });
        }
        tokio::time::sleep(LEASE_POLL).await;
    }
}

#[derive(Clone, Copy)]
enum Step {
    Export,
    Import,
    Verify,
}

async fn each_table(
    files: Files<'_>,
    postgres: &mut Transaction,
    step: Step,
) -> Result<Counts, TransferError> {
    let mut counts = Counts::new();
    for (file, migrator) in [(files.registry, &SQLITE_REGISTRY), (files.alerts, &SQLITE_ALERTS)] {
        // Without foreign keys, so that the order of the tables does not matter.
        let options = SqliteConnectOptions::new().filename(file).create_if_missing(true).foreign_keys(false);
        let pool = Pool::from(SqlitePoolOptions::new().max_connections(1).connect_with(options).await?);
        let done = async {
            migrator.run(pool.sqlite()).await?;
            let mut sqlite = pool.begin().await?;
            for table in Table::list(&mut sqlite).await? {
                let digests = transfer(&table, &mut sqlite, postgres, step).await;
                let (original, copy) =
                    digests.map_err(|error| TransferError::Table(table.name.clone(), error))?;
                if original != copy {
                    return Err(TransferError::Differs(table.name));
                }
                counts.push((table.name, original.rows));
            }
            Ok(sqlite.commit().await?)
        }
        .await;

        pool.close().await;
        done?;
    }
    Ok(counts)
}

/// Returns the digests of the original and of the copy, as it is read back.
async fn transfer(
    table: &Table,
    sqlite: &mut Transaction,
    postgres: &mut Transaction,
    step: Step,
) -> sqlx::Result<(Digest, Digest)> {
    match step {
        Step::Export => Ok((read(table, postgres, Some(sqlite)).await?, read(table, sqlite, None).await?)),
        Step::Verify => Ok((read(table, sqlite, None).await?, read(table, postgres, None).await?)),
        Step::Import => {
            let original = read(table, sqlite, Some(postgres)).await?;
            if table.columns.iter().any(|(name, kind)| name == "id" && *kind == ColumnType::Integer) {
                // Only forwards, because a rollback does not undo it. A table without a sequence gives NULL.
                let sql = format!(
                    "SELECT setval(sequence, GREATEST(nextval(sequence), (SELECT MAX(id) FROM {}))) \
                     FROM pg_get_serial_sequence($1, 'id') AS sequence",
                    table.name
                );
                query(sql).bind(&table.name).execute(&mut *postgres).await?;
            }
            Ok((original, read(table, postgres, None).await?))
        }
    }
}

/// Reads a table, and replaces its rows in `to` if that is given.
async fn read(
    table: &Table,
    from: &mut Transaction,
    mut to: Option<&mut Transaction>,
) -> sqlx::Result<Digest> {
    let name = &table.name;
    let columns = table.column_list();

    if let Some(to) = to.as_deref_mut() {
        query(format!("DELETE FROM {name}")).execute(to).await?;
    }

    let mut scan = Scan::new(name, &columns);
    let mut digest = Digest::default();
    while let Some(page) = scan.next(from).await? {
        let rows = page.iter().map(|row| table.values(row)).collect::<sqlx::Result<Vec<_>>>()?;
        for row in &rows {
            digest.add(row);
        }
        if let Some(to) = to.as_deref_mut() {
            let mut insert = query(format!("INSERT INTO {name} ({columns})"));
            insert.push_values(rows);
            insert.execute(to).await?;
        }
    }
    Ok(digest)
}

/// A checksum of rows that does not depend on their order.
#[derive(Default, PartialEq, Eq)]
struct Digest {
    rows: u64,
    sum: u128,
}

impl Digest {
    fn add(&mut self, row: &[Value]) {
        let mut encoded = Vec::new();
        let mut field = |bytes: Option<&[u8]>| {
            encoded.extend(bytes.map_or(u64::MAX, |bytes| bytes.len() as u64).to_le_bytes());
            encoded.extend_from_slice(bytes.unwrap_or_default());
        };
        for value in row {
            match value {
                Value::Integer(number) => {
                    field(number.map(i64::to_le_bytes).as_ref().map(|bytes| &bytes[..]))
                }
                Value::Text(text) => field(text.as_deref().map(str::as_bytes)),
                Value::Bytes(bytes) => field(bytes.as_deref()),
            }
        }

        let hash = sha256(&encoded).first_chunk().copied().unwrap_or_default();
        self.sum = self.sum.wrapping_add(u128::from_le_bytes(hash));
        self.rows += 1;
    }
}
