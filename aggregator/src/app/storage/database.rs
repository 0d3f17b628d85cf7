//! Chooses between the SQLite files and PostgreSQL, and refuses a choice that does not hold the current state.
//!
//! The file `postgresql` in the state directory records that the state has moved. The database records its CA.

use super::integrity::is_missing_or_empty;
use crate::app::runtime;
use crate::config::AggregatorConfig;
use quorate_common::atomic_file;
use quorate_common::error::chain;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_db::{Location, OpenError, Postgres};
use quorate_identity::init::{StatePaths, root_fingerprints};
use quorate_identity::registry::{Registry, RegistryError};
use std::path::PathBuf;

/// Fails if this aggregator cannot use the database, and then changes nothing.
pub(crate) async fn check(postgres: &Postgres, paths: &StatePaths) -> Result<(), Failure> {
    diagnose(Some(postgres), paths).await?;
    if moved_to(paths).is_none() {
        mark(postgres, paths)?;
    }
    Ok(())
}

/// Fails unless the chosen backend holds this directory's state. Changes nothing.
pub(crate) async fn diagnose(postgres: Option<&Postgres>, paths: &StatePaths) -> Result<(), Failure> {
    if check_or_empty(postgres, paths).await? {
        return Ok(());
    }

    let fix = "restore a backup, or run `quorate-aggregator init --recover` to start without nodes and users";
    Err(Failure::Failed(match (postgres, moved_to(paths)) {
        (None, _) => format!(
            "`{}` is missing: set DATABASE_URL or `database.url_file` if the state is in PostgreSQL, {fix}",
            paths.registry.display()
        ),
        (Some(postgres), Some(before)) => {
            format!(
                "the PostgreSQL database {postgres} is empty, but the state was in {before}: correct the URL, {fix}"
            )
        }
        (Some(postgres), None) => {
            format!("the PostgreSQL database {postgres} is empty: correct the URL, {fix}")
        }
    }))
}

/// As [`diagnose`], but returns false if there is no registry anywhere.
pub(crate) async fn check_or_empty(postgres: Option<&Postgres>, paths: &StatePaths) -> Result<bool, Failure> {
    let moved = moved_to(paths);
    let has_file = !is_missing_or_empty(&paths.registry);
    let Some(postgres) = postgres else {
        let Some(moved) = moved else { return Ok(has_file) };
        return Err(Failure::Failed(format!(
            "the state is in PostgreSQL ({moved}), as `{}` records: set DATABASE_URL or `database.url_file`, \
             or restore a backup to return to SQLite",
            marker(paths).display()
        )));
    };

    let is_initialised = belongs(postgres, &inspect(postgres).await?, paths)?;
    let file = paths.registry.display();
    match (has_file && moved.is_none(), is_initialised) {
        (false, _) => Ok(is_initialised),
        (true, false) => Err(Failure::Failed(format!(
            "the PostgreSQL database {postgres} is empty, and the state is still in `{file}`: \
             run `quorate-aggregator migrate-database`"
        ))),
        (true, true) => Err(both_have_state(postgres, paths)),
    }
}

/// The error for SQLite files that were not migrated, beside an initialised database.
pub(crate) fn both_have_state(postgres: &Postgres, paths: &StatePaths) -> Failure {
    Failure::Failed(format!(
        "both `{}` and the PostgreSQL database {postgres} hold a state: if PostgreSQL's is the current one, move \
         registry.db and alerts.db away, and otherwise run `quorate-aggregator migrate-database` with an empty database",
        paths.registry.display()
    ))
}

/// Whether a database with the `stored` roots is initialised. Fails if it has another CA than the directory.
pub(crate) fn belongs(postgres: &Postgres, stored: &[String], paths: &StatePaths) -> Result<bool, Failure> {
    let own = roots(paths)?;
    match stored.is_empty() || stored.iter().any(|root| own.contains(root)) {
        true => Ok(!stored.is_empty()),
        false => Err(explain(postgres, &OpenError::OtherAuthority)),
    }
}

/// The root certificates that the database has. Fails if this release cannot use it.
pub(crate) async fn inspect(postgres: &Postgres) -> Result<Vec<String>, Failure> {
    postgres.inspect().await.map_err(|error| explain(postgres, &error))
}

/// Fails if commits wait for a synchronous standby. An aggregator starts nevertheless.
pub(crate) async fn check_commits(postgres: &Postgres) -> Result<(), Failure> {
    let stall = postgres.find_stall().await.map_err(|error| explain(postgres, &error))?;
    stall.map_or(Ok(()), |stall| Err(Failure::Failed(format!("PostgreSQL {postgres}: {stall}"))))
}

