-- Errors that would stop the next start. A valid change that needs a restart is listed as an error too. Reading the
-- files marks it as pending, so the subquery must run after that.
SELECT 'config_invalid', coalesce(sourcefile, 'postgresql.conf'), count(*) FROM pg_show_all_file_settings() f
WHERE error !~ 'without restarting' AND (SELECT pending_restart FROM pg_settings s WHERE lower(s.name) = lower(f.name)) IS NOT TRUE
GROUP BY 2
UNION ALL SELECT 'config_invalid', 'pg_hba.conf', count(*) FROM pg_hba_file_rules() WHERE error IS NOT NULL
