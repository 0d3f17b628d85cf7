//! PostgreSQL's messages on a stream, until the session is passed to sqlx.

use super::error::Failure;
use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::message::backend::{DataRowBody, ErrorResponseBody, Message, PARAMETER_STATUS_TAG};
use postgres_protocol::message::frontend;
use quorate_common::net::Stream;
use quorate_common::terminal::text::clean;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Limits each message, because the library reserves whatever length it announces, and the reported settings.
const BYTES_MAX: usize = 64 << 10;

/// The client's end of a session.
pub(super) struct Backend {
    pub(super) stream: Box<dyn Stream>,
    /// Received and not yet parsed.
    pub(super) input: BytesMut,
    /// The server's `ParameterStatus` messages, which sqlx needs too.
    pub(super) statuses: Vec<u8>,
    /// The server's process. Until it is queried, what the login announced, which a pooler makes up.
    pub(super) pid: i32,
}

impl Backend {
    pub(super) fn new(stream: Box<dyn Stream>) -> Backend {
        Backend { stream, input: BytesMut::new(), statuses: Vec::new(), pid: 0 }
    }

    pub(super) async fn send(
        &mut self,
        write: impl FnOnce(&mut BytesMut) -> io::Result<()>,
    ) -> Result<(), Failure> {
        let mut output = BytesMut::new();
        write(&mut output).map_err(|error| Failure::Login {
            reason: error.to_string(),
            fix: "remove `%00` from the URL",
        })?;
        self.stream.write_all(&output).await.map_err(|error| Failure::io("log in", &error))?;
        self.stream.flush().await.map_err(|error| Failure::io("log in", &error))
    }

    /// The next message that is not merely informative. An error of the server is a failure.
    pub(super) async fn receive(&mut self) -> Result<Message, Failure> {
        loop {
            if let Some([tag, length @ ..]) = self.input.first_chunk::<5>().copied() {
                let length = u32::from_be_bytes(length) as usize;
                if length > BYTES_MAX || self.statuses.len() > BYTES_MAX {
                    return Err(Failure::Protocol);
                }
                if tag == PARAMETER_STATUS_TAG {
                    self.statuses.extend(self.input.get(..=length).unwrap_or_default());
                }
            }
            match Message::parse(&mut self.input).map_err(|_| Failure::Protocol)? {
                None => self.read().await.map_err(|error| Failure::io("log in", &error))?,
                Some(Message::ErrorResponse(error)) => return Err(refusal(&error)),
                Some(Message::BackendKeyData(key)) => self.pid = key.process_id(),
                Some(Message::ParameterStatus(_) | Message::NoticeResponse(_)) => {}
                Some(message) => return Ok(message),
            }
        }
    }

    /// Runs statements, and returns the last row as text.
    pub(super) async fn query<const COLUMNS: usize>(
        &mut self,
        sql: &str,
    ) -> Result<[String; COLUMNS], Failure> {
        self.send(|output| frontend::query(sql, output)).await?;
        let mut last = Vec::new();
        loop {
            match self.receive().await? {
                Message::DataRow(row) => last = columns(&row).map_err(|_| Failure::Protocol)?,
                Message::ReadyForQuery(_) => return last.try_into().map_err(|_| Failure::Protocol),
                _ => {}
            }
        }
    }

    /// Ends the session in a way that the server does not log as an error.
    pub(super) async fn close(mut self) {
        let mut output = BytesMut::new();
        frontend::terminate(&mut output);
        if self.stream.write_all(&output).await.is_ok() {
            self.stream.shutdown().await.ok();
        }
    }

    async fn read(&mut self) -> io::Result<()> {
        self.input.reserve(1024);
        match self.stream.read_buf(&mut self.input).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

fn columns(row: &DataRowBody) -> io::Result<Vec<String>> {
    let text = |range| String::from_utf8_lossy(row.buffer().get(range).unwrap_or_default()).into_owned();
    row.ranges().map(|range| Ok(text(range.unwrap_or(0..0)))).collect()
}

fn refusal(error: &ErrorResponseBody) -> Failure {
    let field = |kind: u8| {
        let found = error.fields().find(|field| Ok(field.type_() == kind)).ok().flatten();
        found.map(|field| clean(&String::from_utf8_lossy(field.value_bytes()))).unwrap_or_default()
    };
    Failure::Server { code: field(b'C'), message: field(b'M') }
}
