-- Sessions that are stuck.
WITH waits AS (
  SELECT datname, wait_event_type, wait_event, pid, query_start
  FROM pg_stat_activity WHERE backend_type = 'client backend' AND state = 'active' AND query_start < now() - interval '10s'
)
SELECT 'commits_waiting', '', count(*) FROM waits WHERE wait_event = 'SyncRep'
UNION ALL SELECT 'wal_waiters', '', count(*) FROM waits WHERE wait_event_type IN ('IO', 'LWLock') AND wait_event ~* '^wal'
UNION ALL SELECT 'flushed', '', pg_current_wal_flush_lsn() - '0/0' WHERE NOT pg_is_in_recovery()
-- Each call of `pg_blocking_pids` locks the lock manager, so only the oldest waiters are examined.
UNION ALL SELECT 'idle_blocker', datname::text, count(*) FROM pg_stat_activity
WHERE state LIKE 'idle in transaction%' AND state_change < now() - interval '5s' AND pid = ANY (ARRAY(
  SELECT unnest(pg_blocking_pids(pid)) FROM (SELECT pid FROM waits WHERE wait_event_type = 'Lock' ORDER BY query_start LIMIT 10) AS oldest
)) GROUP BY datname
-- Maintenance waits by design, and so do the candidates in an election by advisory lock. `waitstart` needs version 14.
UNION ALL SELECT 'lock_queue', datname::text, count(*) FROM waits JOIN pg_locks l USING (pid),
  LATERAL (SELECT extract(epoch FROM now() - coalesce((to_jsonb(l) ->> 'waitstart')::timestamptz, query_start)) AS seconds) AS wait
WHERE NOT granted AND locktype NOT IN ('virtualxid', 'extend') AND mode <> 'ShareUpdateExclusiveLock' GROUP BY datname
HAVING sum(seconds) FILTER (WHERE locktype <> 'advisory') >= 45 OR count(*) >= greatest(5, 0.2 * current_setting('max_connections')::int)
