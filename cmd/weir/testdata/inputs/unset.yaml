kind: weir.v1/module
spec: {file: inputs.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: first
  address: ${env:UNSET_BROKERS}
  topics: [{topic: paid, filter: "${env:UNSET_FILTER}", targets: [t/log]}]
