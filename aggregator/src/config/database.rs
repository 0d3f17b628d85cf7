//! The section `[database]`, and `DATABASE_URL`.

use super::AggregatorConfig;
use quorate_common::config::Environment;
use quorate_common::program::Failure;
use quorate_db::Postgres;
use std::path::{Path, PathBuf};

/// The section `[database]`. With a URL, shared state is in PostgreSQL instead of SQLite files in the state directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Database {
    /// A file that contains a `postgres://` URL. The environment variable `DATABASE_URL` overrides it.
    pub url_file: PathBuf,
}

impl Database {
    fn url_file(&self) -> Option<&Path> {
        Some(&*self.url_file).filter(|file| !file.as_os_str().is_empty())
    }
}

impl AggregatorConfig {
    /// The configured PostgreSQL database, if any.
    pub(crate) fn postgres(&self) -> Result<Option<Postgres>, Failure> {
        let given = Environment::capture().get("DATABASE_URL").map(str::to_owned);
        let url = match (given.filter(|url| !url.is_empty()), self.database.url_file()) {
            (Some(url), _) => url,
            (None, Some(file)) => std::fs::read_to_string(file).map_err(|error| {
                Failure::Configuration(format!(
                    "failed to read `database.url_file` `{}`: {error}",
                    file.display()
                ))
            })?,
            (None, None) => return Ok(None),
        };
        Postgres::from_url(&url, &self.ha.shard).map(Some).map_err(|error| Failure::configuration(&error))
    }
}
