#!/bin/sh
# Runs SEEDS seeds of the simulation, from FROM on, and SCENARIOS over Kafka's own protocol, one process per processor; or
# replays SEED under SCHEDULE, and prints every step. WITH, WITHOUT and ONLY name operations, separated by commas.
# Seeds are dealt in turn; a failure names the one command that makes it again.
set -eu

overlay=$(go run ./tools/internal/plant)
set -- -with "${WITH:-}" -without "${WITHOUT:-}" -only "${ONLY:-}"

if [ -n "${SEED:-}" ]; then
	exec go test -count=1 -tags planted -overlay "$overlay" -v ./runtime/internal/sim -run '^TestSeed$' -args -seed "$SEED" -workload "${WORKLOAD:-0}" \
		-schedule "${SCHEDULE:-0}" "$@"
fi

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
GOGC=400 go test -vet=off -tags planted -overlay "$overlay" -c -o "$dir/sim.test" ./runtime/internal/sim

export GOGC=800 GOMEMLIMIT=512MiB # a run keeps little and makes much garbage: collecting it as usual takes a third of the time
shards=$(getconf _NPROCESSORS_ONLN)
cd runtime/internal/sim
# Planted bugs, replays and the same inputs in several ways have a process of their own.
# They do not depend on FROM, so only the range that starts at 1 has them.
others='^TestEvery|^TestTheSame|^TestARun|^TestBad'
[ "$FROM" -eq 1 ] || others='^$'
"$dir/sim.test" -test.v -test.run "$others" -test.timeout 0 -matrix >"$dir/$shards" 2>&1 &
pids=$!
for shard in $(seq 0 $((shards - 1))); do
	"$dir/sim.test" -test.v -test.run ^TestNothing -test.timeout 0 -from "$FROM" -seeds "$SEEDS" -scenarios "$SCENARIOS" -shard "$shard" -shards "$shards" \
		"$@" >"$dir/$shard" 2>&1 &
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
