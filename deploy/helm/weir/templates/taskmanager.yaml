{{- $name := include "weir.name" . }}
{{- if gt (int .Values.taskManager.min) (int .Values.taskManager.max) }}
{{- fail "taskManager.min is greater than taskManager.max" }}
{{- end }}
{{- $seeds := list }}
{{- range until (int .Values.jobManager.replicas) }}
{{- $seeds = append $seeds (print (include "weir.jobManagerPod" (list $ .)) ":6123") }}
{{- end }}
{{- $args := dict "name" "$(POD_NAME)" "rpc-address" "[$(POD_IP)]:6123" "jobmanager" (join "," $seeds) "data-plane" ":8089" "authenticate" true "drain-timeout" "40s" }}
apiVersion: v1
kind: PodTemplate
metadata:
  name: {{ $name }}-taskmanager
template: {{- include "weir.pod" (dict "root" . "role" "taskmanager" "values" .Values.taskManager "args" $args) | nindent 2 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-data
spec:
  selector: {{- include "weir.labels" (list . "taskmanager") | nindent 4 }}
  ports:
    - {name: data, port: 8089}
---
{{- /*
Pods without a scalable owner allow only an integer minAvailable. The leader guarantees no more than
taskManager.min pods, so a higher budget could block a drain forever.
*/}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-taskmanager
spec:
  minAvailable: {{ sub (int .Values.taskManager.min) 1 | max 0 }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "weir.labels" (list . "taskmanager") | nindent 6 }}
