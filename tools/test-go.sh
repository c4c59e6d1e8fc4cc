#!/bin/sh
# Runs the tests that depend on the Go release, with each toolchain in the arguments. The default is
# every tested release but the installed one, which make test SLOW=1 covers.
# For a new release, it tests a copy of the checkout in which that release counts as tested.
set -eu
list=internal/guest/gorelease/tested.txt
guests='./internal/guest/stdpatch ./internal/guest/stdhost ./internal/guest/values ./cmd/weir/internal/project ./functions/wasm/... ./sdk ./sdk/abi ./sdk/go/... ./internal/testenv/workflowtrace'
server='./router/httpio ./router/format ./tools/internal/repo'

minor() { expr "$1" : 'go1\.\([0-9]*\)'; }

run() (
  if ! grep -qF "go1.$(minor "$1")." $list; then
    previous=$(tail -n 1 $list)
    PREVIOUS_GOROOT=$(GOTOOLCHAIN=$previous go env GOROOT) && copy=$(mktemp -d) || exit
    export PREVIOUS_GOROOT
    trap 'rm -rf "$copy"' EXIT
    git ls-files -co --exclude-standard | tar -cf - -T - | tar -xf - -C "$copy" && cd "$copy" && git init -q || exit
    echo "$1" >>$list
    untested=go1.$(($(minor "$previous") + 1))
    for file in $(grep -rl "^//go:build.*$untested" sdk); do
      sed "1s/$untested/go1.$(($(minor "$1") + 1))/" "$file" >"$file.new" && mv "$file.new" "$file"
    done
  fi
  echo "--- $1"
  GOTOOLCHAIN=$1 go test -timeout "${TESTTIMEOUT:-10m}" ${PACKAGES:-$guests $server}
)

[ $# -gt 0 ] || set -- $(grep -vF "go1.$(minor "$(go env GOVERSION)")." $list)
failed=0
for toolchain; do run "$toolchain" || failed=1; done
exit $failed
