//! The email receiver. Sends plain text, so that alert content cannot inject disguised links or images.
//!
//! ```text
//!   connect ─► greeting ─► STARTTLS ─► AUTH ─► MAIL ─► RCPT ─► DATA ─► the mail
//! ```
//!
//! The connection goes to the address that egress checked, and the certificate must be valid for the host. There is no
//! fallback to plaintext. Each step has its own timeout, and the reply to the mail decides the outcome.

pub(super) mod message;
mod stream;

use super::post::{secret_text, within};
use super::receiver_type::{Context, ReceiverType, Section, Server};
use super::template::{Limit, Markup, TEXT_BYTES_MAX, TemplateSupport};
use super::{
    Class, Code, Delivery, DeliveryError, Destination, Links, NO_RECIPIENT, Notification, Outcome, Reason,
    Receipt, checked_timeout,
};
use crate::egress::Egress;
use lettre::Address;
use lettre::message::{Mailbox, Mailboxes};
use lettre::transport::smtp::Error;
use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, AsyncTokioStream};
use lettre::transport::smtp::commands::{Data, Mail, Rcpt, Starttls};
use lettre::transport::smtp::extension::{ClientId, Extension};
use quorate_common::error::chain;
use quorate_common::quantity::Period;
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use stream::Secured;
use tokio::net::TcpStream;

/// The section `[notify.receiver.NAME.smtp]`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The SMTP server's host name or address.
    pub host: String,
    /// The server's port.
    pub port: u16,
    /// `starttls`: upgrade to TLS after the greeting, or fail; `tls`: implicit TLS, usually on port 465; `none`:
    /// plaintext, without authentication.
    pub security: Security,
    /// The user name; empty for no authentication.
    pub user: String,
    /// A file containing the password.
    pub password_file: PathBuf,
    /// A file containing an OAuth 2.0 access token, to log in with XOAUTH2 instead of a password. Another program must
    /// renew it.
    pub token_file: PathBuf,
    /// The sender, such as `Quorate <quorate@example.org>`.
    pub from: String,
    /// The recipients.
    pub to: Vec<String>,
    /// The name sent in EHLO. Empty means this host's name if it is fully qualified, otherwise its IP address.
    pub hello: String,
    /// How long the server may take to accept the message after `DATA`: `1s` to `10m`. A retry after this timeout can
    /// produce a duplicate.
    pub data_timeout: Period,
}

/// How a connection is secured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Security {
    /// Upgrade to TLS after the greeting.
    #[default]
    StartTls,
    /// Implicit TLS.
    Tls,
    /// Plaintext.
    None,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            host: String::new(),
            port: 587,
            security: Security::StartTls,
            user: String::new(),
            password_file: PathBuf::new(),
            token_file: PathBuf::new(),
            from: String::new(),
            to: Vec::new(),
            hello: String::new(),
            data_timeout: Period::from_secs(120),
        }
    }
}

const GREETING: &str = "the greeting";
const STARTTLS: &str = "STARTTLS";
/// Without a reply to this step, the mail may have arrived.
const MAIL: &str = "the mail";
const CREDENTIALS_REJECTED: u16 = 535;
/// The default for the greeting and each command: some servers delay their replies on purpose.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the connection stays open for the reply to QUIT.
const QUIT_TIMEOUT: Duration = Duration::from_secs(2);

struct Smtp {
    config: Config,
    from: Mailbox,
    to: Vec<Mailbox>,
    links: Links,
    egress: Arc<Egress>,
}

pub(super) const TYPE: ReceiverType = ReceiverType {
    uses_http: false,
    timeout: Some(COMMAND_TIMEOUT),
    templates: TemplateSupport::Text {
        title: (Markup::Plain, Limit::Chars(900)),
        text: (Markup::Plain, Limit::Bytes(TEXT_BYTES_MAX)),
    },
    ..ReceiverType::new("SMTP")
};

impl Section for Config {
    fn open(&self, context: &Context<'_>) -> super::Opened {
        open_with_links(self, context.links, context.egress)
    }

    fn server(&self) -> Option<(&'static str, Server<'_>)> {
        Some(("smtp.host", Server::Host(&self.host)))
    }

    fn uses_tls_config(&self) -> bool {
        self.security != Security::None
    }

    fn validate_stored(&self, has_secrets: bool) -> Result<(), &'static str> {
        let has_user = !self.user.is_empty();
        if has_user == has_secrets {
            Ok(())
        } else {
            Err("`user` must be set together with `password` or `token`")
        }
    }
}

/// Creates the receiver from its config.
///
/// # Errors
///
/// Names the invalid field.
pub fn open(config: &Config, link: &str, egress: &Arc<Egress>) -> super::Opened {
    open_with_links(config, &Links::custom(link), egress)
}

