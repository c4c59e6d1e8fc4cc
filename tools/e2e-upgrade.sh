#!/bin/sh
# Upgrades a cluster from each release to bin/weir, one process at a time and in both orders, under the
# exactly-once workload, and then with open windows, pending calls, tokens, waiting workflows, paged maps,
# subscriptions, sleeping jobs, restore points, and PostgreSQL input and output. Also restores a backup,
# and upgrades a single server with kept input, runs on earlier code, erasures and a Python project.
# Needs a full clone and Python 3. RELEASES selects commits, and PART=1/3 every third release. Arguments
# go to tools/internal/e2e.
set -eu
cd "$(dirname "$0")/.."
sources=$(mktemp -d)
trap 'rm -rf "$sources"' EXIT

tests=tools/internal/e2e/maintenance

# upgrade GUEST TEST builds a guest with the old release's SDK, and runs its test.
upgrade() {
  cp -R "$tests/testdata/$1" "$source/$1"
  GOOS=wasip1 GOARCH=wasm go build -C "$source" -buildmode=c-shared -o "$old/$1.wasm" "./$1"
  go test -tags upgrade -count=1 -timeout 15m -v -run "^TestRollingUpgrade$2" ./$tests -args -release "$old"
}

part=${PART:-1/1}
[ "${part%/*}" != 1 ] || go test -tags upgrade -count=1 -v -skip '^Test(Rolling|Server)Upgrade' ./$tests
for release in ${RELEASES:-$(awk "(NR - 1) % ${part#*/} + 1 == ${part%/*}" tools/releases.txt)}; do
  old=$PWD/.cache/release-$release
  source=$sources/$release guest=tools/internal/e2e/guest
  mkdir "$source"
  git archive "$release" | tar -x -C "$source"
  if [ ! -s "$old/e2e.wasm" ]; then
    [ -d "$source/$guest" ] || guest=internal/tools/e2e/guest
    [ -d "$source/$guest" ] || guest=internal/e2e/guest
    go build -C "$source" -tags grpcnotrace -o "$old/weir" ./cmd/weir
    GOOS=wasip1 GOARCH=wasm go build -C "$source" -buildmode=c-shared -o "$old/e2e.wasm" "./$guest"
  fi
  for first in false true; do
    go run ./tools/internal/e2e -jobmanagers-first=$first -upgrade-from "$old" -weir bin/weir -taskmanagers 3 -jobmanagers 2 -election kafka -rate 100 "$@"
  done
  [ ! -d "$source/sdk/window" ] || upgrade pending KeepsPendingWork # since 0.2.0
  [ ! -d "$source/sdk/workflow" ] || upgrade waiting KeepsWorkflows # since 0.3.0
  [ ! -d "$source/router/postgresio/cdc" ] || upgrade sleeping KeepsSleepingJobs # since 0.4.0
  [ ! -d "$source/runtime/internal/inputlog" ] || # since 0.5.0
    go test -tags upgrade -count=1 -timeout 15m -v -run ^TestServerUpgrade ./$tests -args -release "$old"
done
