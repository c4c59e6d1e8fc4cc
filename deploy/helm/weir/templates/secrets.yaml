{{- $name := include "weir.name" . }}
{{- $namespace := .Release.Namespace }}
{{- if not .Values.adminSecret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-admin
data:
  token: {{ lookup "v1" "Secret" $namespace (print $name "-admin") | dig "data" "token" (randAlphaNum 43 | b64enc) }}
{{- end }}

{{- if ne (empty .Values.jobManager.tlsSecret) (empty .Values.taskManager.tlsSecret) }}
{{- fail "set both jobManager.tlsSecret and taskManager.tlsSecret, with certificates from one CA" }}
{{- end }}
{{- if not .Values.jobManager.tlsSecret }}
{{- $services := dict "jobmanager" $name "taskmanager" (print $name "-data") }}
{{- $data := dict }}
{{- range $role, $_ := $services }}
{{- with lookup "v1" "Secret" $namespace (print $name "-" $role) }}
{{- $_ = set $data $role .data }}
{{- end }}
{{- end }}
{{- /* The CA's key is not kept, so both certificates are generated together. */}}
{{- if lt (len $data) 2 }}
{{- $ca := genCA (print $name "-ca") 3650 }}
{{- range $role, $service := $services }}
{{- $host := print $service "." $namespace }}
{{- $hosts := list $service $host (print $host ".svc") (print $host ".svc.cluster.local") (print $name "-" $role) "localhost" }}
{{- $cert := genSignedCert $service (list "127.0.0.1") $hosts 3650 $ca }}
{{- $_ := set $data $role (dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $cert.Cert) "tls.key" (b64enc $cert.Key)) }}
{{- end }}
{{- end }}
{{- range $role, $files := $data }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-{{ $role }}
data: {{- toYaml $files | nindent 2 }}
{{- end }}
{{- end }}
