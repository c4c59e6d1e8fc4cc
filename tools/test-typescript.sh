#!/usr/bin/env bash
# Runs the TypeScript checks that need Node.js 26 or later: tsc, ESLint, the SDK's and the
# scaffold's unit tests, and npm packages in the engine. `make test` covers the rest.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
export WEIR_BIN=${WEIR_BIN:-$root/bin/weir} # the harness reads module.yaml with it
cd "$root/sdk/typescript"
npm ci --ignore-scripts --no-audit --no-fund --loglevel=error

# Code from elsewhere is copied here, so that it gets the same checks and finds the same packages.
rm -rf copies
mkdir copies
trap 'rm -rf copies' EXIT
cp "$root/cmd/weir/testdata/conformance/main.ts" copies/conformance.ts
cp "$root/deploy/console/web/test/shop/main.ts" copies/shop.ts
cp "$root/tools/internal/e2e/lifecycle/testdata/orders/main.ts" copies/orders.ts
cp "$root/tools/internal/e2e/payments/testdata/main.ts" copies/payments.ts
cp "$root/examples/risk/main.ts" copies/risk.ts
cp "$root/tools/internal/e2e/statefun/testdata/shop/main.ts" copies/risk-caller.ts
(
	cd copies
	"$WEIR_BIN" new app --lang typescript >/dev/null
	cd app
	# The examples of the documentation.
	awk '/^```ts/ { getline; n++; file = "example" n (/node:assert/ ? ".test.ts" : ".ts") }
		/^```/ { file = "" } file { print >file }' "$root"/docs/{typescript,state}.md
	npm test
	npm run check
	rm -r weir-sdk tsconfig.json
)

npm run lint
sh "$root/tools/test-api-clients.sh" lint
npm test
go -C "$root" test -vet=off -tags typescript,grpcnotrace -run 'Zod|YAMLFits|PLimit|AgreeWithNode' -timeout 5m ./cmd/weir/internal/tsbuild ./cmd/weir
