#!/bin/sh
# Fails if an exported Go API has changed incompatibly since a release. The default is the latest,
# which passed this check against the earlier ones.
set -eu

release=${1:-e2efe1b3}
module=$(go list -m)
baseline=$PWD/.cache/api-$release
apidiff=$(go tool -modfile=tools/lint/go.mod -n apidiff)
export GOFLAGS="${GOFLAGS-} -tags=grpcnotrace" # as in make build, whose packages are in the build cache
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

if [ ! -s "$baseline" ]; then
	if ! git cat-file -e "$release^{commit}" 2>/dev/null; then
		echo "apidiff: not run, because this checkout lacks commit $release; use a full clone" >&2
		exit 0
	fi
	mkdir -p .cache
	git archive "$release" | tar -x -C "$dir"
	# apidiff compiles the release, but reads only its types. With today's libraries, which are in the
	# build cache, only Weir's own packages are compiled.
	cp go.mod go.sum "$dir"
	(cd "$dir" && GOFLAGS="$GOFLAGS -mod=mod '-gcflags=$module/...=-N -l'" "$apidiff" -m -w api "$module")
	mv "$dir/api" "$baseline"
fi

if ! "$apidiff" -m -incompatible "$baseline" "$module" >"$dir/all" 2>"$dir/log"; then
	cat "$dir/log" >&2
	exit 1
fi
# This limit was raised on purpose. Every module that fit still fits.
raised='wasm\.MaxModuleBytes: value changed from 10485760 to 33554432$'
# By its definition, this constant grows with each edition.
edition='abi\.LatestEdition: value changed from 2 to 3$'

# apidiff reports two changes that break no caller. One is a type that moved to an internal package
# and stayed as an alias: both sides are then equal without package names. The other is a change in
# cmd/weir or examples/checkout, which are main packages and cannot be imported.
sed -E "\\#/internal/#s#$module/[a-z/]+\\.##g" "$dir/all" |
	sed -e '/: changed from \(.*\) to \1$/d' -e '\#^- \./cmd/weir\.#d' -e '\#^- \./examples/checkout\.#d' -e "/$raised/d" -e "/$edition/d" >"$dir/changes"
if [ -s "$dir/changes" ]; then
	echo "apidiff: incompatible changes since $release:" >&2
	cat "$dir/changes" >&2
	exit 1
fi
