# Prepares the machine for .ci/run and .ci/full, which source this file in the repository's root.

export CI=true
export CGO_ENABLED=0 GOFLAGS="${GOFLAGS:-} -trimpath" # as in the Makefile
toolchain=$(sh tools/go-toolchain.sh)
[ -z "$toolchain" ] || export GOTOOLCHAIN=$toolchain

# install_tools [full] installs the Debian packages that are missing.
install_tools() {
  local missing=() root=()
  command -v java >/dev/null || missing+=(default-jdk-headless) # Maven fetches a real Kafka
  command -v mvn >/dev/null || missing+=(maven)
  command -v chromium >/dev/null || missing+=(chromium)
  command -v gcc >/dev/null || missing+=(gcc libc6-dev) # for cargo and the race detector
  command -v ip >/dev/null || missing+=(iproute2)
  command -v kcat >/dev/null || missing+=(kcat)
  command -v docker-registry >/dev/null || missing+=(docker-registry)
  command -v skopeo >/dev/null || missing+=(skopeo)
  command -v redis-server >/dev/null || missing+=(redis-server)
  compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || missing+=(postgresql)
  [ -x /usr/sbin/pgbouncer ] || missing+=(pgbouncer)
  if [ "${1-}" = full ]; then
    command -v podman >/dev/null || missing+=(podman runc)
    command -v containerd >/dev/null || missing+=(containerd runc)
    [ -x /usr/lib/cni/bridge ] || missing+=(containernetworking-plugins)
    [ -x /usr/sbin/nft ] || missing+=(nftables)
    command -v qemu-aarch64 >/dev/null || missing+=(qemu-user)
    [ -d /usr/share/i18n/locales ] || missing+=(locales)
  fi
  [ ${#missing[@]} -gt 0 ] || return 0
  [ "$(id -u)" -eq 0 ] || root=(sudo)
  "${root[@]}" apt-get update -q
  DEBIAN_FRONTEND=noninteractive "${root[@]}" apt-get install -q -y --no-install-recommends "${missing[@]}"
}

# Adds the WASM target to the installed Rust, if it is missing, and runs a command.
with_rust() {
  local target=wasm32-unknown-unknown
  [ -d "$(rustc --print target-libdir --target $target 2>/dev/null)" ] || rustup target add $target
  "$@"
}

export -f install_tools with_rust

# has FEATURE reports whether the machine has something that cannot be installed.
has() {
  case $1 in
  root) [ "$(id -u)" -eq 0 ] ;;
  unshare) sh tools/offline.sh true ;;
  namespaces) go run ./tools/internal/e2e -try-chaos ;;
  landlock) perl -e 'exit(syscall(444, 0, 0, 1) < 1)' ;; # asks for its version
  cgroup) bash tools/test-tenants.sh --check ;;
  node) bash tools/kubernetes-node.sh --check ;;
  *) echo ".ci/machine.sh knows no feature $1" >&2; exit 2 ;;
  esac
}
