-- Errors of logical replication. The counters and their names differ between versions.
SELECT CASE WHEN subenabled THEN 'subscription_errors' ELSE 'subscription_failing' END, s.subname,
  (SELECT sum(value::bigint) FROM jsonb_each_text(to_jsonb(stats)) WHERE key ~ '_error_count$')
FROM pg_subscription s JOIN pg_stat_subscription_stats stats ON subid = s.oid WHERE subenabled OR subdisableonerr
