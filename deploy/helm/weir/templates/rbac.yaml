{{- $name := include "weir.name" . }}
{{- range $role, $values := dict "jobmanager" .Values.jobManager "taskmanager" .Values.taskManager }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-{{ $role }}
  annotations: {{ toJson $values.serviceAccountAnnotations }}
---
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-jobmanager
rules:
  - {apiGroups: [""], resources: [pods], verbs: [create, delete, get, list]}
  - {apiGroups: [""], resources: [podtemplates], resourceNames: ["{{ $name }}-taskmanager"], verbs: [get]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: ["weir-{{ $name }}-jobmanager"], verbs: [get, update]}
  # RBAC cannot restrict create by name.
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-jobmanager
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "{{ $name }}-jobmanager"}
subjects:
  - {kind: ServiceAccount, name: "{{ $name }}-jobmanager", namespace: "{{ .Release.Namespace }}"}
