#!/bin/sh
# Runs the tests tagged e2e, then the fault-injection harness, against real servers.
#   (none)    every configuration, with random seeds
#   -short    one short run of most configurations, with fixed seeds
#   -ci       one short run, and no test of .ci/long-tests.txt
#   -brokers  the three-broker runs
# PARTS=tests or PARTS=harness runs only that.
# Other arguments go to the harness: see go run ./tools/internal/e2e -help.
set -eu
case ${PARTS-} in
'' | tests | harness) ;;
*) echo "e2e: unknown part $PARTS; choose tests or harness" >&2; exit 2 ;;
esac
files=$(grep -rl --exclude-dir='.?*' --include='*_test.go' '^//go:build .*e2e' .)
names=$(sed -n 's/^func \(Test[A-Za-z0-9_]*\)(.*/\1/p' $files | sort -u | paste -s -d '|' -)
[ -n "$names" ] || { echo "e2e: no test found" >&2; exit 1; }
short=
# Subtest patterns go last, because go test stops at the first pattern that matches a test's parent.
[ "${1-}" != -ci ] || short=$(grep '^[^#]' .ci/long-tests.txt | LC_ALL=C sort -r | paste -s -d '|' -)
# Two packages at a time, each with a broker on ports of its own: most of the time is waiting for one to start.
[ "${PARTS-}" = harness ] || go test -vet=off -skip "$short" -tags e2e,grpcnotrace -count=1 -p 2 -timeout 15m -run "^($names)\$" $(dirname $files | sort -u)
[ "${PARTS-}" != tests ] || exit 0
# All runs share one weir with failpoints, which is built as `make build` does: so most of it is compiled already.
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
GOGC=400 CGO_ENABLED=0 go build -trimpath -tags grpcnotrace,failpoint -o "$dir/weir" ./cmd/weir
run() { go run ./tools/internal/e2e -weir "$dir/weir" "$@"; }
three() { run -rate 300 -taskmanagers 3 -jobmanagers 2 -election kafka "$@"; }
brokers() {
  three -secure -broker-faults freeze,freeze,freeze,kill,kill,kill,restart,restart,restart,revoke,crash "$@"
  three -checkpoints-in-kafka -broker-faults lose-storage,lose-election,lose-transactions "$@"
  run -rate 300 -kafka 3.9.1 -checkpoints-in-kafka -broker-faults freeze,freeze,kill,restart,crash "$@"
  run -rate 300 -kafka-records library -broker-faults freeze,freeze,kill,restart "$@"
}
case ${1-} in
-ci)
  shift
  run -seed 398 -kills 10 -broker-kills 1 -records 15000 "$@"
  ;;
-brokers)
  shift
  brokers "$@"
  ;;
-short)
  shift
  run -seed 398 -kills 10 -broker-kills 2 -records 30000 "$@"
  run -seed 331 -embedded -kills 10 -records 20000 "$@"
  run -seed 401 -state disk -kills 10 -broker-kills 0 -records 15000 "$@"
  run -seed 405 -embedded -state redis-sentinel -kills 10 -records 12000 "$@"
  run -seed 302 -taskmanagers 3 -jobmanagers 2 -election etcd -etcd-away 10s -kills 10 -broker-kills 1 -records 20000 "$@"
  run -seed 315 -s3 -kills 10 -broker-kills 1 -records 9000 -rate 400 "$@"
  run -seed 369 -checkpoints-in-kafka -taskmanagers 3 -kills 10 -broker-kills 1 -records 20000 -rate 800 "$@"
  run -seed 412 -kafka-records library -kills 10 -broker-kills 1 -records 9000 "$@"
  three -seed 1 -secure -broker-faults freeze,revoke,kill,restart "$@"
  ;;
'')
  run
  brokers
  run -kafka 3.9.1
  run -kafka-records library
  run -kafka-records both -kafka 3.9.1 -kills 20 -broker-kills 2 -records 60000
  run -embedded -kills 20
  run -taskmanagers 3
  run -taskmanagers 3 -jobmanagers 3
  run -taskmanagers 3 -jobmanagers 2 -election kafka -kills 20
  run -taskmanagers 3 -jobmanagers 3 -election etcd -kills 20
  run -state redis -taskmanagers 3 -kills 20 -broker-kills 2 -records 30000
  for state in disk redis-sentinel redis-cluster; do
    run -state $state -kills 20 -broker-kills 2 -records 30000
  done
  run -s3 -kills 20 -broker-kills 2 -records 20000 -rate 400
  run -checkpoints-in-kafka -kills 20 -broker-kills 2 -records 60000
  run -checkpoints-in-kafka -taskmanagers 3 -kills 20 -broker-kills 2 -records 60000
  ;;
*) run "$@" ;;
esac
