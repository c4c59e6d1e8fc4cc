#!/bin/sh
# Lints and tests the Rust SDK, natively and on the real runtime. Unless SLOW is set, it leaves out
# tools/slow-tests.txt.
# Needs cargo with clippy, rustfmt and the target wasm32-unknown-unknown.
set -eu
cd "$(dirname "$0")/.."
# All test projects share one folder, so that serde is compiled once.
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$PWD/.cache/cargo}"
export WEIR_BIN="${WEIR_BIN:-$PWD/bin/weir}" # the harness reads module.yaml with it

for crate in sdk/rust sdk/rust/examples/*; do
	cargo fmt --manifest-path $crate/Cargo.toml --check
	cargo clippy --manifest-path $crate/Cargo.toml --quiet --target wasm32-unknown-unknown -- -D warnings
done
cargo clippy --manifest-path sdk/rust/Cargo.toml --quiet --all-targets -- -D warnings
cargo test --manifest-path sdk/rust/Cargo.toml --quiet
skip=
[ -n "${SLOW-}" ] || skip="^($(grep ^TestRust tools/slow-tests.txt | paste -s -d '|' -))\$"
go test -vet=off -tags rust,grpcnotrace -count 1 -skip "$skip" -run '^TestRust' ./cmd/weir ./functions/wasm
