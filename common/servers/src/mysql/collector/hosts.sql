SELECT ip FROM performance_schema.host_cache WHERE sum_connect_errors >= @@max_connect_errors LIMIT 50
