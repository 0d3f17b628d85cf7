# The built-in rules for containers and discovery, with the longest sampling interval.
tests:
  # One container crashes in a loop and then stays up, one has restarted twice, and one did so long ago.
  - interval: 1m
    input_series:
      - {series: 'quorate_container_restarts_total{node="a",name="loop",image="i"}', values: '0+1x5 5x20'}
      - {series: 'quorate_container_restarts_total{node="a",name="twice",image="i"}', values: '0 2x25'}
      - {series: 'quorate_container_restarts_total{node="a",name="old",image="i"}', values: '40x25'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="ContainerRestarting"}', eval_time: 2m}
      - expr: sum by (name) (ALERTS{alertname="ContainerRestarting",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{name="loop"}', value: 1}]
      - {expr: 'ALERTS{alertname="ContainerRestarting"}', eval_time: 17m}

  # An unhealthy container is removed, a kill ages, and the runtime and a discovery source fail.
  - interval: 1m
    input_series:
      - {series: 'quorate_container_info{node="a",name="web",image="i",state="running",health="unhealthy"}', values: '1x7 stale'}
      - {series: 'quorate_container_info{node="a",name="new",image="i",state="running",health="starting"}', values: '1x15'}
      - {series: 'quorate_container_oom_kill_age_seconds{node="a",name="fat",image="i"}', values: '5+60x15'}
      - {series: 'quorate_container_runtime_up{node="b"}', values: '0x7 1x7'}
      - {series: 'quorate_scrape_discovery_failures{scrape_job="pods"}', values: '1x7 stale'}
    promql_expr_test:
      - expr: sum by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="ContainerOomKilled",name="fat"}', value: 1}
          - {labels: '{alertname="ContainerRuntimeDown"}', value: 1}
          - {labels: '{alertname="ContainerUnhealthy",name="web"}', value: 1}
          - {labels: '{alertname="DiscoveryFailing"}', value: 1}
      - {expr: ALERTS, eval_time: 13m}
