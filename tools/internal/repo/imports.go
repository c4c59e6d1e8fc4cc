package repo

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const module = "github.com/weir-run/weir"

// row says which packages of this module those of one directory may import. A package without a row of its own has
// that of the nearest directory above; packages of one row may import one another.
type row struct {
	dir   string
	allow []string // directories; "x/..." is x and all below it
}

// table is the drawing in ARCHITECTURE.md. Its order does not matter.
var table = []row{
	{"functions", []string{"internal/base/regexcost", "sdk/abi", "sdk/zoneinfo", "internal/base/yamlfile"}},
	{"functions/wasm", []string{"functions", "sdk/abi", "internal/base/cgroup", "internal/guest/gorelease", "internal/guest/stdhost", "internal/guest/values"}},

	{"router", []string{"functions", "internal/base/short"}},
	{"router/routertest", []string{"router", "functions"}},
	{"router/kafkaio", []string{"router/connector", "router", "functions", "internal/base/buffers", "internal/shared/certs", "internal/base/planted"}},
	{"router/format", []string{"router", "router/internal/...", "functions", "internal/shared/certs", "internal/guest/values"}},
	{"router/internal", []string{"router/connector", "internal/base/regexcost", "router", "functions", "internal/guest/values"}},
	{"router/redisio", []string{"router/connector", "router", "router/internal/...", "functions", "internal/shared/certs"}},
	{"router/postgresio", []string{"router/postgresio/internal/...", "router/connector", "router", "functions", "internal/shared/certs", "internal/guest/values"}},
	{"router/postgresio/cdc", []string{"router/postgresio/internal/...", "router/connector", "router/format", "router", "router/internal/feed", "functions"}},
	{"router/fileio", []string{"router/connector", "router", "router/internal/...", "functions"}},
	{"router/webhook", []string{"router/connector", "router", "router/format", "router/internal/...", "functions"}},
	{"router/httpout", []string{"router", "functions", "sdk/abi"}},
	{"router/jobcall", []string{"router/httpio", "router", "functions"}},
	{"router/cronio", []string{"router/connector", "router", "functions"}},
	{"router/internal/enduser", []string{"internal/shared/access", "router/internal/expr", "router", "functions"}},
	{"router/httpio", []string{"sdk/client", "internal/shared/share", "internal/base/gcroom", "router/internal/enduser", "internal/shared/access", "router", "functions", "internal/shared/telemetry"}},

	{"statestore", []string{"functions", "internal/base/short"}},
	{"statestore/statestoretest", []string{"statestore", "functions"}},
	{"statestore/memory", []string{"statestore", "functions", "statestore/internal/pages", "statestore/internal/prefetch", "internal/base/short"}},
	{"statestore/disk", []string{"statestore", "functions", "statestore/internal/pages"}},
	{"statestore/redis", []string{"statestore", "functions", "internal/shared/certs"}},
	{"statestore/checkpoint", []string{"statestore", "functions", "internal/base/planted"}},
	{"statestore/checkpoint/s3", []string{"statestore/checkpoint", "functions"}},
	{"statestore/checkpoint/kafka", []string{"statestore/checkpoint"}}, // its topic is handed in
	{"statestore/checkpoint/checkpointtest", []string{"statestore/checkpoint", "statestore", "functions"}},

	{"runtime", []string{"runtime/internal/wire"}},
	{"internal/shared/share", []string{"functions"}},
	{"runtime/internal/deadletter", []string{"internal/shared/share", "sdk/abi", "functions", "router", "statestore/checkpoint"}},
	{"runtime/internal/delayed", []string{"functions"}},
	{"runtime/internal/erased", []string{"runtime/internal/offsets", "runtime/internal/deadletter", "functions", "router", "statestore/checkpoint"}},
	{"runtime/internal/stepresult", []string{"runtime/internal/held", "functions", "router", "sdk/abi"}},
	{"runtime/internal/held", []string{"functions", "router"}},
	{"runtime/internal/loading", []string{"functions", "router", "statestore/checkpoint"}},
	{"runtime/internal/offsets", []string{"functions", "router"}},
	{"runtime/internal/mapindex", []string{"functions", "statestore"}},
	{"runtime/internal/stored", []string{"runtime/internal/deadletter", "runtime/internal/delayed", "runtime/internal/held", "runtime/internal/mapindex",
		"internal/shared/sqlquery", "internal/shared/statefun", "sdk/abi", "functions", "statestore", "statestore/checkpoint"}},
	{"runtime/internal/shadow", []string{"functions", "router"}},
	{"runtime/internal/hosthealth", []string{"runtime/internal/wire", "router", "statestore/checkpoint"}},
	{"runtime/internal/wire", []string{"internal/shared/share", "runtime/internal/deadletter", "sdk/abi", "runtime/internal/shadow", "runtime/internal/offsets", "functions", "router", "statestore/checkpoint", "internal/base/buffers", "internal/shared/certs"}}, // messages carry positions and file names
	// The simulation is judged by the checker of the e2e proof.
	{"runtime/internal/sim", []string{"internal/testenv/workflowguest", "runtime/...", "statestore/...", "router/...", "functions", "sdk/abi", "internal/base/planted",
		"internal/shared/statefun", "internal/testenv/history", "internal/testenv/workload"}},
	{"internal/testenv/workflowguest", []string{"sdk/abi"}},
	{"runtime/runtimetest", []string{"internal/testenv/loopback", "internal/shared/telemetry", "runtime/...", "statestore/...", "router/...", "functions/...", "sdk/abi"}},
	{"runtime/jobmanager", []string{"internal/base/recordtext", "runtime/internal/erased", "runtime/internal/stepresult", "runtime/internal/loading", "runtime/internal/stored/...", "runtime/internal/hosthealth", "internal/shared/share", "internal/shared/sqlquery", "sdk/window", "sdk/workflow", "runtime/internal/deadletter", "internal/base/stacktrace", "runtime/internal/shadow", "runtime/internal/delayed", "runtime/internal/held", "runtime/internal/mapindex", "internal/shared/statefun", "sdk/abi", "runtime/internal/offsets", "runtime/internal/wire", "statestore", "statestore/checkpoint", "router", "functions", "internal/base/failpoint", "internal/shared/telemetry", "internal/base/planted"}},
	{"runtime/election", nil},
	{"runtime/election/electiontest", []string{"runtime/election"}},
	{"runtime/election/etcd", []string{"functions", "internal/shared/certs"}},
	{"runtime/election/lease", []string{"internal/base/kubeapi"}},
	{"runtime/resourcemanager", []string{"runtime/internal/wire", "functions", "internal/base/planted"}},
	{"runtime/resourcemanager/drivertest", []string{"runtime/resourcemanager"}},
	{"runtime/resourcemanager/subprocess", []string{"runtime/resourcemanager"}},
	{"runtime/resourcemanager/command", []string{"runtime/resourcemanager"}},
	{"runtime/resourcemanager/kubernetes", []string{"runtime/resourcemanager", "internal/base/kubeapi"}},
	{"runtime/taskmanager", []string{"runtime/internal/erased", "runtime/internal/stepresult", "runtime/internal/loading", "runtime/internal/stored/...", "runtime/internal/hosthealth", "internal/shared/share", "runtime/internal/deadletter", "runtime/internal/shadow", "sdk/window", "sdk/workflow", "runtime/internal/delayed", "runtime/internal/held", "runtime/internal/mapindex", "internal/shared/statefun", "internal/base/stacktrace", "runtime/internal/offsets", "runtime/internal/wire", "statestore", "statestore/checkpoint", "router", "functions", "sdk/abi", "internal/base/buffers", "internal/base/failpoint", "internal/shared/telemetry", "internal/base/planted"}},
	{"runtime/taskmanager/internal/effects/effectstest", []string{"runtime/taskmanager/...", "statestore/memory", "functions"}},

	{"deploy/console", nil},
	{"deploy", []string{"internal/shared/access", "deploy/console", "runtime/jobmanager", "statestore", "statestore/checkpoint", "router", "functions"}},
	{"cmd/weir", []string{"internal/shared/sqlquery/...", "runtime/...", "deploy/...", "statestore/...", "router/...", "functions/...", "sdk", "sdk/abi", "internal/base/failpoint", "internal/command/flagfile", "internal/shared/telemetry", "docs",
		"internal/shared/access", "internal/base/stacktrace", "internal/shared/statefun/playground", "internal/command/apiclient", "internal/base/cgroup", "internal/command/hostenv", "cmd/weir/internal/project/...", "internal/base/recordtext", "cmd/weir/internal/server/...", "internal/command/usererr"}},
	{"cmd/weir/internal/server", []string{"internal/shared/share", "sdk/abi", "internal/shared/sqlquery", "internal/shared/access", "runtime/...", "deploy", "statestore/...", "router/...", "functions", "internal/base/cgroup", "internal/command/flagfile", "internal/command/hostenv",
		"internal/shared/certs", "internal/base/kubeapi", "internal/shared/statefun/...", "cmd/weir/internal/modulecache", "internal/base/stacktrace", "internal/shared/telemetry", "internal/command/usererr", "internal/base/yamlfile"}},
	{"cmd/weir/internal/modulecache", []string{"sdk/abi", "deploy", "runtime/taskmanager", "statestore/checkpoint", "router", "functions/...", "internal/base/stacktrace"}},
	{"internal/command/apiclient", []string{"internal/command/hostenv", "deploy", "runtime/jobmanager", "router", "functions", "internal/command/usererr"}},
	{"cmd/weir/internal/project", []string{"router/format", "deploy", "functions/...", "sdk/...", "internal/command/hostenv", "internal/guest/stdpatch", "cmd/weir/internal/tsbuild", "internal/command/usererr", "internal/base/yamlfile"}},
	{"docs", nil}, // the pages, for weir help

	{"sdk", nil},
	{"sdk/abi", nil},
	{"sdk/go", []string{"sdk/abi"}},
	{"sdk/window", []string{"sdk/abi", "sdk/zoneinfo"}},
	{"sdk/workflow", []string{"sdk/abi"}},
	{"sdk/zoneinfo", nil},
	{"sdk/go/weirhttp", []string{"sdk/go"}},
	{"sdk/go/weirtest", []string{"sdk/window", "sdk/workflow", "sdk/go", "sdk/go/internal/exactjson", "sdk/abi"}},
	{"examples", []string{"sdk/go"}},

	{"internal/shared/access", []string{"internal/base/yamlfile", "router", "functions", "statestore/checkpoint"}},
	{"internal/shared/certs", []string{"functions"}},
	{"internal/base/failpoint", nil},
	{"internal/shared/telemetry", []string{"functions"}},
	{"internal/base/planted", nil},
	{"statestore/internal/pages", nil},
	{"internal/base/buffers", nil},
	{"statestore/internal/prefetch", nil},
	{"internal/base/short", nil},
	{"internal/base/backoff", nil},
	{"internal/base/resend", nil},
	{"internal/base/storagewatch", nil},
	{"internal/base/qualified", nil},
	{"internal/command/flagfile", []string{"functions", "internal/base/yamlfile"}},
	{"internal/command/hostenv", []string{"functions", "internal/command/usererr"}},
	{"cmd/weir/internal/tsbuild", []string{"sdk/typescript"}},
	{"internal/guest/values", []string{"sdk/abi"}},
	{"internal/shared/statefun", []string{"functions", "router", "sdk/abi"}},
	{"internal/base/cgroup", nil},
	{"internal/base/gcroom", nil},
	{"internal/shared/sqlquery", []string{"internal/base/cgroup", "internal/base/regexcost"}},
	{"internal/base/kubeapi", nil},
	{"internal/base/recordtext", nil},
	{"internal/base/regexcost", nil},
	{"internal/base/stacktrace", nil},
	{"internal/command/usererr", nil},
	{"internal/base/yamlfile", nil},
	{"internal/guest/stdhost", []string{"sdk/zoneinfo"}},
	{"internal/guest/gorelease", nil},
	{"internal/guest/stdpatch", []string{"internal/guest/gorelease"}},
	{"internal/testenv/guest", []string{"internal/guest/stdpatch"}},
	{"internal/testenv/guest/guesttest", []string{"internal/testenv/guest", "functions/wasm"}},
	// Test servers and tools may use everything. No row of the product lists them.
	{"internal/testenv", everything},
	{"bench/peers/temporal", nil},
	{"tools/internal", everything},
	{"tools/internal/e2e/statefun", append([]string{"tools/internal/bench/machine"}, everything...)},
}

