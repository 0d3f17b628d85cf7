//! Checks a MySQL or MariaDB server: with a user it logs in and runs `SELECT 1`, and without one it completes the
//! handshake.

use super::PORT;
use super::login::Login;
use crate::check::Check;
use crate::client::{ClientOptions, Endpoint, TLS_SUFFIX};
use futures_util::future::BoxFuture;
use quorate_fetch::{Credential, Dialer, FetchError, TlsOptions, Trace};

pub(crate) struct MysqlCheck {
    endpoint: Endpoint,
    tls: Option<TlsOptions>,
    username: Option<String>,
    password: Option<Credential>,
}

impl Check for MysqlCheck {
    fn run<'a>(
        &'a mut self,
        dialer: &'a Dialer,
        trace: &'a mut Trace,
    ) -> BoxFuture<'a, Result<(), FetchError>> {
        Box::pin(self.ask(dialer, trace))
    }
}

impl MysqlCheck {
    pub(crate) fn new(url: &str, options: &ClientOptions) -> Result<MysqlCheck, String> {
        let endpoint = Endpoint::parse(url, Some(PORT))?;
        if endpoint.url.query().is_some() {
            return Err("it takes no parameters: use mysql+tls://, `username`, `password` and `tls`".into());
        }
        let username = endpoint.username(options);
        let password = endpoint.password(options);
        if username.is_none() && (password.is_some() || !endpoint.path().is_empty()) {
            return Err("a password or a database needs a user: set `username`".into());
        }
        let tls = endpoint.url.scheme().ends_with(TLS_SUFFIX).then(|| options.tls.clone());
        Ok(MysqlCheck { endpoint, tls, username, password })
    }

    pub(crate) fn login(&self) -> Result<Login, FetchError> {
        Ok(Login {
            host: self.endpoint.host.clone(),
            port: self.endpoint.port,
            tls: self.tls.clone(),
            username: self.username.clone(),
            password: self.password.as_ref().map(Credential::read).transpose()?.unwrap_or_default(),
        })
    }

    async fn ask(&mut self, dialer: &Dialer, trace: &mut Trace) -> Result<(), FetchError> {
        let login = self.login()?;
        let Some(mut connection) = login.connect(dialer, trace).await? else { return Ok(()) };
        let database = self.endpoint.path();
        if !database.is_empty() {
            connection.select_database(&database).await?;
        }
        connection.query("SELECT 1").await.map(drop)
    }
}
