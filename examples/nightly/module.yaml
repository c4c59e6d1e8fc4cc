kind: weir.v1/job
spec: {name: nightly, compatibility: 0.7.0, restorePoints: {keepInput: true}}
---
kind: weir.v1/module
spec: {file: nightly.wasm}
---
kind: weir.v1/schedule
spec:
  id: nightly
  schedule: "@every 5s" # so that one can watch it; "30 3 * * *" is half past three
  timeZone: Europe/Berlin
  target: shop/night
  key: all
---
kind: io.statefun.kafka.v1/egress
spec: {id: reports, address: embedded, create: true}
