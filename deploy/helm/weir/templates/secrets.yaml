{{- $name := include "weir.name" . }}
{{- $namespace := .Release.Namespace }}
{{- if not .Values.tokenSecret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-tokens
data:
  {{- with lookup "v1" "Secret" $namespace (print $name "-tokens") }}
  {{- toYaml .data | nindent 2 }}
  {{- else }}
  admin-token: {{ randAlphaNum 43 | b64enc }}
  join-token: {{ randAlphaNum 43 | b64enc }}
  {{- end }}
{{- end }}
{{- if not .Values.tlsSecret }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-tls
data:
  {{- with lookup "v1" "Secret" $namespace (print $name "-tls") }}
  {{- toYaml .data | nindent 2 }}
  {{- else }}
  {{- $ca := genCA (print $name "-ca") 3650 }}
  {{- $host := print $name "." $namespace }}
  {{- $hosts := list "localhost" $name $host (print $host ".svc") (print $host ".svc.cluster.local") }}
  {{- $cert := genSignedCert $name (list "127.0.0.1") $hosts 825 $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $cert.Cert }}
  tls.key: {{ b64enc $cert.Key }}
  {{- end }}
{{- end }}
