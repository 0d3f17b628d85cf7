//! The reply to a `stats` command: lines of `STAT name value`, and then `END`.

use crate::client::excerpt;
use crate::reason;
use quorate_fetch::FetchError;
use std::collections::BTreeMap;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};

/// A real reply has about 2 KiB.
const REPLY_BYTES_MAX: u64 = 64 << 10;

/// The values of one reply, by name.
#[derive(Debug, Default)]
pub(super) struct Stats(BTreeMap<String, String>);

impl Stats {
    /// Reads one reply.
    pub(super) async fn read(reader: impl AsyncBufRead + Unpin) -> Result<Stats, FetchError> {
        let mut reader = reader.take(REPLY_BYTES_MAX);
        let mut stats = Stats::default();

        loop {
            let mut line = Vec::new();
            let outcome = reader.read_until(b'\n', &mut line).await;
            outcome.map_err(|error| FetchError::io("read the statistics", &error))?;
            if !line.ends_with(b"\n") {
                return Err(incomplete(reader.limit()));
            }

            let line = String::from_utf8_lossy(line.trim_ascii_end());
            if line == "END" {
                return Ok(stats);
            }

            let pair = line.strip_prefix("STAT ").ok_or_else(|| unexpected(&line))?;
            let (name, value) = pair.split_once(' ').unwrap_or((pair, ""));
            stats.0.insert(name.to_owned(), value.to_owned());
        }
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// A number, or a switch as 1 or 0.
    pub(super) fn number(&self, name: &str) -> Option<f64> {
        match self.text(name)? {
            "yes" => Some(1.0),
            "no" => Some(0.0),
            text => text.parse::<f64>().ok().filter(|number| number.is_finite()),
        }
    }
}

fn incomplete(bytes_left: u64) -> FetchError {
    if bytes_left == 0 {
        let message = format!("the statistics exceed {} KiB", REPLY_BYTES_MAX >> 10);
        return FetchError::new(reason::PROTOCOL, message);
    }
    FetchError::io("read the statistics", &std::io::ErrorKind::UnexpectedEof.into())
}

fn unexpected(line: &str) -> FetchError {
    let reason = match line {
        "ERROR Too many open connections" => reason::TOO_MANY_CONNECTIONS,
        "CLIENT_ERROR unauthenticated" => reason::AUTH,
        _ if line.starts_with("SERVER_ERROR") => reason::SERVER_ERROR,
        _ => reason::PROTOCOL,
    };
    FetchError::new(reason, format!("the server answered `stats` with `{}`", excerpt(line.as_bytes())))
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Stats {
        /// From pairs such as `a=1 b=2`.
        pub(in crate::memcached) fn of(pairs: &str) -> Stats {
            let pairs = pairs.split_whitespace().map(|pair| pair.split_once('=').unwrap());
            Stats(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
        }
    }

    #[tokio::test]
    async fn reads_one_reply_at_a_time() {
        let mut replies = &b"STAT evictions 3\r\nSTAT a NaN\r\nEND\r\nSTAT evictions on\r\nEND\r\n"[..];

        let first = Stats::read(&mut replies).await.unwrap();
        assert_eq!(first.number("evictions"), Some(3.0));
        assert_eq!(first.number("a"), None);

        let second = Stats::read(&mut replies).await.unwrap();
        assert_eq!(second.text("evictions"), Some("on"));
    }

    #[tokio::test]
    async fn names_the_reason_of_a_bad_reply() {
        let endless = "STAT a 1\r\n".repeat(10_000);
        for (reply, expect) in [
            ("ERROR Too many open connections\r\n", reason::TOO_MANY_CONNECTIONS),
            ("CLIENT_ERROR unauthenticated\r\n", reason::AUTH),
            ("SERVER_ERROR out of memory\r\n", reason::SERVER_ERROR),
            ("HTTP/1.1 400 Bad Request\r\n", reason::PROTOCOL),
            ("STAT pid 1\r\n", reason::CONNECTION_CLOSED),
            (endless.as_str(), reason::PROTOCOL),
        ] {
            assert_eq!(Stats::read(reply.as_bytes()).await.unwrap_err().reason, expect, "{reply:.40}");
        }
    }
}
