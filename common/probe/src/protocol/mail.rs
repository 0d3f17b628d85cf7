//! Checks an SMTP, IMAP or POP3 server: its greeting, TLS from the start or by STARTTLS, and a command after that. It
//! never logs in or sends mail.

use super::{Failure, Run, excerpt};
use crate::check::CheckConfig;
use crate::endpoint::Endpoint;
use crate::report::reason;
use quorate_common::config::is_default;
use quorate_common::net::Stream;
use quorate_fetch::{TlsOptions, Trace};
use std::io;
use std::net::IpAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const REPLY_BYTES_MAX: usize = 16 << 10;
/// Servers log a client that leaves before their last reply, but a missing one is no failure.
const GOODBYE_WITHIN: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Smtp,
    Imap,
    Pop3,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Security {
    Plain,
    StartTls,
    Tls,
}

pub(crate) struct MailProbe {
    endpoint: Endpoint,
    dialect: Dialect,
    security: Security,
    tls: TlsOptions,
}

impl MailProbe {
    pub(crate) fn new(url: &str, check: &CheckConfig) -> Result<MailProbe, String> {
        let (dialect, port, mut security) = match &*url.split(':').next().unwrap_or_default().to_lowercase() {
            "smtp" => (Dialect::Smtp, 25, Security::StartTls),
            "smtps" => (Dialect::Smtp, 465, Security::Tls),
            "imap" => (Dialect::Imap, 143, Security::StartTls),
            "imaps" => (Dialect::Imap, 993, Security::Tls),
            "pop3" => (Dialect::Pop3, 110, Security::StartTls),
            _ => (Dialect::Pop3, 995, Security::Tls),
        };
        let endpoint = Endpoint::parse(url, Some(port))?;
        if endpoint.url.authority().contains('@') || !endpoint.path().is_empty() {
            return Err("a mail check does not log in: remove the user, password and path".to_owned());
        }

        match (endpoint.url.query(), security) {
            (None, _) | (Some("starttls=true"), Security::StartTls) => {}
            (Some("starttls=false"), Security::StartTls) => security = Security::Plain,
            _ => return Err("the only parameter is `starttls=false`, for smtp, imap and pop3".to_owned()),
        }

        let has_tls_options =
            !is_default(&check.tls) || check.cert_validity_min.is_some() || check.cert_name.is_some();
        if has_tls_options && check.all_urls().all(|url| url.ends_with("?starttls=false")) {
            return Err(
                "`cert_name`, `tls` and `cert_validity_min` do not apply with `starttls=false`".to_owned()
            );
        }

        Ok(MailProbe { endpoint, dialect, security, tls: check.tls.clone() })
    }

    pub(crate) async fn run(&mut self, run: &mut Run<'_>) -> Result<(), Failure> {
        let Endpoint { host, port, .. } = &self.endpoint;
        let stream = run.dialer.connect(host, *port, &mut run.trace).await?;

        // Mail servers may refuse a name that does not resolve, but must accept an address.
        let ehlo = match stream.local_addr().map_err(|error| Failure::io("connect", &error))?.ip() {
            IpAddr::V4(ip) => format!("EHLO [{ip}]"),
            IpAddr::V6(ip) => format!("EHLO [IPv6:{ip}]"),
        };
        let mut stream = self.secure(stream, &ehlo, &mut run.trace).await?;
        if self.security != Security::StartTls {
            self.dialect.ask(&mut stream, "").await?;
        }

        let (command, goodbye) = match self.dialect {
            Dialect::Smtp => (Some(&*ehlo), "QUIT"),
            Dialect::Imap => (Some("CAPABILITY"), "LOGOUT"),
            // No other command works on every server before a login.
            Dialect::Pop3 => (None, "QUIT"),
        };
        if let Some(command) = command {
            self.dialect.ask(&mut stream, command).await?;
        }

        drop(tokio::time::timeout(GOODBYE_WITHIN, self.dialect.ask(&mut stream, goodbye)).await);
        stream.shutdown().await.ok();
        Ok(())
    }

    async fn secure(
        &self,
        stream: TcpStream,
        ehlo: &str,
        trace: &mut Trace,
    ) -> Result<Box<dyn Stream>, Failure> {
        if self.security == Security::Plain {
            return Ok(Box::new(stream));
        }
        let prepare = |mut stream: TcpStream| async move {
            if self.security == Security::StartTls {
                self.dialect.start_tls(&mut stream, ehlo).await?;
            }
            Ok(stream)
        };
        Ok(Box::new(self.tls.handshake_after(prepare, stream, &self.endpoint.host, None, trace).await?))
    }
}

