#!/bin/sh
# Runs a Go API client in workflows. Clients default to real hosts, so the namespace has only loopback.
set -eu
cd "$(dirname "$0")/.."
root=$PWD
export ISOLATED_WEIR_BIN="${WEIR_BIN:-$PWD/bin/weir}"
cd tools/internal/e2e/goclient
go -C testdata/app mod download
exec sh "$root/tools/offline.sh" go test -vet=off -tags goclient -count=1 .
