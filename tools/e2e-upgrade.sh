#!/bin/sh
# Upgrades a cluster from each release to bin/weir, one process at a time and in both orders, under the
# exactly-once workload, and then with open windows, pending calls and tokens. Also restores a backup.
# Needs a full clone. RELEASES selects commits, and arguments go to internal/tools/e2e.
set -eu
cd "$(dirname "$0")/.."
sources=$(mktemp -d)
trap 'rm -rf "$sources"' EXIT

for release in ${RELEASES:-$(cat tools/releases.txt)}; do
  old=$PWD/.cache/release-$release
  source=$sources/$release guest=internal/tools/e2e/guest
  mkdir "$source"
  git archive "$release" | tar -x -C "$source"
  if [ ! -s "$old/e2e.wasm" ]; then
    [ -d "$source/$guest" ] || guest=internal/e2e/guest
    go build -C "$source" -tags grpcnotrace -o "$old/weir" ./cmd/weir
    GOOS=wasip1 GOARCH=wasm go build -C "$source" -buildmode=c-shared -o "$old/e2e.wasm" "./$guest"
  fi
  for first in false true; do
    go run ./internal/tools/e2e -jobmanagers-first=$first -upgrade-from "$old" -weir bin/weir -taskmanagers 3 -jobmanagers 2 -election kafka -rate 100 "$@"
  done
  if [ -d "$source/sdk/window" ]; then # the first release had no windows, services or tokens
    tests=internal/tools/e2e/maintenance
    cp -R $tests/testdata/pending "$source/pending"
    GOOS=wasip1 GOARCH=wasm go build -C "$source" -buildmode=c-shared -o "$old/pending.wasm" ./pending
    go test -tags upgrade -count=1 -v ./$tests -args -release "$old"
  fi
done
