//! Lists tables and reads all their rows, for code that treats every table alike.

use crate::{Row, Transaction, Value, query, query_as};

/// Rows per page of a [`Scan`]. A page fits one statement's parameters.
const PAGE_ROWS: usize = 500;
/// A dashboard can have megabytes.
const DASHBOARD_PAGE_ROWS: usize = 8;

const SQLITE_COLUMNS: &str = "SELECT t.name, c.name, c.type FROM sqlite_schema t, pragma_table_info(t.name) c \
    WHERE t.type = 'table' AND t.name NOT IN ('_sqlx_migrations', 'reserve') AND t.name NOT GLOB 'sqlite_*' \
    ORDER BY t.name, c.cid";
const POSTGRES_COLUMNS: &str = "SELECT t.relname::text, c.attname::text, upper(format_type(c.atttypid, NULL)) \
    FROM pg_class t JOIN pg_attribute c ON c.attrelid = t.oid JOIN pg_namespace n ON n.oid = t.relnamespace \
    WHERE n.nspname = ANY (current_schemas(false)) AND t.relkind = 'r' AND c.attnum > 0 AND NOT c.attisdropped \
    AND t.relname NOT IN ('_sqlx_migrations', 'roots', 'intermediates', 'revisions') \
    ORDER BY t.relname, c.attnum";

/// A column's type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnType {
    /// A 64-bit integer.
    Integer,
    /// Text.
    Text,
    /// Bytes.
    Bytes,
}

/// A table that both backends have. Its names need no quotes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    /// The name.
    pub name: String,
    /// The columns, in order.
    pub columns: Vec<(String, ColumnType)>,
}

impl Table {
    /// The tables that a transaction sees, by name.
    pub async fn list(db: &mut Transaction) -> sqlx::Result<Vec<Table>> {
        let sql = if db.is_postgres() { POSTGRES_COLUMNS } else { SQLITE_COLUMNS };
        let columns: Vec<(String, String, String)> = query_as(sql).fetch_all(db).await?;
        let column = |(_, name, declared): &(String, String, String)| match declared.as_str() {
            "BIGINT" | "INTEGER" => (name.clone(), ColumnType::Integer),
            "BLOB" | "BYTEA" => (name.clone(), ColumnType::Bytes),
            _ => (name.clone(), ColumnType::Text),
        };
        let table = |rows: &[(String, String, String)]| {
            Some(Table { name: rows.first()?.0.clone(), columns: rows.iter().map(column).collect() })
        };
        Ok(columns.chunk_by(|left, right| left.0 == right.0).filter_map(table).collect())
    }

    /// The names of the columns, separated by commas.
    pub(crate) fn column_list(&self) -> String {
        self.columns.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ")
    }

    /// The values of a row that has this table's columns.
    pub(crate) fn values(&self, row: &Row) -> sqlx::Result<Vec<Value>> {
        let value = |(index, (_, kind)): (usize, &(String, ColumnType))| match kind {
            ColumnType::Integer => row.at(index).map(Value::Integer),
            ColumnType::Text => row.at(index).map(Value::Text),
            ColumnType::Bytes => row.at(index).map(Value::Bytes),
        };
        self.columns.iter().enumerate().map(value).collect()
    }
}

/// Reads a table page by page, in no particular order. A transaction must finish one scan before it starts the next.
pub struct Scan {
    table: String,
    columns: String,
    /// SQLite's last row ID; `None` before the first page.
    after: Option<i64>,
}

impl Scan {
    /// Prepares to read `columns`, which are separated by commas.
    pub fn new(table: &str, columns: &str) -> Scan {
        Scan { table: table.to_owned(), columns: columns.to_owned(), after: None }
    }

    /// The next page; `None` at the end.
    pub async fn next(&mut self, db: &mut Transaction) -> sqlx::Result<Option<Vec<Row>>> {
        let Scan { table, columns, after } = self;
        let page_rows = if table == "dashboards" { DASHBOARD_PAGE_ROWS } else { PAGE_ROWS };
        if !db.is_postgres() {
            let start = if after.is_some() { ">" } else { ">=" };
            let sql = format!(
                "SELECT {columns}, rowid AS locator FROM {table} WHERE rowid {start} $1 ORDER BY rowid LIMIT {page_rows}"
            );
            let rows = query(sql).bind(after.unwrap_or(i64::MIN)).fetch_all(db).await?;
            let Some(last) = rows.last() else { return Ok(None) };
            *after = Some(last.try_get("locator")?);
            return Ok(Some(rows));
        }

        if after.replace(0).is_none() {
            let sql = format!(
                "DECLARE scan NO SCROLL CURSOR FOR SELECT {columns}, ctid::text AS locator FROM {table}"
            );
            query(sql).execute(&mut *db).await?;
        }

        let rows = query(format!("FETCH {page_rows} FROM scan")).fetch_all(&mut *db).await?;
        if rows.is_empty() {
            return query("CLOSE scan").execute(db).await.map(|_| None);
        }
        Ok(Some(rows))
    }

    /// Sets a column of a row from this scan. A row can be updated only once.
    pub async fn update(
        &self,
        db: &mut Transaction,
        row: &Row,
        column: &str,
        value: Value,
    ) -> sqlx::Result<()> {
        let (condition, locator): (_, Value) = match db.is_postgres() {
            true => ("ctid = $2::tid", row.try_get::<&str>("locator")?.into()),
            false => ("rowid = $2", row.try_get::<i64>("locator")?.into()),
        };
        let sql = format!("UPDATE {} SET {column} = $1 WHERE {condition}", self.table);
        query(sql).bind(value).bind(locator).execute(db).await.map(drop)
    }
}
