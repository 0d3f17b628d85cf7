//! Reads the `INFO` of a Redis or Valkey server, over a connection that stays open between calls.

use super::check::{Connection, OptionalCommands, RedisCheck};
use crate::client::ClientOptions;
use crate::reason;
use quorate_fetch::{Dialer, FetchError, Trace};

/// A client. It connects on its first call.
pub struct RedisClient {
    check: RedisCheck,
    idle: Option<Connection>,
    optional: OptionalCommands,
}

impl RedisClient {
    /// A client for the URL of a check.
    ///
    /// # Errors
    /// The URL is invalid.
    pub fn for_url(url: &str, options: &ClientOptions) -> Result<RedisClient, String> {
        Ok(RedisClient {
            check: RedisCheck::new(url, options)?,
            idle: None,
            optional: OptionalCommands::default(),
        })
    }

    /// Connects to a Unix socket instead of the URL, without TLS.
    #[must_use]
    pub fn with_socket(mut self, path: std::path::PathBuf) -> RedisClient {
        self.check.socket = Some(path);
        self
    }

    /// Runs a command on the connection of the last `info`. `None` if it fails, or was refused recently.
    pub async fn try_command(&mut self, command: &'static str) -> Option<Vec<String>> {
        let mut connection = self.idle.take()?;
        let reply = self.optional.run(&mut connection, command, &[]).await.ok()?;
        self.idle = Some(connection);
        reply
    }

    /// The optional commands that the server has recently refused.
    pub fn refused(&self) -> Vec<&'static str> {
        self.optional.refused().collect()
    }

    /// The text of `INFO ALL`, and in a cluster of `CLUSTER INFO`. If the call is cancelled, the connection closes.
    ///
    /// # Errors
    /// The server cannot be reached, or refuses the login or the command.
    pub async fn info(&mut self, trace: &mut Trace) -> Result<String, FetchError> {
        // The server may have closed an idle connection, so a failure is retried on a new one.
        if let Some(mut connection) = self.idle.take()
            && let Ok(text) = info(&mut connection, &mut self.optional).await
        {
            self.idle = Some(connection);
            return Ok(text);
        }
        let mut connection = self.check.connect(&Dialer::default(), trace).await?;
        let reply = info(&mut connection, &mut self.optional).await;
        let text = reply.inspect_err(|_| trace.server_error = connection.error.take())?;
        self.idle = Some(connection);
        Ok(text)
    }
}

async fn info(connection: &mut Connection, optional: &mut OptionalCommands) -> Result<String, FetchError> {
    let mut text = connection.text(&["INFO", "ALL"]).await?;
    if text.lines().any(|line| line == "cluster_enabled:1") {
        match optional.run(connection, "CLUSTER INFO", &[]).await {
            // A refusal must not cost the other metrics.
            Err(error) if error.reason == reason::NOT_READY => {}
            cluster => text.extend(cluster?.unwrap_or_default()),
        }
    }
    Ok(text)
}
