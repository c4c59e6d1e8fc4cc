# Every target works from a fresh clone with Go and make alone; e2e also needs a JDK, Maven, kcat and redis-server, and docs the last.

SHELL   := /bin/sh
VERSION ?= $(shell git describe --tags --match 'v*' 2>/dev/null | sed 's/^v//' | grep . || sed -n 's/^const sourceVersion = "\(.*\)"/\1/p' cmd/weir/version.go)
TOOL     = go tool -modfile=tools/lint/go.mod
# These tags only add tests. The linters then find the product in the build cache.
TAGS     = confinement,e2e,oci,goclient,upgrade,kubernetes,postgres,postgres18,statefun,payments,tenants,rust,sandbox,typescript,formats,docs,record,lint,grpcnotrace

# Tests and tools compile as the binary does, so that they share its entries in the build cache.
export CGO_ENABLED = 0
export GOFLAGS    += -trimpath
# Settings such as WEIR_KAFKA would point tests at a real cluster.
unexport $(filter-out WEIR_BIN WEIR_GO_STDLIB,$(filter WEIR_%,$(.VARIABLES)))

# Weir depends on Go's internals, so an untested release is replaced with a tested one.
TESTED_GO := $(shell $(if $(GOTOOLCHAIN),GOTOOLCHAIN='$(GOTOOLCHAIN)') sh tools/go-toolchain.sh)
ifneq ($(TESTED_GO),)
override GOTOOLCHAIN := $(TESTED_GO)
export GOTOOLCHAIN
endif

FUZZTIME    ?= 20s
FUZZOTHERS  ?= $(FUZZTIME)
FROM        ?= 1
SEEDS       ?= 10000
SCENARIOS   ?= 1000
SEED        ?=
ROUNDS      ?= 1
SLOW        ?=
PART        ?=
SHARDS      ?=
WORKLOAD    ?= 0
E2EFLAGS    ?=
BENCHFLAGS  ?=
PEERFLAGS   ?=
TESTTIMEOUT ?= 10m
DURATION    ?= 90m
SOAKFLAGS   ?=
CHAOSFLAGS  ?=
HOSTSFLAGS  ?=
LISTEN      ?= 127.0.0.1:8088
DATA_PLANE  ?= 127.0.0.1:8089
KAFKA       ?= 127.0.0.1:9092

# The compiler and the linker need a fifth less CPU time if they collect garbage less often.
LESS_GC = GOGC=400 GOMEMLIMIT=1536MiB

# PART=2/6 selects the tests whose names have 2, 8, 14, ... characters, so each test is in one part.
part    = $(word $(1),$(subst /, ,$(PART)))
unexport part # if the environment has that name, make would call the function without an argument
IN_PART = $(if $(PART),-run '^(.{$(call part,2)})*.{$(call part,1)}$$')

.DEFAULT_GOAL := help

##@ Build and run

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^##@ / {print gap substr($$0, 5); gap = "\n"} /^[a-z0-9-]+:.*## / {printf "  make %-21s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# Without its traces, grpc does not link html/template, which keeps every method of every type: 12 of 53 MB (tools/internal/repo/homes.go).
# grpc comes with the OTLP exporter and is never called.
.PHONY: build
build: ## build bin/weir
	$(LESS_GC) CGO_ENABLED=0 go build -trimpath -tags grpcnotrace -ldflags '-X main.version=$(VERSION)' -o bin/weir ./cmd/weir

.PHONY: run
run: build ## the 60-second tour: start weir dev, deploy the counter, send it events; LISTEN=, DATA_PLANE=, KAFKA=host:port for other ports
	@LISTEN=$(LISTEN) DATA_PLANE=$(DATA_PLANE) KAFKA=$(KAFKA) sh tools/tour.sh

.PHONY: clean
clean: ## remove what make made
	rm -rf bin dist .cache/docs .cache/bench

##@ Check a change

# The tests themselves run with the default collector, and make check vets them.
.PHONY: test
test: ## the fast tests that need no server; SLOW=1 adds the slow ones, as ci-full does
	SLOW=$(SLOW) sh tools/test.sh go test -toolexec 'env $(LESS_GC)' -vet=off -timeout $(TESTTIMEOUT) $(IN_PART)

