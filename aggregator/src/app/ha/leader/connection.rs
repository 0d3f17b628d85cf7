//! The connection for lease statements. Each has a timeout, and any failure replaces the connection.

use futures_util::future::BoxFuture;
use quorate_common::error::chain;
use quorate_db::election::Timing;
use quorate_db::{LeaseClient, OpenError, Postgres};

/// Connects on demand.
pub(super) struct LeaseConnection {
    pub(super) postgres: Postgres,
    pub(super) timing: Timing,
    client: Option<LeaseClient>,
}

impl LeaseConnection {
    pub(super) fn new(postgres: Postgres, timing: Timing) -> LeaseConnection {
        LeaseConnection { postgres, timing, client: None }
    }

    /// Whether the next statement reuses a connection, whose failure says little about the database.
    pub(super) fn is_open(&self) -> bool {
        self.client.is_some()
    }

    /// Runs one statement.
    pub(super) async fn run<T>(
        &mut self,
        statement: impl for<'a> FnOnce(&'a mut LeaseClient) -> BoxFuture<'a, sqlx::Result<T>>,
    ) -> Result<T, String> {
        let timeout = self.timing.timeout();
        let attempt = async {
            let mut client = match self.client.take() {
                Some(client) => client,
                None => {
                    let mut client = LeaseClient::connect(&self.postgres).await?;
                    client.limit_statements(timeout).await?;
                    client
                }
            };
            let result = statement(&mut client).await?;
            self.client = Some(client);
            Ok::<T, OpenError>(result)
        };

        let error = match tokio::time::timeout(timeout, attempt).await {
            Ok(Ok(result)) => return Ok(result),
            Ok(Err(error)) => chain(&error),
            Err(_) => format!("no answer from PostgreSQL within {timeout:?}"),
        };
        Err(self.postgres.explain(error))
    }
}
