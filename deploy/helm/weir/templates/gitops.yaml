{{- define "weir.definitionMetadata" -}}
name: {{ . }}.weir.run
annotations: # Deleting a definition deletes its resources.
  helm.sh/resource-policy: keep
  argocd.argoproj.io/sync-options: Delete=false,Prune=false
{{- end }}

{{- define "weir.readyColumns" -}}
- {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
- {name: Reason, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason'}
- {name: Message, type: string, priority: 1, jsonPath: '.status.conditions[?(@.type=="Ready")].message'}
- {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
{{- end }}

{{- define "weir.statusSchema" -}}
type: object
default: {observedGeneration: 0} # Flux takes a resource without a status for healthy.
properties:
  observedGeneration: {type: integer, format: int64}
  {{- if eq . "job" }}
  job: {type: string, description: The job's name as NAME@NAMESPACE.}
  jobUID: {type: string, description: Set once the resource has had a job.}
  version: {type: integer, description: The job's current version.}
  release: {type: string, description: Identifies the pending deployment for spec.allow.}
  replaces: {type: string, description: Identifies the job as the pending deployment found it.}
  waitingSince: {type: string, format: date-time, description: When the resource began to wait for a dependency.}
  {{- end }}
  refusal: {type: string, description: A hash of the request that was refused and its circumstances.}
  conditions:
    type: array
    x-kubernetes-list-type: map
    x-kubernetes-list-map-keys: [type]
    items:
      type: object
      required: [type, status]
      properties:
        type: {type: string}
        status: {type: string}
        reason: {type: string}
        message: {type: string}
        observedGeneration: {type: integer, format: int64}
        lastTransitionTime: {type: string, format: date-time}
{{- end }}

{{- if (.Values.gitops).enabled }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {{- include "weir.definitionMetadata" "weirjobs" | nindent 2 }}
spec:
  group: weir.run
  scope: Namespaced
  names: {kind: WeirJob, plural: weirjobs, singular: weirjob, categories: [weir]}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: Job, type: string, jsonPath: .status.job}
        - {name: Version, type: integer, jsonPath: .status.version}
        {{- include "weir.readyColumns" . | nindent 8 }}
      schema:
        openAPIV3Schema:
          type: object
          description: A Weir job. Deleting the resource stops the job and keeps its state.
          required: [spec]
          properties:
            status: {{- include "weir.statusSchema" "job" | nindent 14 }}
            spec:
              type: object
              required: [documents]
              properties:
                running: {type: boolean, default: true, description: False stops the job and postpones deployments.}
                adopt: {type: boolean, description: Take over an existing job that no other resource owns.}
                redeploy: {type: string, description: Change this text to deploy the same documents again.}
                allow:
                  type: object
                  description: Overrides the refusal of the one release that status.release names.
                  required: [release]
                  properties:
                    release: {type: string}
                    incompatibleWorkflows: {type: boolean}
                    nonRestoredState: {type: boolean}
                documents:
                  type: array
                  description: The documents of module.yaml. Each module must be named by digest.
                  minItems: 1
                  items:
                    type: object
                    required: [kind, spec]
                    properties:
                      kind: {type: string}
                      spec: {type: object, x-kubernetes-preserve-unknown-fields: true}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {{- include "weir.definitionMetadata" "weirnamespaces" | nindent 2 }}
spec:
  group: weir.run
  scope: Cluster
  names: {kind: WeirNamespace, plural: weirnamespaces, singular: weirnamespace, categories: [weir]}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns: {{- include "weir.readyColumns" . | nindent 8 }}
      schema:
        openAPIV3Schema:
          type: object
          description: The Weir namespace of this name. Its quota and policy outlive the resource.
          required: [spec]
          properties:
            status: {{- include "weir.statusSchema" "namespace" | nindent 14 }}
            spec:
              type: object
              properties:
                kubernetesNamespaces:
                  type: array
                  description: The WeirJobs in these Kubernetes namespaces have a deployer's rights here.
                  items: {type: string}
                # Weir refuses a misspelled limit or kind, which Kubernetes would drop.
                quota: {type: object, additionalProperties: {x-kubernetes-int-or-string: true}}
                policy: {type: object, additionalProperties: {type: array, items: {type: string}}}
---
# The fixed name makes Helm refuse a second release, which would reconcile the same resources.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: weir-gitops
rules:
  - {apiGroups: [weir.run], resources: [weirjobs], verbs: [get, list, watch, patch]}
  - {apiGroups: [weir.run], resources: [weirnamespaces], verbs: [get, list, watch]}
  - {apiGroups: [weir.run], resources: [weirjobs/status, weirnamespaces/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  - {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], resourceNames: [weirjobs.weir.run], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: weir-gitops
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: weir-gitops}
subjects:
  - {kind: ServiceAccount, name: "{{ include "weir.name" . }}-jobmanager", namespace: "{{ .Release.Namespace }}"}
{{- end }}
