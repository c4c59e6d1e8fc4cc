kind: weir.v1/job
spec: {name: video-billing, compatibility: 0.7.0, restorePoints: {keepInput: true}}
---
kind: weir.v1/module
spec: {file: video-billing.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: views
  address: embedded
  consumerGroupId: video-billing
  startupPosition: {type: earliest}
  watermark: {outOfOrderness: 1h, idleTimeout: 2s}
  topics:
    - topic: views
      create: true
      key: value.user + "/" + value.video
      eventTime: value.time
      targets: [video/session]
---
kind: io.statefun.kafka.v1/egress
spec: {id: bills, address: embedded, topic: bills, create: true}
---
kind: io.statefun.kafka.v1/egress
spec: {id: unbilled, address: embedded, topic: unbilled, create: true}
