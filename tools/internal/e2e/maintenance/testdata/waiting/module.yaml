kind: weir.v1/job
spec: {name: ads-job, namespace: ads, parallelism: 3}
---
kind: weir.v1/module
spec: {file: guest.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: ads/in
  address: embedded
  startupPosition: {type: earliest}
  topics:
    - {topic: ads-in, create: 1, targets: [ads/ledger]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: ads/out, address: embedded, topic: ads-out, create: 1, deliverySemantic: {type: exactly-once}}
---
kind: weir.v1/postgres-egress
spec: {id: entries, url: "SERVICE", table: entries}
---
kind: weir.v1/postgres-egress
spec: {id: totals, url: "SERVICE", table: totals}
