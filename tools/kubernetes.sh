#!/bin/sh
# Tests bin/weir with a real Kubernetes control plane, Helm and Prometheus.
#   fetch only installs the programs
#   test  the chart, the conformance suites, the custom resources, the alerts and the dashboard; arguments go
#         to go test
#   e2e   on a real node: the exactly-once workload, upgrades, rotations, a restore, confinement and the custom
#         resources; needs a full clone and what tools/kubernetes-node.sh lists; arguments go to tools/internal/e2e
#         PARTS='workload operations confinement gitops' selects among them
# Both tests need Debian's docker-registry.
# If any of the programs is not in PATH, micromamba installs them into the user cache (900 MB).
set -eu
cd "$(dirname "$0")/.."
version=1.34.3
prefix=${XDG_CACHE_HOME:-$HOME/.cache}/weir-kubernetes-$version
export PATH="$prefix/bin:$PATH"

for program in etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy coredns kubectl helm prometheus; do
  command -v $program >/dev/null && continue
  command -v micromamba >/dev/null || { echo "$program is not in PATH; install it, or install micromamba" >&2; exit 1; }
  micromamba create -q -y -p "$prefix" -c conda-forge \
    kubernetes-server=$version kubernetes-client=$version kubernetes-helm=4 etcd=3 coredns prometheus=2
done

# conda-forge has no promtool. Debian's package is only unpacked, as installing it starts a server.
fetch_promtool() (
  echo "promtool is not in PATH; fetching it with apt-get" >&2
  mkdir -p "$prefix/bin"
  cd "$prefix"
  apt-cache show prometheus >/dev/null 2>&1 || apt-get update -q
  apt-get download -q promtool 2>/dev/null || apt-get download -q prometheus # older releases
  dpkg-deb --fsys-tarfile prom*.deb | tar -x --strip-components=2 ./usr/bin/promtool
  rm prom*.deb
)
[ "${1-}" != test ] || command -v promtool >/dev/null || fetch_promtool

e2e() {
  export CGO_ENABLED=0 # the image has no C library
  release=edcab2af     # 0.5.0, the last chart whose TaskManagers dial pod addresses
  old=$PWD/.cache/release-$release operations="go test -vet=off -tags kubernetes -count=1 -timeout 30m -v ./tools/internal/e2e/kubeops"
  make ".cache/release-$release/weir"
  git archive $release deploy/helm | tar -x -C "$old"
  go mod download
  go -C tools/flux mod download
  $operations -run TestServersAreInstalled
  node="bash tools/kubernetes-node.sh"
  for part in ${PARTS:-workload operations confinement gitops}; do
    case $part in
    workload) $node go run ./tools/internal/e2e -kubernetes -weir bin/weir -rate 100 "$@" ;;
    operations) $node $operations -run TestOperations -args -weir "$PWD/bin/weir" -release "$old" ;;
    confinement) $node $operations -run TestConfinement -args -weir "$PWD/bin/weir" ;;
    gitops) $node go test -vet=off -tags kubernetes -count=1 -timeout 30m -v ./tools/internal/e2e/gitops -run TestOnANode ;;
    *) echo "kubernetes: unknown part $part; choose workload, operations, confinement or gitops" >&2; exit 2 ;;
    esac
  done
}

case ${1-} in
fetch) ;;
test) shift && go test -vet=off -tags kubernetes -count=1 -timeout 9m -skip TestOnANode ./tools/internal/e2e/chart ./tools/internal/e2e/gitops "$@" ;;
e2e) shift && e2e "$@" ;;
*) echo "usage: tools/kubernetes.sh fetch|test|e2e [ARGUMENT...]" >&2; exit 2 ;;
esac