/// As [`open`], with links to the web dashboard.
fn open_with_links(config: &Config, links: &Links, egress: &Arc<Egress>) -> super::Opened {
    if config.host.is_empty() {
        return Err(("host", "is missing".to_owned()));
    }
    if config.to.is_empty() {
        return Err(("to", "is empty, expected at least one address".to_owned()));
    }
    if !config.user.is_empty() && config.security == Security::None {
        return Err(("user", "needs `security` to be `starttls` or `tls`".to_owned()));
    }

    let has_password = !config.password_file.as_os_str().is_empty();
    let has_token = !config.token_file.as_os_str().is_empty();
    if has_token && (config.user.is_empty() || has_password) {
        return Err(("token_file", "needs `user`, and cannot be combined with `password_file`".to_owned()));
    }

    let is_literal =
        config.hello.starts_with('[') && config.hello.bytes().all(|byte| byte.is_ascii_graphic());
    if !config.hello.is_empty() && !is_domain(&config.hello) && !is_literal {
        return Err((
            "hello",
            format!("is {:?}, expected a host name such as `monitor.example.org`", config.hello),
        ));
    }

    checked_timeout(config.data_timeout).map_err(|wrong| ("data_timeout", wrong))?;
    let from = <[Mailbox; 1]>::try_from(mailboxes("from", &config.from)?);
    let [from] = from.map_err(|_| ("from", "has several addresses, expected one".to_owned()))?;
    let to = config.to.iter().map(|text| mailboxes("to", text)).collect::<Result<Vec<_>, _>>()?.concat();
    Ok(Arc::new(Smtp { config: config.clone(), from, to, links: links.clone(), egress: egress.clone() }))
}

/// Parses comma-separated mailboxes. Names may be in any script; addresses must be ASCII, since SMTPUTF8 is not used.
fn mailboxes(field: &'static str, text: &str) -> Result<Vec<Mailbox>, (&'static str, String)> {
    let all: Vec<Mailbox> = text.trim().parse::<Mailboxes>().map(Vec::from).unwrap_or_default();
    let is_ascii = all.iter().all(|mailbox| mailbox.email.to_string().is_ascii());
    if all.is_empty() || !is_ascii || text.contains(char::is_control) {
        let text = super::escape::line(text);
        return Err((field, format!("is `{text}`, expected an address such as `ops@example.org`")));
    }
    Ok(all)
}

impl Destination for Smtp {
    const SELECTS_RECIPIENTS: bool = true;

    async fn send(&self, notification: Notification<'_>) -> Outcome {
        let Notification { page, texts, only, limit, .. } = notification;
        within(limit, async move {
            let all = self.to.iter().map(|to| &to.email);
            let to: Vec<&Address> = all.filter(|to| only.is_none_or(|only| to.to_string() == only)).collect();
            if to.is_empty() {
                return Err(DeliveryError::permanent(NO_RECIPIENT));
            }
            let mail = message::write(page, texts, &self.from, &self.to, &self.links)
                .map_err(|error| DeliveryError::permanent(format!("failed to build the email: {error}")))?;
            let mut server = self.connect().await?;
            let rejected = self.hand_over(&mut server, &to, &mail.formatted()).await;
            // The outcome is decided, so it must not wait for QUIT.
            tokio::spawn(async move { tokio::time::timeout(QUIT_TIMEOUT, server.quit()).await.ok() });
            Ok(Delivery { receipt: Receipt::default(), rejected: rejected? })
        })
        .await
    }
}

impl Smtp {
    async fn connect(&self) -> Result<AsyncSmtpConnection, DeliveryError> {
        let Config { host, port, security, hello, .. } = &self.config;
        let tcp = self.egress.connect(host, *port).await?;
        let local = tcp.local_addr().map_or(Ipv4Addr::LOCALHOST.into(), |local| local.ip());
        let own = client_id(hello, &rustix::system::uname().nodename().to_string_lossy(), local);
        let (step, stream): (_, Box<dyn AsyncTokioStream>) = match security {
            Security::None => (GREETING, Box::new(tcp)),
            Security::Tls => (GREETING, Box::new(Secured::implicit(self.egress.secure(host, tcp).await?))),
            Security::StartTls => (STARTTLS, Box::new(self.start_tls(tcp, &own).await?)),
        };
        let mut server = self.step(step, AsyncSmtpConnection::connect_with_transport(stream, &own)).await?;
        if !self.config.user.is_empty() {
            self.log_in(&mut server).await?;
        }
        Ok(server)
    }

    async fn log_in(&self, server: &mut AsyncSmtpConnection) -> Result<(), DeliveryError> {
        let Config { host, user, password_file, token_file, .. } = &self.config;
        let has_token = !token_file.as_os_str().is_empty();
        let (file, mechanisms): (_, &[Mechanism]) = if has_token {
            (token_file, &[Mechanism::Xoauth2])
        } else {
            (password_file, &[Mechanism::Plain, Mechanism::Login])
        };
        let credentials = Credentials::new(user.clone(), secret_text(&self.egress, file).await?.to_string());

        let Err(mut error) = self.step("AUTH", server.auth(mechanisms, &credentials)).await else {
            return Ok(());
        };
        let code = error.text.status();

        // A token expires if its renewal is late, and the next attempt reads the file again.
        if has_token && code == Some(CREDENTIALS_REJECTED) {
            error.class = Class::Retry { after: None };
        }
        // The reply may echo a stored password.
        if self.egress.stored_secrets().is_some() {
            let reply = code.map_or_else(|| "no valid reply".to_owned(), |code| code.to_string());
            error.text = Reason::new(code, format!("`{host}` at AUTH: {reply}"));
        }
        Err(error)
    }

