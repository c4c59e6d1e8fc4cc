# Input for `promtool test rules`. It checks the thresholds of the alerts about jobs: each fires for
# "bad", and none for "good", which had one brief incident. faults_test.go uses real series.
rule_files: [../../../../../deploy/helm/weir/files/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{container="weir", job_name="bad"}', values: 0+0x20}
      - {series: 'up{container="weir", job_name="good"}', values: 1+0x18 0 0}
      - {series: 'weir_job_state{job_name="bad", state="failed"}', values: 1+0x20}
      - {series: 'weir_job_state{job_name="bad", state="restarting"}', values: 1+0x20}
      - {series: 'weir_job_state{job_name="good", state="running"}', values: 1+0x18 0 0}
      - {series: 'weir_job_state{job_name="good", state="restarting"}', values: 0+0x18 1 1}
      - {series: 'weir_job_restarts_total{job_name="bad"}', values: 0+1x20}
      - {series: 'weir_job_restarts_total{job_name="good"}', values: 0+0x7 1+0x12}
      - {series: 'weir_job_process_deaths{job_name="bad"}', values: 3+0x20}
      - {series: 'weir_job_process_deaths{job_name="good"}', values: 2+0x20}
      - {series: 'weir_checkpoint_failed_checkpoints_total{job_name="bad"}', values: 0+1x20}
      - {series: 'weir_checkpoint_completed_checkpoints_total{job_name="bad"}', values: 5+0x20}
      - {series: 'weir_checkpoint_failed_checkpoints_total{job_name="good"}', values: 0+0x7 1+0x12}
      - {series: 'weir_checkpoint_completed_checkpoints_total{job_name="good"}', values: 5+0x7 6+0x12}
      - {series: 'weir_ingress_lag_seconds{job_name="bad"}', values: 0+60x20}
      - {series: 'weir_ingress_lag_seconds{job_name="good"}', values: 0+0x18 900 400}
      - {series: 'weir_task_dead_letters_total{job_name="bad"}', values: 0+1x20}
      - {series: 'weir_task_dead_letters_total{job_name="good"}', values: 0 1+0x19}
    promql_expr_test:
      - expr: count by (job_name) (ALERTS{alertstate="firing", job_name!=""})
        eval_time: 20m
        exp_samples: [{labels: '{job_name="bad"}', value: 8}]
  - interval: 1m
    input_series:
      - {series: 'weir_gitops_resource_ready{resource="bad", reason="Retrying"}', values: 0 0 stale}
      - {series: 'weir_gitops_resource_ready{resource="bad", reason="Refused"}', values: _ _ 0+0x10}
      - {series: 'weir_gitops_resource_ready{resource="good", reason="Retrying"}', values: 0 0 stale}
      - {series: 'weir_gitops_resource_ready{resource="good", reason="Running"}', values: _ _ 1+0x10}
    promql_expr_test:
      - expr: count by (resource) (ALERTS{alertstate="firing", alertname="WeirResourceNotReady"})
        eval_time: 11m
        exp_samples: [{labels: '{resource="bad"}', value: 1}]
