#!/bin/sh
# Runs the tests that depend on the Go release, with each toolchain in the arguments. The default is
# every tested release but the installed one, which make test SLOW=1 covers.
# It tests a copy of the checkout. There, a new release counts as tested, and go.mod accepts an
# earlier one, with which existing projects still build their functions.
set -eu
list=internal/guest/gorelease/tested.txt
guests='./internal/guest/stdpatch ./internal/guest/stdhost ./internal/guest/values ./cmd/weir/internal/project ./functions/wasm/... ./sdk ./sdk/abi ./sdk/go/... ./internal/testenv/workflowtrace'
server='./router/httpio ./router/format ./tools/internal/repo'

minor() { expr "$1" : 'go1\.\([0-9]*\)'; }

run() (
  copy=$(mktemp -d) || exit
  trap 'rm -rf "$copy"' EXIT
  git ls-files -co --exclude-standard | tar -cf - -T - | tar -xf - -C "$copy" && cd "$copy" && git init -q || exit
  if [ "$(minor "$1")" -lt "$(minor "go$(go list -m -f '{{.GoVersion}}')")" ]; then
    go mod edit -go="${1#go}" || exit
    server=
  elif ! grep -qF "go1.$(minor "$1")." $list; then
    previous=$(tail -n 1 $list)
    PREVIOUS_GOROOT=$(GOTOOLCHAIN=$previous go env GOROOT) || exit
    export PREVIOUS_GOROOT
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
