//! Passes a session to sqlx, which can only open a socket of its own, and ends the statements that sqlx abandons.
//!
//! ```text
//!   sqlx ◄── Unix socket ──► relay task ◄── TCP, TLS or Unix socket ──► PostgreSQL
//! ```
//!
//! The socket has a random name in Linux's abstract namespace, so it needs no writable directory. It accepts one
//! connection, only from this process, and is then closed.

use super::backend::Backend;
use super::error::Failure;
use super::{Connector, IDENTIFY, Primary, login};
use crate::replication::WAITS_FOR_STANDBY;
use sqlx::{ConnectOptions, PgConnection};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

const AUTHENTICATION_OK: &[u8] = b"R\0\0\0\x08\0\0\0\0";
/// `ReadyForQuery`, without the last byte, which is the state of the transaction.
const READY: &[u8] = b"Z\0\0\0\x05";
const TERMINATE: &[u8] = b"X\0\0\0\x04";
const CHUNK_BYTES: usize = 16 << 10;
/// How long an abandoned statement may take to finish by itself.
const GRACE: Duration = Duration::from_millis(250);

/// Connects sqlx to `backend`. The session ends when the connection is dropped, or another server is the primary.
pub(super) async fn start(
    connector: Arc<Connector>,
    backend: Backend,
    primary: Primary,
) -> sqlx::Result<PgConnection> {
    let mut random = [0; 16];
    aws_lc_rs::rand::fill(&mut random).map_err(|_| io::Error::other("no random numbers"))?;

    let directory = format!("\0quorate-{:032x}", u128::from_le_bytes(random));
    let options = connector.config.driver.clone().socket(&directory);
    let listener = UnixListener::bind(format!("{directory}/.s.PGSQL.{}", options.get_port()))?;
    let greeting = [AUTHENTICATION_OK, &backend.statuses, READY, b"I", &backend.input].concat();
    let serve = async {
        let mut driver = accept_own(&listener).await?;
        let startup_bytes = u64::from(driver.read_u32().await?).saturating_sub(4);
        tokio::io::copy(&mut (&mut driver).take(startup_bytes), &mut tokio::io::sink()).await?;
        driver.write_all(&greeting).await?;
        Ok::<_, sqlx::Error>(driver)
    };
    let (connection, driver) = tokio::try_join!(options.connect(), serve)?;
    tokio::spawn(Relay { connector, backend, primary }.run(driver));
    Ok(connection)
}

/// An abstract socket has no permissions, so the kernel's record of the peer decides.
async fn accept_own(listener: &UnixListener) -> io::Result<UnixStream> {
    loop {
        let (stream, _) = listener.accept().await?;
        if stream.peer_cred().is_ok_and(|peer| peer.pid() == Some(std::process::id().cast_signed())) {
            return Ok(stream);
        }
    }
}

struct Relay {
    connector: Arc<Connector>,
    backend: Backend,
    primary: Primary,
}

impl Relay {
    async fn run(mut self, driver: UnixStream) {
        let limit = self.connector.config.timeout;
        if self.copy(driver).await && timeout(GRACE, drain(&mut self.backend.stream)).await.is_err() {
            // If the server is unreachable, the statement's caller has reported that.
            if let Ok(Err(failure)) = timeout(limit, Box::pin(self.terminate())).await
                && let Some(refusal) = failure.refusal()
            {
                let pid = self.backend.pid;
                tracing::warn!(
                    class = "failure",
                    pid,
                    "failed to end an abandoned statement in PostgreSQL: {refusal}"
                );
            }
        }

        timeout(limit, self.backend.stream.shutdown()).await.ok();
    }

    /// Copies until the session ends. Returns whether a statement is still running.
    async fn copy(&mut self, mut driver: UnixStream) -> bool {
        let (from_driver, to_driver) = driver.split();
        let (from_server, to_server) = tokio::io::split(&mut self.backend.stream);
        let is_busy = AtomicBool::new(false);
        let mut primary = self.connector.primary.subscribe();
        let started = &self.primary.started;
        let replaced = async {
            primary
                .wait_for(|primary| primary.as_ref().is_some_and(|it| it.started != *started))
                .await
                .is_ok()
        };

        tokio::select! {
            _ = forward(from_driver, to_server, &is_busy, |chunk| !chunk.ends_with(TERMINATE)) => {}
            _ = forward(from_server, to_driver, &is_busy, |chunk| !ends_ready(chunk)) => {}
            _ = replaced => {}
        }

        is_busy.load(Ordering::Relaxed)
    }

    /// A commit that waits for a synchronous standby ignores both `statement_timeout` and a closed connection, and would
    /// keep its server process. Not by a cancel request: PgBouncer 1.18 can crash if its sender disconnects early.
    async fn terminate(&mut self) -> Result<(), Failure> {
        let _turn = self.connector.cleanup.lock().await;
        let mut session =
            login::connect(&self.connector.config, &self.primary.endpoint, "quorate cleanup").await?;
        let [_, _, own_pid, started] = session.query(IDENTIFY).await?;

        // The number can belong to another process by now.
        if started == self.primary.started && own_pid != self.backend.pid.to_string() {
            let sql = format!(
                "SELECT bool_or({WAITS_FOR_STANDBY}), bool_or(pg_terminate_backend(pid)) FROM pg_stat_activity \
                 WHERE pid = {} AND usename = current_user AND state = 'active'",
                self.backend.pid
            );
            let [was_stalled, _] = session.query(&sql).await?;
            if was_stalled == "t" {
                self.connector.record_stall();
            }
        }

        session.close().await;
        Ok(())
    }
}

/// Copies one direction, and records after which chunks the server has work to do.
async fn forward(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    is_busy: &AtomicBool,
    leaves_busy: fn(&[u8]) -> bool,
) -> io::Result<()> {
    let mut chunk = Vec::with_capacity(CHUNK_BYTES);
    while from.read_buf(&mut chunk).await? > 0 {
        is_busy.store(leaves_busy(&chunk), Ordering::Relaxed);
        to.write_all(&chunk).await?;
        to.flush().await?;
        chunk.clear();
    }
    Ok(())
}

/// Reads until the server is ready or gone.
async fn drain(server: &mut (impl AsyncRead + Unpin)) {
    let mut chunk = Vec::with_capacity(CHUNK_BYTES);
    while server.read_buf(&mut chunk).await.is_ok_and(|count| count > 0) && !ends_ready(&chunk) {
        chunk.clear();
    }
}

fn ends_ready(bytes: &[u8]) -> bool {
    bytes.split_last().is_some_and(|(_, rest)| rest.ends_with(READY))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[ignore = "needs PostgreSQL"]
    async fn another_process_is_not_accepted() {
        let name = format!("quorate-test-{}", std::process::id());
        let path = format!("\0{name}/.s.PGSQL.5432");
        let listener = UnixListener::bind(&path).unwrap();
        let mut psql = tokio::process::Command::new("psql");
        psql.args(["-Xw", "-p5432", "-h", &format!("@{name}")]).env("LC_ALL", "C").kill_on_drop(true);
        let refused = tokio::select! {
            _ = accept_own(&listener) => panic!("accepted psql"),
            output = psql.output() => String::from_utf8(output.unwrap().stderr).unwrap(),
        };
        assert!(refused.contains("server closed the connection unexpectedly"), "{refused}");
        tokio::try_join!(accept_own(&listener), UnixStream::connect(&path)).unwrap();
    }
}
