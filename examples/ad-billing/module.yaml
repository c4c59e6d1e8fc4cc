kind: weir.v1/job
spec:
  name: ad-billing
  compatibility: 0.7.0
  restorePoints: {keepInput: true}
  parallelism: 2
  delivery: exactly-once
---
kind: weir.v1/module
spec:
  file: ad-billing.wasm
  deadLetter: ad-billing-dead-letters
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: ads/events
  address: embedded # the broker of weir dev; for a cluster, host:port
  consumerGroupId: ad-billing
  startupPosition: {type: earliest}
  topics:
    - {topic: impressions, valueType: ads/impression-shown, targets: [ads/impression], create: 4}
    - {topic: clicks, valueType: ads/click, targets: [ads/impression], create: 4}
---
kind: io.statefun.kafka.v1/egress
spec:
  id: ads/charges
  address: embedded
  deliverySemantic: {type: exactly-once}
  topic: charges
  topics: [charges, budget-spent]
  create: 4
