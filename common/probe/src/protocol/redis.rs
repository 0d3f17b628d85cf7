//! Checks that a Redis or Valkey server answers `PING`, after `AUTH` if there is a password.

use super::{Failure, Run, excerpt};
use crate::check::Check;
use crate::endpoint::Endpoint;
use crate::report::reason;
use quorate_common::net::Stream;
use quorate_fetch::{Credential, Dialer, SecretText, TlsOptions, Trace};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

const LINE_BYTES_MAX: usize = 4096;

pub(crate) struct RedisProbe {
    endpoint: Endpoint,
    tls: Option<TlsOptions>,
    username: Option<String>,
    password: Option<Credential>,
}

pub(crate) struct Connection {
    pub stream: BufReader<Box<dyn Stream>>,
    password: SecretText,
}

impl RedisProbe {
    pub(crate) fn new(url: &str, check: &Check) -> Result<RedisProbe, String> {
        let endpoint = Endpoint::parse(url, Some(6379))?;
        Ok(RedisProbe {
            tls: (endpoint.url.scheme() == "rediss").then(|| check.tls.clone()),
            username: endpoint.username(check),
            password: endpoint.password(check),
            endpoint,
        })
    }

    pub(crate) async fn run(&mut self, run: &mut Run<'_>) -> Result<(), Failure> {
        let mut connection = self.connect(run.dialer, &mut run.trace).await?;
        let line = connection.ask(&["PING"]).await?;
        connection.verify(&line, "+PONG")?;
        connection.stream.shutdown().await.ok();
        Ok(())
    }

    /// Connects and logs in.
    pub(crate) async fn connect(&self, dialer: &Dialer, trace: &mut Trace) -> Result<Connection, Failure> {
        let password = self.password.as_ref().map(Credential::read).transpose()?.unwrap_or_default();
        let stream = self.endpoint.connect(dialer, self.tls.as_ref(), None, trace).await?;
        let stream = BufReader::with_capacity(LINE_BYTES_MAX, stream);
        let mut connection = Connection { stream, password: password.clone() };
        if self.username.is_some() || self.password.is_some() {
            let words = [Some("AUTH"), self.username.as_deref(), Some(password.expose())];
            let line = connection.ask(&words.into_iter().flatten().collect::<Vec<_>>()).await?;
            connection.verify(&line, "+OK")?;
        }
        Ok(connection)
    }
}

impl Connection {
    /// Sends a command, and returns the first line of its reply.
    pub(crate) async fn ask(&mut self, words: &[&str]) -> Result<Vec<u8>, Failure> {
        let stream = &mut self.stream;
        // A server that is full sends its error and closes, so a reply may exist even if the write fails.
        let sent = stream.write_all(command(words).as_bytes()).await.and(stream.flush().await);
        let mut line = Vec::new();
        let read = stream.take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut line).await;
        if line.is_empty() {
            let error = read.and(sent).err().unwrap_or_else(|| std::io::ErrorKind::UnexpectedEof.into());
            return Err(Failure::io("read the reply", &error));
        }
        Ok(line)
    }

    pub(crate) fn verify(&self, line: &[u8], expected: &str) -> Result<(), Failure> {
        verify_reply(line, expected, self.password.expose())
    }
}

/// Evaluates the first line of a reply.
pub(crate) fn verify_reply(line: &[u8], expected: &str, password: &str) -> Result<(), Failure> {
    let line = String::from_utf8_lossy(line);
    let line = line.trim_end();
    if line == expected {
        return Ok(());
    }
    let Some(error) = line.strip_prefix('-') else {
        let shown =
            if password.is_empty() { format!(": `{}`", excerpt(line.as_bytes())) } else { String::new() };
        return Err(Failure::new(reason::PROTOCOL, format!("the reply is not from a Redis server{shown}")));
    };
    let reason = match error.split(' ').next().unwrap_or_default() {
        "NOAUTH" => return Err(Failure::new(reason::AUTH, "the server requires a password: set `password`")),
        "LOADING" | "MASTERDOWN" | "CLUSTERDOWN" | "BUSY" | "TRYAGAIN" => reason::NOT_READY,
        "WRONGPASS" | "NOPERM" | "DENIED" => reason::AUTH,
        _ if error.contains("max number of clients") => reason::TOO_MANY_CONNECTIONS,
        _ if error.contains("AUTH") || error.contains("password") => reason::AUTH,
        _ => reason::SERVER_ERROR,
    };
    // A server without the AUTH command quotes its arguments.
    let error = error.split(", with args").next().unwrap_or_default();
    let error = if password.is_empty() { error.to_owned() } else { error.replace(password, "xxxxx") };
    Err(Failure::new(reason, format!("the server answered: {error}")))
}

fn command(words: &[&str]) -> String {
    let strings: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    format!("*{}\r\n{strings}", words.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_have_a_reason_and_never_quote_the_password() {
        for (line, expect) in [
            ("-LOADING Redis is loading the dataset in memory\r\n", reason::NOT_READY),
            ("-MASTERDOWN Link with MASTER is down\r\n", reason::NOT_READY),
            ("-ERR max number of clients reached\r\n", reason::TOO_MANY_CONNECTIONS),
            ("-ERR unknown command 'AUTH', with args beginning with: 'hunter'\r\n", reason::AUTH),
            ("-MISCONF cannot save hunter2\r\n", reason::SERVER_ERROR),
            ("hunter2\r\n", reason::PROTOCOL),
        ] {
            let failure = verify_reply(line.as_bytes(), "+PONG", "hunter2").unwrap_err();
            assert_eq!((failure.reason, failure.message.contains("hunter")), (expect, false), "{line}");
        }
    }
}
