kafka:
  brokers: "" # HOST:PORT; required

image:
  repository: weir
  tag: "" # default: the chart's appVersion
  digest: "" # sha256:HEX; pins the image, whatever the tag
  pullPolicy: ""
  pullSecrets: []

# s3://BUCKET/PREFIX or kafka://TOPIC. The default is a topic named after the namespace and release.
checkpointStorage: ""

backup:
  # s3://BUCKET/PREFIX, or the directory at which to mount `volume`. Empty turns backups off.
  storage: ""
  # A volume source that all JobManagers can write, such as {persistentVolumeClaim: {claimName: NAME}}.
  volume: {}
  interval: 24h # 0 turns the schedule off
  keep: 7 # scheduled backups
  maxAge: 25h # an alert fires if the newest backup is older

# An existing Secret with the first admin token, under the key "token". By default, the chart
# generates this Secret and both tlsSecrets, and keeps them across upgrades. Set all three if you
# deploy with `helm template` or Argo CD, which would generate new ones each time.
adminSecret: ""

# Further server settings for all pods, by flag name, and the variables and files that they refer to.
# For example, {untrusted-tenants: strict} runs each namespace's modules in a confined process.
settings: {}
env: []
volumes: []
volumeMounts: []

# Replaces the default: runAsNonRoot, fsGroup 65532 and the RuntimeDefault seccomp profile.
podSecurityContext: {}

gitops:
  # The policy of the namespace *, such as {brokers: [], hosts: []}. It is set before any resource is
  # applied. null leaves it alone.
  defaultPolicy: null
  # Install the resources WeirJob and WeirNamespace, and reconcile them. Only one release in a
  # Kubernetes cluster can do this. If you restore a backup, turn it on afterwards.
  enabled: false

networkPolicy:
  enabled: false # only this release's pods may connect to the RPC port
  clients: [] # NetworkPolicy peers that may connect to the HTTPS ports; default: any

jobManager:
  replicas: 2
  # TaskManagers from chart 0.5.0 or earlier dial pod addresses, which cluster DNS may cache for
  # 30 s. They must find a new pod before the next one stops. Without such pods, 5 is enough.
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
  topologySpreadConstraints: [] # default: prefer different nodes; labelSelector defaults to the role
  priorityClassName: ""
  podLabels: {}
  env: []
  dataVolume: {} # the volume source of /data; default: emptyDir

taskManager:
  min: 0 # the disruption budget keeps all but one of these available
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
  topologySpreadConstraints: [] # default: prefer different nodes; labelSelector defaults to the role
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
