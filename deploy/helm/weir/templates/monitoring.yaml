{{- if and (or .Values.monitoring.prometheusRule .Values.monitoring.dashboard) (not .Values.monitoring.conventionalNames) }}
{{- fail "monitoring.prometheusRule and monitoring.dashboard require monitoring.conventionalNames" }}
{{- end }}
{{- if .Values.monitoring.prometheusRule }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "weir.name" . }}
  labels: {{ toJson .Values.monitoring.labels }}
{{- /* In the rules, an empty selector stands for the JobManagers of this release. */}}
{{- $own := printf `{namespace="%s", pod=~"%s-jobmanager-[0-9]+"}` .Release.Namespace (include "weir.name" .) }}
{{- $maxAge := toDate "2006-01-02Z07" "1970-01-01Z" | mustDateModify (dig "backup" "maxAge" "25h" .Values.AsMap) | unixEpoch }}
spec: {{- .Files.Get "files/alerts.yaml" | replace "{}" $own | replace "> 90000" (print "> " $maxAge) | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "weir.name" . }}-dashboard
  labels: {grafana_dashboard: "1"}
data:
  weir.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
{{- if .Values.monitoring.tokenSecret }}
{{- range $role, $values := dict "jobmanager" .Values.jobManager "taskmanager" .Values.taskManager }}
{{- $name := print (include "weir.name" $) "-" $role }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson $.Values.monitoring.labels }}
spec:
  selector:
    matchLabels: {{- include "weir.labels" (list $ $role) | nindent 6 }}
  podMetricsEndpoints:
    - port: control
      scheme: https
      authorization:
        credentials: {name: {{ quote $.Values.monitoring.tokenSecret }}, key: token}
      tlsConfig:
        serverName: {{ $name }}
        ca:
          secret: {name: {{ default $name $values.tlsSecret | quote }}, key: ca.crt}
{{- end }}
{{- end }}
