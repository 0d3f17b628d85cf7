//! Checks that a port accepts a TCP or TLS connection, and optionally how it replies.

use super::{Failure, Run, compile, excerpt};
use crate::check::CheckConfig;
use crate::endpoint::Endpoint;
use crate::report::reason;
use quorate_common::net::Stream;
use quorate_fetch::{Phase, SecretText, TlsOptions};
use regex::bytes::Regex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// How much of a reply is searched.
const REPLY_BYTES_MAX: usize = 64 << 10;

pub(crate) struct TcpProbe {
    endpoint: Endpoint,
    tls: Option<TlsOptions>,
    send: Option<SecretText>,
    expect: Option<Regex>,
}

impl TcpProbe {
    pub(crate) fn new(url: &str, check: &CheckConfig) -> Result<TcpProbe, String> {
        let endpoint = Endpoint::parse(url, None)?;
        Ok(TcpProbe {
            tls: (endpoint.url.scheme() == "tls").then(|| check.tls.clone()),
            send: check.tcp.send.clone(),
            expect: check.tcp.expect.as_deref().map(|pattern| compile("tcp.expect", pattern)).transpose()?,
            endpoint,
        })
    }

    pub(crate) async fn run(&mut self, run: &mut Run<'_>) -> Result<(), Failure> {
        run.gauges.set("probe_failed_due_to_regex", 0.0);
        let mut stream = run.connect(&self.endpoint, self.tls.as_ref(), None).await?;
        if let Some(text) = &self.send {
            let sent = stream.write_all(text.expose().as_bytes()).await.and(stream.flush().await);
            sent.map_err(|error| Failure::io("send", &error))?;
        }

        if let Some(pattern) = &self.expect {
            self.read_until(pattern, &mut *stream, run).await?;
            run.gauges.set("probe_failed_due_to_regex", 0.0);
        }

        // Servers log a TLS connection that ends without `close_notify`.
        stream.shutdown().await.ok();
        Ok(())
    }

    async fn read_until(
        &self,
        pattern: &Regex,
        stream: &mut dyn Stream,
        run: &mut Run<'_>,
    ) -> Result<(), Failure> {
        let mut reply = Vec::with_capacity(1024);
        while reply.len() < REPLY_BYTES_MAX {
            match stream.read_buf(&mut reply).await {
                Ok(1..) if pattern.is_match(&reply) => return Ok(()),
                Ok(1..) => {}
                _ if !reply.is_empty() => break,
                Ok(0) => {
                    return Err(Failure::io("read the reply", &std::io::ErrorKind::UnexpectedEof.into()));
                }
                Err(error) => return Err(Failure::io("read the reply", &error)),
            }

            // A timeout from here on means a reply that does not match.
            run.gauges.set("probe_failed_due_to_regex", 1.0);
            run.trace.enter(Phase::Transfer);
            run.trace.body_bytes = reply.len() as u64;
        }

        run.gauges.set("probe_failed_due_to_regex", 1.0);

        // A server may echo what was sent, which may hold a password.
        let shown = if self.send.is_some() {
            format!("of {} bytes", reply.len())
        } else {
            format!("`{}`", excerpt(&reply))
        };
        Err(Failure::new(reason::BODY, format!("the reply {shown} does not match `{pattern}`")))
    }
}
