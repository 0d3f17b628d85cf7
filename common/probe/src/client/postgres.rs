//! Runs queries on a PostgreSQL server, over a connection that stays open between them.

use crate::check::CheckConfig;
use crate::protocol::Failure;
use crate::protocol::postgres::PostgresProbe;
use crate::protocol::postgres::session::{Login, Session};
use crate::report::reason;
use quorate_fetch::{Dialer, Trace, connect_unix};
use std::path::PathBuf;

/// A client. It connects on its first query.
pub struct PostgresClient {
    probe: PostgresProbe,
    socket: Option<PathBuf>,
    idle: Option<Session>,
}

/// The result of a query, as text.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Rows {
    /// The names of the columns.
    pub columns: Vec<String>,
    /// One value for each column. NULL is empty.
    pub rows: Vec<Vec<String>>,
}

impl PostgresClient {
    /// A client with the URL, credentials and TLS options of a check that has a user. With `socket`, it connects there.
    ///
    /// # Errors
    /// The URL is invalid.
    pub fn for_check(check: &CheckConfig, socket: Option<PathBuf>) -> Result<PostgresClient, String> {
        let probe = PostgresProbe::new(check.url.as_deref().unwrap_or_default(), check)?;
        Ok(PostgresClient { probe, socket, idle: None })
    }

    /// Runs statements of which one returns rows. The inner error is the server's refusal of them. If the call is
    /// cancelled, the connection closes.
    ///
    /// # Errors
    /// The server cannot be reached, or refuses the login.
    pub async fn query(&mut self, sql: &str, trace: &mut Trace) -> Result<Result<Rows, Failure>, Failure> {
        if let Some(session) = self.idle.take_if(|session| !session.is_reusable()) {
            session.close().await;
        }

        // The server may have closed an idle connection, so a failure is retried on a new one.
        if let Some(mut connection) = self.idle.take()
            && let Ok(result) = connection.query(sql).await
        {
            self.idle = Some(connection);
            return Ok(result);
        }

        let mut connection = self.connect(self.probe.login()?, trace).await?;
        let result = connection.query(sql).await?;
        self.idle = Some(connection);
        Ok(result)
    }

    /// Runs statements in another database, over a connection that it then closes.
    ///
    /// # Errors
    /// The server cannot be reached, or refuses the login or the statements.
    pub async fn query_in(&mut self, database: &str, sql: &str) -> Result<Rows, Failure> {
        let login = self.probe.login()?.with_database(database);
        let mut connection = self.connect(login, &mut Trace::default()).await?;
        let result = connection.query(sql).await?;
        connection.close().await;
        result
    }

    async fn connect(&mut self, login: Login, trace: &mut Trace) -> Result<Session, Failure> {
        let stream = match &self.socket {
            Some(path) => connect_unix(path).await?,
            None => self.probe.connect(&Dialer::default(), trace).await?,
        };
        let no_password =
            || Failure::new(reason::AUTH, "the server requires a password: set `password_file`");
        login.open(stream, trace).await?.ok_or_else(no_password)
    }
}
