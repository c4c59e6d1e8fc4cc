#!/bin/sh
# Records the outputs of the corpus from each release. Needs a full clone. A release's binary is built
# once and kept in .cache, and the guest is built with that release's SDK.
set -eu
cd "$(dirname "$0")/.."
corpus=internal/testenv/corpus
sources=$(mktemp -d)
trap 'rm -rf "$sources"' EXIT

while read -r release; do
  old=$PWD/.cache/release-$release source=$sources/$release
  mkdir "$source"
  git archive "$release" | tar -x -C "$source"
  [ -s "$old/weir" ] || CGO_ENABLED=0 go build -C "$source" -trimpath -tags grpcnotrace -o "$old/weir" ./cmd/weir
  cp -R $corpus/testdata/guest "$source/corpus-guest"
  GOOS=wasip1 GOARCH=wasm go build -C "$source" -trimpath -buildmode=c-shared -o "$old/corpus.wasm" ./corpus-guest
done <tools/releases.txt
go test -tags record -count=1 -v -run '^TestRecord$' ./$corpus -args -record "$PWD/.cache"
RELEASE_BUILDS=$PWD/.cache go test -tags postgres -count=1 -v -run '^TestOutputOfEarlierReleases$' ./router/postgresio -args -record