.PHONY: test-guarantees
test-guarantees: ## the slow tests that CI runs: the simulation, and the modules and results of earlier releases
	go test -vet=off -tags grpcnotrace -timeout $(TESTTIMEOUT) ./runtime/internal/sim
	go test -vet=off -tags grpcnotrace -timeout $(TESTTIMEOUT) -p 1 -run 'EarlierReleases|ReleasedModules' ./cmd/weir ./functions/wasm

.PHONY: check
check: rules vet staticcheck apidiff ## repository rules, gofmt, vet, staticcheck and API compatibility

.PHONY: vet staticcheck rules apidiff
vet:
	$(LESS_GC) go vet -tags $(TAGS) ./...
	go vet -tags failpoint,planted ./internal/base/...
	GOOS=wasip1 GOARCH=wasm go vet ./sdk/go ./examples/...
staticcheck:
	GOGC=200 $(TOOL) staticcheck -tags $(TAGS) ./...
	$(TOOL) staticcheck -tags failpoint,planted ./internal/base/...
apidiff:
	$(LESS_GC) sh tools/apidiff.sh
rules:
	go test -count=1 -vet=off ./tools/internal/repo

# With instrumentation, wazero's compiler and interpreter are so slow that deployments time out.
# Without intrinsics, the detector still sees the atomic operations in their copies of generic code.
.PHONY: race
race: ## the fast and slow tests under the race detector; PART=1/6 runs a sixth
	CGO_ENABLED=1 go test -race -gcflags 'github.com/tetratelabs/wazero/internal/...=-race=false -d=ssa/intrinsics/off' -timeout $(TESTTIMEOUT) $(IN_PART) ./...

.PHONY: race-core
race-core: ## the concurrent core under the race detector, as in CI; needs a C compiler
	sh tools/race-core.sh

.PHONY: test-go
test-go: ## the tests that depend on the Go release, with the other tested one; GO=go1.N.0 reports what a new release breaks
	TESTTIMEOUT=$(TESTTIMEOUT) sh tools/test-go.sh $(GO)

.PHONY: docs
docs: build ## run every command of the README and of docs, and compare what it prints
	go test -vet=off -count=1 -tags docs -timeout 19m ./tools/internal/repo/transcript

.PHONY: test-docs
test-docs: rules ## the Go tests that read the documentation, or the copy of it in the binary; needs redis-server
	go test -vet=off -tags grpcnotrace -skip "^($$(grep ^Test tools/slow-tests.txt | paste -s -d '|' -))$$" ./cmd/weir \
		./cmd/weir/internal/server/exporter/promnames ./internal/shared/moduleyaml ./tools/internal/bench/page ./tools/internal/e2e/hosts
	go test -vet=off -tags e2e,grpcnotrace -run Documented ./statestore/redis

.PHONY: vuln
vuln: ## known vulnerabilities; says so when the database cannot be reached
	@TOOL="$(TOOL)" sh tools/vuln.sh

.PHONY: ci-full ci-status
ci-full: ## the shards of the full check that have not passed for this code; SHARDS='race-* fuzz' selects some
	set -f; .ci/full run $(SHARDS)
ci-status: ## list those shards
	@set -f; .ci/full status $(SHARDS)

##@ Test the SDKs and examples

.PHONY: test-rust test-typescript test-api-clients test-client
test-rust: build ## tests and clippy of the Rust SDK; SLOW=1 adds the slow ones; needs Rust with the wasm32-unknown-unknown target
	SLOW=$(SLOW) sh tools/test-rust.sh
test-typescript: build ## tests, ESLint and tsc of the TypeScript SDK; needs Node.js 26 or later
	bash tools/test-typescript.sh
test-api-clients: build ## the npm packages openai, ai and stripe in workflows, against mocks; needs Node.js, unshare and ip
	sh tools/test-api-clients.sh
test-client: build ## ESLint, tsc and tests of the TypeScript client against a real server; needs Node.js 26 or later and Chromium
	sh tools/test-client.sh

.PHONY: test-go-client
test-go-client: build ## an unchanged Go API client in workflows, with a long answer, retries and kill -9; needs Linux
	sh tools/test-go-client.sh

.PHONY: test-python
test-python: build ## the Python SDK: its wheel, linters and tests, also against a server under kill -9; needs Python 3.15
	sh tools/test-python.sh

.PHONY: test-python-mixed
test-python-mixed: build .cache/release-e2efe1b3/weir ## the Python SDK and the server, each with the other from release 0.6.0; needs a full clone
	sh tools/test-python.sh -k 0.6.0

