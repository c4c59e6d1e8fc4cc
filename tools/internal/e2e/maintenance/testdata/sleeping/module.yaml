kind: weir.v1/job
spec: {name: ads-job, namespace: ads, parallelism: 3}
---
kind: weir.v1/module
spec: {file: guest.wasm}
---
kind: weir.v1/postgres-ingress
spec: {id: rounds, url: "SERVICE", table: rounds, targets: [ads/row]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: ads/out, address: embedded, topic: ads-out, create: 1, deliverySemantic: {type: exactly-once}}
