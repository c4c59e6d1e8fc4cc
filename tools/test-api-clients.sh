#!/bin/sh
# Runs openai, ai and stripe in workflows, on bin/weir and in the harness. They default to real hosts,
# so the network namespace has only loopback. The PID namespace ends the server with the test.
# With the argument "lint", it only checks the sources of the tests and the examples in the pages on services.
set -eu
cd "$(dirname "$0")/.."
root=$PWD
export WEIR_BIN="${WEIR_BIN:-$PWD/bin/weir}"
cd sdk/typescript
install="npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error"
[ -d node_modules ] || $install
cd clients
$install
if [ "${1:-}" = lint ]; then
	trap 'rm -f example*.ts' EXIT
	awk '/^```/ { file = "" } file { print >file } /^```ts/ { file = "example" (++n) ".ts" }' "$root/docs/services.md" "$root/docs/reference/service-calls.md"
	../node_modules/.bin/tsc
	../node_modules/.bin/eslint .
	exit
fi
EDITION=2 sh "$root/tools/offline.sh" node --import tsx --test --test-reporter spec --test-name-pattern retries server.test.ts
exec sh "$root/tools/offline.sh" node --import tsx --test --test-reporter spec *.test.ts
