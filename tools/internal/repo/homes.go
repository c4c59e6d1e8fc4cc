package repo

import (
	"fmt"
	"strconv"
	"strings"
)

// home says which packages may import a third-party module, so that replacing it touches one place.
type home struct {
	module string
	dirs   []string // as in the import table
	tests  bool     // test files and conformance suites anywhere may use it too
}

// libraries lists every third-party module that this one imports, and packages of the standard library that cost too much
// to be everywhere. The longest matching module counts.
var libraries = []home{
	{"github.com/goccy/go-yaml", []string{"internal/base/yamlfile", "internal/shared/moduleyaml", "cmd/weir", "cmd/weir/internal/gitops", "tools/internal/repo/codetable"}, false},
	{"github.com/netresearch/go-cron", []string{"functions"}, false}, // schedules
	{"github.com/tetratelabs/wazero", []string{"functions/wasm"}, false},
	{"github.com/twmb/franz-go", []string{"router/kafkaio/...", "internal/testenv/kafkabroker", "internal/testenv/corpus", "tools/internal/e2e/...", "tools/internal/bench/..."}, true}, // checks look from outside
	{"github.com/valyala/fasthttp", []string{"router/httpio", "internal/shared/statefun/transport"}, false},
	{"github.com/coder/websocket", []string{"router/httpio"}, true},
	{"github.com/danielgtaylor/huma/v2", []string{"deploy"}, false},
	{"github.com/spf13/cobra", []string{"cmd/weir"}, false},
	{"github.com/google/pprof", []string{"cmd/weir"}, false},
	{"github.com/ianlancetaylor/demangle", []string{"cmd/weir"}, false},
	{"github.com/spf13/pflag", []string{"cmd/weir", "internal/command/flagfile", "internal/command/config"}, false},
	{"github.com/knadh/koanf", []string{"internal/command/config"}, false},
	{"github.com/fsnotify/fsnotify", []string{"cmd/weir/internal/project/watch"}, false},
	{"github.com/redis/go-redis/v9", []string{"statestore/redis", "router/redisio"}, false},
	{"github.com/jackc/pglogrepl", []string{"router/postgresio/cdc"}, true},
	{"github.com/jackc/pgx/v5", []string{"router/postgresio/...", "internal/testenv/postgresserver", "tools/internal/bench/..."}, true},
	{"github.com/aws/aws-sdk-go-v2", []string{"router/kafkaio/internal/auth", "statestore/checkpoint/s3"}, false},
	{"github.com/aws/smithy-go", []string{"statestore/checkpoint/s3"}, false},
	{"go.etcd.io/etcd", []string{"runtime/election/etcd"}, false},
	{"google.golang.org/grpc", []string{"runtime/election/etcd"}, false}, // etcd's client takes its options
	{"go.uber.org/zap", []string{"runtime/election/etcd"}, false},        // and its logger
	{"github.com/klauspost/compress", []string{"internal/shared/statefun/transport", "router/kafkaio", "statestore/checkpoint"}, false},
	{"go.opentelemetry.io/otel", []string{"cmd/weir/internal/gitops", "cmd/weir/internal/server/...", "internal/command/config", "deploy", "functions/...", "router/...", "runtime/...", "internal/shared/telemetry/..."}, true}, // the API: each package's metrics.go
	{"go.opentelemetry.io/otel/sdk", []string{"cmd/weir/internal/server/exporter"}, true},
	{"go.opentelemetry.io/otel/exporters", []string{"cmd/weir/internal/server/exporter"}, true},
	{"go.opentelemetry.io/proto/otlp", nil, true},
	{"google.golang.org/protobuf", []string{"internal/shared/statefun", "runtime/internal/sim", "router/internal/registry"}, true},
	{"github.com/prometheus", []string{"cmd/weir/internal/server/exporter/..."}, true}, // the way from the SDK to /metrics
	{"golang.org/x/sync", []string{"cmd/...", "deploy/...", "functions/...", "internal/...", "router/...", "runtime/...", "statestore/...", "tools/..."}, true},
	{"golang.org/x/sys", []string{"cmd/...", "functions/wasm", "router/kafkaio", "statestore/...", "internal/...", "tools/..."}, false},
	{"modernc.org", []string{"internal/shared/sqlquery/engine", "tools/internal/bench"}, false},
	{"github.com/evanw/esbuild", []string{"cmd/weir/internal/tsbuild"}, false},
	{"github.com/pierrec/lz4/v4", []string{"tools/internal/bench/feed"}, false},
	{"golang.org/x/oauth2", []string{"router/kafkaio/internal/auth"}, true},
	{"golang.org/x/text", []string{"internal/base/recordtext", "internal/base/yamlfile"}, true},
	{"github.com/pavlo-v-chernykh/keystore-go/v4", []string{"internal/shared/certs"}, true},
	{"github.com/fluxcd", []string{"tools/flux"}, false},
	{"k8s.io/apimachinery", []string{"tools/flux"}, false},
	{"sigs.k8s.io/yaml", []string{"tools/flux"}, false},
	{"oras.land/oras-go/v2", []string{"internal/shared/oci"}, true},
	{"github.com/opencontainers/image-spec", []string{"internal/shared/oci"}, true},
	{"software.sslmate.com/src/go-pkcs12", []string{"internal/shared/certs"}, true},
	{"github.com/youmark/pkcs8", []string{"internal/shared/certs"}, true},
	{"cel.dev/cel-go", []string{"router/internal/expr"}, false},
	{"github.com/twmb/avro", nil, true},
	{"github.com/twmb/franz-go/pkg/sr", []string{"router/internal/registry"}, true},
	{"github.com/bufbuild/protocompile", []string{"router/internal/registry"}, false},
	{"github.com/standard-webhooks/standard-webhooks", []string{"router/webhook"}, true},
	{"github.com/apache/flink-statefun/statefun-sdk-go/v3", []string{"tools/internal/bench/peers"}, true},
	{"go.temporal.io/sdk", []string{"bench/peers/temporal"}, false}, // a module of its own
	{"github.com/go-jose/go-jose/v4", []string{"internal/shared/access"}, true},
	{"github.com/coreos/go-oidc/v3", []string{"internal/shared/access", "internal/testenv/issuer"}, true},
	{"golang.org/x/arch", []string{"functions/wasm/..."}, false}, // only in tests
	{"golang.org/x/term", []string{"cmd/weir"}, false},
	{"github.com/elastic/go-seccomp-bpf", []string{"internal/base/confine"}, false},
	{"github.com/landlock-lsm/go-landlock", []string{"internal/base/confine"}, false},
	{"github.com/alicebob/miniredis/v2", nil, true},
	{"github.com/santhosh-tekuri/jsonschema/v6", nil, true},
	{"pgregory.net/rapid", nil, true},
	{"github.com/anishathalye/porcupine", nil, true}, // is a history linearizable?
	{"github.com/cespare/xxhash/v2", nil, true},
	// They look methods up by name: a program with them keeps every exported method of every type, a fourth of weir's size.
	{"text/template", []string{"tools/internal/bench/page"}, true},
	{"html/template", nil, true},
}

