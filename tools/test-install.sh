#!/usr/bin/env bash
# Installs Weir and its SDKs from a fresh copy of the source, and uses them in new projects.
# The arguments select parts; the default is all of them. Servers use PORT and the next two ports.
#
#   archive  make release             needs Linux with user namespaces
#   go       go install from git      needs Linux with user namespaces
#   npm      npm pack                 needs bin/weir and Node.js 26 or later
#   cargo    cargo package            needs bin/weir and Rust with wasm32-unknown-unknown
#   arm64    the linux/arm64 archive  needs bin/weir, Linux 6.7 with user namespaces, and qemu-user
set -euo pipefail
all=(archive go npm cargo arm64)
[ $# -gt 0 ] || set -- "${all[@]}"
for part; do
  [[ " ${all[*]} " == *" $part "* ]] || { echo "test-install: unknown part $part; choose from: ${all[*]}" >&2; exit 2; }
done

unset "${!WEIR_@}" "${!GIT_@}"
set -a # the shells in namespaces inherit the variables and functions
root=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
source=$work/source
version=0.99.0
PORT=${PORT:-18188}
LISTEN=127.0.0.1:$PORT DATA_PLANE=127.0.0.1:$((PORT + 1)) KAFKA=127.0.0.1:$((PORT + 2))
WEIR_SERVER=http://$LISTEN
GIT_CONFIG_GLOBAL=$work/gitconfig GIT_CONFIG_NOSYSTEM=1 GIT_ALLOW_PROTOCOL=file
npm_config_audit=false npm_config_fund=false npm_config_loglevel=error npm_config_prefer_offline=true

# snapshot copies the source, with uncommitted changes, to a repository with one tagged commit.
snapshot() {
  git init -q "$source"
  (cd "$root" && git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T -) | tar -x -C "$source"
  git -C "$source" add --all --force
  git -C "$source" -c user.name=test -c user.email=test@example.com commit -q -m snapshot
  git -C "$source" tag "v$version"
}

# expect PATTERN COMMAND... fails unless the command succeeds and its whole output matches.
expect() {
  local pattern=$1 output
  shift
  echo "\$ $*"
  output=$(timeout --foreground 120 "$@")
  [[ $output == $pattern ]] || { printf 'test-install: got:\n%s\nwant:\n%s\n' "$output" "$pattern" >&2; exit 1; }
}

# start PATTERN COMMAND... runs a server until the calling subshell exits, and waits for a log line.
start() {
  local pattern=$1 deadline=$((SECONDS + 180)) log
  shift
  log=$(mktemp "$work/log.XXXXXX")
  "$@" >"$log" 2>&1 &
  servers="$! ${servers-}"
  trap '[ $? -eq 0 ] || cat "$work"/log.* >&2; for pid in $servers; do kill $pid && wait $pid || :; done; rm "$work"/log.*' EXIT
  until grep -q "$pattern" "$log"; do
    kill -0 $!
    [ $SECONDS -lt $deadline ] || { echo "test-install: $* did not start" >&2; exit 1; }
    sleep 0.1
  done
}

# serve runs the project in the current folder.
serve() {
  weir build
  start '^ *deployed' weir dev --listen "$LISTEN" --data-plane "$DATA_PLANE" --kafka "$KAFKA"
}

# serve_compiled uses weir server, because weir dev interprets a module until it is compiled.
# A native weir dev with an idle function provides the broker.
serve_compiled() {
  mkdir ../broker
  echo 'import * as weir from "@weir/sdk"; weir.handle("example/idle", {}, () => {});' >../broker/main.ts
  start embedded env -C ../broker "$root/bin/weir" dev --listen 127.0.0.1:0 --data-plane 127.0.0.1:0 --kafka "$KAFKA"
  start "$LISTEN" weir server --listen "$LISTEN" --data-plane "$DATA_PLANE" --kafka "$KAFKA"
  weir deploy .
}

# check_counter uses the function that weir new writes.
check_counter() {
  expect 3 weir invoke example/counter ann 3
  expect 'produced *' weir produce clicks ann 4
  expect $'ann  3\nann  7' weir consume counts -n 2
  expect '*"ann",7*' weir sql counter 'SELECT key, count FROM "example/counter"' -o csv
}

new_project() {
  mkdir "$1"
  cd "$1"
  weir new counter --lang "$1" >/dev/null
  cd counter
}

# use_go and use_typescript take the function that serves the project.
use_go() (
  new_project go
  "$1"
  check_counter
)

use_typescript() (
  new_project typescript
  cat >>main.ts <<'EOF'
weir.workflow("example/twice", { input: weir.int }, async (wf, n) => {
  await wf.call("example/counter", "bob", n);
  await wf.sleep(1);
  return (await wf.call("example/counter", "bob", n)).text();
});
EOF
  "$1"
  check_counter
  expect 10 weir invoke example/twice first 5
)

# in_namespace FUNCTION runs a function whose mounts no other process sees.
in_namespace() {
  unshare --user --map-root-user --mount bash -euo pipefail -c "$1"
}

# use_installed hides the source, and leaves only the Go toolchain and its build cache.
use_installed() {
  PATH=$(go env GOROOT)/bin:$PATH GOCACHE=$(go env GOCACHE)
  export GOCACHE HOME=$PWD/home GOMODCACHE=$PWD/home/modules GOPROXY=off GOFLAGS=
  mkdir "$HOME"
  mount -t tmpfs hidden "$root"
  mount -t tmpfs hidden "$source"
  expect "weir *$version *" weir version
  expect '*make release*' weir help install
  use_go serve
  use_typescript serve
}

unpack_release() {
  make -s -C "$source" release VERSION=$version PLATFORMS="linux/$1"
  (cd "$source/dist" && sha256sum --check SHA256SUMS)
  tar -xzf "$source/dist/weir_${version}_linux_$1.tar.gz"
  cmp "weir_$version/weir" "$source/dist/weir_${version}_linux_$1"
  PATH=$PWD/weir_$version:$PATH
}

part_archive() {
  unpack_release "$(go env GOHOSTARCH)"
  cmp "weir_$version/LICENSE" "$root/LICENSE"
  cmp "weir_$version/README.md" "$root/README.md"
  for notice in 'Go runtime' 'wazero .*NOTICE' LICENSE.quickjs LICENSE.cldr assets/licenses.txt; do
    expect 1 grep -c "^======== .*$notice" "weir_$version/THIRD_PARTY_NOTICES"
  done
  in_namespace use_installed
}

# The made-up version must stay out of the real module cache, which only serves the dependencies.
part_go() {
  local module=github.com/weir-run/weir cache
  cache=$(go env GOMODCACHE)
  go -C "$source" mod download
  git config --file "$GIT_CONFIG_GLOBAL" "url.file://$source.insteadOf" "https://$module"
  GOPRIVATE=$module GONOPROXY=$module GOPROXY=file://$cache/cache/download GOSUMDB=off \
    GOMODCACHE=$PWD/modules GOBIN=$PWD/bin go install -modcacherw "$module/cmd/weir@v$version"
  rm -rf modules
  PATH=$PWD/bin:$PATH
  in_namespace use_installed
}

# The project compiles with tsc and runs in plain Node.js, with no loader or path mapping.
part_npm() {
  PATH=$root/bin:$PATH
  for package in typescript client; do
    (cd "$source/sdk/$package" && npm ci --ignore-scripts && npm pack --pack-destination "$work")
  done
  weir new counter --lang typescript >/dev/null
  mkdir app
  cp counter/{main.ts,main.test.ts,module.yaml} app
  cd app
  echo '{"type": "module"}' >package.json
  npm install --ignore-scripts "$work"/weir-{sdk,client}-*.tgz typescript@5.9.3 @types/node@20.19.43
  for package in sdk client; do cmp "node_modules/@weir/$package/dist/LICENSE" "$root/LICENSE"; done
  cat >call.ts <<EOF
import { Client } from "@weir/client";
const client = new Client({ url: "http://$DATA_PLANE" });
console.log(await client.invoke<number>("example/counter", "ann", "", 5));
EOF
  node_modules/.bin/tsc --strict --module nodenext --rewriteRelativeImportExtensions --outDir out ./*.ts
  expect '*# pass 2*' node --test --test-reporter=tap out/main.test.js
  serve
  check_counter
  expect 12 node out/call.js
}

part_cargo() {
  PATH=$root/bin:$PATH
  cargo package --quiet --no-verify --manifest-path "$source/sdk/rust/Cargo.toml" --target-dir "$work/crate"
  new_project rust
  rm -r weir-sdk/*
  tar -xzf "$work"/crate/package/weir-sdk-*.crate -C weir-sdk --strip-components=1 --touch
  cmp weir-sdk/LICENSE "$root/LICENSE"
  CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$root/.cache/cargo} # as in test-rust.sh
  expect '*2 passed*' cargo test --quiet
  serve
  check_counter
}

# Weir executes itself to compile modules and run SQL, so the kernel has to start qemu. Since Linux
# 6.7, a user namespace has its own binfmt_misc. Older kernels refuse the mount.
use_emulated() {
  mkdir binfmt
  mount -t binfmt_misc none binfmt
  # Offset 16 of the ELF header: an executable for AArch64.
  printf '%s' ":aarch64:M:16:\x02\x00\xb7\x00::$qemu:" >binfmt/register
  expect '* linux/arm64' weir version
  sh "$source/tools/tour.sh"
  use_go serve_compiled
  use_typescript serve_compiled
}

part_arm64() {
  qemu=$(command -v qemu-aarch64) || { echo "test-install: qemu-aarch64 is missing; install qemu-user" >&2; exit 1; }
  unpack_release arm64
  install -D "weir_$version/weir" "$source/bin/weir"
  in_namespace use_emulated
}

snapshot
for part; do
  began=$SECONDS
  mkdir "$work/$part"
  (
    cd "$work/$part"
    "part_$part"
  )
  echo "test-install: $part passed in $((SECONDS - began)) s"
done
