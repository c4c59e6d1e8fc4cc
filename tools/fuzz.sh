#!/bin/sh
# Runs the fuzz targets of the decoders below for FUZZTIME each and all others for FUZZOTHERS, two at a time with one worker each:
# a test binary takes one target at a time. Each package is built once, with the instrumentation of `go test -fuzz`, and finds go's
# own corpora: the one in testdata and the cache. The time ends by the signal of Ctrl-C, not by -test.fuzztime: there a worker that
# ends between the deadline and its cancellation fails the target with "context deadline exceeded" (go.dev/issue/75804, mended in Go 1.27).
set -eu
: "${FUZZTIME:=20s}" "${FUZZOTHERS:=$FUZZTIME}"

# ABI, frames, manifest, deltas and bases, images, module.yaml, HTTP, WASM. Each has a corpus in testdata.
decoders='./sdk/abi FuzzReader
./sdk/abi FuzzResult
./runtime/internal/wire FuzzFrame
./runtime/internal/wire FuzzHandshake
./runtime/internal/wire FuzzPacket
./runtime/internal/wire FuzzPayload
./statestore/checkpoint FuzzManifest
./statestore/checkpoint FuzzSnapshot
./statestore FuzzBlock
./statestore/disk FuzzImage
./functions FuzzParseJob
./router/httpio FuzzConnection
./functions/wasm FuzzDecode
./functions/wasm FuzzRewrite'

# fuzz WORK DIR NAME TIME runs one target, and tells all that it has printed at once.
fuzz() {
  built=$1/$2 dir=$2 name=$3
  # Go makes each input that reaches new code smaller, for up to a minute, and tries nothing else meanwhile: a hundred tries have to do.
  for limit in "$4" 1m; do
    echo "== $name in $dir for $limit"
    code=0
    (cd "$dir" && timeout --foreground --preserve-status -s INT "$limit" "$built/fuzz.test" -test.run '^$' -test.fuzz "^$name\$" \
      -test.parallel 1 -test.fuzzminimizetime 100x -test.fuzzcachedir "$(cat "$built/cache")") </dev/null || code=$?
    [ "$code" = 130 ] || break # else the signal came before the target had begun
  done >"$built/$name.log" 2>&1
  cat "$built/$name.log"
  [ "$code" = 0 ] || { echo "fuzz: $name in $dir failed ($code)" >&2; exit 1; }
}
if [ $# -gt 0 ]; then
  fuzz "$@"
  exit
fi

targets=$(grep -rn --include='*_test.go' -o '^func Fuzz[A-Za-z0-9_]*' . | grep -v '/testdata/' | sed 's|^\(.*\)/[^/]*:[0-9]*:func \(.*\)$|\1 \2|' | sort -u)
echo "$decoders" | while read -r dir name; do
  echo "$targets" | grep -qxF "$dir $name" || { echo "fuzz: there is no $name in $dir" >&2; exit 1; }
  [ -d "$dir/testdata/fuzz/$name" ] || { echo "fuzz: $name in $dir has no corpus" >&2; exit 1; }
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for dir in $(echo "$targets" | cut -d ' ' -f 1 | sort -u); do
  mkdir -p "$work/$dir"
  go test -c -fuzz . -o "$work/$dir/fuzz.test" "$dir"
  echo "$(go env GOCACHE)/fuzz/$(go list "$dir")" >"$work/$dir/cache"
done
{
  echo "$decoders" | sed "s/\$/ $FUZZTIME/"
  echo "$targets" | grep -vxF "$decoders" | sed "s/\$/ $FUZZOTHERS/"
} | xargs -n 3 -P 2 sh "$0" "$work"
