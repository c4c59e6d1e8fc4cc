kind: weir.v1/job
spec: {name: chain, parallelism: 2}
---
kind: weir.v1/module
spec: {file: guest.wasm}
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: py/*
  urlPathTemplate: http://PYTHON/{function.name}
  maxNumBatchRequests: 3
---
kind: io.statefun.endpoints.v1/http
spec:
  functions: js/hop
  urlPathTemplate: http://NODE
  replies: true
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: java/*
  urlPathTemplate: http://JAVA/
  replies: true
  transport: {type: io.statefun.transports.v1/okhttp}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: chain/in
  address: embedded
  topics: [{topic: in, valueType: chain/Number, targets: [py/hop]}]
---
kind: io.statefun.kafka.v1/egress
spec:
  id: chain/out
  address: embedded
  deliverySemantic: {type: exactly-once, transactionTimeout: 15min}