    /// Upgrades a connection. lettre's own upgrade cannot use the TLS options of egress, so lettre gets a duplicate of
    /// the socket for the plaintext part. Any plaintext that it read ahead is dropped with it.
    async fn start_tls(&self, tcp: TcpStream, own: &ClientId) -> Result<Secured, DeliveryError> {
        let host = &self.config.host;
        let fail = |cause: String| DeliveryError::retry(format!("`{host}` at {STARTTLS}: {cause}"));
        let socket = tcp.as_fd().try_clone_to_owned().map_err(|error| fail(error.to_string()))?;
        let mut plain =
            self.step(GREETING, AsyncSmtpConnection::connect_with_transport(Box::new(tcp), own)).await?;
        if !plain.server_info().supports_feature(Extension::StartTls) {
            return Err(fail("the server does not offer it: check `port` and `security`".to_owned()));
        }
        self.step(STARTTLS, plain.command(Starttls)).await?;
        drop(plain);
        let tcp = TcpStream::from_std(socket.into()).map_err(|error| fail(error.to_string()))?;
        self.egress.secure(host, tcp).await.map(Secured::upgraded).map_err(|error| fail(chain(&error)))
    }

    /// Sends the mail to the recipients that the server accepts, and returns those that it rejected.
    async fn hand_over(
        &self,
        server: &mut AsyncSmtpConnection,
        recipients: &[&Address],
        mail: &[u8],
    ) -> Result<Vec<(String, DeliveryError)>, DeliveryError> {
        self.step("MAIL", server.command(Mail::new(Some(self.from.email.clone()), vec![]))).await?;
        let mut rejected = Vec::new();
        for &to in recipients {
            match self.step("RCPT", server.command(Rcpt::new(to.clone(), vec![]))).await {
                Ok(_) => {}
                // Without a reply code the connection is broken, or later replies would be out of step.
                Err(refused) if refused.text.code == Code::Silence => return Err(refused),
                Err(refused) => rejected.push((to.to_string(), refused)),
            }
        }

        // If none was accepted, one temporary rejection is enough to retry.
        let mildest = rejected.iter().min_by_key(|(_, refused)| refused.class == Class::Permanent);
        if rejected.len() == recipients.len()
            && let Some((_, refused)) = mildest
        {
            return Err(refused.clone());
        }

        self.step("DATA", server.command(Data)).await?;
        self.step(MAIL, server.message(mail)).await?;
        Ok(rejected)
    }

    async fn step<T>(
        &self,
        name: &str,
        what: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, DeliveryError> {
        let host = &self.config.host;
        let timeout = if name == MAIL { self.config.data_timeout.duration() } else { self.egress.timeout() };
        match tokio::time::timeout(timeout, what).await {
            Ok(done) => done.map_err(|error| refused(host, name, &error)),
            Err(_) => Err(DeliveryError {
                may_have_arrived: name == MAIL,
                ..DeliveryError::retry(format!(
                    "`{host}` at {name}: no answer within {} s",
                    timeout.as_secs()
                ))
            }),
        }
    }
}

/// The name for EHLO. Servers may reject an unqualified host name, so the address takes its place.
fn client_id(configured: &str, hostname: &str, local: IpAddr) -> ClientId {
    match local {
        _ if !configured.is_empty() => ClientId::Domain(configured.to_owned()),
        _ if is_domain(hostname) && hostname.contains('.') => ClientId::Domain(hostname.to_owned()),
        IpAddr::V4(address) => ClientId::Ipv4(address),
        IpAddr::V6(address) => ClientId::Ipv6(address),
    }
}

fn is_domain(name: &str) -> bool {
    let is_label =
        |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    name.split('.').all(is_label)
}

/// Classifies an SMTP error as permanent or retryable.
fn refused(host: &str, step: &str, error: &Error) -> DeliveryError {
    let class = if error.is_permanent() { Class::Permanent } else { Class::Retry { after: None } };
    let text = super::escape::cut(&super::escape::line(&format!("`{host}` at {step}: {error}")), 400);
    let status = error.status().map(u16::from);
    let may_have_arrived = step == MAIL && status.is_none();
    DeliveryError { class, may_have_arrived, text: Reason::new(status, text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ehlo_names_the_client_host() {
        for (configured, hostname, local, expect) in [
            ("relay.example.org", "a.example.org", "127.0.0.1", "relay.example.org"),
            ("", "a.example.org", "127.0.0.1", "a.example.org"),
            ("", "a", "127.0.0.1", "[127.0.0.1]"),
            ("", "a b.example.org", "::1", "[IPv6:::1]"),
        ] {
            assert_eq!(client_id(configured, hostname, local.parse().unwrap()).to_string(), expect);
        }
    }
}
