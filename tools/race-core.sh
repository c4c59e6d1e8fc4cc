#!/bin/sh
# Runs the packages with the most goroutines under the race detector. Needs a C compiler. With the
# argument "build", it only compiles them.
#
# The detector needs its own build of every dependency, which costs more than these tests do. So none
# of the packages links wazero or SQLite. `make race` runs everything.
set -eu
cd "$(dirname "$0")/.."
export CGO_ENABLED=1 GOFLAGS="${GOFLAGS:-} -trimpath -race -tags=grpcnotrace"
packages='./router/httpio ./runtime/internal/wire ./runtime/resourcemanager ./internal/base/membudget ./internal/base/turns ./internal/shared/share'
for name in exchange ingress live publisher queue remote restore snapshot; do packages="$packages ./runtime/taskmanager/internal/$name"; done
for name in dispatch jobstore master; do packages="$packages ./runtime/jobmanager/internal/$name"; done

if [ "${1-}" = build ]; then
	GOGC=400 GOMEMLIMIT=1536MiB exec go list -export -test $packages >/dev/null
fi
slow="^($(grep ^Test tools/slow-tests.txt | paste -s -d '|' -))\$"
exec go test -vet=off -timeout 6m -skip "$slow" $packages
