-- Runs in each database. A sequence ends at its own limit or at that of its column. Reading one takes a lock, so only
-- the shortest are read.
SET LOCAL lock_timeout = 100;
WITH sequences AS (
  SELECT seqrelid, has_sequence_privilege(seqrelid, 'select, usage') AS is_readable,
    CASE WHEN seqincrement > 0 THEN seqmin ELSE seqmax END::float8 AS first,
    CASE WHEN seqincrement > 0 THEN least(seqmax, bound) ELSE greatest(seqmin, -bound) END::float8 AS last
  FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid, LATERAL (
    SELECT min(CASE atttypid WHEN 'int2'::regtype THEN 32767 WHEN 'int4'::regtype THEN 2147483647 END) AS bound
    FROM pg_depend JOIN pg_attrdef d ON d.oid = objid JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum
    WHERE refclassid = 'pg_class'::regclass AND refobjid = seqrelid AND classid = 'pg_attrdef'::regclass) AS keys
  WHERE NOT seqcycle AND relpersistence <> 't'
)
(SELECT 'sequence_used', current_database() || '.' || seqrelid::regclass,
  100 * (pg_sequence_last_value(seqrelid) - first) / nullif(last - first, 0)
FROM (SELECT * FROM sequences WHERE is_readable ORDER BY abs(last), seqrelid LIMIT 500) AS shortest ORDER BY 3 DESC NULLS LAST LIMIT 10)
UNION ALL SELECT 'optional_grant', 'SELECT on the sequences of ' || current_database(), count(*) FROM sequences WHERE NOT is_readable
UNION ALL (SELECT 'autovacuum_off', current_database() || '.' || oid::regclass, 1 FROM pg_class
WHERE reloptions::text ~* 'autovacuum_enabled=(of|f|n|0)'
  AND pg_stat_get_dead_tuples(oid) > greatest(100000, pg_stat_get_live_tuples(oid)) ORDER BY 2 LIMIT 10)
