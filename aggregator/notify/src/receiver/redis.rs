//! The Redis receiver: publishes alerts on a channel, and exports the latest values as keys.

mod url;

pub use url::{RedisUrl, RedisUrlError};

use super::post::{secret_text, within};
use super::receiver_type::{Context, ReceiverType, Section, Server};
use super::record::records;
use super::{Cache, Class, Delivery, DeliveryError, Destination, Links, Notification, Outcome, Receipt};
use crate::egress::Egress;
use futures_util::future::BoxFuture;
use quorate_db::Timings;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Pipeline, RedisConnectionInfo, RedisError, RedisResult, pipe};
use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use zeroize::Zeroizing;

/// The section `[notify.receiver.NAME.redis]`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The server's host name or address.
    pub host: String,
    /// The server's port.
    pub port: u16,
    /// Whether to connect with TLS.
    pub tls: bool,
    /// The user name; empty for the default user.
    pub user: String,
    /// A file containing the password; empty for none.
    pub password_file: PathBuf,
    /// The channel on which alerts are published, one JSON message each.
    pub channel: String,
    /// Whether to export the latest values as `latest:{hostname}:{metric_type}` and `health:{hostname}`.
    pub keys: bool,
}

/// The section `[notify.receiver.NAME.redis_keys]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct KeysConfig {
    /// The number of the database that holds the keys.
    pub database: u16,
    /// Text in front of each key, such as `quorate:`.
    pub prefix: String,
}

/// Keys per pipeline.
const KEYS_AT_ONCE: usize = 1_000;

impl Default for Config {
    fn default() -> Config {
        Config {
            host: String::new(),
            port: 6379,
            tls: false,
            user: String::new(),
            password_file: PathBuf::new(),
            channel: "alerts".to_owned(),
            keys: true,
        }
    }
}

/// After an I/O error in this step, the page may have arrived.
const PUBLISH: &str = "PUBLISH";

static PUBLISH_TIMINGS: Timings = Timings::new();
static SET_TIMINGS: Timings = Timings::new();

/// The batches of commands that this process sent to Redis, by operation.
pub fn timings() -> [(&'static str, &'static Timings); 2] {
    [("publish", &PUBLISH_TIMINGS), ("set", &SET_TIMINGS)]
}

struct Redis {
    config: Config,
    /// From `REDIS_URL`. A password file takes precedence.
    password: Option<Zeroizing<String>>,
    keys: KeysConfig,
    links: Links,
    egress: Arc<Egress>,
}

pub(super) const TYPE: ReceiverType =
    ReceiverType { uses_http: false, is_unattended: true, ..ReceiverType::new("Redis") };

impl Section for Config {
    fn open(&self, context: &Context<'_>) -> super::Opened {
        let keys = context.receiver.redis_keys.clone().unwrap_or_default();
        open_with_links(self, &keys, context.links, context.egress)
    }

    fn server(&self) -> Option<(&'static str, Server<'_>)> {
        Some(("redis.host", Server::Host(&self.host)))
    }

    fn uses_tls_config(&self) -> bool {
        self.tls
    }

    fn is_internal(&self, egress: &Egress) -> bool {
        // Like `DATABASE_URL`, `REDIS_URL` comes from the host's administrator.
        RedisUrl::usable_by(self, egress).is_some()
    }
}

/// Creates the receiver from its config.
///
/// # Errors
///
/// Names the invalid field.
pub fn open(config: &Config, egress: &Arc<Egress>) -> super::Opened {
    open_with_links(config, &KeysConfig::default(), &Links::default(), egress)
}

/// As [`open`], with links to the web dashboard and a place for the keys.
fn open_with_links(config: &Config, keys: &KeysConfig, links: &Links, egress: &Arc<Egress>) -> super::Opened {
    for (field, value) in [("host", &config.host), ("channel", &config.channel)] {
        if value.is_empty() {
            return Err((field, "is missing".to_owned()));
        }
    }
    Ok(Arc::new(Redis {
        config: config.clone(),
        password: RedisUrl::usable_by(config, egress).and_then(|url| url.password_for(config)),
        keys: keys.clone(),
        links: links.clone(),
        egress: egress.clone(),
    }))
}

