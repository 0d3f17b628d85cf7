-- Replicas and slots. Backups and the first copy of a subscribed table are no replicas.
WITH wal AS (
  SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END AS lsn
), senders AS (
  SELECT *, concat_ws(' at ', application_name, host(client_addr)) AS name,
    coalesce(CASE WHEN replay_lsn < flush_lsn THEN extract(epoch FROM replay_lag) END, 0) AS delay
  FROM pg_stat_replication WHERE application_name !~ '^pg_basebackup$|_sync_[0-9]' AND state IN ('streaming', 'catchup')
), slots AS (
  -- Older versions lack some columns.
  SELECT *, to_jsonb(s) ->> 'wal_status' = 'lost' OR to_jsonb(s) ->> 'conflicting' = 'true' AS is_lost
  FROM pg_replication_slots s WHERE NOT temporary
)
SELECT 'replica', name || ' ' || row_number() OVER (PARTITION BY name ORDER BY delay), delay::float8 FROM senders
WHERE replay_lsn IS NOT NULL AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = pid AND slot_type = 'logical')
UNION ALL SELECT 'in_recovery', '', pg_is_in_recovery()::int
UNION ALL SELECT 'replica_lag', name, max(extract(epoch FROM write_lag)) FROM senders, wal WHERE lsn - write_lsn > 2 ^ 24 GROUP BY name
UNION ALL SELECT 'replica_replayed', name, min(replay_lsn - '0/0') FROM senders GROUP BY name
UNION ALL SELECT 'replica_flushed', name, min(flush_lsn - '0/0') FROM senders GROUP BY name
UNION ALL SELECT 'transactions', '', txid_snapshot_xmax(txid_current_snapshot())
UNION ALL SELECT 'wal_senders', '', 100.0 * count(*) / nullif(current_setting('max_wal_senders')::int, 0) FROM senders
UNION ALL SELECT 'slot', slot_name::text, delay FROM slots JOIN senders ON pid = active_pid
UNION ALL SELECT 'slot_lost', slot_name::text, 1 FROM slots WHERE is_lost
UNION ALL SELECT 'slot_unused', slot_name::text, lsn - restart_lsn FROM slots, wal WHERE NOT active AND NOT pg_is_in_recovery()
UNION ALL SELECT 'slot_position', slot_name::text, coalesce(confirmed_flush_lsn, restart_lsn) - '0/0' FROM slots
UNION ALL SELECT 'slot_retention', slot_name::text, lsn - restart_lsn FROM slots, wal
WHERE lsn - restart_lsn > greatest(2 ^ 28, 2 * pg_size_bytes(current_setting('max_wal_size')))
UNION ALL SELECT 'subscription_failing', s.subname::text, 1 FROM pg_subscription s WHERE subenabled AND NOT pg_is_in_recovery()
  AND NOT EXISTS (SELECT FROM pg_stat_subscription w WHERE w.subname = s.subname AND pid IS NOT NULL AND relid IS NULL)
