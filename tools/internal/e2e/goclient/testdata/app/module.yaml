kind: weir.v1/module
spec: {file: app.wasm}
---
kind: weir.v1/service
spec: {id: llm, url: "http://127.0.0.1:22080/v1", retry: {attempts: 3, backoff: 10ms}}
