kind: weir.v1/module
spec: {file: shop.wasm}
---
kind: weir.v1/service
spec: {id: risk, job: risk}
