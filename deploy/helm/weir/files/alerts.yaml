# Prometheus alerting rules for servers that run with --conventional-metrics.
groups:
  - name: weir
    rules:
      - alert: WeirProcessDown
        expr: up{container="weir"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
          description: Check the pod, and that the scrape token has not expired.
      - alert: WeirTaskManagerFault
        expr: weir_taskmanager_faults > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: TaskManager {{ $labels.instance }} has a fault ({{ $labels.dependency }}) that others do not have.
          description: Run `weir taskmanagers` for the cause.
      - alert: WeirDiskAlmostFull
        expr: weir_taskmanager_disk_low == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The data disk of {{ $labels.instance }} is almost full.
          description: Run `weir taskmanagers` for the free space.
      - alert: WeirJobFailed
        expr: >-
          max by (namespace, job, job_name) (weir_job_state{state="failed"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Job {{ $labels.job_name }} has failed.
          description: Run `weir events {{ $labels.job_name }}` for details.
      - alert: WeirJobNotRunning
        expr: >-
          max by (namespace, job, job_name) (weir_job_state{state=~"failing|restarting|reconciling"}) == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Job {{ $labels.job_name }} has not recovered for 10 minutes.
          description: Run `weir events {{ $labels.job_name }}` for details.
      - alert: WeirJobRestarting
        expr: >-
          sum by (namespace, job, job_name) (increase(weir_job_restarts_total[15m])) > 3
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} restarted more than 3 times in 15 minutes.
          description: Run `weir events {{ $labels.job_name }}` for details.
      - alert: WeirCheckpointsFailing
        expr: >-
          sum by (namespace, job, job_name) (increase(weir_checkpoint_failed_checkpoints_total[5m])) > 0
          unless sum by (namespace, job, job_name) (increase(weir_checkpoint_completed_checkpoints_total[5m])) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Job {{ $labels.job_name }} cannot commit checkpoints.
          description: Run `weir events {{ $labels.job_name }}` for details.
      - alert: WeirIngressLag
        expr: >-
          max by (namespace, job, job_name) (weir_ingress_lag_seconds) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} lags its input by more than 5 minutes.
          description: Run `weir events {{ $labels.job_name }}` for details.
      - alert: WeirDeadLetters
        expr: >-
          sum by (namespace, job, job_name) (increase(weir_task_dead_letters_total[10m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} has messages that failed permanently.
          description: Run `weir events {{ $labels.job_name }}` for details.
