//! A PostgreSQL session on tokio-postgres, with the reasons of its failures.

use super::transport::{Transport, not_postgres, too_large};
use crate::client::Rows;
use crate::reason;
use futures_util::{FutureExt, TryStreamExt};
use quorate_common::error::chain;
use quorate_common::net::Stream;
use quorate_fetch::{FetchError, SecretText, ServerError, Trace};
use std::pin::pin;
use tokio::io::AsyncWriteExt;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::{DbError, Severity};
use tokio_postgres::tls::NoTlsStream;
use tokio_postgres::{Client, Config, Connection, Error, NoTls, SimpleQueryMessage};

/// The limit on the result of one query.
const RESULT_BYTES_MAX: usize = 16 << 20;
/// The user and database that almost every server has, so that it has no missing one to log.
const DEFAULT_NAME: &str = "postgres";
/// The SQLSTATEs of a rejected login. PgBouncer sends 08P01 for an unknown user or database.
const REJECTIONS: [&str; 6] = ["28000", "28P01", "3D000", "42501", "55000", "08P01"];
/// The authentication methods Kerberos, GSSAPI and SSPI.
const UNSUPPORTED_METHODS: [u8; 3] = [2, 7, 9];

pub(crate) struct Login {
    config: Config,
    /// Whether a rejected login is a failure.
    pub has_credentials: bool,
}

/// It has no task, so dropping it closes the connection.
pub(crate) struct Session {
    client: Client,
    connection: Connection<Transport, NoTlsStream>,
    transport: Transport,
}

impl Login {
    pub(crate) fn new(
        username: Option<&str>,
        password: Option<SecretText>,
        database: &str,
    ) -> Result<Login, FetchError> {
        let has_credentials = username.is_some() || password.is_some();
        let username = username.unwrap_or(DEFAULT_NAME);
        let database = if database.is_empty() { DEFAULT_NAME } else { database };
        if username.contains('\0') || database.contains('\0') {
            return Err(FetchError::new(
                reason::CONFIG,
                "the user or database name contains a NUL character",
            ));
        }

        let mut config = Config::new();

        // The caller negotiates TLS, to time the handshake and record the certificates.
        config.user(username).dbname(database).application_name("quorate").ssl_mode(SslMode::Disable);
        if let Some(password) = password {
            config.password(password.expose());
        }

        Ok(Login { config, has_credentials })
    }

    pub(crate) fn with_database(mut self, database: &str) -> Login {
        self.config.dbname(database);
        self
    }

    /// Returns `None` if the server is up, but wants credentials that are not configured.
    pub(crate) async fn open(
        &self,
        stream: Box<dyn Stream>,
        trace: &mut Trace,
    ) -> Result<Option<Session>, FetchError> {
        let mut transport = Transport::new(stream);
        let error = match Box::pin(self.config.connect_raw(transport.clone(), NoTls)).await {
            Ok((client, connection)) => return Ok(Some(Session { client, connection, transport })),
            Err(error) => error,
        };
        trace.server_error = error.as_db_error().map(|it| ServerError::new(it.code().code(), it.message()));

        let challenge = if transport.failure().is_none() { transport.challenge() } else { None };
        let outcome = match (error.code(), challenge) {
            (Some(state), _) if !self.has_credentials && REJECTIONS.contains(&state.code()) => Ok(None),
            (None, Some(_)) if self.config.get_password().is_none() => Ok(None),
            (None, Some(method)) if UNSUPPORTED_METHODS.contains(&method) => Err(FetchError::new(
                reason::AUTH,
                "failed to log in: the server asks for GSSAPI or SSPI: check it without a password",
            )),
            (None, Some(_)) => {
                Err(FetchError::new(reason::AUTH, format!("failed to log in: {}", chain(&error))))
            }
            _ => Err(explain(&error, &transport)),
        };

        // The server logs a session that ends without TLS' `close_notify`.
        transport.shutdown().await.ok();
        outcome
    }
}