// common packages may be imported by any package outside the SDK.
var common = []string{"internal/base/backoff", "internal/base/qualified", "internal/base/resend", "internal/base/storagewatch"}

var everything = []string{"runtime/...", "deploy/...", "statestore/...", "router/...", "functions/...", "sdk/...", "internal/..."}

// roles talk in wire messages also inside one process, so not even a test may join two of them; runtime/internal/sim and
// cmd/weir put them together.
var roles = []string{"runtime/jobmanager", "runtime/resourcemanager", "runtime/taskmanager"}

// private packages are programs of the repository: nothing imports them but themselves, and who names them in its row.
var private = []string{"cmd/...", "tools/internal/e2e/...", "tools/internal/bench/...", "tools/internal/repo/...", "examples/..."}

func imports(t *Tree) []Breach {
	var found []Breach
	for _, f := range t.Files {
		if f.Go == nil {
			continue
		}
		for _, spec := range f.Go.Imports {
			target, ok := local(spec.Path.Value)
			if !ok {
				continue
			}
			if what := checkImport(f, target); what != "" {
				found = append(found, Breach{f.Path, f.Go.Line(spec.Pos()), what})
			}
		}
		if rowOf(f.Dir()) == nil {
			found = append(found, Breach{f.Path, f.Go.Line(f.Go.Package), fmt.Sprintf("%s has no row in the import table", f.Dir())})
		}
	}
	return found
}

