-- Whether a standby receives and replays. While it waits for its apply delay, it does not reconnect.
WITH startup AS (
  SELECT coalesce(wait_event, '') AS wait FROM pg_stat_activity
  WHERE backend_type = 'startup' AND wait_event IS DISTINCT FROM 'RecoveryApplyDelay'
)
SELECT 'replayed', '', pg_last_wal_replay_lsn() - '0/0' FROM startup
UNION ALL SELECT 'not_streaming', '', 1 FROM startup
WHERE (current_setting('primary_conninfo') <> '' OR current_setting('restore_command') = '') AND NOT EXISTS (
  SELECT FROM pg_stat_wal_receiver, CAST(current_setting('wal_receiver_timeout') AS interval) AS timeout
  WHERE status = 'streaming' AND (timeout = '0' OR last_msg_receipt_time > now() - timeout))
UNION ALL SELECT 'delayed_disconnected', '', (pg_last_wal_receive_lsn() IS NOT NULL)::int
WHERE pg_is_in_recovery() AND current_setting('recovery_min_apply_delay') <> '0' AND current_setting('primary_conninfo') <> ''
  AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')
UNION ALL SELECT 'replay_paused', '', CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused()::int END
UNION ALL SELECT 'replay_lag', '', extract(epoch FROM now() - current_setting('recovery_min_apply_delay')::interval
  - coalesce(pg_last_xact_replay_timestamp(), pg_postmaster_start_time())) FROM startup
WHERE pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn() AND wait !~ '^Recovery(Wal|Retrieve)'
