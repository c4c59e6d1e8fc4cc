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

// table is the drawing in ARCHITECTURE.md, from the lowest layer to the highest.
var table = []row{
	{"internal/base", nil},

	{"sdk", nil},
	{"sdk/abi", nil},
	{"sdk/zoneinfo", nil},
	{"sdk/window", []string{"sdk/abi", "sdk/zoneinfo"}},
	{"sdk/workflow", []string{"sdk/abi"}},
	{"sdk/go", []string{"sdk/abi"}},
	{"sdk/go/weirtest", []string{"sdk/window", "sdk/workflow", "sdk/go/...", "sdk/abi"}},
	{"examples", []string{"sdk/go"}},

	{"internal/guest", []string{"sdk/abi", "sdk/zoneinfo"}},
	{"functions", []string{"sdk/abi", "sdk/zoneinfo"}},
	{"functions/wasm", []string{"functions", "sdk/abi", "internal/guest/..."}},

	// The contracts.
	{"router", []string{"functions"}},
	{"statestore", []string{"functions"}},
	{"statestore/checkpoint", []string{"statestore", "functions"}},
	{"internal/shared", contracts},

	// The adapters. Each has a row, so that none imports another.
	{"router/internal", connectors},
	{"router/format", connectors},
	{"router/cronio", connectors},
	{"router/fileio", connectors},
	{"router/httpout", connectors},
	{"router/kafkaio", connectors},
	{"router/postgresio", with(connectors, "router/format")},
	{"router/redisio", connectors},
	{"router/webhook", with(connectors, "router/format")},
	{"router/httpio", with(connectors, "sdk/client")},
	{"router/jobcall", with(connectors, "router/httpio")},
	{"statestore/memory", backends},
	{"statestore/disk", backends},
	{"statestore/redis", backends},
	{"statestore/checkpoint/s3", backends},
	{"statestore/checkpoint/kafka", backends},
	{"runtime/election", nil},
	{"runtime/election/etcd", []string{"functions", "internal/shared/certs"}},

	// The runtime.
	{"runtime/internal", with(contracts, "sdk/workflow", "internal/shared/...")},
	{"runtime", []string{"runtime/internal/wire"}},
	{"runtime/jobmanager", role},
	{"runtime/taskmanager", with(role, "internal/guest/mirror", "internal/guest/worker")},
	{"runtime/resourcemanager", []string{"runtime/internal/wire", "functions"}},

	// The control API and the command.
	{"deploy/console", nil},
	{"deploy", with(contracts, "internal/shared/access", "internal/shared/backup", "internal/shared/conditional", "internal/shared/deployplan", "internal/shared/messageplan", "internal/shared/modulename", "internal/shared/moduleyaml", "internal/shared/oci", "internal/shared/offsetplan", "internal/shared/replayplan", "internal/shared/share", "deploy/console", "runtime/jobmanager")},
	{"docs", nil}, // the pages, for weir help
	{"internal/command", product},
	{"cmd/weir", with(product, "internal/command/...", "docs")},

	// Test support and tools may use everything. No row of the product lists them.
	{"runtime/taskmanager/internal/effects/effectstest", everything},
	{"runtime/runtimetest", everything},
	{"runtime/internal/sim", everything},
	{"internal/testenv", everything},
	{"tools/internal", everything},
	{"tools/flux", nil}, // a module of its own
	{"tools/internal/e2e/statefun", with(everything, "tools/internal/bench/machine")},
	{"tools/internal/bench/latency", with(everything, "tools/internal/bench/...", "tools/internal/e2e/network")},
	{"bench/peers/temporal", nil},
}

// common packages may be imported by any package outside the SDK.
var common = []string{"internal/base/..."}

var (
	contracts  = []string{"sdk/abi", "functions", "router", "statestore", "statestore/checkpoint"}
	connectors = []string{"sdk/abi", "functions", "router", "router/connector", "router/internal/...", "internal/shared/...", "internal/guest/values"}
	backends   = []string{"functions", "statestore", "statestore/checkpoint", "statestore/internal/...", "internal/shared/certs"}
	role       = with(contracts, "sdk/window", "sdk/workflow", "internal/shared/...", "runtime/internal/...")
	product    = []string{"sdk/...", "functions/...", "router/...", "statestore/...", "runtime/...", "deploy/...", "internal/guest/...", "internal/shared/..."}
	everything = with(product, "internal/...")
)

func with(dirs []string, more ...string) []string { return slices.Concat(dirs, more) }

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
