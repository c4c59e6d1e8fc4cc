apiVersion: v2
name: weir
description: Stateful WASM functions on Kafka, with exactly-once processing
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.27.0-0"
