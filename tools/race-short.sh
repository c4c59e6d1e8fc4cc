#!/bin/sh
# Runs the runtime and the routers under the race detector, without the simulation. The two largest
# packages would take 12 minutes, so only every fourth of their tests runs. `make race` runs all.
set -eu
export CGO_ENABLED=1
left_out=$(sed -n 's/^func \(Test[A-Za-z0-9_]*\)(t .*/\1/p' runtime/integration/*_test.go router/kafkaio/*_test.go | awk 'NR % 4' | paste -s -d '|' -)
go test -race -skip "^($left_out)\$" "$@" $(go list ./runtime/... ./router/... | grep -v -e /sim -e /etcd)
