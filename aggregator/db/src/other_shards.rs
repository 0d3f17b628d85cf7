//! Reads from the schemas of the other shards in the same PostgreSQL.

use crate::{Pool, query, query_scalar};

/// The last frame that each other shard has stored for these nodes: the node's id, the time, the interval at which its
/// frames were expected, and the time until which that shard is known to have run, in milliseconds. Empty on SQLite.
///
/// # Errors
/// A read fails.
pub async fn last_frames_on_other_shards(
    pool: &Pool,
    nodes: &[i64],
) -> sqlx::Result<Vec<(i64, i64, i64, i64)>> {
    let mut frames = Vec::new();
    let Some(own) = pool.postgres().map(|postgres| postgres.schema_name(crate::Schema::Shard)) else {
        return Ok(frames);
    };

    let sql = "SELECT quote_ident(schemaname) FROM pg_tables \
               WHERE tablename = 'heard' AND starts_with(schemaname, 'quorate_shard_') AND schemaname::text <> $1";
    let schemas: Vec<String> = query_scalar(sql).bind(own).fetch_all(pool).await?;
    if !nodes.is_empty() {
        for schema in &schemas {
            let mut sql = query(format!(
                "SELECT node, heard.at_ms, due_ms, ran.at_ms AS ran_ms FROM {schema}.heard, {schema}.ran WHERE node IN "
            ));
            sql.push_list(nodes.iter().map(|id| (*id).into()));
            for row in sql.fetch_all(pool).await? {
                frames.push((
                    row.try_get("node")?,
                    row.try_get("at_ms")?,
                    row.try_get("due_ms")?,
                    row.try_get("ran_ms")?,
                ));
            }
        }
    }
    Ok(frames)
}
