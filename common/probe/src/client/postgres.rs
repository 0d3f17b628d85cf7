//! Runs queries on a PostgreSQL server, over a connection that stays open between them.

use crate::check::Check;
use crate::protocol::Failure;
use crate::protocol::postgres::session::{Session, next_message, not_postgres};
use crate::protocol::postgres::{PostgresProbe, transfer};
use crate::report::reason;
use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;
use quorate_common::net::Stream;
use quorate_fetch::{Dialer, Trace, connect_unix};
use std::path::PathBuf;

/// The limit on the result of one query.
const RESULT_BYTES_MAX: usize = 16 << 20;

/// A client. It connects on its first query.
pub struct PostgresClient {
    probe: PostgresProbe,
    socket: Option<PathBuf>,
    idle: Option<Connection>,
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

struct Connection {
    stream: Box<dyn Stream>,
    session: Session,
    input: BytesMut,
}

impl PostgresClient {
    /// A client with the URL, credentials and TLS options of a check that has a user. With `socket`, it connects there.
    ///
    /// # Errors
    /// The URL is invalid.
    pub fn new(check: &Check, socket: Option<PathBuf>) -> Result<PostgresClient, String> {
        let probe = PostgresProbe::new(check.url.as_deref().unwrap_or_default(), check)?;
        Ok(PostgresClient { probe, socket, idle: None })
    }

    /// Runs statements of which one returns rows. The inner error is the server's refusal of them. If the call is
    /// cancelled, the connection closes.
    ///
    /// # Errors
    /// The server cannot be reached, or refuses the login.
    pub async fn query(&mut self, sql: &str, trace: &mut Trace) -> Result<Result<Rows, Failure>, Failure> {
        // The server may have closed an idle connection, so a failure is retried on a new one.
        if let Some(mut connection) = self.idle.take()
            && let Ok(result) = connection.query(sql).await
        {
            self.idle = Some(connection);
            return Ok(result);
        }
        let mut connection = self.connect(trace).await?;
        let result = connection.query(sql).await?;
        self.idle = Some(connection);
        Ok(result)
    }

    async fn connect(&mut self, trace: &mut Trace) -> Result<Connection, Failure> {
        let session = self.probe.session()?;
        let stream = match &self.socket {
            Some(path) => connect_unix(path).await?,
            None => self.probe.connect(&Dialer::default(), trace).await?,
        };
        let mut connection = Connection { stream, session, input: BytesMut::new() };
        loop {
            let message = connection.receive().await?;
            if matches!(message, Message::ReadyForQuery(_)) {
                return Ok(connection);
            }
            if connection.session.handle(message)? {
                return Err(Failure::new(
                    reason::AUTH,
                    "the server requires a password: set `password_file`",
                ));
            }
        }
    }
}

impl Connection {
    async fn query(&mut self, sql: &str) -> Result<Result<Rows, Failure>, Failure> {
        frontend::query(sql, &mut self.session.output)
            .map_err(|error| Failure::io("send the query", &error))?;
        let (mut result, mut refusal, mut bytes) = (Rows::default(), None, 0);
        while bytes <= RESULT_BYTES_MAX {
            match self.receive().await? {
                Message::RowDescription(body) => {
                    let names = body.fields().map(|field| Ok(field.name().to_owned())).collect();
                    result.columns = names.map_err(|_| not_postgres())?;
                }
                Message::DataRow(body) => {
                    let text = |range: Option<std::ops::Range<usize>>| {
                        let value = range.and_then(|range| body.buffer().get(range));
                        Ok(String::from_utf8_lossy(value.unwrap_or_default()).into_owned())
                    };
                    let row: Vec<String> = body.ranges().map(text).collect().map_err(|_| not_postgres())?;
                    bytes += body.buffer().len() + size_of_val(&row[..]) + size_of_val(&row);
                    result.rows.push(row);
                }
                Message::ErrorResponse(error) => refusal = self.session.evaluate_error(&error).err(),
                Message::ReadyForQuery(_) => return Ok(refusal.map_or(Ok(result), Err)),
                _ => {}
            }
        }
        Err(Failure::new(
            reason::BODY_TOO_LARGE,
            format!("a result is larger than {} MiB", RESULT_BYTES_MAX >> 20),
        ))
    }

    async fn receive(&mut self) -> Result<Message, Failure> {
        loop {
            if let Some(message) = next_message(&mut self.input)? {
                return Ok(message);
            }
            self.input.reserve(4096);
            transfer(&mut self.stream, &mut self.session.output, &mut self.input).await?;
        }
    }
}
