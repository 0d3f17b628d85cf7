# The rules of agreement.yml. The second group comes first in its `group_eval_order`.
groups:
  - name: alerts
    rules:
      - alert: Backlog
        expr: queue:jobs > 5
      - alert: Waits
        expr: jobs > 5
        for: 2m
        labels: {severity: page, queue: 'q-{{ $labels.queue }}', zone: ''}
        annotations:
          summary: '{{ $labels.__name__ }} is {{ $value }} in {{ $externalLabels.site }}'
          total: '{{ with query "sum(jobs)" }}{{ . | first | value }}{{ end }}'
          link: '{{ $externalURL }}{{ graphLink "jobs" }}'
          name: '{{ "jobs{old}" | reReplaceAll "{[a-z]+}" "" }}'
      - alert: Lingers
        expr: jobs > 5
        keep_firing_for: 2m
        annotations: {value: '{{ $value }}'}
      - alert: Toggles
        expr: switch == 1
      - alert: NotZero
        expr: ratio != 0
      - alert: AnyError
        expr: '{__name__=~".+_errors"} > 0'
        labels: {metric: '{{ $labels.__name__ }}'}
      - alert: NoJobs
        expr: absent(jobs{queue="a"})
  - name: records
    rules:
      - record: queue:jobs
        expr: sum(jobs)
        labels: {note: '{{ not expanded }}'}
