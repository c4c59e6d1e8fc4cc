{{- $name := include "weir.name" . }}
{{- $labels := include "weir.labels" (list . "jobmanager") }}
{{- $args := dict "high-availability" "kubernetes" "driver" "kubernetes" "pod-template" (print $name "-taskmanager") }}
{{- $_ := set $args "taskmanagers" (printf "%v..%v" .Values.taskManager.min .Values.taskManager.max) }}
{{- $_ = set $args "rpc-address" "$(POD_NAME):6123" }}
{{- $_ = set $args "admin-token-file" "/etc/weir/admin/token" }}
{{- $_ = set $args "tls-ca" "/etc/weir/tls/ca.crt" }}
{{- /* With --reuse-values, the values of an earlier chart replace this chart's defaults. */}}
{{- $backup := default dict .Values.backup }}
{{- if ne (hasPrefix "/" (default "" $backup.storage)) (not (empty $backup.volume)) }}
{{- fail "set backup.storage to s3://BUCKET/PREFIX, or set backup.volume and the directory backup.storage at which to mount it" }}
{{- end }}
{{- with $backup.storage }}
{{- $_ = set $args "backup-storage" . }}
{{- $_ = set $args "backup-interval" (dig "interval" "24h" $backup) }}
{{- $_ = set $args "backup-keep" (dig "keep" 7 $backup) }}
{{- end }}
{{- if (.Values.gitops).enabled }}
{{- $_ = set $args "gitops" true }}
{{- if kindIs "map" .Values.gitops.defaultPolicy }}
{{- $_ = set $args "gitops-default-policy" (toJson .Values.gitops.defaultPolicy) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-jobmanager
spec:
  serviceName: {{ $name }}-jobmanager
  replicas: {{ .Values.jobManager.replicas }}
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.jobManager.minReadySeconds }}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template: {{- include "weir.pod" (dict "root" . "role" "jobmanager" "values" .Values.jobManager "args" $args) | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-jobmanager
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $labels | nindent 4 }}
  ports:
    - {name: rpc, port: 6123}
{{- /* Unlike a pod's address, a Service's survives the pod, so cached DNS records stay correct. */}}
{{- range until (int .Values.jobManager.replicas) }}
{{- $pod := include "weir.jobManagerPod" (list $ .) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $pod }}}
  ports:
    - {name: rpc, port: 6123}
    - {name: control, port: 8088}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  selector: {{- $labels | nindent 4 }}
  ports:
    - {name: control, port: 8088}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-jobmanager
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $labels | nindent 6 }}
