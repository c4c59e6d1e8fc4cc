kind: weir.v1/job
spec: {name: ads-job, namespace: ads, parallelism: 2, keyGroups: 8, state: {backend: redis}}
---
kind: weir.v1/module
spec: {file: guest.wasm}
---
kind: weir.v1/service
spec: {id: bank, url: "SERVICE/bank", headers: {Authorization: "${file:SECRET}"}}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: in, address: embedded, startupPosition: {type: earliest}, topics: [{topic: ads-in, create: 1, targets: [ads/sum]}]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: out, address: embedded, topic: ads-out, create: 1}
