kafka: {brokers: "a:9092,b:9092"}
adminSecret: own-admin
settings: {state-memory: 100000000, log-level: warn}
volumes: [{name: kafka, secret: {secretName: kafka}}]
volumeMounts: [{name: kafka, mountPath: /etc/kafka}]
jobManager:
  tlsSecret: own-jobmanager
  settings: {spare-slots: 2, log-level: debug}
taskManager:
  tlsSecret: own-taskmanager
  resources: {limits: {cpu: 1500m}}
monitoring: {prometheusRule: true, dashboard: true, tokenSecret: scraper}
