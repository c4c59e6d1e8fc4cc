#!/bin/sh
# Checks the TypeScript client: tsc, ESLint, tests against bin/weir, and the packed package.
set -eu
cd "$(dirname "$0")/../sdk/client"
npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
npm run lint
npm test

project=$(mktemp -d)
trap 'rm -rf "$project"' EXIT
npm pack --loglevel=error --pack-destination "$project"
cd "$project"
echo '{}' >package.json
npm install --offline --no-audit --no-fund --loglevel=error ./*.tgz
test -s node_modules/@weir/client/dist/index.d.ts
node --input-type=module -e 'import { Client } from "@weir/client"; new Client({ url: "http://localhost" });'