.PHONY: test-statefun
test-statefun: build ## remote functions on StateFun's own SDKs, under kill -9; needs Python 3, Node.js, a JDK and Maven
	sh tools/test-statefun.sh

.PHONY: test-payments
test-payments: build ## generated payment workflows in all SDKs under crashes, deployments, repairs and undos; SEED=n, ROUNDS=n; needs Rust with the wasm32-unknown-unknown target
	CARGO_TARGET_DIR="$${CARGO_TARGET_DIR:-$(CURDIR)/.cache/cargo}" go test -vet=off -tags payments -count=1 -timeout 25m ./tools/internal/e2e/payments -args -seed $(or $(SEED),1) -rounds $(ROUNDS)

.PHONY: test-temporal
test-temporal: build ## the same workflow patterns on Weir and Temporal; SEED=n, ORDERS=n, ONLY=regexp; needs Linux, Node.js and micromamba
	SEED=$(SEED) sh tools/test-temporal.sh

.PHONY: test-auction
test-auction: build ## lint examples/auction, and test it in a browser; needs Node.js and Chromium
	cd examples/auction && npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error && npm run -s lint && npm test

.PHONY: test-assistant
test-assistant: build ## lint examples/assistant, and test it in a browser; needs Node.js, Chromium, unshare and ip
	cd examples/assistant && npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error && npm run -s lint && sh ../../tools/offline.sh npm test

##@ Test with real components

.PHONY: test-console
test-console: build ## check that the console's assets are current, lint it, and test it in a browser; needs Node.js and Chromium
	sh tools/console.sh test

.PHONY: test-formats
test-formats: ## random Avro and Protobuf values against fastavro and protobuf; SEED=n for others; needs Python 3.15
	SEED=$(SEED) sh tools/test-formats.sh

.PHONY: test-postgres
test-postgres: build ## the PostgreSQL egress and ingress against real servers; needs postgresql and pgbouncer
	go test -vet=off -tags postgres -count=1 -timeout 7m ./router/postgresio/...

.PHONY: test-postgres-18
test-postgres-18: build ## the PostgreSQL tests on version 18, with 200 random schemas and an upgrade; needs a full clone, micromamba, locales and pgbouncer
	sh tools/postgres.sh test

.PHONY: test-registry
test-registry: build ## Avro and Protobuf against Apicurio Registry; needs a JDK and Maven
	sh tools/test-registry.sh

.PHONY: test-oci
test-oci: build ## weir push and oci:// modules against a real OCI registry; needs docker-registry and skopeo
	go test -vet=off -tags oci,grpcnotrace -count=1 -timeout 4m ./tools/internal/e2e/oci

.PHONY: test-kubernetes
test-kubernetes: build ## the chart, Lease, driver and custom resources on a real API server, and the alerts on Prometheus; needs micromamba, docker-registry, and promtool or apt-get
	sh tools/kubernetes.sh test

.PHONY: test-sandbox
test-sandbox: build ## the WebAssembly suite and libraries on arm64, and released modules with --untrusted-tenants; PARTS='arm64 npm untrusted'; the script lists what each needs
	bash tools/test-sandbox.sh $(PARTS)

.PHONY: test-confinement
test-confinement: ## confined workers and compilers, with random kills; needs Linux with seccomp and Landlock
	go test -vet=off -tags confinement,grpcnotrace -timeout $(TESTTIMEOUT) ./internal/base/confine ./internal/guest/worker
	go test -vet=off -tags confinement,grpcnotrace -timeout $(TESTTIMEOUT) -run 'Workers|Confined' ./functions/wasm ./cmd/weir

.PHONY: test-container
test-container: ## build the Dockerfile, and load 2 GiB of state under a limit of 512 MiB; needs Linux, root, podman, runc and redis-server
	bash tools/test-container.sh

.PHONY: test-tenants
test-tenants: build ## namespaces with bugs beside quiet ones, in 512 MiB and on a small disk; ONLY=regexp selects them; needs Linux, root and mkfs.ext4
	bash tools/test-tenants.sh -only '$(ONLY)'

.PHONY: test-install
test-install: build ## install Weir and its SDKs, and use them outside the checkout; PARTS='archive go npm cargo arm64'; the script lists what each needs
	bash tools/test-install.sh $(PARTS)

##@ Test under faults

.PHONY: sim
sim: ## SEEDS=10000 simulated runs with crashes and faults, SCENARIOS=1000 over kfake, planted bugs; SEED=n replays one
	@FROM=$(FROM) SEEDS=$(SEEDS) SCENARIOS=$(SCENARIOS) SEED=$(SEED) WORKLOAD=$(WORKLOAD) sh tools/sim.sh

