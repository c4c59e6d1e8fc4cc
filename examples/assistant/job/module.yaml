kind: weir.v1/job
spec:
  name: assistant
  compatibility: 0.7.0
  restorePoints: {keepInput: true}
  config: {modelUrl: "${env:MODEL_URL}", model: "${env:MODEL}"}
  http:
    auth: {issuer: "${env:ASSISTANT_PAGE}", audience: "urn:weir:assistant"}
    cors: {origins: ["${env:ASSISTANT_PAGE}"]}
    rules: # each key starts with its user
      assistant/index#latest: key == claims.sub
      assistant/chat#ask: key.split(":")[0] == claims.sub && size(key) < 100
      assistant/chat#entries: key.split(":")[0] == claims.sub
      assistant/answer#signal.stop: key.split(":")[0] == claims.sub
      assistant/answer#update.decide: key.split(":")[0] == claims.sub
---
kind: weir.v1/module
spec: {file: assistant.wasm}
---
kind: weir.v1/service
spec:
  id: model
  url: ${env:MODEL_URL}
  headers:
    Authorization: Bearer ${env:WEIR_SECRET_MODEL}
  retry: {attempts: 4}
  replayIgnoresBody: true # you can edit the prompt while an approval is open
---
kind: weir.v1/service
spec: {id: billing, job: billing}
