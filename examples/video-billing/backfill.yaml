kind: weir.v1/job
spec: {name: video-backfill}
---
kind: weir.v1/module
spec: {file: video-billing.wasm}
---
kind: weir.v1/file
spec:
  id: views
  path: views.jsonl
  watermark: {outOfOrderness: 168h}
  key: value.user + "/" + value.video
  eventTime: value.time
  targets: [video/session]
---
kind: io.statefun.kafka.v1/egress
spec: {id: bills, address: embedded, topic: bills, create: true}
---
kind: io.statefun.kafka.v1/egress
spec: {id: unbilled, address: embedded, topic: unbilled, create: true}
