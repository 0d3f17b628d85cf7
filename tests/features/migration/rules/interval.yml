# Passes in promtool and in `test-rules`: `evaluation_interval` is the default step of subqueries.
rule_files: [rules.yml]
evaluation_interval: 10s
tests:
  - interval: 10s
    input_series: [{series: switch, values: 0 0 0 1}]
    alert_rule_test: [{eval_time: 30s, alertname: Toggles, exp_alerts: [{}]}]
    promql_expr_test: [{expr: 'count_over_time(switch[25s:])', eval_time: 30s, exp_samples: [{value: 3}]}]