impl Destination for Redis {
    async fn send(&self, notification: Notification<'_>) -> Outcome {
        let Notification { page, limit, .. } = notification;
        // No MULTI: it needs its own ACL right, and the commands behind a refused MULTI still run. All messages go to
        // one channel, so an ACL permits all of them or none.
        let mut all = pipe();
        for record in records(page, &self.links) {
            all.publish(&self.config.channel, record.to_string()).ignore();
        }
        within(limit, async move {
            PUBLISH_TIMINGS.measure(self.ask(PUBLISH, &all)).await.map(|()| Receipt::default())
        })
        .await
        .map(Delivery::to_all)
    }

    fn cache(&self) -> Option<&dyn Cache> {
        self.config.keys.then_some(self)
    }
}

impl Cache for Redis {
    fn keep<'a>(
        &'a self,
        values: &'a [(String, String)],
        lasts: Duration,
    ) -> BoxFuture<'a, Result<(), DeliveryError>> {
        Box::pin(async move {
            for some in values.chunks(KEYS_AT_ONCE) {
                let mut all = pipe();
                for (key, text) in some {
                    all.set_ex(format!("{}{key}", self.keys.prefix), text, lasts.as_secs()).ignore();
                }
                SET_TIMINGS.measure(self.ask("SETEX", &all)).await?;
            }
            Ok(())
        })
    }
}

impl Redis {
    async fn ask(&self, step: &'static str, orders: &Pipeline) -> Result<(), DeliveryError> {
        let Config { host, port, tls, .. } = &self.config;
        let stream = self.egress.connect(host, *port).await?;
        if *tls {
            self.order(step, orders, self.egress.secure(host, stream).await?).await
        } else {
            self.order(step, orders, stream).await
        }
    }

    async fn order<S>(&self, step: &'static str, orders: &Pipeline, stream: S) -> Result<(), DeliveryError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        // Channels belong to no database, so a wrong number must not stop notifications.
        let db = if step == PUBLISH { 0 } else { self.keys.database.into() };
        let mut login = RedisConnectionInfo::default().set_db(db);
        if !self.config.user.is_empty() {
            login = login.set_username(&self.config.user);
        }

        if !self.config.password_file.as_os_str().is_empty() {
            login = login.set_password(secret_text(&self.egress, &self.config.password_file).await?.as_str());
        } else if let Some(password) = self.password.as_deref() {
            login = login.set_password(password);
        }

        // The library's default of 500 ms would override the receiver's timeout.
        let untimed = AsyncConnectionConfig::new().set_response_timeout(None);
        let connecting = MultiplexedConnection::new_with_config(&login, stream, untimed);
        let (mut server, connection) = self.step("login", connecting).await?;
        let done = self.step(step, orders.query_async::<()>(&mut server));
        let carried = async {
            connection.await;
            std::future::pending::<Infallible>().await
        };
        tokio::select! {
            done = done => done,
            never = carried => match never {},
        }
    }

    async fn step<T>(
        &self,
        name: &str,
        what: impl Future<Output = RedisResult<T>>,
    ) -> Result<T, DeliveryError> {
        let timeout = self.egress.timeout();
        let late =
            || io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {} s", timeout.as_secs()));
        let done = tokio::time::timeout(timeout, what).await.unwrap_or_else(|_| Err(late().into()));
        // A reply may echo a stored password.
        let is_quotable = self.egress.stored_secrets().is_none();
        done.map_err(|error| refused(&self.config.host, name, &error, is_quotable))
    }
}

fn refused(host: &str, step: &str, error: &RedisError, is_quotable: bool) -> DeliveryError {
    // Every error is retryable: an operator can fix a password or an ACL.
    let class = Class::Retry { after: None };

    // The first refusal in a pipeline or transaction is the cause of the others.
    let refusals = error.clone().into_server_errors().unwrap_or_default();
    let first = refusals.first().map(|(_, refusal)| refusal);
    let is_cluster = first.is_some_and(|refusal| RedisError::from(refusal.clone()).is_cluster_error());
    let fix = if is_cluster { "; a Redis Cluster needs `keys = false`" } else { "" };

    let cause = match first {
        Some(refusal) if is_quotable => {
            format!("{}: {}", refusal.code(), refusal.details().unwrap_or_default())
        }
        Some(refusal) if refusal.code().bytes().all(|byte| byte.is_ascii_uppercase()) => {
            refusal.code().to_owned()
        }
        None if is_quotable || error.is_io_error() => error.to_string(),
        _ => error.category().to_owned(),
    };
    let text = super::escape::line(&format!("`{host}` at {step}: {cause}"));
    let text = super::escape::cut(&text, 400) + fix;
    DeliveryError { class, may_have_arrived: error.is_io_error() && step == PUBLISH, text: text.into() }
}
