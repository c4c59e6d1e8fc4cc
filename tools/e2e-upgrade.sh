#!/bin/sh
# Upgrades a cluster from the release commit to bin/weir, one process at a time, under the
# exactly-once workload. Needs a full clone. Arguments go to internal/tools/e2e.
set -eu
cd "$(dirname "$0")/.."
release=956d86a6
old=$PWD/.cache/release-$release

if [ ! -s "$old/e2e.wasm" ]; then
  source=$(mktemp -d)
  trap 'rm -rf "$source"' EXIT
  git archive $release | tar -x -C "$source"
  go build -C "$source" -tags grpcnotrace -o "$old/weir" ./cmd/weir
  GOOS=wasip1 GOARCH=wasm go build -C "$source" -buildmode=c-shared -o "$old/e2e.wasm" ./internal/e2e/guest
fi
go run ./internal/tools/e2e -upgrade-from "$old" -weir bin/weir -taskmanagers 3 -jobmanagers 2 -election kafka -rate 100 "$@"
