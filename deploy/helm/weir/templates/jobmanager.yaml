{{- $name := include "weir.name" . }}
{{- $labels := include "weir.labels" (list . "jobmanager") }}
{{- $args := dict "high-availability" "kubernetes" "driver" "kubernetes" "pod-template" (print $name "-taskmanager") }}
{{- $_ := set $args "taskmanagers" (printf "%v..%v" .Values.taskManager.min .Values.taskManager.max) }}
{{- $_ = set $args "rpc-address" (printf "$(POD_NAME).%s-jobmanager:6123" $name) }}
{{- $_ = set $args "admin-token-file" "/etc/weir/admin/token" }}
{{- $_ = set $args "tls-ca" "/etc/weir/tls/ca.crt" }}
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
