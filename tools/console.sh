#!/bin/sh
# "build" rebuilds the web console's committed assets. "test" checks them against the source and runs
# the linters and browser tests. Both generate the API types from the OpenAPI document of bin/weir.
set -eu
cd "$(dirname "$0")/../deploy/console/web"
npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error
npm run -s generate

if [ "${1-}" = build ]; then
	npm run -s format
	npx tsc
	exec npm run -s build
fi

built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT
npm run -s build "$built"
if ! diff -rq "$built" ../assets; then
	echo "deploy/console/assets does not match the source; run make console and commit the result" >&2
	exit 1
fi
go test -vet=off .. # includes the size limit
npm run -s lint &
lint=$!
status=0
npm test || status=$?
wait "$lint"
exit "$status"
