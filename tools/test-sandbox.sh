#!/usr/bin/env bash
# The long tests of the sandbox. Arguments select parts:
#   arm64      The WebAssembly suite, and Go and Rust libraries against their native results, under qemu.
#              Needs Linux 6.7, qemu-user, and Rust with the target wasm32-unknown-unknown.
#   npm        npm packages against their results in Node.js, under qemu too. Needs Node.js instead of Rust.
#   untrusted  With --untrusted-tenants: the corpus in confined workers; and in the unconfined fallback, the
#              suite and the Go and TypeScript modules of each release. Needs Landlock and a full clone.
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
suite='WebAssemblySuite|RegistersAreScarce|TestExpressions'

# emulate PACKAGE TESTS FLAGS... A test binary starts itself to compile modules, so the kernel has
# to start qemu. A user namespace has its own binfmt_misc.
emulate() {
  command -v qemu-aarch64 >/dev/null || { echo "test-sandbox: qemu-aarch64 is missing; install qemu-user" >&2; exit 1; }
  GOARCH=arm64 go test -vet=off -tags sandbox,typescript -c -o "$work/test" "./$1"
  mkdir -p "$work/binfmt"
  (cd "$1" && unshare --user --map-root-user --mount sh -ec '
    mount -t binfmt_misc none "$0/binfmt"
    printf %s ":aarch64:M:16:\x02\x00\xb7\x00::$(command -v qemu-aarch64):" >"$0/binfmt/register"
    exec "$0/test" -test.timeout 25m -test.run "$@"' "$work" "${@:2}")
}

part_arm64() {
  local libraries=./functions/wasm/testdata/libraries
  local crate=(--quiet --manifest-path $libraries/rust/Cargo.toml)
  export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$root/.cache/cargo} # as in test-rust.sh
  cargo fmt "${crate[@]}" --check
  cargo clippy "${crate[@]}" -- -D warnings
  cargo run "${crate[@]}" >"$work/rust.txt"
  cargo build "${crate[@]}" --lib --release --target wasm32-unknown-unknown
  cp "$CARGO_TARGET_DIR/wasm32-unknown-unknown/release/libraries.wasm" "$work/rust.wasm"
  go vet $libraries/go
  go run $libraries/go >"$work/go.txt"
  bin/weir build $libraries/go --file "$work/go.wasm"
  emulate functions/wasm "$suite|LibrariesEqualNative" -libraries "$work" -expressions 20
}

part_npm() {
  npm ci --prefix sdk/typescript --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error
  emulate cmd/weir/internal/tsbuild PackagesAgreeWithNode
}

part_untrusted() {
  for release in $(cat tools/releases.txt); do
    local weir=$root/.cache/release-$release/weir source=$work/$release
    make -s ".cache/release-$release/weir"
    mkdir "$source"
    git archive "$release" | tar -x -C "$source"
    cp -R functions/wasm/testdata/tenant "$source"
    (
      cd "$source"
      "$weir" build tenant --file "$work/released-$release-go.wasm"
      [ ! -d sdk/typescript ] || "$weir" build sdk/typescript/test/guest --file "$work/released-$release-typescript.wasm"
    )
  done
  go test -vet=off -count=1 ./functions/wasm -run "$suite|ReleasedModules" -args -untrusted -expressions 40 -modules "$work/released-*.wasm"
  WEIR_UNTRUSTED_TENANTS=strict go test -vet=off -count=1 -tags grpcnotrace ./cmd/weir -run ResultsOfEarlierReleases
}

[ $# -gt 0 ] || set -- arm64 npm untrusted
for part; do
  declare -F "part_$part" >/dev/null || { echo "test-sandbox: unknown part $part; choose arm64, npm or untrusted" >&2; exit 2; }
  "part_$part"
done