/// Creates or migrates the schemas for a command, which could not end a stalled commit before it exits.
pub(crate) async fn prepare(postgres: &Postgres) -> Result<(), Failure> {
    check_commits(postgres).await?;
    postgres.prepare().await.map_err(|error| explain(postgres, &error))
}

/// The root certificates that the directory has.
pub(crate) fn roots(paths: &StatePaths) -> Result<Vec<String>, Failure> {
    root_fingerprints(paths).map_err(|error| Failure::failed(&error))
}

/// Opens the registry, and migrates it to this release.
pub(crate) async fn open_registry(
    postgres: Option<&Postgres>,
    paths: &StatePaths,
    trust_domain: &str,
) -> Result<Registry, Failure> {
    if let Some(postgres) = postgres {
        postgres.prepare().await.map_err(|error| explain(postgres, &error))?;
    }
    let registry = Registry::open_at(&Location::new(postgres, &paths.registry), trust_domain).await;
    registry.map_err(|error| Failure::failed(&error))
}

/// Runs `act` on the registry, whether or not the aggregator is running.
pub(crate) fn with_registry<T>(
    (postgres, paths): (Option<&Postgres>, &StatePaths),
    act: impl AsyncFnOnce(&Registry) -> Result<T, RegistryError>,
) -> Result<T, Failure> {
    runtime()?.block_on(async {
        diagnose(postgres, paths).await?;
        // The trust domain is irrelevant here, because no caller is authenticated.
        let registry = open_registry(postgres, paths, "local").await?;
        let done = act(&registry).await.map_err(|error| Failure::failed(&error));
        registry.close().await;
        done
    })
}

/// Starts applying the changes that other shards and commands make in PostgreSQL.
pub(crate) fn follow(services: &crate::app::Services, shutdown: &Shutdown) {
    if services.registry.postgres().is_some() {
        shutdown.spawn("registry poll", services.registry.clone().follow(shutdown.clone()));
        shutdown.spawn("shared checks", services.checks.checks().clone().follow(shutdown.clone()));
    }
}

/// The configured database, for a command that needs one.
pub(crate) fn required(config: &AggregatorConfig, command: &str) -> Result<Postgres, Failure> {
    config.postgres()?.ok_or_else(|| {
        Failure::Configuration(format!(
            "`{command}` needs PostgreSQL: set DATABASE_URL or `database.url_file`"
        ))
    })
}

/// Records that the directory's state is in `postgres`.
pub(crate) fn mark(postgres: &Postgres, paths: &StatePaths) -> Result<(), Failure> {
    // Changes in PostgreSQL would not outdate them.
    std::fs::remove_dir_all(quorate_identity::copies::directory(&paths.registry)).ok();
    let file = marker(paths);
    atomic_file::replace(&file, format!("{postgres}\n").as_bytes(), atomic_file::PRIVATE)
        .map_err(|error| Failure::Failed(format!("failed to write `{}`: {error}", file.display())))
}

/// The database that the state has moved to.
pub(crate) fn moved_to(paths: &StatePaths) -> Option<String> {
    std::fs::read_to_string(marker(paths)).ok().map(|text| text.trim().escape_debug().to_string())
}

fn marker(paths: &StatePaths) -> PathBuf {
    paths.registry.with_file_name("postgresql")
}

/// Adds the fix to an error whose text comes from the driver.
fn explain(postgres: &Postgres, error: &OpenError) -> Failure {
    let cause = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source())
        .find_map(|error| error.downcast_ref::<sqlx::Error>());
    let code = cause.and_then(sqlx::Error::as_database_error).and_then(|error| error.code());
    let fix = match (code.as_deref(), error, cause) {
        (Some("42501"), ..) => "make the user the owner of the database, or grant it CREATE on the database",
        (Some("25006"), ..) => "connect to the primary server, not to a replica",
        // An attempt to connect names its own fix.
        (_, OpenError::Connect { .. }, Some(sqlx::Error::Io(cause))) if cause.get_ref().is_some() => {
            return Failure::Failed(format!("{error}: {cause}"));
        }
        (_, OpenError::Connect { .. }, _) => "check that the server runs, and see its log",
        (_, OpenError::OtherAuthority, _) => return Failure::Failed(format!("{postgres}: {error}")),
        _ => return Failure::failed(error),
    };

    // The driver's errors repeat their source.
    let reason = match cause {
        Some(sqlx::Error::Database(cause)) => format!("{error}: {}", cause.message()),
        Some(cause) => format!("{error}: {cause}"),
        None => chain(error),
    };
    Failure::Failed(format!("{reason}: {fix}"))
}
