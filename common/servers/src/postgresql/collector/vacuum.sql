-- The age of IDs that vacuum should have frozen, what holds it back, and unsafe settings.
SELECT 'id_age', 'transaction', max(age(datfrozenxid))::float8 FROM pg_database
HAVING max(age(datfrozenxid)) > 1.02 * current_setting('autovacuum_freeze_max_age')::int
UNION ALL SELECT 'id_age', 'multixact', max(mxid_age(datminmxid)) FROM pg_database
HAVING max(mxid_age(datminmxid)) > 1.02 * current_setting('autovacuum_multixact_freeze_max_age')::int
-- A parallel dump holds its snapshot in an idle session.
UNION ALL SELECT 'idle_transaction', datname::text, max(extract(epoch FROM now() - state_change)) FROM pg_stat_activity
WHERE state = 'idle in transaction' AND backend_type = 'client backend' AND application_name !~ '^pg_(dump|restore)'
  AND coalesce(backend_xid, backend_xmin) IS NOT NULL GROUP BY datname
UNION ALL SELECT 'prepared_transaction', database::text, max(extract(epoch FROM now() - prepared)) FROM pg_prepared_xacts
WHERE NOT pg_is_in_recovery() GROUP BY database
UNION ALL SELECT 'vacuum_held_back', holder, max(age) FROM (
  SELECT 'slot ' || slot_name, greatest(age(xmin), age(catalog_xmin)) FROM pg_replication_slots
  UNION ALL SELECT 'role ' || usename, greatest(age(backend_xid), age(backend_xmin)) FROM pg_stat_activity
  WHERE usename IS NOT NULL AND query !~* '^vacuum'
) AS holders (holder, age) WHERE age > current_setting('autovacuum_freeze_max_age')::int GROUP BY holder
UNION ALL SELECT 'autovacuum_off', name, 1 FROM unnest(ARRAY['autovacuum', 'track_counts']) AS name
WHERE current_setting(name) = 'off' AND NOT pg_is_in_recovery()
UNION ALL SELECT 'durability_off', 'fsync', 1 WHERE current_setting('fsync') = 'off'
UNION ALL SELECT 'log_setting', 'lc_messages to C', 1 WHERE current_setting('lc_messages') !~* '^(c([.]|$)|posix|en|$)'
UNION ALL SELECT 'log_setting', 'log_destination to include stderr', 1 WHERE current_setting('log_destination') !~* 'stderr'
