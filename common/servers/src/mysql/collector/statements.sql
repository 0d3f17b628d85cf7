SELECT sum_errors AS failed, count_star AS total FROM performance_schema.events_statements_summary_global_by_event_name
WHERE event_name REGEXP '^statement/(sql/(select|insert|update|delete)|com/(Prepare|Execute))$' ORDER BY event_name
