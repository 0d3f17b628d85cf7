# Passes in promtool and in `test-rules`.
rule_files: ['[r]ule?.yml']
evaluation_interval: 1m
group_eval_order: [records, alerts]
tests:
  - interval: 1m
    external_labels: {site: eu}
    external_url: https://example.org/monitor
    input_series:
      - {series: 'jobs{queue="a", zone="z"}', values: 6+1x2 0 0 0 stale}
      - {series: switch, values: 1 0 1 0 1 0 1}
      - {series: ratio, values: NaN 0}
      - {series: disk_errors, values: 1x1000000}
      - {series: net_errors, values: _ 2}
      - {series: unused, values: ''}
    alert_rule_test:
      - {eval_time: 0m, alertname: Backlog, exp_alerts: [{exp_labels: {note: '{{ not expanded }}'}}]}
      - {eval_time: 1m59s, alertname: Waits}
      - eval_time: 2m30s
        alertname: Waits
        exp_alerts:
          - exp_labels: {severity: page, queue: q-a}
            exp_annotations:
              summary: jobs is 8 in eu
              total: 8
              link: https://example.org/monitor/graph?g0.expr=jobs&g0.tab=0
              name: jobs
      - {eval_time: 3m, alertname: Waits, exp_alerts: []}
      - eval_time: 4m
        alertname: Lingers
        exp_alerts: [{exp_labels: {queue: a, zone: z}, exp_annotations: {value: 8}}]
      - {eval_time: 5m, alertname: Lingers}
      - {eval_time: 3m, alertname: Toggles}
      - {eval_time: 4m, alertname: Toggles, exp_alerts: [{}]}
      - {eval_time: 5m, alertname: Toggles}
      - eval_time: 0
        alertname: NotZero
        exp_alerts:
          -
      - {eval_time: 1m, alertname: NotZero}
      - eval_time: 1m
        alertname: AnyError
        exp_alerts: [{exp_labels: {metric: disk_errors}}, {exp_labels: {metric: net_errors}}]
      - {eval_time: 5m, alertname: NoJobs}
      - {eval_time: 6m, alertname: NoJobs, exp_alerts: [{exp_labels: {queue: a}}]}
    promql_expr_test:
      - expr: ALERTS{alertname="Waits"}
        eval_time: 1m
        exp_samples:
          - {labels: 'ALERTS{alertname="Waits", alertstate="pending", queue="q-a", severity="page"}', value: 1}
      - expr: ALERTS_FOR_STATE{alertname="NoJobs"}
        eval_time: 6m
        exp_samples: [{labels: 'ALERTS_FOR_STATE{alertname="NoJobs", queue="a"}', value: 360}]
      - {expr: 'queue:jobs', eval_time: 6m}
      - {expr: 1 / 0, exp_samples: [{value: .inf}]}
  - name: samples after the last evaluation are not loaded
    interval: 10s
    input_series: [{series: counter, values: 0+1x20}]
    promql_expr_test:
      - {expr: counter, eval_time: 90s, exp_samples: [{labels: counter, value: 6}]}
