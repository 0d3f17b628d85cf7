-- The inner limits make MariaDB index the join.
SELECT name, crc32(name) AS id, broken, 100e0 * next_id / (pow(2, bits) - 1) AS used
FROM (SELECT concat(table_schema, '.', table_name) AS name, auto_increment AS next_id,
    table_rows IS NULL AND table_comment REGEXP 'crashed|corrupt|exist in engine|Incorrect|is missing' AS broken
  FROM information_schema.tables
  WHERE table_schema NOT IN ('information_schema', 'performance_schema', 'sys') AND ({batch}) LIMIT 1000000) AS t
LEFT JOIN (SELECT concat(table_schema, '.', table_name) AS name,
    CASE data_type WHEN 'tinyint' THEN 7 WHEN 'smallint' THEN 15 WHEN 'mediumint' THEN 23 WHEN 'int' THEN 31 ELSE 63 END
    + (column_type LIKE '%unsigned%') AS bits
  FROM information_schema.columns
  WHERE table_schema NOT IN ('information_schema', 'performance_schema', 'sys')
    AND ({batch}) AND extra LIKE '%auto_increment%' LIMIT 1000000) AS c USING (name)
ORDER BY broken IS TRUE DESC, used DESC LIMIT 50