// local gives the directory of an import of this module.
func local(quoted string) (string, bool) {
	full, err := strconv.Unquote(quoted)
	if err != nil {
		return "", false
	}
	if full == module {
		return ".", true
	}
	return strings.CutPrefix(full, module+"/")
}

func checkImport(f *File, target string) string {
	dir := f.Dir()
	own := rowOf(dir)
	switch {
	case own == nil:
		return "" // the missing row is the breach
	case isPrivate(dir, target) && !slices.Contains(own.allow, target):
		return fmt.Sprintf("%s imports %s, which nothing may import", dir, target)
	case own == rowOf(target):
		return ""
	case twoRoles(dir, target):
		return fmt.Sprintf("%s imports another role, %s: roles talk in wire messages", dir, target)
	case f.Go.Test || matchAny(own.allow, target) || matchAny(common, target) && !match("sdk/...", dir):
		return ""
	}
	return fmt.Sprintf("%s may not import %s", dir, target)
}

func rowOf(dir string) *row {
	var best *row
	for i := range table {
		r := &table[i]
		if (dir == r.dir || strings.HasPrefix(dir, r.dir+"/")) && (best == nil || len(r.dir) > len(best.dir)) {
			best = r
		}
	}
	return best
}

// isPrivate says that target is private and dir does not stand in the same program.
func isPrivate(dir, target string) bool {
	for _, p := range private {
		if match(p, target) {
			return !sameProgram(dir, target)
		}
	}
	return false
}

// sameProgram reports whether two directories belong to one program, such as cmd/weir,
// tools/internal/e2e or examples/counter.
func sameProgram(a, b string) bool {
	program := func(dir string) []string {
		parts := strings.Split(strings.Replace(dir, "tools/internal/", "tools/", 1), "/")
		return parts[:min(2, len(parts))]
	}
	return slices.Equal(program(a), program(b))
}

func twoRoles(dir, target string) bool {
	from := slices.IndexFunc(roles, func(r string) bool { return match(r+"/...", dir) })
	to := slices.IndexFunc(roles, func(r string) bool { return match(r+"/...", target) })
	return from >= 0 && to >= 0 && from != to
}

func matchAny(patterns []string, dir string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return match(p, dir) })
}

func match(pattern, dir string) bool {
	base, below := strings.CutSuffix(pattern, "/...")
	return dir == base || below && strings.HasPrefix(dir, base+"/")
}
