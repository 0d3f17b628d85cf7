-- This opens no table.
SELECT count(*) AS total FROM information_schema.tables
WHERE table_schema NOT IN ('information_schema', 'performance_schema', 'sys')
