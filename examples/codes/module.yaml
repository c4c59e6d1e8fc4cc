kind: weir.v1/job
spec: {name: codes, restorePoints: {keepInput: true}}
---
kind: weir.v1/module
spec: {file: codes.wasm}