func homes(t *Tree) []Breach {
	var found []Breach
	for _, f := range t.Files {
		if f.Go == nil {
			continue
		}
		for _, spec := range f.Go.Imports {
			full, err := strconv.Unquote(spec.Path.Value)
			if err != nil || full == module || strings.HasPrefix(full, module+"/") || standard(full) && homeOf(full) == nil {
				continue
			}
			if what := checkHome(f, full); what != "" {
				found = append(found, Breach{f.Path, f.Go.Line(spec.Pos()), what})
			}
		}
	}
	return found
}

// standard tells the standard library by the first part of the path, which has no dot there.
func standard(full string) bool {
	first, _, _ := strings.Cut(full, "/")
	return !strings.Contains(first, ".")
}

// homeOf is the entry of the module that a package belongs to, or nil.
func homeOf(full string) *home {
	var best *home
	for i := range libraries {
		h := &libraries[i]
		if (full == h.module || strings.HasPrefix(full, h.module+"/")) && (best == nil || len(h.module) > len(best.module)) {
			best = h
		}
	}
	return best
}

func checkHome(f *File, full string) string {
	best := homeOf(full)
	switch {
	case best == nil:
		return fmt.Sprintf("%s has no home", full)
	case matchAny(best.dirs, f.Dir()), best.tests && (f.Go.Test || isSuite(f.Dir())):
		return ""
	case len(best.dirs) == 0 && best.tests:
		return fmt.Sprintf("%s is for tests only", full)
	}
	return fmt.Sprintf("%s imports %s, whose home is %s", f.Dir(), full, strings.Join(best.dirs, ", "))
}

// isSuite tells a conformance suite, such as statestore/statestoretest.
func isSuite(dir string) bool { return strings.HasSuffix(dir, "test") }
