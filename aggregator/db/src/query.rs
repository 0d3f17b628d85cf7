//! Statements that run on either backend. The methods are named as in sqlx.
//!
//! Parameters are `$1`, `$2`, …, or `?` in a statement that is built with [`Query::push`]. A statement has at most
//! 32,766 of them, which is SQLite's limit.

use crate::pool::{Backend, Open, Pool, Transaction};
use crate::session::Session;
use crate::timings::{POSTGRESQL, SQLITE};
use crate::value::{FromValue, Row, Value, escape};
use sqlx::{AssertSqlSafe, SqlSafeStr, Sqlite, SqliteConnection};
use std::borrow::Cow;
use std::pin::Pin;

type Pending<'a, T> = Pin<Box<dyn Future<Output = sqlx::Result<T>> + Send + 'a>>;

/// A statement whose rows are read as `O`.
#[must_use]
pub struct Query<O = Row> {
    statement: Statement,
    decode: fn(Row) -> sqlx::Result<O>,
}

struct Statement {
    sql: Cow<'static, str>,
    values: Vec<Value>,
}

/// Where a statement runs: on a pool, in a transaction, or on a SQLite connection.
pub struct Executor<'a>(Target<'a>);

enum Target<'a> {
    Pool(&'a Pool),
    Sqlite(&'a mut SqliteConnection),
    Postgres(&'a mut Session),
}

impl<'a> From<&'a Pool> for Executor<'a> {
    fn from(pool: &'a Pool) -> Self {
        Executor(Target::Pool(pool))
    }
}

impl<'a> From<&'a mut Transaction> for Executor<'a> {
    fn from(transaction: &'a mut Transaction) -> Self {
        Executor(match &mut transaction.0 {
            Open::Sqlite(transaction) => Target::Sqlite(transaction),
            Open::Postgres(session) => Target::Postgres(session),
        })
    }
}

impl<'a> From<&'a mut SqliteConnection> for Executor<'a> {
    fn from(connection: &'a mut SqliteConnection) -> Self {
        Executor(Target::Sqlite(connection))
    }
}

/// A tuple that a row can be read as.
pub trait FromRow: Sized {
    /// Reads the columns in order.
    fn from_row(row: Row) -> sqlx::Result<Self>;
}

macro_rules! from_row {
    ($($column:ident $index:literal),*) => {
        impl<$($column: for<'r> FromValue<'r>),*> FromRow for ($($column,)*) {
            fn from_row(row: Row) -> sqlx::Result<Self> {
                Ok(($(row.at($index)?,)*))
            }
        }
    };
}

from_row!(A 0, B 1);
from_row!(A 0, B 1, C 2);
from_row!(A 0, B 1, C 2, D 3);
from_row!(A 0, B 1, C 2, D 3, E 4, F 5);

/// A statement that returns rows. `sql` must not contain users' text.
pub fn query(sql: impl Into<Cow<'static, str>>) -> Query {
    Query::new(sql.into(), Ok)
}

/// A statement that returns tuples.
pub fn query_as<O: FromRow>(sql: impl Into<Cow<'static, str>>) -> Query<O> {
    Query::new(sql.into(), O::from_row)
}

/// A statement that returns its first column.
pub fn query_scalar<O: for<'r> FromValue<'r>>(sql: impl Into<Cow<'static, str>>) -> Query<O> {
    Query::new(sql.into(), |row| row.at(0))
}

impl<O> Query<O> {
    fn new(sql: Cow<'static, str>, decode: fn(Row) -> sqlx::Result<O>) -> Query<O> {
        Query { statement: Statement { sql, values: Vec::new() }, decode }
    }

    /// Sets the next parameter.
    pub fn bind(mut self, value: impl Into<Value>) -> Query<O> {
        self.statement.values.push(value.into());
        self
    }

    /// Appends SQL.
    pub fn push(&mut self, sql: &str) -> &mut Query<O> {
        self.statement.sql.to_mut().push_str(sql);
        self
    }

    /// Appends a parameter.
    pub fn push_bind(&mut self, value: impl Into<Value>) -> &mut Query<O> {
        self.statement.values.push(value.into());
        self.push("?")
    }

    /// Appends parameters in parentheses.
    pub fn push_list(&mut self, values: impl IntoIterator<Item = Value>) -> &mut Query<O> {
        self.push("(");
        for (index, value) in values.into_iter().enumerate() {
            self.push(if index == 0 { "" } else { ", " }).push_bind(value);
        }
        self.push(")")
    }

    /// Appends `VALUES` and at least one row.
    pub fn push_values<R: IntoIterator<Item = Value>>(
        &mut self,
        rows: impl IntoIterator<Item = R>,
    ) -> &mut Query<O> {
        for (index, row) in rows.into_iter().enumerate() {
            self.push(if index == 0 { " VALUES " } else { ", " }).push_list(row);
        }
        self
    }
}

