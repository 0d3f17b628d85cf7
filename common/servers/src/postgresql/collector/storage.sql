-- Archiving and checksums. The server counts no failure for a command that hangs or does not exist.
SELECT 'archive_failing', '', files FROM pg_stat_archiver,
  (SELECT count(*) AS files, min(modification) AS oldest FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready') AS ready
WHERE (current_setting('archive_mode') = 'always' OR current_setting('archive_mode') = 'on' AND NOT pg_is_in_recovery())
  AND (last_failed_time > coalesce(last_archived_time, '-infinity')
    OR greatest(oldest, last_archived_time) < now() - interval '1 min' OR oldest < now() - interval '30 min')
UNION ALL SELECT 'checksum_failures', datname::text, checksum_failures FROM pg_stat_database
