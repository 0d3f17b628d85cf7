SELECT max(IF(member_id = @@server_uuid, member_state, NULL)) AS state, sum(member_state = 'UNREACHABLE') AS lost,
  count(*) AS members
FROM performance_schema.replication_group_members
