//! Released items that the aggregator no longer uses.

use crate::{OpenError, Postgres, Schema, SettingsError};
use sqlx::ConnectOptions;
use sqlx::postgres::PgConnectOptions;

/// The parameters that sqlx knows, other than those of the address.
const PARAMETERS: [&str; 9] = [
    "user",
    "password",
    "dbname",
    "options",
    "sslmode",
    "sslrootcert",
    "sslcert",
    "sslkey",
    "statement-cache-capacity",
];

impl Postgres {
    /// [`Postgres::from_url`] supersedes it. The released variant holds static text, so an error leaks its message.
    #[doc(hidden)]
    pub fn parse(url: &str, shard: &str) -> Result<Postgres, OpenError> {
        Postgres::from_url(url, shard).map_err(|error| match error {
            SettingsError::Url(text) => OpenError::Url(text.leak()),
            SettingsError::Shard(name) => OpenError::Shard(name),
        })
    }

    /// Options with which sqlx itself connects to the URL's first host. [`Postgres::connect`] supersedes them.
    #[doc(hidden)]
    pub fn options(&self, schema: Schema) -> PgConnectOptions {
        let config = &self.connector.config;
        let host = &config.hosts[0];
        let mut query = url::form_urlencoded::Serializer::new(String::new());
        query.append_pair("host", &host.name).append_pair("port", &host.port.to_string());
        query.extend_pairs(host.address.map(|address| ("hostaddr", address.to_string())));
        query.extend_pairs(PARAMETERS.iter().filter_map(|name| Some((name, config.parameters.get(name)?))));
        let options: PgConnectOptions = format!("postgres://?{}", query.finish()).parse().unwrap_or_default();
        let setup = self.setup(schema);
        options.disable_statement_logging().application_name(&setup.application_name).options(setup.settings)
    }
}