impl Session {
    /// The inner error is the server's refusal of the statements. The outer one ends the session.
    pub(crate) async fn query(&mut self, sql: &str) -> Result<Result<Rows, FetchError>, FetchError> {
        self.transport.allow(RESULT_BYTES_MAX);
        let mut rows = pin!(read_rows(&self.client, sql));
        let result = tokio::select! {
            biased;
            result = &mut rows => result,
            // The server's last message says more than the closed connection.
            ended = &mut self.connection => match rows.now_or_never() {
                Some(result) => result,
                None => Err(ended.err().ok_or_else(not_postgres)?),
            },
        };

        match result {
            Ok(rows) => rows.map(Ok).ok_or_else(|| too_large(RESULT_BYTES_MAX)),
            Err(error)
                if error.as_db_error().is_some_and(is_refusal) && self.transport.failure().is_none() =>
            {
                Ok(Err(explain(&error, &self.transport)))
            }
            Err(error) => Err(explain(&error, &self.transport)),
        }
    }

    /// The library keeps every parameter that a server reports, so a session must not receive without end.
    pub(crate) fn is_reusable(&self) -> bool {
        self.transport.total_bytes() < RESULT_BYTES_MAX
    }

    /// Sends the goodbye, without which the server logs the session.
    pub(crate) async fn close(self) {
        drop(self.client);
        self.connection.await.ok();
    }
}

/// Returns `None` if the rows are too large.
async fn read_rows(client: &Client, sql: &str) -> Result<Option<Rows>, Error> {
    let mut messages = pin!(client.simple_query_raw(sql).await?);
    let mut result = Rows::default();
    let mut bytes = 0;
    while let Some(message) = messages.try_next().await? {
        match message {
            SimpleQueryMessage::RowDescription(columns) => {
                result.columns = columns.iter().map(|column| column.name().to_owned()).collect();
            }
            SimpleQueryMessage::Row(row) => {
                let text = |at: usize| row.try_get(at).map(|text| text.unwrap_or_default().to_owned());
                let row = (0..row.len()).map(text).collect::<Result<Vec<String>, Error>>()?;
                bytes +=
                    size_of_val(&row) + row.iter().map(|text| size_of_val(text) + text.len()).sum::<usize>();
                result.rows.push(row);
            }
            _ => {}
        }
        if bytes > RESULT_BYTES_MAX {
            return Ok(None);
        }
    }
    Ok(Some(result))
}

/// Whether the session outlives the error. A pooler may send no untranslated severity; class 08 is the connection's.
fn is_refusal(error: &DbError) -> bool {
    !matches!(error.parsed_severity(), Some(Severity::Fatal | Severity::Panic))
        && error.severity() != "FATAL"
        && !error.code().code().starts_with("08")
}

fn explain(error: &Error, transport: &Transport) -> FetchError {
    let Some(error) = error.as_db_error() else { return transport.failure().unwrap_or_else(not_postgres) };
    let code = error.code().code();
    let reason = match code {
        "57P01" | "57P02" | "57P03" => reason::NOT_READY,
        "53300" => reason::TOO_MANY_CONNECTIONS,
        "28000" | "28P01" | "42501" => reason::AUTH,
        _ => reason::SERVER_ERROR,
    };
    FetchError::new(reason, format!("{} (SQLSTATE {code})", error.message()))
}

