//! A pool of PostgreSQL connections in which every wait has a deadline.
//!
//! sqlx's pool tests a returned connection without one, so a server that stops answering would hold every connection
//! until TCP gives up. Here a connection is closed after any error, timeout or cancellation.

use crate::connect::CONNECT_TIMEOUT;
use crate::error::Unavailable;
use crate::{Postgres, Schema};
use sqlx::{Connection, Executor, PgConnection};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

/// For a statement, and for the wait for a free connection.
pub(crate) const DEADLINE: Duration = Duration::from_secs(30);
/// The server cancels a statement shortly before [`DEADLINE`]. More memory keeps `NOT IN` hashed on large tables.
const SETTINGS: [(&str, &str); 2] = [("statement_timeout", "25s"), ("work_mem", "32MB")];
/// An idle connection that takes longer to answer is replaced.
const PING_TIMEOUT: Duration = Duration::from_secs(2);
/// How long callers wait for a connection once an attempt to connect has timed out.
const SILENT_WAIT: Duration = Duration::from_secs(1);

pub(crate) struct Sessions {
    pub(crate) postgres: Postgres,
    permits: Arc<Semaphore>,
    idle: Mutex<Vec<PgConnection>>,
}

/// The use of one connection. Dropping it rolls back an open transaction.
pub(crate) struct Session {
    pool: Arc<Sessions>,
    /// `None` during a statement, and after one that failed.
    connection: Option<PgConnection>,
    in_transaction: bool,
    permit: Option<OwnedSemaphorePermit>,
}

impl Sessions {
    pub(crate) fn new(postgres: &Postgres, connections: usize) -> Arc<Sessions> {
        Arc::new(Sessions {
            postgres: postgres.clone(),
            permits: Arc::new(Semaphore::new(connections)),
            idle: Mutex::default(),
        })
    }

    pub(crate) async fn acquire(self: &Arc<Self>) -> sqlx::Result<Session> {
        let checkout = async {
            let permit = self.permits.clone().acquire_owned().await.map_err(|_| sqlx::Error::PoolClosed)?;
            // Outlives a caller that gives up, so that a slow server is still connected to.
            tokio::spawn(self.clone().connect(permit)).await.map_err(|_| sqlx::Error::WorkerCrashed)?
        };

        let mut is_silent = self.postgres.is_silent.subscribe();
        let silence = async {
            loop {
                drop(is_silent.wait_for(|is_silent| *is_silent).await);
                sleep(SILENT_WAIT).await;
                if *is_silent.borrow() {
                    return;
                }
            }
        };

        tokio::select! {
            biased;
            session = checkout => session,
            () = silence => Err(self.unavailable("it does not answer")),
            () = sleep(DEADLINE) => Err(self.unavailable("all connections to it are busy")),
        }
    }

    async fn connect(self: Arc<Self>, permit: OwnedSemaphorePermit) -> sqlx::Result<Session> {
        let mut idle = self.idle().pop();
        if let Some(connection) = &mut idle
            && !is_writable(connection).await
        {
            // The others are probably as dead.
            self.idle().clear();
            idle = None;
        }

        let connection = match idle {
            Some(connection) => connection,
            None => self.open().await?,
        };
        self.set_silent(false);
        Ok(Session { pool: self, connection: Some(connection), in_transaction: false, permit: Some(permit) })
    }

    async fn open(&self) -> sqlx::Result<PgConnection> {
        let mut setup = self.postgres.setup(Schema::Shard);
        setup.settings.extend(SETTINGS.map(|(name, value)| (name, value.to_owned())));

        // For backups and history. The server refuses the writes.
        setup.may_be_read_only = true;
        let mut connecting = pin!(self.postgres.connector.connect(setup));
        let connected = match timeout(CONNECT_TIMEOUT, &mut connecting).await {
            Ok(connected) => connected,
            // A name server or `connect_timeout` can take longer than callers should wait.
            Err(_) => {
                self.set_silent(true);
                connecting.await
            }
        };

        connected.map_err(|error| {
            self.set_silent(error.is_timeout());
            match error.is_timeout() {
                true => self.unavailable(&format!("it does not answer: {error}")),
                false => self.unavailable(&error.to_string()),
            }
        })
    }

    fn set_silent(&self, is_silent: bool) {
        self.postgres.is_silent.send_if_modified(|was| std::mem::replace(was, is_silent) != is_silent);
    }

    /// Closes the idle connections, and refuses further use.
    pub(crate) async fn close(&self) {
        self.permits.close();
        let idle = std::mem::take(&mut *self.idle());
        for connection in idle {
            drop(timeout(PING_TIMEOUT, connection.close()).await);
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<PgConnection>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unavailable(&self, reason: &str) -> sqlx::Error {
        Unavailable::error(&self.postgres, reason.to_owned())
    }
}

/// Whether the server still answers and accepts writes. If it does not, another server may be the primary now.
async fn is_writable(connection: &mut PgConnection) -> bool {
    let is_read_only = sqlx::query_scalar::<_, bool>("SELECT current_setting('transaction_read_only')::bool");
    matches!(timeout(PING_TIMEOUT, is_read_only.fetch_one(connection)).await, Ok(Ok(false)))
}

impl Session {
    /// Takes the connection for one statement. Only a statement that succeeds puts it back.
    pub(crate) fn take(&mut self) -> sqlx::Result<PgConnection> {
        self.connection.take().ok_or_else(|| self.pool.unavailable("an earlier statement failed"))
    }

    pub(crate) fn put_back(&mut self, connection: PgConnection) {
        self.connection = Some(connection);
    }

    /// Awaits a statement until its deadline.
    pub(crate) async fn wait<T>(
        &mut self,
        statement: impl Future<Output = sqlx::Result<T>>,
    ) -> sqlx::Result<T> {
        match timeout(DEADLINE, statement).await {
            Ok(Err(error)) if Unavailable::is_cause(&error) => {
                Err(Unavailable::because(&self.pool.postgres, &error))
            }
            Ok(result) => result,
            Err(_) => Err(self.pool.unavailable("it did not answer a statement in time")),
        }
    }

    /// Runs statements that begin or end a transaction.
    pub(crate) async fn control(&mut self, sql: &'static str, in_transaction: bool) -> sqlx::Result<()> {
        let mut connection = self.take()?;
        self.wait(connection.execute(sql)).await?;
        self.in_transaction = in_transaction;
        self.put_back(connection);
        Ok(())
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let Some(connection) = self.connection.take() else { return };
        if !self.in_transaction {
            return self.pool.idle().push(connection);
        }

        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let pool = self.pool.clone();
        let permit = self.permit.take();
        let mut connection = connection;
        runtime.spawn(async move {
            if let Ok(Ok(_)) = timeout(PING_TIMEOUT, connection.execute("ROLLBACK")).await {
                pool.idle().push(connection);
            }
            drop(permit);
        });
    }
}
