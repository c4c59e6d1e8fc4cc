#!/bin/sh
# Builds a static binary and an archive for each of PLATFORMS into dist, with a SHA256SUMS file.
set -eu
cd "$(dirname "$0")/.."
: "${VERSION:?}"
supported='linux/amd64 linux/arm64 darwin/amd64 darwin/arm64'
platforms=${PLATFORMS:-$supported}
for platform in $platforms; do
  case " $supported " in
  *" $platform "*) ;;
  *) echo "release: unknown platform $platform; set PLATFORMS to one or more of: $supported" >&2; exit 2 ;;
  esac
done
case $VERSION in
*[!0-9A-Za-z.+_~-]*) echo "release: VERSION '$VERSION' cannot be part of a file name; use one like 1.2.3-rc.1" >&2; exit 2 ;;
esac

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
folder=$stage/weir_$VERSION
rm -rf dist
mkdir dist "$folder"
# If root unpacks an archive, the files must not belong to the builder's user ID.
case $(tar --version) in
*GNU*) owner='--owner=0 --group=0' ;;
bsdtar*) owner='--uid 0 --gid 0' ;;
*) owner= ;;
esac
export CGO_ENABLED=0
export COPYFILE_DISABLE=1 # macOS tar would add ._ files
for platform in $platforms; do
  export GOOS="${platform%/*}" GOARCH="${platform#*/}"
  name=weir_${VERSION}_${GOOS}_$GOARCH
  go build -trimpath -tags grpcnotrace -ldflags "-s -w -X main.version=$VERSION" -o "dist/$name" ./cmd/weir
  cp "dist/$name" "$folder/weir"
  cp LICENSE README.md "$folder"
  sh tools/notices.sh -tags grpcnotrace ./cmd/weir >"$folder/THIRD_PARTY_NOTICES"
  chmod -R u=rwX,go=rX "$folder"
  tar -czf "dist/$name.tar.gz" $owner -C "$stage" "weir_$VERSION"
  echo "dist/$name"
done
cd dist
if command -v sha256sum >/dev/null; then sha256sum weir_*; else shasum -a 256 weir_*; fi >SHA256SUMS
cat SHA256SUMS
