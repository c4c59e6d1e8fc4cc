#!/bin/sh
# Runs SEEDS seeds of the simulation, from FROM on, and SCENARIOS over Kafka's own protocol, one process per processor; or
# replays SEED, of GENERATION, under SCHEDULE and WITHOUT parts of its plan, with every step told.
# SEARCH looks among the same seeds for others that find the bugs of testdata/found.json, for those whose own seed does not any more.
# Seeds are dealt in turn; a failure names the one command that makes it again.
set -eu

overlay=$(go run ./tools/internal/plant)

if [ -n "${SEED:-}" ]; then
	exec go test -count=1 -tags planted -overlay "$overlay" -v ./runtime/internal/sim -run '^TestSeed$' -args -seed "$SEED" -workload "${WORKLOAD:-0}" -generation "${GENERATION:-0}" \
		-schedule "${SCHEDULE:-0}" -without "${WITHOUT:-}"
fi

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
GOGC=400 go test -vet=off -tags planted -overlay "$overlay" -c -o "$dir/sim.test" ./runtime/internal/sim

export GOGC=800 GOMEMLIMIT=512MiB # a run keeps little and makes much garbage: collecting it as usual takes a third of the time
shards=$(getconf _NPROCESSORS_ONLN)
cd runtime/internal/sim
pids= search=
if [ -n "${SEARCH:-}" ]; then
	tests='^TestEverySeedThatFoundABugFindsItAgain$' search=-search
	: >"$dir/$shards"
else
	tests=^TestNothing
	# Planted bugs, replays and the same inputs in several ways have a process of their own.
	"$dir/sim.test" -test.v -test.run '^TestEvery|^TestTheSame|^TestARun|^TestBad' -test.timeout 0 -matrix >"$dir/$shards" 2>&1 &
	pids=$!
fi
for shard in $(seq 0 $((shards - 1))); do
	"$dir/sim.test" -test.v -test.run "$tests" -test.timeout 0 -from "$FROM" -seeds "$SEEDS" -scenarios "$SCENARIOS" -shard "$shard" -shards "$shards" $search \
		-generation "${GENERATION:-0}" >"$dir/$shard" 2>&1 &
	pids="$pids $!"
done
failed=0
for pid in $pids; do
	wait "$pid" || failed=1
done
for shard in $(seq 0 "$shards"); do
	grep -v -e '^=== ' -e '^ *--- PASS: .*/[0-9#]* ' -e '^PASS' "$dir/$shard" || true
done
exit $failed