impl<O: Send + 'static> Query<O> {
    /// Returns the number of changed rows.
    pub fn execute<'a>(self, on: impl Into<Executor<'a>>) -> Pending<'a, u64> {
        let run = self.statement.run(on.into(), false);
        Box::pin(async move { Ok(run.await?.changed) })
    }

    /// Returns all rows.
    pub fn fetch_all<'a>(self, on: impl Into<Executor<'a>>) -> Pending<'a, Vec<O>> {
        let run = self.statement.run(on.into(), true);
        let decode = self.decode;
        Box::pin(async move { run.await?.rows.into_iter().map(decode).collect() })
    }

    /// Returns the first row, if there is one.
    pub fn fetch_optional<'a>(self, on: impl Into<Executor<'a>>) -> Pending<'a, Option<O>> {
        let all = self.fetch_all(on);
        Box::pin(async move { Ok(all.await?.into_iter().next()) })
    }

    /// Returns the first row.
    pub fn fetch_one<'a>(self, on: impl Into<Executor<'a>>) -> Pending<'a, O> {
        let first = self.fetch_optional(on);
        Box::pin(async move { first.await?.ok_or(sqlx::Error::RowNotFound) })
    }
}

#[derive(Default)]
struct Outcome {
    changed: u64,
    rows: Vec<Row>,
}

impl Statement {
    fn run(self, on: Executor<'_>, wants_rows: bool) -> Pending<'_, Outcome> {
        let timings = match &on.0 {
            Target::Sqlite(_) => &SQLITE,
            Target::Postgres(_) => &POSTGRESQL,
            Target::Pool(pool) => pool.timings(),
        };
        Box::pin(timings.measure(async move {
            match on.0 {
                Target::Sqlite(connection) => self.on_sqlite(connection, wants_rows).await,
                Target::Postgres(session) => self.on_postgres(session, wants_rows).await,
                Target::Pool(pool) => match &pool.0 {
                    Backend::Sqlite(pool) => self.on_sqlite(&mut *pool.acquire().await?, wants_rows).await,
                    Backend::Postgres(pool, _) => {
                        self.on_postgres(&mut pool.acquire().await?, wants_rows).await
                    }
                },
            }
        }))
    }

    async fn on_sqlite(self, connection: &mut SqliteConnection, wants_rows: bool) -> sqlx::Result<Outcome> {
        let mut query = sqlx::query::<Sqlite>(match self.sql {
            Cow::Borrowed(sql) => sql.into_sql_str(),
            Cow::Owned(sql) => AssertSqlSafe(sql).into_sql_str(),
        });
        for value in self.values {
            query = match value {
                Value::Integer(number) => query.bind(number),
                Value::Text(text) => query.bind(text),
                Value::Bytes(bytes) => query.bind(bytes),
            };
        }

        if !wants_rows {
            return Ok(Outcome {
                changed: query.execute(connection).await?.rows_affected(),
                rows: Vec::new(),
            });
        }

        let rows = query.fetch_all(connection).await?.into_iter().map(Row::from_sqlite).collect();
        Ok(Outcome { changed: 0, rows })
    }

    async fn on_postgres(self, session: &mut Session, wants_rows: bool) -> sqlx::Result<Outcome> {
        let mut query = match self.sql {
            Cow::Borrowed(sql) => sqlx::query::<sqlx::Postgres>(sql),
            // Built statements vary, and each large one would occupy megabytes in the server's cache.
            Cow::Owned(sql) => sqlx::query(AssertSqlSafe(number_parameters(&sql))).persistent(false),
        };

        for value in self.values {
            query = match value {
                Value::Integer(number) => query.bind(number),
                Value::Text(text) => query.bind(text.map(escape)),
                Value::Bytes(bytes) => query.bind(bytes),
            };
        }

        let mut connection = session.take()?;
        let mut outcome = Outcome::default();
        if wants_rows {
            outcome.rows = Row::from_postgres(session.wait(query.fetch_all(&mut connection)).await?)?;
        } else {
            outcome.changed = session.wait(query.execute(&mut connection)).await?.rows_affected();
        }

        session.put_back(connection);
        Ok(outcome)
    }
}

/// Replaces each `?` with `$N`. SQLite accepts those too, but needs quadratic time for thousands of them.
fn number_parameters(sql: &str) -> String {
    let mut numbered = String::with_capacity(2 * sql.len());
    for (index, part) in sql.split('?').enumerate() {
        if index > 0 {
            numbered.push('$');
            numbered.push_str(&index.to_string());
        }
        numbered.push_str(part);
    }
    numbered
}
