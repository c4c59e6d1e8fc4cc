kind: weir.v1/job
spec:
  name: fraud-rules
  compatibility: 0.7.0
  restorePoints: {keepInput: true}
  state: {backend: redis}   # or memory, or disk
---
kind: weir.v1/module
spec: {file: fraud-rules.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: payments
  address: embedded
  consumerGroupId: fraud-rules
  startupPosition: {type: earliest}
  topics:
    - {topic: rules, targets: [fraud/rule], create: true}
    - {topic: payments, targets: [fraud/account], create: true}
---
kind: io.statefun.kafka.v1/egress
spec: {id: alerts, address: embedded, create: true}
