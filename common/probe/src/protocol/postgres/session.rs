//! The client's side of a PostgreSQL session, without I/O.
//!
//! ```text
//!   startup ─► authentication ─► ready ─► SELECT 1 ─► ready ─► terminate
//!                 └ a password is asked for and there is none: the server is up, and logs nothing
//! ```

use crate::protocol::Failure;
use crate::report::reason;
use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::backend::{ErrorResponseBody, Message};
use postgres_protocol::message::frontend;
use quorate_fetch::SecretText;
use std::io;

/// The library reserves whatever length a message announces.
const MESSAGE_BYTES_MAX: u32 = 64 << 10;
/// The user and database that almost every server has, so that it has no missing one to log.
const DEFAULT_NAME: &str = "postgres";

pub(crate) struct Session {
    /// What to send next.
    pub output: BytesMut,
    username: String,
    password: Option<SecretText>,
    /// Whether a rejected login is a failure.
    has_credentials: bool,
    scram: Option<ScramSha256>,
    has_queried: bool,
}

impl Session {
    pub(crate) fn new(
        username: Option<&str>,
        password: Option<SecretText>,
        database: &str,
    ) -> Result<Session, Failure> {
        let has_credentials = username.is_some() || password.is_some();
        let (username, mut output) = (username.unwrap_or(DEFAULT_NAME), BytesMut::new());
        let database = if database.is_empty() { DEFAULT_NAME } else { database };
        let parameters = [("user", username), ("database", database), ("application_name", "quorate")];
        frontend::startup_message(parameters, &mut output).map_err(|_| {
            Failure::new(reason::CONFIG, "the user or database name contains a NUL character")
        })?;
        Ok(Session {
            output,
            username: username.to_owned(),
            password,
            has_credentials,
            scram: None,
            has_queried: false,
        })
    }

    /// Takes the complete messages from `input`, and returns whether the check has passed.
    pub(crate) fn receive(&mut self, input: &mut BytesMut) -> Result<bool, Failure> {
        while let Some(message) = next_message(input)? {
            if self.handle(message)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the check has passed. Before the server is ready, that means that it wants a password.
    pub(crate) fn handle(&mut self, message: Message) -> Result<bool, Failure> {
        match message {
            Message::ErrorResponse(error) => self.evaluate_error(&error).map(|()| true),
            message => self
                .answer(message)
                .map_err(|error| Failure::new(reason::AUTH, format!("failed to log in: {error}"))),
        }
    }

    fn answer(&mut self, message: Message) -> io::Result<bool> {
        let password = self.password.as_ref().map(|password| password.expose().as_bytes());
        let out = &mut self.output;
        match (message, password) {
            (Message::AuthenticationCleartextPassword, Some(password)) => {
                frontend::password_message(password, out)?
            }
            (Message::AuthenticationMd5Password(body), Some(password)) => {
                frontend::password_message(
                    md5_hash(self.username.as_bytes(), password, body.salt()).as_bytes(),
                    out,
                )?;
            }
            (Message::AuthenticationSasl(body), Some(password)) => {
                if !body.mechanisms().any(|name| Ok(name == SCRAM_SHA_256))? {
                    return Err(io::Error::other("the server does not offer SCRAM-SHA-256"));
                }
                let scram = self.scram.insert(ScramSha256::new(password, ChannelBinding::unsupported()));
                frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out)?;
            }
            (Message::AuthenticationSaslContinue(body), _) => {
                let scram = self.scram.as_mut().ok_or(io::ErrorKind::InvalidData)?;
                scram.update(body.data())?;
                frontend::sasl_response(scram.message(), out)?;
            }
            (Message::AuthenticationSaslFinal(body), _) => {
                self.scram.take().ok_or(io::ErrorKind::InvalidData)?.finish(body.data())?;
            }
            (message, None) if asks_for_credentials(&message) => return Ok(true),
            (message, Some(_)) if asks_for_credentials(&message) => {
                return Err(io::Error::other(
                    "the server asks for GSSAPI or SSPI: check it without a password",
                ));
            }
            (Message::ReadyForQuery(_), _) if self.has_queried || !self.has_credentials => {
                frontend::terminate(out);
                return Ok(true);
            }
            (Message::ReadyForQuery(_), _) => {
                self.has_queried = true;
                frontend::query("SELECT 1", out)?;
            }
            _ => {}
        }
        Ok(false)
    }

    /// Without credentials, a server that only rejects the login is up.
    pub(crate) fn evaluate_error(&self, error: &ErrorResponseBody) -> Result<(), Failure> {
        let field = |kind: u8| {
            let found = error.fields().find(|field| Ok(field.type_() == kind)).ok().flatten();
            found.map(|field| String::from_utf8_lossy(field.value_bytes()).into_owned()).unwrap_or_default()
        };
        let (code, text) = (field(b'C'), field(b'M'));
        let reason = match code.as_str() {
            "57P01" | "57P02" | "57P03" => reason::NOT_READY,
            "53300" => reason::TOO_MANY_CONNECTIONS,
            // 08P01 is PgBouncer's code for an unknown user or database.
            "28000" | "28P01" | "3D000" | "42501" | "55000" | "08P01" if !self.has_credentials => {
                return Ok(());
            }
            "28000" | "28P01" | "42501" => reason::AUTH,
            _ => reason::SERVER_ERROR,
        };
        Err(Failure::new(reason, format!("{text} (SQLSTATE {code})")))
    }
}

/// Takes the next message from `input`, if it is complete.
pub(crate) fn next_message(input: &mut BytesMut) -> Result<Option<Message>, Failure> {
    match input.first_chunk::<5>() {
        Some([_, length @ ..]) if u32::from_be_bytes(*length) > MESSAGE_BYTES_MAX => Err(not_postgres()),
        _ => Message::parse(input).map_err(|_| not_postgres()),
    }
}

pub(crate) fn not_postgres() -> Failure {
    Failure::new(reason::PROTOCOL, "the reply is not from a PostgreSQL server")
}

fn asks_for_credentials(message: &Message) -> bool {
    matches!(
        message,
        Message::AuthenticationCleartextPassword
            | Message::AuthenticationMd5Password(_)
            | Message::AuthenticationSasl(_)
            | Message::AuthenticationGss
            | Message::AuthenticationSspi
            | Message::AuthenticationKerberosV5
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn receive(username: Option<&str>, bytes: &[u8]) -> Result<bool, &'static str> {
        Session::new(username, None, "").unwrap().receive(&mut bytes.into()).map_err(|failure| failure.reason)
    }

    #[test]
    fn a_starting_or_full_server_fails_even_without_credentials() {
        let error = |code: &str| [b"E\0\0\0\x0fC", code.as_bytes(), b"\0Mx\0\0"].concat();
        assert_eq!(receive(None, &error("57P03")), Err(reason::NOT_READY));
        assert_eq!(receive(None, &error("53300")), Err(reason::TOO_MANY_CONNECTIONS));
        assert_eq!(receive(None, &error("28000")), Ok(true));
        assert_eq!(receive(Some("app"), &error("28000")), Err(reason::AUTH));
        assert_eq!(receive(None, &error("28000")[..9]), Ok(false));
        assert_eq!(receive(None, b"HTTP/1.1 400 Bad Request"), Err(reason::PROTOCOL));
    }
}
