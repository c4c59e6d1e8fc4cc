#!/bin/sh
# Runs the packages with the most goroutines, and a sample of the whole-cluster tests, under the race
# detector. Arguments go to go test. `make race` runs everything.
#
# The detector needs its own build of every dependency, which costs more than these tests do. So none
# of the packages links wazero or SQLite. One that links wazero needs the -gcflags of `make race`.
set -eu
export CGO_ENABLED=1
race() { go test -race -vet=off -toolexec 'env GOGC=400 GOMEMLIMIT=1536MiB' "$@"; }
slow="^($(grep '^Test' tools/slow-tests.txt | paste -s -d '|' -))\$"
# About a tenth. A test's own name selects it, so adding a test does not change the others' selection.
sample=$(sed -n 's/^func \(Test[A-Za-z0-9_]*\)(t .*/\1/p' runtime/integration/*_test.go | awk 'length($0) % 10 == 0' | paste -s -d '|' -)

race -skip "$slow" "$@" ./runtime/internal/wire ./runtime/resourcemanager ./router/httpio \
	./runtime/taskmanager/internal/publisher ./runtime/taskmanager/internal/queue
race -skip "$slow" -run "^($sample)\$" "$@" ./runtime/integration
