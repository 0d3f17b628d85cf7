//! A connection for a switchover. Each command has a time limit, and each error names its server.

use super::check::Connection;
use super::server::{Fields, History, read_info};
use crate::adapter::access::Access;
use crate::adapter::switchover::within;
use quorate_fetch::{FetchError, Trace};
use std::time::Duration;

const COMMAND_TIME: Duration = Duration::from_secs(3);

/// It connects on its first command, and after one that has failed.
pub(super) struct Session {
    access: Access,
    idle: Option<Connection>,
}

impl Session {
    pub(super) fn new(access: Access) -> Session {
        Session { access, idle: None }
    }

    pub(super) async fn run(&mut self, words: &[&str]) -> Result<Vec<Vec<String>>, FetchError> {
        within(COMMAND_TIME, self.exchange(words)).await.map_err(|error| {
            let endpoint = &self.access.endpoint;
            let command = words.join(" ");
            let message =
                format!("{command} failed on {}:{}: {}", endpoint.host, endpoint.port, error.message);
            FetchError::new(error.reason, message)
        })
    }

    pub(super) async fn replication(&mut self) -> Result<Fields, FetchError> {
        Ok(Fields::of_lines(&self.run(&["INFO", "replication"]).await?.concat().concat()))
    }

    async fn exchange(&mut self, words: &[&str]) -> Result<Vec<Vec<String>>, FetchError> {
        let mut connection = match self.idle.take() {
            Some(connection) => connection,
            None => read_info(None, &History::default(), &self.access, &mut Trace::default()).await?.0,
        };
        let rows = connection.rows(words).await?;
        self.idle = Some(connection);
        Ok(rows)
    }
}
