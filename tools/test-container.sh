#!/usr/bin/env bash
# Builds the Dockerfile with Podman, and loads 4 times a memory limit of 512 MiB into each state
# backend. The kernel must never kill the server.
#
# Needs root, podman, runc, redis-server, curl and ip. It pulls no image: the builder is made from
# this machine's Go and tools. BACKENDS selects among disk, redis and memory.
set -euo pipefail
cd "$(dirname "$0")/.."
if [ "${1-}" != isolated ]; then
  go mod download
  exec unshare --net --mount bash "$0" isolated # only loopback, so fixed ports are free
fi
ip link set lo up

keys=540000 # of 4,000 bytes each
work=$(mktemp -d)
group=weir-test-${work##*.}
parent=$group # cgroup v1 nests it in this process's group, which v2 does not allow
[ ! -e /sys/fs/cgroup/cgroup.controllers ] || parent=/$group
pm() { podman --root "$work/root" --runroot "$work/run" --tmpdir "$work/tmp" --cgroup-manager cgroupfs --events-backend none --runtime runc "$@"; }
weir() { "$work/weir" "$@"; }
helpers=() produced=false

cleanup() {
  pm rm --all --force --time 0 >/dev/null || true
  [ ${#helpers[@]} -eq 0 ] || kill "${helpers[@]}" || true
  wait
  find /sys/fs/cgroup -depth -type d \( -name "$group" -o -path "*/$group/*" \) -exec rmdir {} + || true
  umount -R "$work/root/overlay" 2>/dev/null || true
  rm -rf "$work"
}
trap cleanup EXIT

fail() {
  echo "FAIL: $*" >&2
  pm logs --tail 30 weir >&2 || true
  exit 1
}

# await WHAT COMMAND... repeats a command for up to 5 minutes, during which the server must run.
await() {
  local what=$1 end=$((SECONDS + 300))
  shift
  until "$@" >/dev/null 2>&1; do
    [ "$(pm inspect -f '{{.State.Running}}' weir)" = true ] || fail "the server exited with $(pm inspect -f '{{.State.ExitCode}}' weir) before $what"
    [ $SECONDS -lt $end ] || fail "timed out before $what: $(weir jobs)"
    sleep 1
  done
}

build() {
  local tool
  mkdir -p "$work"/base/{bin,tmp,etc/ssl/certs}
  touch "$work/base/etc/ssl/certs/ca-certificates.crt"
  for tool in sh make sed grep sort cat mkdir expr dirname tail; do
    cp -L "$(command -v $tool)" "$work/base/bin/"
    ldd "$(command -v $tool)" | grep -o '/[^ ]*' | xargs cp -L --parents -t "$work/base"
  done
  tar -C "$work/base" -c . | pm import -q -c 'ENV PATH=/usr/local/go/bin:/bin' -c 'ENV GOPATH=/go' -c 'ENV GOPROXY=off' -c 'ENV GOCACHE=/cache' - builder
  pm build -q --pull-never --network host --cgroup-parent "$parent" --build-arg BUILDER=localhost/builder -t weir \
    -v "$(go env GOROOT):/usr/local/go:ro" -v "$(go env GOMODCACHE):/go/pkg/mod:O" -v "$(go env GOCACHE):/cache:O" .
  pm cp "$(pm create weir):/bin/weir" "$work/weir"
}

# project JOB BACKEND writes a job that stores 4,000 bytes for each key of the topic users.
project() {
  mkdir -p "$work/$1"
  cat >"$work/$1/main.ts" <<END
import * as weir from "@weir/sdk";
const profile = weir.value("profile", weir.bytes), filler = new Uint8Array(4000);
weir.handle("$1/user", { input: weir.string }, (ctx) => profile.set(ctx, filler));
END
  cat >"$work/$1/module.yaml" <<END
kind: weir.v1/job
spec: {name: $1, state: {backend: $2}}
---
kind: weir.v1/module
spec: {file: app.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: in, address: embedded, startupPosition: {type: earliest}, topics: [{topic: ${3:-users}, create: true, targets: [$1/user]}]}
END
}

deploy() { project "$@" && (cd "$work/$1" && weir deploy >/dev/null); }
ready() { curl -fs http://127.0.0.1:8088/readyz; }
job() { curl -fs "http://127.0.0.1:8088/v1/jobs/$1" | grep -E "$2"; }
loaded() { job users "\"keys\":${keys}[,}]" && job users '"state":"running"'; }
refused() { job users '"state":"failed"' && job users 'not enough memory'; }

# restart kills the server, which must then restore its jobs within the limit.
restart() {
  pm kill weir >/dev/null && pm wait weir >/dev/null && pm start weir >/dev/null
  await 'it was ready again' ready
}

check() {
  local backend=$1 from=$SECONDS
  # Podman raises resource limits by default, which a restricted parent does not allow.
  pm run -d --name weir --pull=never --network host --cgroups=no-conmon --cgroup-parent "$parent" \
    --ulimit "nofile=$(ulimit -Hn):$(ulimit -Hn)" --ulimit nproc=4096:4096 \
    --read-only --read-only-tmpfs=false --cap-drop ALL --security-opt no-new-privileges \
    --memory 512m --memory-swap 512m -v "$backend:/data" weir server --kafka 127.0.0.1:9092 --redis 127.0.0.1:6379 >/dev/null
  await 'it was ready' ready
  deploy bystander memory other
  deploy users "$backend"
  $produced || seq -f 'user%07g x' $keys | weir produce users --stdin
  produced=true
  if [ "$backend" = memory ]; then
    await 'the job failed for memory' refused
    job bystander '"restarts":0' >/dev/null || fail 'the other job has restarted'
    restart
    weir restart users >/dev/null 2>&1 || true # it may fail during its restore
    await 'the job failed again' refused
    deploy users disk
  fi
  await 'all keys were loaded' loaded
  restart
  await 'all keys were restored' loaded
  weir invoke bystander/user ann x >/dev/null || fail 'the other job does not respond'
  echo "ok: $backend, in $((SECONDS - from)) s"
  pm rm --force --time 0 weir >/dev/null && pm volume rm "$backend" >/dev/null
}

build
redis-server --bind 127.0.0.1 --save '' --dir "$work" >"$work/redis.log" &
helpers+=($!)
project broker memory other
"$work/weir" dev "$work/broker" --listen 127.0.0.1:8098 --data-plane 127.0.0.1:8099 --data "$work/broker/.weir" >"$work/broker.log" 2>&1 &
helpers+=($!)
for _ in {1..60}; do curl -fs http://127.0.0.1:8098/readyz >/dev/null && break || sleep 1; done
for backend in ${BACKENDS:-disk redis memory}; do check "$backend"; done