/// Evaluates what a server sends during a login, for the fuzzer; false if it is incomplete.
pub fn fuzz_login(password: &str, input: &[u8]) -> Result<bool, FetchError> {
    use futures_util::FutureExt;

    let login = Login::new(Some("app"), Some(password.into()), "")?;
    let stream = tokio::io::join(std::io::Cursor::new(input.to_vec()), tokio::io::sink());
    match login.open(Box::new(stream), &mut quorate_fetch::Trace::default()).now_or_never() {
        Some(Ok(_)) => Ok(true),
        Some(Err(failure)) if failure.reason != reason::CONNECTION_CLOSED => Err(failure),
        _ => Ok(false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;

    #[tokio::test]
    async fn a_starting_or_full_server_fails_even_without_credentials() {
        let error = |code: &str| [b"E\0\0\0\x16SFATAL\0C", code.as_bytes(), b"\0Mx\0\0"].concat();
        let endless = [&b"R\0\xff\0\0"[..], &vec![0; 2 << 20]].concat();
        for (username, reply, expect) in [
            (None, error("57P03"), Err(reason::NOT_READY)),
            (None, error("53300"), Err(reason::TOO_MANY_CONNECTIONS)),
            (None, error("28000"), Ok(false)),
            (Some("app"), error("28000"), Err(reason::AUTH)),
            (Some("app"), b"R\0\0\0\x08\0\0\0\x07".to_vec(), Ok(false)),
            (Some("app"), b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I".to_vec(), Ok(true)),
            (None, b"R\0\0\0\x08\0\0\0\0".to_vec(), Err(reason::CONNECTION_CLOSED)),
            (None, error("28000")[..9].to_vec(), Err(reason::CONNECTION_CLOSED)),
            (None, b"HTTP/1.1 400 Bad Request".to_vec(), Err(reason::PROTOCOL)),
            (None, endless, Err(reason::BODY_TOO_LARGE)),
        ] {
            let stream = tokio::io::join(std::io::Cursor::new(reply), tokio::io::sink());
            let mut trace = Trace::default();
            let opened = Login::new(username, None, "").unwrap().open(Box::new(stream), &mut trace).await;
            let is_full = trace.server_error == Some(ServerError::new("53300", "x"));
            assert_eq!(is_full, expect == Err(reason::TOO_MANY_CONNECTIONS));
            assert_eq!(opened.map(|session| session.is_some()).map_err(|failure| failure.reason), expect);
        }
    }

    async fn query(reply: &[(u8, &[u8])]) -> Result<Result<Rows, FetchError>, FetchError> {
        let (client, mut server) = tokio::io::duplex(4096);
        server.write_all(b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I").await.unwrap();
        let login = Login::new(Some("app"), None, "").unwrap();
        let mut session = login.open(Box::new(client), &mut Trace::default()).await.unwrap().unwrap();
        let mut query = pin!(session.query("SELECT 1"));
        assert!((&mut query).now_or_never().is_none());
        for (tag, body) in reply {
            server.write_all(&[&[*tag, 0, 0, 0, body.len() as u8 + 4], *body].concat()).await.unwrap();
        }
        query.await
    }

    #[tokio::test]
    async fn only_a_fatal_error_ends_the_session() {
        assert_eq!(
            query(&[(b'E', b"SERROR\0C42501\0Mx\0\0")]).await.unwrap().unwrap_err().reason,
            reason::AUTH
        );
        assert_eq!(query(&[(b'E', b"SFATAL\0C57P01\0Mx\0\0")]).await.unwrap_err().reason, reason::NOT_READY);
    }

    #[tokio::test]
    async fn a_login_in_fragments_asks_for_no_encoding() {
        let (client, mut server) = tokio::io::duplex(3);
        let server = tokio::spawn(async move {
            let mut startup = vec![0_u8; server.read_u32().await.unwrap() as usize - 4];
            server.read_exact(&mut startup).await.unwrap();
            assert_eq!(startup, b"\0\x03\0\0user\0app\0database\0postgres\0application_name\0quorate\0\0");
            server.write_all(b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I").await.unwrap();
        });
        let login = Login::new(Some("app"), None, "").unwrap();
        assert!(login.open(Box::new(client), &mut Trace::default()).await.unwrap().is_some());
        server.await.unwrap();
    }

    #[tokio::test]
    async fn invalid_utf8_is_replaced() {
        let column = [&b"\0\x01a\0"[..], &[0; 18]].concat();
        let reply = [
            (b'T', &column[..]),
            (b'D', b"\0\x01\0\0\0\x01\xe9"),
            (b'D', b"\0\x01\0\0\0\x01b"),
            (b'D', b"\0\x01\xff\xff\xff\xff"),
            (b'Z', b"I"),
        ];
        let rows = query(&reply).await.unwrap().unwrap();
        assert_eq!(rows.rows, [["\u{fffd}"], ["b"], [""]]);
    }
}
