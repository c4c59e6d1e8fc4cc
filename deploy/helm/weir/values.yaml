kafka:
  brokers: "" # HOST:PORT; required

image:
  repository: weir
  tag: "" # default: the chart's appVersion
  pullSecrets: []

# s3://BUCKET/PREFIX or kafka://TOPIC. The default is a topic named after the namespace and release.
checkpointStorage: ""

# Existing Secrets. Without them the chart generates its own, and keeps them across upgrades. Set
# both if you deploy with `helm template` or Argo CD, which would generate new ones each time.
tokenSecret: "" # keys: admin-token, join-token
tlsSecret: "" # keys: tls.crt, tls.key

# Further server settings for all pods, by flag name, and environment variables for their secrets.
settings: {}
env: []

jobManager:
  replicas: 2
  resources:
    requests: {cpu: 250m, memory: 512Mi}
  serviceAccountAnnotations: {}
  nodeSelector: {}
  tolerations: []

taskManager:
  min: 0
  max: 8
  slots: 8
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}
  serviceAccountAnnotations: {}
  nodeSelector: {}
  tolerations: []

monitoring:
  conventionalNames: true # required by the rules and the dashboard
  prometheusRule: false # requires the Prometheus Operator
  dashboard: false # a ConfigMap for Grafana's sidecar
