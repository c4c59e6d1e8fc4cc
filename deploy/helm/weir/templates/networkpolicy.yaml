{{- if (.Values.networkPolicy).enabled }}
{{- $pods := dict "matchLabels" (omit (include "weir.labels" (list . "any") | fromYaml) "app.kubernetes.io/component") }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "weir.name" . }}
spec:
  podSelector: {{ toJson $pods }}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {{ toJson $pods }}}]
    - ports: [{port: 8088}, {port: 8089}]
      {{- with .Values.networkPolicy.clients }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}