.PHONY: sim-large
sim-large: ## simulates up to 100 TaskManagers under faults; WRITE=1 updates docs/internals/large-clusters.md
	GOGC=300 go test -count=1 -timeout 15m -v ./runtime/internal/sim -run '^TestWideJob' -args -large -from $(FROM) $(if $(WRITE),-sizing "$(CURDIR)/docs/internals/large-clusters.md")

.PHONY: fuzz
fuzz: ## each fuzz target for FUZZTIME=20s, two at a time; FUZZOTHERS=3s is less for all but the main decoders
	FUZZTIME=$(FUZZTIME) FUZZOTHERS=$(FUZZOTHERS) sh tools/fuzz.sh

.PHONY: e2e
e2e: build ## exactly-once under kill -9 against a real Apache Kafka (fetched with Maven); E2EFLAGS='-kafka 3.9.1'
	sh tools/e2e.sh $(E2EFLAGS)

.PHONY: e2e-redis
e2e-redis: ## what e2e does with Redis, for trying another release of it, or Valkey: the first redis-server of PATH
	redis-server --version
	go test -tags e2e -count=1 -timeout 15m ./statestore/redis
	set -e; for state in redis redis-sentinel redis-cluster; do go run ./tools/internal/e2e -embedded -state $$state -kills 10 -records 12000; done

.PHONY: e2e-hosts
e2e-hosts: build ## availability under partial faults, on hosts in network namespaces; HOSTSFLAGS='-run tm/storage'; needs Linux, a JDK, Maven, redis-server and postgresql
	go run ./tools/internal/e2e/hosts $(HOSTSFLAGS)

.PHONY: e2e-kubernetes e2e-upgrade
e2e-kubernetes: build ## the Helm chart on a real node: exactly-once, upgrades, a restore and the custom resources; needs a full clone, micromamba, docker-registry, a JDK, Maven and what tools/kubernetes-node.sh lists
	sh tools/kubernetes.sh e2e
e2e-upgrade: build ## exactly-once during a rolling upgrade from each release, and a restore from backup; needs a full clone, a JDK, Maven, postgresql and Python 3
	sh tools/e2e-upgrade.sh

.PHONY: chaos
chaos: DURATION = 2m30s
chaos: ## a cluster on hosts of its own for DURATION=2m30s: kills, stops, cut and slow networks, full disks, wrong clocks; needs Linux; without root and namespaces, or with CHAOSFLAGS=-loopback, behind a proxy and without full disks; writes .cache/chaos.md
	go run ./tools/internal/e2e -chaos $(DURATION) -rate 300 $(CHAOSFLAGS)

.PHONY: soak
soak: build ## one application on a cluster for DURATION=90m under faults; checks every result and looks for leaks; SEED=n; needs Linux, a JDK, Maven and postgresql; writes .cache/soak.md
	go run ./tools/internal/e2e/soak -duration $(DURATION) $(if $(SEED),-seed $(SEED)) $(SOAKFLAGS)

##@ Regenerate committed files

.PHONY: reference
reference: metrics ## regenerate the reference pages and the schema of module.yaml; `make test` compares them
	go test -count=1 ./cmd/weir -run 'TestReferencePagesAreCurrent|TestSchemaReferencesAreCurrent' -rewrite
	go test -count=1 ./tools/internal/repo -run 'TestCodePagesAreCurrent|TestTheTableOfRulesIsCurrent' -rewrite

.PHONY: metrics
metrics: ## write docs/reference/metrics.md from the declarations in the code; `make test` compares it
	go test -count=1 ./cmd/weir -run TestTheMetricsPageIsTrue -rewrite

.PHONY: console
console: build ## regenerate the web console's API types and rebuild its embedded assets; needs Node.js 26 or later
	sh tools/console.sh build
	$(MAKE) build

.PHONY: typescript-engine
typescript-engine: ## rebuild the embedded QuickJS engine; the script lists what it needs
	bash tools/build-typescript-engine.sh

.PHONY: guests
guests: ## rebuild the C guest; needs clang-19 and lld-19
	cd tools/internal/bench/guest/c && clang-19 --target=wasm32 -std=c23 -O2 -mbulk-memory -nostdlib -Wl,--no-entry -Wl,--strip-all \
		-Wl,-z,stack-size=8192 -o count.wasm count.c && chmod 644 count.wasm

