//! Reads the `INFO` of a Redis or Valkey server, over a connection that stays open between calls.

use crate::check::Check;
use crate::protocol::Failure;
use crate::protocol::redis::{Connection, RedisProbe};
use crate::report::reason;
use quorate_fetch::{Dialer, Trace};
use tokio::io::AsyncReadExt;

const INFO_BYTES_MAX: usize = 16 << 20;

/// A client. It connects on its first call.
pub struct RedisClient {
    probe: RedisProbe,
    idle: Option<Connection>,
}

impl RedisClient {
    /// A client with the URL, credentials and TLS options of a check.
    ///
    /// # Errors
    /// The URL is invalid.
    pub fn new(check: &Check) -> Result<RedisClient, String> {
        Ok(RedisClient {
            probe: RedisProbe::new(check.url.as_deref().unwrap_or_default(), check)?,
            idle: None,
        })
    }

    /// The text of `INFO ALL`. If the call is cancelled, the connection closes.
    ///
    /// # Errors
    /// The server cannot be reached, or refuses the login or the command.
    pub async fn info(&mut self, trace: &mut Trace) -> Result<String, Failure> {
        // The server may have closed an idle connection, so a failure is retried on a new one.
        if let Some(mut connection) = self.idle.take()
            && let Ok(text) = info(&mut connection).await
        {
            self.idle = Some(connection);
            return Ok(text);
        }
        let mut connection = self.probe.connect(&Dialer::default(), trace).await?;
        let text = info(&mut connection).await?;
        self.idle = Some(connection);
        Ok(text)
    }
}

async fn info(connection: &mut Connection) -> Result<String, Failure> {
    let line = connection.ask(&["INFO", "ALL"]).await?;
    let length =
        line.strip_prefix(b"$").and_then(|rest| str::from_utf8(rest).ok()?.trim_end().parse::<usize>().ok());
    let Some(length) = length.filter(|length| *length <= INFO_BYTES_MAX) else {
        connection.verify(&line, "")?;
        return Err(Failure::new(reason::PROTOCOL, "the reply is not from a Redis server"));
    };
    let mut text = vec![0; length + b"\r\n".len()];
    connection.stream.read_exact(&mut text).await.map_err(|error| Failure::io("read the reply", &error))?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}
