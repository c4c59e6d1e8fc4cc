kind: weir.v1/job
spec:
  name: checkout
  compatibility: 0.7.0
  restorePoints: {keepInput: true}
  parallelism: 2
  config:
    currency: EUR
---
kind: weir.v1/module
spec: {file: checkout.wasm}
---
kind: weir.v1/service
spec:
  id: payments
  url: http://127.0.0.1:8090/v1
  timeout: 1m
  concurrency: 256
  headers:
    Authorization: Bearer ${env:WEIR_SECRET_PAYMENTS}
