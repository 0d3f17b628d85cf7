-- Percentages of the connection limits, the databases to visit, and whether the server is read-only.
WITH sessions AS (
  SELECT datid, usesysid FROM pg_stat_activity
  WHERE coalesce(backend_type = 'client backend', datid IS NOT NULL AND usesysid IS NOT NULL)
)
SELECT 'connections', '', 100.0 * count(*) / (current_setting('max_connections')::int
  - current_setting('superuser_reserved_connections')::int
  - coalesce(current_setting('reserved_connections', true)::int, 0)) FROM sessions
-- A limit of 1 is reached whenever it is used.
UNION ALL SELECT 'database_connections', datname::text, 100.0 * count(*) / datconnlimit
FROM sessions JOIN pg_database d ON d.oid = datid WHERE datconnlimit > 1 GROUP BY datname, datconnlimit
UNION ALL SELECT 'database', datname::text, 1 FROM pg_database
WHERE NOT datistemplate AND datallowconn AND has_database_privilege(oid, 'connect') AND NOT pg_is_in_recovery()
UNION ALL SELECT 'read_only', '', 1 FROM pg_settings
WHERE name = 'default_transaction_read_only' AND setting = 'on' AND source !~ 'user|database' AND NOT pg_is_in_recovery()
