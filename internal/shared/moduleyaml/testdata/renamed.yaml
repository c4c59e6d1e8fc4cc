# Settings whose JSON form differs from module.yaml.
kind: weir.v1/job
spec:
  name: shop
  delivery: at-least-once
  checkpoints: {aligned: true, interval: 90s}
  restorePoints: {every: 5m, keepFor: 168h}
  history: {functions: [shop/order], last: 5, keepFor: 1h}
  http:
    calls: false
    auth: {issuer: "https://login.example.com", audience: shop, audienceClaim: azp, keysUrl: "https://127.0.0.1/keys"}
    rules: {"shop/cart#add": claims.sub == key, shop/price: anonymous}
    maxBody: 16KiB
    rateLimit: {requests: 5}
  placement: {perTask: {memory: 1GiB, cores: 0.5}}
  workflows: {retention: 7d, maxJournal: 1MiB}
---
kind: weir.v1/module
spec: {file: shop.wasm, limits: {time: 1500us}, overrides: {shop/cart: {attempts: 1}}}
---
kind: io.statefun.endpoints.v1/http
spec: {functions: old/*, urlPathTemplate: "http://localhost:8000/{function.name}", timeouts: {read: 3s}}
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: new/*
  urlPathTemplate: https://localhost:8000/
  transport: {pool_size: 3, trust_cacerts: "file:/ca.pem", client_cert: "file:/c.pem", client_key: "file:/k.pem", client_key_password: "file:/p"}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: orders
  address: localhost:9092
  tls: true
  sasl: {mechanism: PLAIN, username: shop, password: "${env:WEIR_SECRET_KAFKA}"}
  consumerGroupId: readers
  startupPosition: {type: specific-offsets, offsets: {orders/0: 42}}
  bounded: {type: timestamp, time: "2026-11-21T07:14:00Z"}
  topics: [{topic: orders, targets: ["shop/cart#add", shop/price]}]
---
kind: weir.v1/schedule
spec: {id: nightly, schedule: "0 3 * * *", target: "shop/cart#expire"}
---
kind: weir.v1/file
spec: {id: prices, path: /data/*.csv, format: csv, trim: false, key: value.sku, targets: [shop/price]}
---
kind: weir.v1/redis-streams
spec: {id: clicks, address: "localhost:6379", streams: [{stream: clicks, key: value.user, targets: [shop/cart]}]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: shop/out, address: embedded, topics: [a, b]}
