//! The `migrate-database` command: copies the SQLite state into an empty PostgreSQL database.

use crate::app::storage::{database, recover};
use crate::app::{State, configure, runtime};
use crate::cli::Common;
use crate::config::AggregatorConfig;
use quorate_common::config::Environment;
use quorate_common::program::{Failure, print};
use quorate_common::service::Service;
use quorate_common::telemetry;
use quorate_db::Postgres;
use quorate_db::transfer::{self, Counts, Existing, Files, TransferError};
use quorate_identity::backup::Scratch;
use quorate_identity::init::StatePaths;

/// Runs `migrate-database`.
pub(crate) fn run(common: &Common) -> Result<(), Failure> {
    let config = configure(&common.into())?.value;
    telemetry::start_quietly(config.log, &Environment::capture()).map_err(failed)?;

    let postgres = database::required(&config, "migrate-database")?;
    let dir = &config.state_dir;
    let copied = Service::AGGREGATOR.with_state(dir, || runtime()?.block_on(migrate(&config, &postgres)))?;
    let Some(counts) = copied else {
        print(&format!("The state is already in PostgreSQL ({postgres}). Nothing was changed."));
        return Ok(());
    };

    print(&format!("{:<18}{:>10}", "TABLE", "ROWS"));
    for (table, rows) in &counts {
        print(&format!("{table:<18}{rows:>10}"));
    }

    let rows: u64 = counts.iter().map(|(_, rows)| rows).sum();
    print(&format!("\nVerified {rows} rows of {} tables in PostgreSQL ({postgres}).", counts.len()));
    print("registry.db and alerts.db are no longer used, and can be deleted.");
    let command = Service::AGGREGATOR.start_command(dir, common.config.as_deref());
    print(&format!("Start the aggregator with the same database URL: {command}"));
    Ok(())
}

/// `None` if an earlier run has completed.
async fn migrate(config: &AggregatorConfig, postgres: &Postgres) -> Result<Option<Counts>, Failure> {
    let _lock = State::lock(config)?;
    let paths = StatePaths::below(&config.state_dir);
    let is_initialised = database::belongs(postgres, &database::inspect(postgres).await?, &paths)?;

    // The migration removes the automatic copies.
    if database::moved_to(&paths).is_none() {
        recover::registry(&paths.registry).await?;
        recover::alerts(&paths.alerts).await?;
        let saved = [&paths.registry, &paths.alerts].map(|file| recover::previous_copy(file));
        if let Some(file) = saved.iter().find(|file| file.is_file()) {
            return Err(Failure::Failed(format!(
                "`{}` may have changes that the database lacks: repeat them, then delete it",
                file.display()
            )));
        }
    }

    if database::moved_to(&paths).is_some() || !paths.registry.is_file() {
        // The files are stale or missing, so an empty database is an error.
        return database::diagnose(Some(postgres), &paths).await.map(|()| None);
    }

    // Copies, so that the release that wrote the files can still open them.
    let registry = Scratch::copy_of(&paths.registry).await.map_err(failed)?;
    let alerts = match paths.alerts.is_file() {
        true => Scratch::copy_of(&paths.alerts).await.map_err(failed)?,
        false => Scratch::beside(&paths.alerts).map_err(failed)?,
    };
    let files = Files { registry: registry.path(), alerts: alerts.path() };
    let counts = if is_initialised {
        // An earlier run may have been interrupted after its commit.
        transfer::verify(postgres, files).await
    } else {
        database::prepare(postgres).await?;
        transfer::import(postgres, files, &database::roots(&paths)?, Existing::Refuse).await
    };

    let counts = counts.map_err(|error| match error {
        TransferError::Differs(_) if is_initialised => database::both_have_state(postgres, &paths),
        error => failed(error),
    })?;
    database::mark(postgres, &paths)?;
    Ok(Some(counts))
}

fn failed(error: impl std::error::Error + 'static) -> Failure {
    Failure::failed(&error)
}
