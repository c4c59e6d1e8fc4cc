#!/bin/sh
# Compares workflow patterns on bin/weir and Temporal, in a network namespace with only loopback.
# The PID namespace ends both servers with the test.
set -eu
cd "$(dirname "$0")/.."
root=$PWD
TEMPORAL_BIN=$(sh tools/install-temporal.sh)
export TEMPORAL_BIN WEIR_BIN="${WEIR_BIN:-$PWD/bin/weir}"
cd tools/internal/e2e/temporal
npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error
npm run -s lint
exec sh "$root/tools/offline.sh" node --import tsx --test-reporter spec compare.test.ts