.PHONY: corpus
corpus: build ## record the outputs of each release, which `make test SLOW=1` and `make test-postgres` compare; needs a full clone and postgresql
	sh tools/record-corpus.sh

##@ Benchmark

.PHONY: bench
bench: build ## system scenarios; results go to .cache/results
	go run ./tools/internal/bench -weir bin/weir $(BENCHFLAGS)

.PHONY: bench-large
bench-large: build ## a gigabyte of state; takes minutes
	go run ./tools/internal/bench -weir bin/weir -large $(BENCHFLAGS)

.PHONY: bench-peers
bench-peers: build ## the same counter on Weir, Flink, StateFun and Restate; PEERFLAGS='-json all' runs only the JSON workloads; PEERFLAGS='-only flink -records 2000000 -write=false'
	go run ./tools/internal/bench/peers -weir bin/weir $(PEERFLAGS)

.PHONY: bench-density
bench-density: build .cache/release-316b0c7a/weir ## 1,000 small jobs, beside workerd and release 0.4.0; needs Linux, a full clone, npm, a JDK and Maven
	go run ./tools/internal/bench/density -release .cache/release-316b0c7a/weir $(BENCHFLAGS)

.PHONY: bench-latency
bench-latency: build ## a cluster's write latency on each storage, beside three Restate nodes; needs Linux, ip, npm, cargo, a JDK and Maven
	go run ./tools/internal/bench/latency $(BENCHFLAGS)

.PHONY: bench-postgres-output
bench-postgres-output: build ## rows per CPU-second of the PostgreSQL egress, against release 89cca49c; needs Linux, a full clone and postgresql
	sh tools/postgres.sh bench

.cache/release-%/weir:
	source=$$(mktemp -d) && trap 'rm -rf "$$source"' EXIT && git archive $* | tar -x -C "$$source" && \
		go build -C "$$source" -tags grpcnotrace -o "$(CURDIR)/$@" ./cmd/weir

.PHONY: bench-publish
bench-publish: build ## measure every figure of docs/benchmarks.md at this commit, and rewrite the page; 1.5 to 3 hours
	@git diff --quiet HEAD || { echo 'commit your changes first: published figures name their commit' >&2; exit 1; }
	rm -rf .cache/results
	go run ./tools/internal/bench/peers -mix six,more -records 84000000
	go run ./tools/internal/bench/peers -mix state,zipf -records 84000000
	go run ./tools/internal/bench/peers -mix disk -records 28000000
	go run ./tools/internal/bench/peers -mix cluster -records 120000000
	go run ./tools/internal/bench/peers -steady 10s
	go run ./tools/internal/bench/peers -json all
	go run ./tools/internal/bench/peers -workflows -seconds 4
	go run ./tools/internal/bench/peers -temporal -seconds 2 -rounds 6
	go run ./tools/internal/bench/peers -postgres -records 4000000
	go run ./tools/internal/bench/peers -only flink,restate -delivery exactly-once -records 0 -seconds 30
	go run ./tools/internal/bench/peers -nexmark measure -queries q5,q7,q8,q11 -events 6000000 -heap 512m
	go run ./tools/internal/bench -only stores,memory,idle,standby -write
	$(MAKE) bench-density
	$(MAKE) bench-latency
	go run ./tools/internal/bench -publish

##@ Release

.PHONY: release
release: ## archives and static binaries for linux and darwin, amd64 and arm64, with checksums, in dist; PLATFORMS=linux/amd64 for one
	VERSION='$(VERSION)' PLATFORMS='$(PLATFORMS)' sh tools/release.sh

.PHONY: image
image: ARCH ?= $(shell go env GOARCH)
image: ## a non-root OCI image archive in dist, without a daemon; ARCH=arm64, IMAGEFLAGS="-ca-bundle FILE"
	GOOS=linux GOARCH=$(ARCH) go build -tags grpcnotrace -ldflags "-s -X main.version=$(VERSION)" -o dist/image/weir ./cmd/weir
	{ cat LICENSE && GOOS=linux GOARCH=$(ARCH) sh tools/notices.sh -tags grpcnotrace ./cmd/weir; } >dist/image/LICENSES
	go run ./tools/internal/image -binary dist/image/weir -licenses dist/image/LICENSES -arch $(ARCH) -tag $(VERSION) -o dist/weir-image-$(ARCH).tar $(IMAGEFLAGS)
