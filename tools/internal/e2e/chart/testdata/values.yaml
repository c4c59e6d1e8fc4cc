kafka: {brokers: "a:9092,b:9092"}
adminSecret: own-admin
settings: {state-memory: 100000000, log-level: warn, untrusted-tenants: true}
volumes: [{name: kafka, secret: {secretName: kafka}}]
volumeMounts: [{name: kafka, mountPath: /etc/kafka}]
image: {pullPolicy: Always, digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
backup: {storage: /backups, volume: {persistentVolumeClaim: {claimName: own-claim}}, interval: 0}
networkPolicy: {enabled: true, clients: [{namespaceSelector: {matchLabels: {name: own-clients}}}]}
podSecurityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
jobManager:
  tlsSecret: own-jobmanager
  settings: {spare-slots: 2, log-level: debug}
taskManager:
  min: 3
  topologySpreadConstraints: [{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}]
  tlsSecret: own-taskmanager
  resources: {limits: {cpu: 1500m}}
  reservableMemory: 1536Mi
  podLabels: {team: ads, app.kubernetes.io/name: not-a-selector}
  priorityClassName: streaming
  affinity: {nodeAffinity: {}}
  env: [{name: ROLE_ONLY, value: "1"}]
  dataVolume: {emptyDir: {sizeLimit: 9Gi}}
monitoring: {prometheusRule: true, dashboard: true, tokenSecret: scraper}
