{{/* The prefix of all object names. The limit leaves room for a StatefulSet's revision label. */}}
{{- define "weir.name" -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" .Release.Name) }}
{{- fail "the release name must start with a letter and have at most 40 letters, digits and hyphens" }}
{{- end }}
{{- .Release.Name }}
{{- end }}

{{/* Takes (list $ ROLE). */}}
{{- define "weir.labels" -}}
app.kubernetes.io/name: weir
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* The pod template of a role. Takes (dict "root" $ "role" ROLE "values" VALUES "args" ARGS). */}}
{{- define "weir.pod" -}}
{{- $name := include "weir.name" .root }}
{{- $all := .root.Values }}
{{- $labels := include "weir.labels" (list .root .role) -}}
metadata:
  labels: {{- $labels | nindent 4 }}
spec:
  serviceAccountName: {{ $name }}-{{ .role }}
  automountServiceAccountToken: {{ eq .role "jobmanager" }}
  # A Service named weir would add WEIR_ variables, which the server reads as settings.
  enableServiceLinks: false
  terminationGracePeriodSeconds: 45
  imagePullSecrets: {{ toJson $all.image.pullSecrets }}
  nodeSelector: {{ toJson .values.nodeSelector }}
  tolerations: {{ toJson .values.tolerations }}
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{- $labels | nindent 10 }}
  securityContext:
    runAsNonRoot: true
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: weir
      image: {{ printf "%s:%s" $all.image.repository (default .root.Chart.AppVersion $all.image.tag) | quote }}
      args:
        - {{ .role }}
        - --cluster={{ $name }}
        - --listen=:8088
        - --data-plane=:8089
        - --rpc=:6123
        - --log-format=json
        - --tls-cert=/etc/weir/tls/tls.crt
        - --tls-key=/etc/weir/tls/tls.key
        - --admin-token-file=/etc/weir/tokens/admin-token
        - --join-token=${file:/etc/weir/tokens/join-token}
        - --slots={{ $all.taskManager.slots }}
        - {{ print "--kafka=" $all.kafka.brokers | quote }}
        - {{ $all.checkpointStorage | default (printf "kafka://%s.%s.checkpoints" .root.Release.Namespace $name) | print "--checkpoint-storage=" | quote }}
        {{- if $all.monitoring.conventionalNames }}
        - --conventional-metrics
        {{- end }}
        {{- range $key, $value := merge (dict) $all.settings .args }}
        - {{ printf "--%s=%v" $key $value | quote }}
        {{- end }}
      env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        {{- range $all.env }}
        - {{ toJson . }}
        {{- end }}
      ports:
        - {name: control, containerPort: 8088}
        - {name: data, containerPort: 8089}
        - {name: rpc, containerPort: 6123}
      startupProbe:
        httpGet: {path: /healthz, port: control, scheme: HTTPS}
        periodSeconds: 2
        failureThreshold: 150
      livenessProbe:
        httpGet: {path: /healthz, port: control, scheme: HTTPS}
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        # A standby JobManager fails /readyz, which would stall a rolling update.
        httpGet: {path: {{ eq .role "jobmanager" | ternary "/healthz" "/readyz" }}, port: control, scheme: HTTPS}
        periodSeconds: 5
      resources: {{ toJson .values.resources }}
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: tmp, mountPath: /tmp}
        - {name: tls, mountPath: /etc/weir/tls, readOnly: true}
        - {name: tokens, mountPath: /etc/weir/tokens, readOnly: true}
  volumes:
    - {name: data, emptyDir: {}}
    - {name: tmp, emptyDir: {}}
    - name: tls
      secret:
        secretName: {{ default (print $name "-tls") $all.tlsSecret | quote }}
    - name: tokens
      secret:
        secretName: {{ default (print $name "-tokens") $all.tokenSecret | quote }}
{{- end }}
