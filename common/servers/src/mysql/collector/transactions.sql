-- A dump's snapshot locks no rows, and counts only through the history list.
-- Short waits are ordinary contention, unless an old transaction holds locks.
SELECT IF(max(trx_state <> 'LOCK WAIT' AND trx_rows_locked > 0 AND trx_started <= now() - INTERVAL 30 SECOND),
    sum(trx_state = 'LOCK WAIT' AND trx_wait_started <= now() - INTERVAL 2 SECOND),
    sum(trx_state = 'LOCK WAIT' AND trx_wait_started <= now() - INTERVAL 10 SECOND)) AS waiting,
  max(CASE WHEN trx_rows_locked + trx_rows_modified > 0 AND command = 'Sleep' THEN time END) AS idle,
  max(timestampdiff(SECOND, trx_started, now())) AS oldest,
  (SELECT `count` FROM information_schema.innodb_metrics WHERE name = 'trx_rseg_history_len') AS history
FROM information_schema.innodb_trx LEFT JOIN information_schema.processlist ON id = trx_mysql_thread_id
