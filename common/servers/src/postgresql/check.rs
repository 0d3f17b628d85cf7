//! Checks a PostgreSQL server: with a user it logs in and runs `SELECT 1`, and without one it does what `pg_isready`
//! does.

use super::PORT;
use super::session::Login;
use crate::check::Check;
use crate::client::{ClientOptions, Endpoint};
use crate::reason;
use bytes::BytesMut;
use futures_util::future::BoxFuture;
use postgres_protocol::message::frontend;
use quorate_common::config::is_default;
use quorate_common::net::Stream;
use quorate_fetch::{Credential, Dialer, FetchError, POSTGRESQL_ALPN, TlsOptions, Trace};
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Parameters of libpq that do not affect a check.
const IGNORED_PARAMETERS: [&str; 2] = ["application_name", "connect_timeout"];

pub(crate) struct PostgresCheck {
    endpoint: Endpoint,
    /// `None` with `sslmode=disable`.
    tls: Option<TlsOptions>,
    is_tls_required: bool,
    username: Option<String>,
    password: Option<Credential>,
}

impl Check for PostgresCheck {
    fn run<'a>(
        &'a mut self,
        dialer: &'a Dialer,
        trace: &'a mut Trace,
    ) -> BoxFuture<'a, Result<(), FetchError>> {
        Box::pin(self.ask(dialer, trace))
    }
}

impl PostgresCheck {
    pub(crate) fn new(url: &str, options: &ClientOptions) -> Result<PostgresCheck, String> {
        let endpoint = Endpoint::parse(url, Some(PORT))?;
        let mut mode = if is_default(&options.tls) { "prefer" } else { "verify-full" }.to_owned();
        for (key, value) in endpoint.url.query_pairs() {
            if key == "sslmode" {
                mode = value.into_owned();
            } else if !IGNORED_PARAMETERS.contains(&&*key) {
                return Err(
                    "the only parameter is `sslmode`: use `username`, `password` and `tls` for others"
                        .to_owned(),
                );
            }
        }

        // As in libpq, these modes verify the certificate only if a CA is given.
        let has_ca = options.tls.ca.is_some() || options.tls.ca_file.is_some();
        let lenient = TlsOptions {
            insecure_skip_verify: options.tls.insecure_skip_verify || !has_ca,
            ..options.tls.clone()
        };
        let (tls, is_tls_required) = match mode.as_str() {
            "disable" => (None, false),
            "allow" | "prefer" => (Some(lenient), false),
            "require" => (Some(lenient), true),
            "verify-ca" | "verify-full" => (Some(options.tls.clone()), true),
            _ => {
                return Err("`sslmode` must be disable, prefer, require, verify-ca or verify-full".to_owned());
            }
        };

        Ok(PostgresCheck {
            tls,
            is_tls_required,
            username: endpoint.username(options),
            password: endpoint.password(options),
            endpoint,
        })
    }

    async fn ask(&mut self, dialer: &Dialer, trace: &mut Trace) -> Result<(), FetchError> {
        let login = self.login()?;
        let stream = self.connect(dialer, trace).await?;
        let Some(mut session) = login.open(stream, trace).await? else { return Ok(()) };
        let outcome = if login.has_credentials { session.query("SELECT 1").await?.map(drop) } else { Ok(()) };
        session.close().await;
        outcome
    }

    pub(crate) fn login(&self) -> Result<Login, FetchError> {
        let password = self.password.as_ref().map(Credential::read).transpose()?;
        Login::new(self.username.as_deref(), password, &self.endpoint.path())
    }

    pub(crate) async fn connect(
        &self,
        dialer: &Dialer,
        trace: &mut Trace,
    ) -> Result<Box<dyn Stream>, FetchError> {
        let Endpoint { host, port, .. } = &self.endpoint;
        let mut stream = dialer.connect(host, *port, trace).await?;
        let Some(tls) = &self.tls else { return Ok(Box::new(stream)) };

        if !self.request_tls(&mut stream).await? {
            return Ok(Box::new(stream));
        }

        // The first connection has already asked. Further ones only find out why a handshake was refused.
        let first = stream.local_addr().ok();
        let prepare = |mut stream: TcpStream| async move {
            if stream.local_addr().ok() != first {
                self.request_tls(&mut stream).await?;
            }
            Ok(stream)
        };
        Ok(Box::new(tls.handshake_after(prepare, stream, host, Some(POSTGRESQL_ALPN), trace).await?))
    }

    /// Returns whether the server agrees to TLS.
    async fn request_tls(&self, stream: &mut TcpStream) -> Result<bool, FetchError> {
        let mut request = BytesMut::new();
        let failed = |error: io::Error| FetchError::io("negotiate TLS", &error);
        frontend::ssl_request(&mut request);
        stream.write_all(&request).await.map_err(failed)?;

        match stream.read_u8().await.map_err(failed)? {
            b'S' => Ok(true),
            b'N' if self.is_tls_required => {
                Err(FetchError::new(reason::TLS, "the server does not offer TLS"))
            }
            b'N' => Ok(false),
            b'E' => Err(FetchError::new(
                reason::SERVER_ERROR,
                "the server could not start a session: see its log",
            )),
            _ => Err(super::transport::not_postgres()),
        }
    }
}