impl Dialect {
    /// The verdict on the reply to `command`, which is empty for the greeting; `None` if the reply is incomplete.
    pub(crate) fn verdict(self, reply: &[u8], command: &str) -> Option<Result<(), Failure>> {
        let lines = reply.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"));
        for line in lines.map(<[u8]>::trim_ascii_end) {
            let upper = line.to_ascii_uppercase();
            let words: Vec<&[u8]> = upper.splitn(3, |byte| *byte == b' ').collect();
            let reason = match (self, line, &words[..]) {
                (Dialect::Smtp, [b'2'..=b'5', b'0'..=b'9', b'0'..=b'9', b'-', ..], _) => continue,
                (Dialect::Smtp, _, [[b'2', b'0'..=b'9', b'0'..=b'9'], ..]) => return Some(Ok(())),
                (Dialect::Smtp, _, [[b'4', b'0'..=b'9', b'0'..=b'9'], ..]) => reason::NOT_READY,
                (Dialect::Smtp, _, [[b'5', b'0'..=b'9', b'0'..=b'9'], ..]) => reason::SERVER_ERROR,
                (Dialect::Imap, _, [b"*", b"BYE", ..]) if command != "LOGOUT" => reason::NOT_READY,
                (Dialect::Imap, _, [b"*", ..]) if !command.is_empty() => continue,
                (Dialect::Imap, _, [b"*" | b"A", b"OK" | b"PREAUTH", ..]) => return Some(Ok(())),
                (Dialect::Imap, _, [b"*" | b"A", b"NO" | b"BAD", ..]) => reason::SERVER_ERROR,
                (Dialect::Pop3, [b'+', b'O', b'K', ..], _) => return Some(Ok(())),
                (Dialect::Pop3, _, [b"-ERR", ..]) => reason::SERVER_ERROR,
                _ => return Some(Err(self.foreign(line))),
            };

            let step = command.split(' ').next().filter(|verb| !verb.is_empty()).unwrap_or("the connection");
            return Some(Err(Failure::new(
                reason,
                format!("the server answered {step} with `{}`", excerpt(line)),
            )));
        }

        (reply.len() > REPLY_BYTES_MAX).then(|| Err(self.foreign(reply)))
    }

    /// Leads a new connection to the point where the TLS handshake starts.
    async fn start_tls(self, stream: &mut TcpStream, ehlo: &str) -> Result<(), Failure> {
        self.ask(stream, "").await?;
        if self == Dialect::Smtp {
            let extensions = self.ask(stream, ehlo).await?;
            let mut names = extensions.split(|byte| *byte == b'\n').filter_map(|line| line.get(4..));
            if !names.any(|name| name.trim_ascii().eq_ignore_ascii_case(b"STARTTLS")) {
                let fix = "enable it, or add `?starttls=false` to the URL";
                return Err(Failure::new(reason::TLS, format!("the server does not offer STARTTLS: {fix}")));
            }
        }

        match self.ask(stream, if self == Dialect::Pop3 { "STLS" } else { "STARTTLS" }).await {
            Err(failure) if [reason::NOT_READY, reason::SERVER_ERROR].contains(&failure.reason) => {
                Err(Failure { reason: reason::TLS, ..failure })
            }
            outcome => outcome.map(drop),
        }
    }

    /// Sends a command unless it is empty, and returns the positive reply.
    async fn ask(self, stream: &mut impl Stream, command: &str) -> Result<Vec<u8>, Failure> {
        let failed = |error: io::Error| Failure::io("read the reply", &error);
        if !command.is_empty() {
            let line = format!("{}{command}\r\n", if self == Dialect::Imap { "a " } else { "" });
            stream.write_all(line.as_bytes()).await.and(stream.flush().await).map_err(failed)?;
        }
        let mut reply = Vec::with_capacity(1024);
        while stream.read_buf(&mut reply).await.map_err(failed)? > 0 {
            if let Some(verdict) = self.verdict(&reply, command) {
                return verdict.map(|()| reply);
            }
        }
        Err(failed(io::ErrorKind::UnexpectedEof.into()))
    }

    fn foreign(self, reply: &[u8]) -> Failure {
        let name = format!("{self:?}").to_uppercase();
        Failure::new(reason::PROTOCOL, format!("the reply is not {name}: `{}`", excerpt(reply)))
    }
}
