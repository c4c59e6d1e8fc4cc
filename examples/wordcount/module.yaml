kind: weir.v1/job
spec: {name: wordcount, compatibility: 0.7.0, restorePoints: {keepInput: true}}
---
kind: weir.v1/module
spec: {file: wordcount.wasm}
---
kind: weir.v1/file
spec: {id: lines, path: input.txt, steps: [words/split], targets: [words/count]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: counts, address: embedded, topic: counts, create: true}
