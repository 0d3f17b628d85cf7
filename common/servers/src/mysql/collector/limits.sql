-- Sessions do not show their account, so the accounts of a user count together.
SELECT user, sum(max_user_connections) AS allowed FROM mysql.user GROUP BY user HAVING min(max_user_connections) > 0 LIMIT 500
