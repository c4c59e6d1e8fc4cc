kafka:
  brokers: "" # HOST:PORT; required

image:
  repository: weir
  tag: "" # default: the chart's appVersion
  pullPolicy: ""
  pullSecrets: []

# s3://BUCKET/PREFIX or kafka://TOPIC. The default is a topic named after the namespace and release.
checkpointStorage: ""

# An existing Secret with the first admin token, under the key "token". By default, the chart
# generates this Secret and both tlsSecrets, and keeps them across upgrades. Set all three if you
# deploy with `helm template` or Argo CD, which would generate new ones each time.
adminSecret: ""

# Further server settings for all pods, by flag name, and the variables and files that they refer to.
# For example, {untrusted-tenants: true} restricts the sandbox in every pod.
settings: {}
env: []
volumes: []
volumeMounts: []

# Replaces the default: runAsNonRoot, fsGroup 65532 and the RuntimeDefault seccomp profile.
podSecurityContext: {}

jobManager:
  replicas: 2
  # Cluster DNS may cache a replaced pod's address for 30 s. TaskManagers must find the new pod
  # before the next one stops.
  minReadySeconds: 35
  tlsSecret: "" # keys: ca.crt, tls.crt, tls.key
  settings: {}
  podAnnotations: {}
  resources:
    requests: {cpu: 250m, memory: 512Mi, ephemeral-storage: 1Gi}
  serviceAccountAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  podLabels: {}
  env: []
  dataVolume: {} # the volume source of /data; default: emptyDir

taskManager:
  min: 0
  max: 8
  slots: 8
  tlsSecret: ""
  settings: {}
  podAnnotations: {}
  resources:
    requests: {cpu: "1", memory: 2Gi, ephemeral-storage: 2Gi}
    limits: {memory: 2Gi}
  # The memory that tasks can reserve; default: the limit. If jobs use placement.perTask, set it to
  # about 75% of the limit, to leave room for the process.
  reservableMemory: ""
  serviceAccountAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  podLabels: {}
  env: []
  dataVolume: {} # the volume source of /data; default: emptyDir

monitoring:
  conventionalNames: true # required by the rules and the dashboard
  prometheusRule: false # requires the Prometheus Operator
  tokenSecret: "" # adds PodMonitors that scrape with the key "token" of this Secret
  labels: {} # of the PrometheusRule and the PodMonitors
  dashboard: false # a ConfigMap for Grafana's sidecar
