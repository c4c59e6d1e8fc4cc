#!/bin/sh
# Compares bin/weir with the release in which each PostgreSQL egress had its own transactions.
# Needs a full clone.
#   test   the PostgreSQL tests on version 18, with the upgrade; arguments go to go test
#   bench  rows per CPU-second of both; arguments go to tools/internal/bench/pgoutput
# If PostgreSQL 18 is not in PATH, the test installs it with micromamba.
set -eu
cd "$(dirname "$0")/.."
mode=$1 release=89cca49c
shift
export RELEASED_WEIR="$PWD/.cache/release-$release/weir"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

build() {
  [ ! -s ".cache/release-$1/weir" ] || return 0
  git archive --prefix="$1/" "$1" | tar -x -C "$scratch"
  go build -C "$scratch/$1" -tags grpcnotrace -o "$PWD/.cache/release-$1/weir" ./cmd/weir
}
build $release
if [ "$mode" = bench ]; then
  go run ./tools/internal/bench/pgoutput -release "$RELEASED_WEIR" "$@"
  exit
fi
build 316b0c7a
if ! postgres --version 2>/dev/null | grep -q ' 18\.'; then
  chmod 755 "$scratch" # root runs the server as nobody
  micromamba create -q -y -p "$scratch/postgres" -c conda-forge postgresql=18
  PATH=$scratch/postgres/bin:$PATH
fi
RELEASE_BUILDS=$PWD/.cache RANDOM_SCHEMAS=${RANDOM_SCHEMAS:-200} go test -tags postgres,postgres18 -count=1 -timeout 15m "$@" ./router/postgresio/...
