kind: weir.v1/job
spec: {name: patterns, parallelism: 1}
---
kind: weir.v1/module
spec: {file: patterns.wasm}
---
kind: weir.v1/service
spec:
  id: mock
  url: http://127.0.0.1:7000
  timeout: 10m
  concurrency: 1024
  retry: {attempts: 3, backoff: 50ms}
