# Prometheus alerting rules for servers that run with --conventional-metrics.
#
# If one Prometheus scrapes several installations, give each its own copy of WeirNoLeader, with a
# selector for its JobManagers. The Helm chart does that, and sets the age in WeirBackupOld.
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
      - alert: WeirNoLeader
        expr: absent(weir_jobmanager_leader{} == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No JobManager is leading, or Prometheus cannot scrape the leader.
          description: Check that the JobManagers run, and their logs for errors of the election or the storage.
      - alert: WeirStorageUnavailable
        expr: >-
          max by (namespace, job) (weir_jobmanager_storage_unavailable) == 1
          or max by (namespace, job) (weir_checkpoint_storage_unavailable) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The checkpoint storage is unavailable.
          description: Check that it is reachable and has free space. `weir jobs` shows the error.
      # Counts the minutes with a loss, so that the loss of one node is one incident.
      - alert: WeirTaskManagersLost
        expr: >-
          count_over_time((count by (namespace, job) (
            weir_job_task_manager_losses_total > weir_job_task_manager_losses_total offset 1m
          ))[30m:1m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: Jobs lost TaskManagers at least 3 times in 30 minutes.
          description: Look for evictions and out-of-memory kills. `weir events JOB` names the TaskManagers.
      - alert: WeirCertificateExpiring
        expr: weir_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.use }} certificate of {{ $labels.instance }}, or its CA, expires within 14 days.
          description: Replace the files. Weir reloads them without a restart.
      # The timestamp is 0 if there is no complete backup. The default age is 25 hours.
      - alert: WeirBackupOld
        expr: >-
          time() - max by (namespace, job) (weir_backup_last_complete_timestamp_seconds{}) > 90000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: There is no recent backup of all jobs.
          description: Run `weir backups create`, and check the schedule.
      - alert: WeirBackupIncomplete
        expr: max by (namespace, job) (weir_backup_failed_jobs) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The latest backup could not save {{ $value }} of the jobs.
          description: Run `weir backups create`, which lists each job that it cannot save.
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
          description: Run `weir taskmanagers` for the free space, and `weir quota` for the namespaces that use it.
      - alert: WeirJobFailed
        expr: >-
          max by (namespace, job, job_name) (weir_job_state{state="failed"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Job {{ $labels.job_name }} has failed.
          description: Run `weir events {{ $labels.job_name }}` for details.
      # The window keeps the alert pending while a job alternates between reasons.
      - alert: WeirJobStalled
        expr: >-
          max by (namespace, job, job_name, reason) (max_over_time(weir_job_stalled[1m])) == 1
        for: 4m
        labels: {severity: critical}
        annotations:
          summary: Job {{ $labels.job_name }} is stalled ({{ $labels.reason }}).
          description: Run `weir jobs {{ $labels.job_name }}` for the cause and what to do.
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
      - alert: WeirProcessesKeepDying
        expr: >-
          max by (namespace, job, job_name) (weir_job_process_deaths) >= 3
        labels: {severity: critical}
        annotations:
          summary: Job {{ $labels.job_name }} was running at {{ $value }} deaths of a process in a row.
          description: The leader's log lists the jobs at each death. If one is the cause, run `weir pause` for it.
      - alert: WeirCheckpointsFailing
        expr: >-
          sum by (namespace, job, job_name) (increase(weir_checkpoint_failed_checkpoints_total[5m])) > 0
          unless sum by (namespace, job, job_name) (increase(weir_checkpoint_completed_checkpoints_total[5m])) > 0
          or max by (namespace, job, job_name) (weir_checkpoint_storage_unavailable) == 1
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
      - alert: WeirResourceNotReady
        expr: max by (namespace, job, kind, resource) (weir_gitops_resource_ready) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.resource }} has not been ready for 10 minutes."
          description: '`kubectl describe` shows the reason.'
      - alert: WeirDeadLetters
        expr: >-
          sum by (namespace, job, job_name) (increase(weir_task_dead_letters_total[10m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} has messages that failed permanently.
          description: Run `weir events {{ $labels.job_name }}` for details.
