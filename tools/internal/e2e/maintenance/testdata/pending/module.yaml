kind: weir.v1/job
spec: {name: ads-job, namespace: ads, parallelism: 3}
---
kind: weir.v1/module
spec: {file: guest.wasm}
---
kind: weir.v1/service
spec: {id: bank, url: "SERVICE/bank", timeout: 10m, headers: {Authorization: "${file:SECRET}"}}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: remote/*, urlPathTemplate: "SERVICE/remote"}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: ads/in
  address: embedded
  startupPosition: {type: earliest}
  watermark: {outOfOrderness: 1s}
  topics:
    - {topic: ads-in, create: 1, targets: [ads/tumbling, ads/sliding, ads/session, ads/count, ads/map, remote/list]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: ads/out, address: embedded, topic: ads-out, create: 1, deliverySemantic: {type: exactly-once}}
